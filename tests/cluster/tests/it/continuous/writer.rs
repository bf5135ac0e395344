//! Writers keep a backup up to date, and the cluster waits for them.

use super::{PATIENCE, run};
use anyhow::{Context, Result, ensure};
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::testing::drop_entry;
use beam_backup::continuous::verify::verify;
use beam_backup::continuous::writer::WriterOptions;
use beam_control::coverage::ViewReport;
use beam_control::truncation::{Retention, TruncateOptions, decide};
use beam_disk::sim::Loss;
use beam_tests::backups::bucket;
use beam_tests::layouts::{single_node, smallest_healthy, standard};
use beam_tests::{eventually, ms, seconds};
use beam_wire::message::log::LogInfoReply;
use beam_wire::{Code, Position, Role};
use futures::future::{join, join_all};

#[test]
fn a_write_is_archived_within_two_seconds_and_an_idle_log_leaves_only_signs() {
    run(smallest_healthy, async |mut story| {
        let version = story.write(1).await?;
        assert_eq!(
            story.client.archived(version).await.unwrap_err().code(),
            Some(Code::Unsupported)
        );
        let _writer = story.follow();
        story.archived().await?;
        for _ in 0..5 {
            let (version, began) = (story.write(3).await?, story.env.now());
            story.client.archived(version).await?;
            ensure!(story.env.now() - began < seconds(2));
            let newest = story.catalog().await?.periods().pop().context("a period")?.last;
            ensure!(
                newest >= version.index,
                "{version} was acknowledged, and the bucket ends at {newest}"
            );
        }
        let objects = story.store.objects().len();
        let signs = story.objects_in("owner/").len();
        story.env.sleep(seconds(70)).await;
        let backup = story.backup().await?;
        assert_eq!(story.store.objects().len(), objects + 2);
        assert_eq!(story.objects_in("owner/").len(), signs + 2);
        ensure!(backup.lag() < seconds(3), "{backup:?}");
        ensure!(
            story.client.now().since(backup.report.restorable.context("a period")?.to) < seconds(3)
        );

        story.store.fail(100);
        let version = story.write(1).await?;
        let refusal = story.client.within(seconds(5)).archived(version).await.unwrap_err();
        ensure!(
            refusal.code() == Some(Code::Deadline) && refusal.to_string().contains("is committed"),
            "{refusal}"
        );
        Ok(())
    });
}

#[test]
fn writes_that_wait_for_a_dead_writer_hold_up_no_other_call() {
    run(single_node, async |mut story| {
        let writer = story.follow();
        story.write_archived(1).await?;
        drop(writer);
        let version = story.write(1).await?;
        let others = [story.cluster.admin().await?, story.cluster.admin().await?];
        let others = others.map(|client| client.within(seconds(10)));
        // More than a connection has streams.
        let waiting = join_all((0..1100).map(|number| others[number % 2].archived(version)));
        let working = async {
            story.env.sleep(ms(500)).await;
            let client = story.client.within(seconds(1));
            assert_eq!(client.version_of(Position::Latest).await?.version, version);
            assert_eq!(client.backups().await?.len(), 1);
            anyhow::Ok(story.follow())
        };
        let (outcomes, writer) = join(waiting, working).await;
        drop(writer?);
        let refusals: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
        ensure!(refusals.len() <= 1100 - 512, "{} waits have failed", refusals.len());
        ensure!(
            refusals.iter().all(|refusal| refusal.code() == Some(Code::Overloaded)),
            "{:?}",
            refusals[0]
        );
        Ok(())
    });
}

#[test]
fn a_writer_keeps_up_through_a_log_node_of_another_datacenter() {
    run(smallest_healthy, async |mut story| {
        story.cluster.kill_node("log-ie", Loss::Unsynced).await;
        let source = story.cluster.backup_source("ie")?;
        let _writer = story.cluster.start_writer(&source, &story.store, WriterOptions::default());
        story.write_archived(1).await?;
        for _ in 0..3 {
            let version = story.write(30).await?;
            story.client.within(seconds(2)).archived(version).await?;
        }
        Ok(())
    });
}

#[test]
fn a_second_writer_stands_by_and_takes_over() {
    run(smallest_healthy, async |mut story| {
        let (second_store, second_source) =
            (story.store.client(), story.cluster.backup_source("or")?);
        story.write(1).await?;
        let _first = story.follow();
        story.archived().await?;
        let _second =
            story.cluster.start_writer(&second_source, &second_store, WriterOptions::default());
        story.write_archived(10).await?;
        assert_eq!(second_store.requests(), 0);

        story.store.fail(100);
        let (version, began) = (story.write(1).await?, story.env.now());
        story.client.archived(version).await?;
        ensure!(story.env.now() - began < seconds(8));
        // The first one steps back, and stays there when its way to the bucket works again.
        story.env.sleep(seconds(10)).await;
        story.store.fail(0);
        let requests = story.store.requests();
        story.write_archived(10).await?;
        assert_eq!(story.store.requests(), requests);
        assert_eq!(story.catalog().await?.periods().len(), 1);
        Ok(())
    });
}

#[test]
fn truncation_waits_for_a_backup_also_after_all_log_nodes_have_restarted() {
    run(smallest_healthy, async |mut story| {
        let writer = story.follow();
        let archived = story.write_archived(5).await?;
        story.env.sleep(seconds(35)).await;
        drop(writer);
        for node in story.cluster.names(Role::Log) {
            story.cluster.restart_node(node, Loss::Unsynced).await?;
        }
        story.write(50).await?;
        story.env.sleep(seconds(3)).await;
        let (status, backups) = (story.client.status().await?, story.client.backups().await?);
        let views = status.views.iter().map(|view| ViewReport {
            node: &view.node,
            datacenter: &view.datacenter,
            status: view.status.as_ref().unwrap(),
        });
        let views: Vec<_> = views.collect();
        let eager = TruncateOptions {
            keep: None,
            keep_entries: 0,
            min_bytes: 0,
            ..TruncateOptions::of(&story.cluster.topology)
        };
        // Simulated disks report no sizes.
        let infos = status
            .log
            .iter()
            .flat_map(|log| &log.status)
            .map(|info| LogInfoReply { bytes: 1 << 20, ..info.clone() });
        let infos: Vec<_> = infos.collect();
        let decided = |options| decide(&options, &views, &infos).unwrap();
        ensure!(decided(eager.clone()).before > Some(archived.index.next()));
        let waiting = decided(eager.clone().with_backups(&backups));
        assert_eq!(waiting.before, Some(archived.index.next()));
        ensure!(matches!(waiting.retained_for, Retention::Backup { .. }));
        // Past its limit, the log goes on without the backup.
        let forced =
            decided(TruncateOptions { hold_bytes: 100_000, ..eager.with_backups(&backups) });
        ensure!(
            forced.before > waiting.before
                && matches!(forced.despite[..], [Retention::Backup { .. }]),
            "{forced:?}"
        );
        Ok(())
    });
}

#[test]
fn after_a_gap_a_new_base_begins_by_itself() {
    run(smallest_healthy, async |mut story| {
        let writer = story.follow();
        story.write_archived(5).await?;
        let (before, _) = (story.moment().await, story.write(1).await?);
        story.archived().await?;
        drop(writer);
        story.write(20).await?;
        let within = story.moment().await;
        let newest = story.write(45).await?;
        story.cluster.truncate_log(&story.client, newest.index.0 - 21).await?;
        let writer = story.follow();
        story.archived().await?;

        let (catalog, bucket) = (story.catalog().await?, bucket(&story.store));
        assert_eq!(catalog.periods().len(), 2);
        assert_eq!(
            catalog.find(&story.env, &bucket, Goal::Time(before)).await?.version(),
            story.written[4]
        );
        ensure!(catalog.find(&story.env, &bucket, Goal::Latest).await?.version() >= newest);
        let refusal =
            catalog.find(&story.env, &bucket, Goal::Time(within)).await.unwrap_err().to_string();
        ensure!(
            refusal.contains("cannot be restored") && refusal.contains(", and versions"),
            "{refusal}"
        );
        ensure!(story.backup().await?.report.restorable.context("a period")?.from > within);

        // A disaster before that base loses nothing that was archived, so the restore needs no
        // flag.
        drop(writer);
        let base = catalog.bases.last().context("a base")?.object();
        story.store.objects().retain(|name, _| !name.starts_with(&base));
        story.restore(Goal::Latest, single_node).await?;
        story.has(6).await
    });
}

#[test]
fn a_base_uploads_only_what_is_new() {
    run(single_node, async |mut story| {
        let facts: String = (0..3000)
            .map(|n| format!("<urn:s{n}> <urn:p> \"the long text of the number {n}\" . "))
            .collect();
        story.client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        story.env.sleep(seconds(60)).await;
        let first = story.add_base().await?.base.context("a base")?;
        story.write(1).await?;
        let second = story.add_base().await?.base.context("a base")?;
        assert_eq!(first.uploaded_bytes, first.bytes);
        ensure!(
            second.bytes >= first.bytes && second.uploaded_bytes < first.bytes / 5,
            "{first:?} {second:?}"
        );
        assert_eq!(story.add_base().await?.base, None, "nothing is new");
        Ok(())
    });
}

#[test]
fn a_writer_that_is_killed_at_any_step_leaves_a_backup_that_the_next_one_completes() {
    run(single_node, async |mut story| {
        let last = story.write(30).await?;

        for steps in 0.. {
            let store = story.store.copy();

            store.cut_after(Some(steps));
            let is_complete = story.cluster.update_backup(&story.source, &store).await.is_ok();
            store.cut_after(None);
            story.cluster.update_backup(&story.source, &store).await?;
            let drilled = story.cluster.drill(&story.source, &store).await?;
            assert_eq!((drilled.version, drilled.facts), (last, 31), "after {steps} steps");
            if is_complete {
                ensure!(steps > 10, "only {steps} steps");
                break;
            }
        }
        Ok(())
    });
}

#[test]
fn a_drill_finds_a_damaged_object_and_entries_that_the_cluster_does_not_have() {
    run(standard, async |mut story| {
        story.write(25).await?;
        story.add_base().await?;
        let _writer = story.follow();
        let last = story.write_archived(10).await?;
        let drill = async |store| story.cluster.drill(&story.source, &store).await;
        let drilled = drill(story.store.clone()).await?;
        assert_eq!((drilled.version, drilled.facts, drilled.partitions.len()), (last, 36, 2));

        let damaged = story.store.copy();
        let part = damaged
            .objects()
            .keys()
            .find(|name| name.starts_with("segments/"))
            .cloned()
            .context("a part")?;
        damaged
            .objects()
            .entry(part.clone())
            .and_modify(|bytes| *bytes = bytes.slice(..bytes.len() - 1));
        ensure!(
            drill(damaged.clone())
                .await
                .unwrap_err()
                .to_string()
                .contains(&format!("{part} is damaged"))
        );
        let verified =
            verify(&story.env, &bucket(&damaged), &story.catalog().await?, |_, _| {}).await?;
        assert_eq!(verified.damage.len(), 1);

        // Every object of this backup is intact, but one lacks a write.
        let forged = story.store.copy();
        drop_entry(&story.env, &bucket(&forged), story.written[30]).await?;
        let error = drill(forged).await.unwrap_err();
        ensure!(matches!(error, ContinuousError::Differs(_)), "{error}");
        Ok(())
    });
}

#[test]
fn a_writer_drills_and_combines_by_itself_through_a_faulty_store() {
    run(single_node, async |mut story| {
        story.store.fail(30);
        let drill = Some((seconds(20), story.cluster.scratch()));
        let options =
            WriterOptions { combine_every: seconds(20), drill, ..WriterOptions::default() };
        let _writer = story.cluster.start_writer(&story.source, &story.store, options);
        for _ in 0..30 {
            story.write(1).await?;
            story.env.sleep(ms(1100)).await;
        }
        story.archived().await?;
        let since = story.client.now();
        let drill = async || Ok(story.backup().await?.drill.filter(|drill| drill.time > since));
        let drill =
            eventually("a drill has ended").within(PATIENCE).sees(drill, Option::is_some).await?;
        ensure!(drill.as_ref().is_some_and(|drill| drill.outcome.is_ok()), "{drill:?}");
        story.env.sleep(seconds(30)).await;
        let catalog = story.catalog().await?;
        let spans = catalog.timeline(&[]).runs[0].spans.len();
        ensure!(
            spans < 9 && catalog.chunks.len() > 20,
            "{spans} of {} chunks are needed",
            catalog.chunks.len()
        );
        Ok(())
    });
}

#[test]
fn the_bucket_of_another_database_is_refused() {
    run(single_node, async |mut story| {
        story.write(3).await?;
        story.add_base().await?;
        let objects = story.store.objects().clone();
        story.cluster.lose_everything(|_| {}).await?;
        story.cluster.return_datacenter("va").await?;
        story.reconnect().await?;
        story.write(10).await?;
        let error = story.add_base().await.unwrap_err().to_string();
        ensure!(error.contains("another database") && *story.store.objects() == objects, "{error}");
        Ok(())
    });
}

#[test]
fn a_writer_whose_bucket_was_emptied_begins_again() {
    run(single_node, async |mut story| {
        let _writer = story.follow();
        story.write_archived(5).await?;
        story.store.objects().clear();
        let last = story.write(1).await?;
        story.env.sleep(seconds(40)).await;
        let drilled = story.cluster.drill(&story.source, &story.store).await?;
        assert_eq!(drilled.version, last);
        Ok(())
    });
}

#[test]
fn a_deleted_chunk_fails_the_drill_until_the_writer_has_filled_the_gap() {
    run(single_node, async |mut story| {
        story.write(2).await?;
        story.add_base().await?;
        let _writer = story.follow();
        for _ in 0..4 {
            story.write_archived(1).await?;
        }
        let chunk = story
            .store
            .objects()
            .keys()
            .filter(|name| name.starts_with("log/"))
            .nth_back(1)
            .cloned();
        story.store.objects().remove(&chunk.context("a chunk")?);
        let drill = async |store| story.cluster.drill(&story.source, &store).await;
        let (lost, last) = (story.written[4].index, story.written[5]);
        let refusal = drill(story.store.copy()).await.unwrap_err().to_string();
        ensure!(refusal.contains(&format!("lacks the entries {lost} to {lost}")), "{refusal}");

        story.env.sleep(seconds(40)).await;
        assert_eq!(drill(story.store.clone()).await?.version, last);
        story
            .catalog()
            .await?
            .find(&story.env, &bucket(&story.store), Goal::Index(None, lost))
            .await?;
        Ok(())
    });
}
