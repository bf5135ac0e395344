//! The log nodes start with empty disks, or with earlier copies of theirs.

use super::{LOGS, Survivors, VIEWS, story};
use anyhow::{Context, Result, ensure};
use beam_backup::directory::write::{BackupError, back_up};
use beam_client::{Builder, ClientError, Position};
use beam_disk::sim::Loss;
use beam_log::recovery::plan::{NoRecovery, Source, Warning};
use beam_store::Store;
use beam_tests::{ClientExt, PATIENCE, iri, name, numbered_update, seconds};
use beam_wire::command::{Command, FORMAT};
use beam_wire::message::log::{Place, Standing};
use beam_wire::message::view::ViewState;
use beam_wire::{Epoch, LogIndex, TransactionId};

impl Survivors {
    async fn refuses_writes(&self) -> Result<()> {
        let client = self.client.within(seconds(5));
        ensure!(client.update(&numbered_update(999)).await.is_err(), "an update was acknowledged");
        let blind = client.insert(["urn:a", "urn:b", "urn:c"].map(iri)).await;
        ensure!(blind.is_err(), "a blind write was acknowledged");
        Ok(())
    }

    /// Makes the log longer than the last write, without the views.
    async fn outgrow(&self) -> Result<()> {
        let count = self.written.last().context("nothing was written")?.index.0;
        let empty = |number: u64| {
            let id = TransactionId::new(LogIndex(1), number.into());
            Command::Transact(Builder::new().build(Epoch(1), id, LogIndex(1), vec![])).encode()
        };
        self.operator
            .log
            .append((0..count).map(empty).collect(), self.env.now() + PATIENCE)
            .await?;
        Ok(())
    }

    /// Leaves the stopped views as a recovery does that has not kept their last entries.
    fn set_views_aside(&self) -> Result<()> {
        for view in VIEWS {
            Store::set_aside(
                &self.cluster.view_directory(view),
                &*self.cluster.store_options().disks,
            )?;
        }
        Ok(())
    }

    /// Continues from the views, with all three log nodes as voters.
    async fn recover_from_views(&mut self) -> Result<Vec<Warning>> {
        let (plan, last) = (self.plan().await??, self.written.last().copied());
        ensure!(
            matches!(plan.source, Source::Views { version, .. } if Some(version) == last),
            "{plan}"
        );
        self.apply(&plan).await?;
        ensure!(self.voters().await? == 3);
        self.works(&VIEWS).await?;
        Ok(plan.warnings)
    }
}

#[test]
fn no_new_log_begins_while_views_have_data() {
    story(11, async |story| {
        story.write(5).await?;
        story.env.sleep(seconds(3)).await;
        story.cluster.kill_nodes(&[&LOGS[..], &VIEWS].concat(), Loss::Unsynced).await;
        story.cluster.start_nodes(&VIEWS).await?;
        let refused = story.plan().await?;
        ensure!(
            refused == Err(NoRecovery::NoReply { whole: story.written.last().copied() }),
            "{refused:?}"
        );
        story.cluster.wipe_logs(&LOGS);
        story.cluster.start_nodes(&LOGS).await?;
        story.refuses_writes().await?;
        for node in LOGS {
            let status = story.operator.log.status(&name(node), story.env.now() + PATIENCE).await?;
            ensure!(status.info.epoch.is_none(), "{status:?}");
            let says =
                |text: &str| status.warnings.iter().any(|warning| warning.message.contains(text));
            ensure!(says("view-or-2a") && says("beam log recover"), "{:?}", status.warnings);
        }
        story.recover_from_views().await.map(drop)
    });
}

#[test]
fn views_that_return_to_a_new_log_refuse_it_and_keep_their_data() {
    for log_is_longer in [false, true] {
        story(12, async move |story| {
            story.write(5).await?;
            story.env.sleep(seconds(3)).await;
            story.cluster.kill_nodes(&[&LOGS[..], &VIEWS].concat(), Loss::Unsynced).await;
            story.cluster.wipe_logs(&LOGS);
            story.cluster.start_nodes(&LOGS).await?;
            story.env.sleep(seconds(10)).await;
            if log_is_longer {
                story.outgrow().await?;
            }
            story.cluster.start_nodes(&VIEWS).await?;
            story.until_state(&VIEWS, ViewState::Damaged).await?;
            story.refuses_writes().await?;
            let read = story
                .client
                .query_all("ASK { ?s ?p ?o }", Position::Latest)
                .await
                .err()
                .context("an answer")?;
            ensure!(read.to_string().contains("their data is not of the log"), "{read}");
            let report = story.operator.verify(false).await;
            ensure!(
                report.findings.is_empty() && report.missing.len() == VIEWS.len(),
                "no view is damaged: {report:?}"
            );
            let warnings = story.recover_from_views().await?;
            ensure!(
                warnings
                    .iter()
                    .any(|warning| matches!(warning, Warning::LogNotKept { is_apart: true, .. }))
            );
            Ok(())
        });
    }
}

/// A second disaster comes before the views have gone back after the first.
#[test]
fn views_keep_their_old_files_if_the_log_is_lost_and_offer_them_to_a_recovery() {
    story(12, async |story| {
        story.write(5).await?;
        story.env.sleep(seconds(3)).await;
        story.cluster.kill_nodes(&[&LOGS[..], &VIEWS].concat(), Loss::Unsynced).await;
        story.set_views_aside()?;
        story.cluster.wipe_logs(&LOGS);
        story.cluster.start_nodes(&[&LOGS[..], &VIEWS].concat()).await?;
        story.until_state(&VIEWS, ViewState::Damaged).await?;
        story.refuses_writes().await?;
        story.recover_from_views().await.map(drop)
    });
}

/// The only node of the new epoch is lost, and the old log returns.
#[test]
fn views_continue_from_their_old_files_if_the_log_has_all_their_entries_again() {
    story(12, async |story| {
        story.write_and_truncate().await?;
        story.cluster.kill_nodes(&VIEWS, Loss::Unsynced).await;
        story.set_views_aside()?;
        story.cluster.start_nodes(&VIEWS).await?;
        story.env.sleep(seconds(45)).await;
        story.works(&VIEWS).await
    });
}

/// Such a view knows neither the identity of its log nor the leader of its last entry.
#[test]
fn a_view_of_an_older_release_is_not_of_a_log_that_began_with_a_newer_format() {
    story(19, async |story| {
        let version = story.write(1).await?;
        story.env.sleep(seconds(1)).await;
        let places =
            [FORMAT - 1, FORMAT].map(|format| Place { format: Some(format), ..Place::of(version) });
        let proof = story
            .operator
            .log
            .prove(&name("log-va"), places.into(), story.env.now() + PATIENCE)
            .await?;
        ensure!(proof.standings == [Standing::Foreign, Standing::Holds], "{proof:?}");
        Ok(())
    });
}

/// The restarted log may well elect the same leader in the same term as it did the first time.
#[test]
fn a_log_whose_disks_were_all_put_back_is_refused() {
    for log_is_longer in [false, true] {
        story(13, async move |story| {
            story.write(2).await?;
            story.cluster.kill_nodes(&LOGS, Loss::Unsynced).await;
            let copies = LOGS.map(|node| story.cluster.log_disk(node).boot().copy());
            story.cluster.start_nodes(&LOGS).await?;
            story.env.sleep(seconds(10)).await;
            story.write(8).await?;
            story.env.sleep(seconds(3)).await;
            story.cluster.kill_nodes(&LOGS, Loss::Unsynced).await;
            if log_is_longer {
                story.cluster.kill_nodes(&VIEWS, Loss::Unsynced).await;
            }
            LOGS.into_iter()
                .zip(copies)
                .for_each(|(node, copy)| story.cluster.set_disk(node, copy));
            story.cluster.start_nodes(&LOGS).await?;
            story.env.sleep(seconds(10)).await;
            if log_is_longer {
                story.outgrow().await?;
                story.cluster.start_nodes(&VIEWS).await?;
            }
            story.until_state(&VIEWS, ViewState::Damaged).await?;
            story.recover_from_views().await.map(drop)
        });
    }
}

#[test]
fn sessions_watchers_and_backups_do_not_continue_in_a_new_database() {
    story(14, async |story| {
        let first = story.write(1).await?;
        let (session, mut watch) = (story.client.session(), story.client.watch(first));
        story.write(1).await?;
        watch.next().await?;
        session.query_all("ASK {}").await?;
        let (backup, cluster) = (tempfile::tempdir()?, story.cluster.topology.cluster.clone());
        let (env, log) = (story.env.clone(), story.operator.log.clone());
        let extend =
            async || back_up(&env, &log, &cluster, backup.path(), None, PATIENCE, |_| {}).await;
        extend().await?;

        let all = [&LOGS[..], &VIEWS].concat();
        story.cluster.kill_nodes(&all, Loss::Unsynced).await;
        story.cluster.wipe_logs(&LOGS);
        VIEWS.iter().try_for_each(|view| story.cluster.wipe_view(view))?;
        story.cluster.start_nodes(&all).await?;
        story.written.clear();
        story.env.sleep(seconds(10)).await;
        story.write(10).await?;
        story.has(10, Position::Latest).await?;

        let read = session.query_all("ASK {}").await;
        ensure!(matches!(read, Err(ClientError::EpochChanged { .. })), "{read:?}");
        ensure!(matches!(
            session.update(&numbered_update(0)).await,
            Err(ClientError::EpochChanged { .. })
        ));
        session.forget();
        session.query_all("ASK {}").await?;
        let changed = watch.next().await;
        ensure!(matches!(changed, Err(ClientError::EpochChanged { .. })), "{changed:?}");
        ensure!(matches!(extend().await, Err(BackupError::OtherLog(_))));
        // As a backup of an older release, which has nothing but its entries.
        std::fs::remove_file(backup.path().join("place.json"))?;
        ensure!(matches!(extend().await, Err(BackupError::OtherLog(_))));
        Ok(())
    });
}

/// The database has the same identity and epoch, and soon the same versions again.
#[test]
fn sessions_and_watchers_do_not_continue_in_a_database_whose_disks_were_all_put_back() {
    story(20, async |story| {
        story.write(2).await?;
        story.cluster.kill_nodes(&LOGS, Loss::Unsynced).await;
        let copies = LOGS.map(|node| story.cluster.log_disk(node).boot().copy());
        story.cluster.start_nodes(&LOGS).await?;
        story.env.sleep(seconds(10)).await;
        let mut watch = story.client.watch(story.written[1]);
        let (writer, reader) = (story.client.session(), story.client.session());
        writer.update(&numbered_update(2)).await?;
        watch.next().await?;
        story.env.sleep(seconds(1)).await;
        reader.query_all("ASK {}").await?;
        let resumed = story.client.resume_session(writer.place().context("it has written")?);
        resumed.query_all("ASK {}").await?;
        let watched = watch.place();

        let all = [&LOGS[..], &VIEWS].concat();
        story.cluster.kill_nodes(&all, Loss::Unsynced).await;
        LOGS.into_iter().zip(copies).for_each(|(node, copy)| story.cluster.set_disk(node, copy));
        VIEWS.iter().try_for_each(|view| story.cluster.wipe_view(view))?;
        story.cluster.start_nodes(&all).await?;
        story.env.sleep(seconds(10)).await;
        for more in [0, 10] {
            story.write(more).await?;
            for session in [&writer, &reader, &resumed] {
                let read = session.query_all("ASK {}").await;
                ensure!(
                    matches!(read, Err(ClientError::EpochChanged { .. })),
                    "after {more} writes: {read:?}"
                );
            }
        }
        ensure!(matches!(
            writer.update(&numbered_update(0)).await,
            Err(ClientError::EpochChanged { .. })
        ));
        let changed = story.client.resume_watch(watched).next().await;
        ensure!(matches!(changed, Err(ClientError::EpochChanged { .. })), "{changed:?}");
        Ok(())
    });
}

#[test]
fn a_session_reads_without_delay_while_the_log_is_down() {
    story(21, async |story| {
        let session = story.client.session();
        session.update(&numbered_update(0)).await?;
        story.env.sleep(seconds(1)).await;
        story.cluster.kill_nodes(&LOGS, Loss::Unsynced).await;
        session.query_all("ASK {}").await?;
        let began = story.env.now();
        session.query_all("ASK {}").await?;
        ensure!(story.env.now() - began < seconds(1) / 20, "it took {:?}", story.env.now() - began);
        Ok(())
    });
}
