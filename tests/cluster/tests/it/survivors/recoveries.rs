//! Two of three datacenters are lost, and the log node and the views of the third have got
//! differently far.

use super::{CHECKPOINT, VIEWS, story};
use anyhow::{Context, ensure};
use beam_client::{ClientError, Position};
use beam_disk::sim::Loss;
use beam_log::recovery::plan::{NoRecovery, Source, Warning};
use beam_tests::{ClientExt, PATIENCE, inserting, iri, name, numbered_update, seconds};
use beam_wire::message::log::LogIdentity;
use beam_wire::message::view::ViewState;
use beam_wire::{ClientRole, Code, Version};

const VA: [&str; 3] = ["view-va-1a", "view-va-1b", "view-va-2a"];

#[test]
fn views_that_are_ahead_of_a_truncated_log_are_continued() {
    story(1, async |story| {
        story.write_and_truncate().await?;
        story.cluster.kill_node("log-va", Loss::Unsynced).await;
        let (session, (_, id)) = (story.client.session(), story.client.new_id().await?);
        let last = story.client.update_as(id, &numbered_update(story.written.len())).await?.version;
        story.written.push(last);
        session.query_all("ASK {}").await?;
        story.env.sleep(seconds(3)).await;
        story.lose_majority().await;
        story.cluster.start_node("log-va").await?;

        let plan = story.plan().await??;
        ensure!(
            plan.source == Source::Views { version: last, views: VA.map(name).into() },
            "{plan}"
        );
        story.apply(&plan).await?;
        story.works(&VA).await?;
        story.has(20, Position::Exact(story.written[19])).await.context("the history is kept")?;
        ensure!(session.query_all("ASK {}").await?.version.epoch == plan.epoch);

        // No view knows any more that this id was committed, so it must not be committed again, nor
        // be acknowledged in vain.
        let again = story
            .client
            .update_as(id, &numbered_update(0))
            .await
            .err()
            .context("the update ran twice")?;
        ensure!(again.code() == Some(Code::OutcomeUnknown), "{again}");
        let facts = inserting(["urn:a", "urn:says", "urn:b"].map(iri));
        let blind =
            story.client.transact(facts.build(plan.epoch, id, last.index, vec![]), false).await;
        ensure!(
            blind.as_ref().is_err_and(|error| error.code() == Some(Code::OutcomeUnknown)),
            "{blind:?}"
        );

        // One view restarts, one is copied, and the lost datacenters return with their disks.
        story.cluster.kill_nodes(&["view-va-1a", "view-va-1b"], Loss::Unsynced).await;
        story.cluster.wipe_view("view-va-1b")?;
        story.cluster.start_nodes(&["view-va-1a", "view-va-1b"]).await?;
        for datacenter in ["or", "ie"] {
            story.cluster.return_datacenter(datacenter).await?;
        }
        story.env.sleep(seconds(5)).await;
        let rest = story.plan().await??;
        ensure!(rest.source == Source::Begun && rest.joining.len() == 2, "{rest}");
        story.apply(&rest).await?;
        ensure!(story.voters().await? == 3);
        story.works(&VIEWS).await?;
        story.cluster.kill_node("log-va", Loss::Unsynced).await;
        story.write(1).await.context("the new voters go on alone")?;
        Ok(())
    });
}

/// The views of the first partition have entries that those of the second lack. The log node has as
/// many as these, or fewer.
#[test]
fn views_of_one_partition_go_back_to_the_newest_whole_version() {
    for log_lags in [false, true] {
        story(2, async move |story| {
            story.write_and_truncate().await?;
            if log_lags {
                story.cluster.kill_node("log-va", Loss::Unsynced).await;
            }
            let whole = story.write(1).await?;
            story.env.sleep(seconds(3)).await;
            story.cluster.kill_nodes(&["log-va", "view-va-2a"], Loss::Unsynced).await;
            let kept = story.written.len();
            let lost = story.write(1).await?;
            story.env.sleep(seconds(3)).await;
            story.lose_majority().await;
            story.cluster.start_nodes(&["log-va", "view-va-2a"]).await?;
            story.env.sleep(seconds(2)).await;

            let plan = story.plan().await??;
            ensure!(
                matches!(plan.source, Source::Views { version, .. } if version == whole)
                    == log_lags,
                "{plan}"
            );
            let views = vec![name("view-va-1a"), name("view-va-1b")];
            ensure!(
                plan.warnings.contains(&Warning::ViewsGoBack {
                    views,
                    applied: lost.index,
                    kept: whole.index
                }),
                "{plan}"
            );
            story.apply(&plan).await?;
            story.written.truncate(kept);
            story.works(&VA).await?;
            let seen = story.client.query_all("ASK {}", Position::AtLeast(lost)).await;
            ensure!(matches!(seen, Err(ClientError::EpochChanged { .. })), "{seen:?}");

            // Views that return with the lost entry copy from those that have gone back.
            story.cluster.start_nodes(&["view-or-1a", "view-or-2a"]).await?;
            story.works(&VIEWS).await
        });
    }
}

/// The only node of a new epoch is down while the old majority returns and accepts writes. Only one
/// view, of the first partition, misses those. The others pass their next checkpoint, so they
/// cannot go back to where the new epoch began.
#[test]
fn views_that_have_followed_a_superseded_log_continue_from_the_common_past() {
    story(4, async |story| {
        story.write_and_truncate().await?;
        let kept = story.written.len();
        story.lose_majority().await;
        let unseen = story.plan().await??;
        let Source::Log { committed, .. } = unseen.source else { anyhow::bail!("{unseen}") };
        story.cluster.kill_nodes(&VA, Loss::Unsynced).await;
        story.apply(&unseen).await?;
        story.cluster.kill_node("log-va", Loss::Unsynced).await;

        for datacenter in ["or", "ie"] {
            story.cluster.return_datacenter(datacenter).await?;
        }
        story.cluster.start_nodes(&["view-va-1a", "view-va-2a"]).await?;
        story.env.sleep(seconds(10)).await;
        story.client = story.cluster.client_in("or", ClientRole::Writer).await?;
        story.write(3 * CHECKPOINT as usize).await?;
        story.env.sleep(seconds(3)).await;
        story.cluster.start_nodes(&["log-va", "view-va-1b"]).await?;
        story.env.sleep(seconds(45)).await;
        story.until_state(&["view-va-1a", "view-va-1b", "view-or-1a"], ViewState::Serving).await?;
        story.until_state(&["view-va-2a", "view-or-2a"], ViewState::Damaged).await?;

        let plan = story.plan().await??;
        let common = Version { epoch: unseen.epoch, index: committed };
        ensure!(
            matches!(plan.source, Source::Views { version, .. } if version == common),
            "{plan}"
        );
        ensure!(plan.warnings.contains(&Warning::EntriesLost { after: committed }), "{plan}");
        ensure!(
            plan.warnings
                .iter()
                .any(|warning| matches!(warning, Warning::LostEntriesArchived { .. })),
            "{plan}"
        );
        story.apply(&plan).await?;
        story.written.truncate(kept);
        story.works(&VIEWS).await
    });
}

#[test]
fn a_new_view_that_has_read_lost_entries_but_applied_none_starts_again() {
    story(5, async |story| {
        story.write(2).await?;
        story.env.sleep(seconds(3)).await;
        let kept = story.written.len();
        story.cluster.kill_nodes(&[&VA[..], &["log-va"]].concat(), Loss::Unsynced).await;
        story.client = story.cluster.client_in("or", ClientRole::Writer).await?;
        story.write(2).await?;

        let new = name("view-or-1a");
        story.cluster.kill_nodes(&["view-or-1a", "view-or-2a"], Loss::Unsynced).await;
        story.cluster.wipe_view(&new)?;
        story.cluster.set_view_disk_full(&new, true);
        story.cluster.start_node("view-or-1a").await?;
        story.env.sleep(seconds(8)).await;
        story.cluster.kill_nodes(&["log-or", "log-ie"], Loss::Unsynced).await;
        story.cluster.start_nodes(&[&VA[..], &["log-va"]].concat()).await?;
        story.env.sleep(seconds(12)).await;

        let plan = story.plan().await??;
        story.apply(&plan).await?;
        story.env.sleep(seconds(10)).await;
        story.cluster.set_view_disk_full(&new, false);
        story.written.truncate(kept);
        story.cluster.start_node("view-or-2a").await?;
        story.works(&VIEWS).await
    });
}

/// The log node that is left has appended entries as a deposed leader, where the majority has
/// committed others.
#[test]
fn the_tail_of_a_deposed_leader_is_not_taken_for_what_views_have_applied() {
    for views_survive in [true, false] {
        story(3, async move |story| {
            story.write(2).await?;
            story.env.sleep(seconds(8)).await;
            let deadline = story.env.now() + PATIENCE;
            ensure!(
                story.operator.log.info(&name("log-va"), deadline).await?.leader
                    == Some(name("log-va"))
            );
            let far = story.cluster.client_in("or", ClientRole::Writer).await?;
            let (at, id) = story.client.new_id().await?;
            story.cluster.cut_off("va");
            let stale = (0..8).map(|number| {
                let facts = inserting(["urn:stale", "urn:is", "urn:stale"].map(iri));
                let id = beam_wire::TransactionId::new(id.born, number);
                beam_wire::command::Command::Transact(facts.build(at.epoch, id, id.born, vec![]))
                    .encode()
            });
            let alone = story.operator.log.at(name("log-va"));
            ensure!(alone.append(stale.collect(), story.env.now() + seconds(1)).await.is_err());
            let acknowledged = story.write_with(&far, 1).await?;
            story.env.sleep(seconds(3)).await;
            story.cluster.kill_nodes(&["log-or", "log-ie"], Loss::Unsynced).await;
            if !views_survive {
                story.cluster.kill_nodes(&["view-or-1a", "view-or-2a"], Loss::Unsynced).await;
            }
            story.env.sleep(seconds(12)).await;
            story.cluster.heal();
            story.env.sleep(seconds(6)).await;
            let tail =
                story.operator.log.info(&name("log-va"), story.env.now() + PATIENCE).await?.last;
            ensure!(
                tail > Some(acknowledged.index),
                "the story needs a tail beyond {acknowledged}, not {tail:?}"
            );

            let plan = story.plan().await??;
            story.apply(&plan).await?;
            if !views_survive {
                ensure!(
                    matches!(
                        plan.source,
                        Source::Log { committed, .. }
                            if committed < acknowledged.index
                    ),
                    "{plan}"
                );
                story.written.pop();
                story.cluster.start_nodes(&["view-or-1a", "view-or-2a"]).await?;
                let seen = story.client.query_all("ASK {}", Position::AtLeast(acknowledged)).await;
                ensure!(matches!(seen, Err(ClientError::EpochChanged { .. })), "{seen:?}");
            }
            story.works(&VIEWS).await?;
            let rows = story.client.rows("SELECT * { <urn:stale> ?p ?o }").await?;
            ensure!(rows.is_empty() == views_survive);
            Ok(())
        });
    }
}

#[test]
fn a_recovery_that_would_leave_no_whole_database_is_refused() {
    story(4, async |story| {
        story.write_and_truncate().await?;
        story.cluster.kill_node("view-va-2a", Loss::Unsynced).await;
        story.lose_majority().await;
        let refused = story.plan().await?;
        ensure!(matches!(refused, Err(NoRecovery::NotWhole { whole: None, .. })), "{refused:?}");
        story.cluster.start_node("view-va-2a").await?;
        let plan = story.plan().await??;
        ensure!(matches!(plan.source, Source::Log { .. }), "{plan}");
        story.apply(&plan).await?;
        story.works(&VA).await
    });
}

/// The log nodes of an older release have no file with the identity, and have truncated the entry
/// that it is derived from.
#[test]
fn a_truncated_log_of_an_older_release_gets_one_identity() {
    use beam_disk::Disk;
    story(5, async |story| {
        story.write_and_truncate().await?;
        story.cluster.kill_nodes(&super::LOGS, Loss::Unsynced).await;
        for node in super::LOGS {
            let disk = story.cluster.log_disk(node).boot();
            disk.remove("lineage")?;
            disk.sync_dir()?;
            disk.settled().await?;
        }
        let identity =
            async |story: &super::Survivors, node| -> anyhow::Result<Option<LogIdentity>> {
                let reply = story
                    .operator
                    .log
                    .prove(&name(node), Vec::new(), story.env.now() + PATIENCE)
                    .await?;
                Ok(reply.lineage.map(|lineage| lineage.log))
            };
        story.cluster.start_nodes(&["log-va", "log-or"]).await?;
        story.write(1).await?;
        story.env.sleep(seconds(10)).await;
        ensure!(identity(story, "log-va").await?.is_none(), "the missing member may know it");
        story.cluster.start_node("log-ie").await?;
        story.env.sleep(seconds(10)).await;
        let first = identity(story, "log-va").await?;
        ensure!(
            first.is_some()
                && identity(story, "log-or").await? == first
                && identity(story, "log-ie").await? == first
        );
        story.works(&VIEWS).await
    });
}
