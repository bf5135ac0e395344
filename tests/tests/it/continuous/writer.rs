//! Writers keep a backup up to date, and the cluster waits for them.

use super::{PATIENCE, connect, single, small, story};
use anyhow::{Context, ensure};
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::drill;
use beam_backup::continuous::testing::drop_entry;
use beam_backup::continuous::verify::verify;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_control::coverage::ViewReport;
use beam_control::truncation::{Retention, TruncateOptions, decide};
use beam_disk::sim::Loss;
use beam_testbed::{eventually, name};
use beam_tests::backups::bucket;
use beam_tests::{ms, seconds};
use beam_wire::message::log::LogInfoReply;
use beam_wire::{Code, Position, Role};
use futures::future::{join, join_all};

#[test]
fn a_write_is_archived_within_two_seconds_and_an_idle_log_leaves_only_signs() {
    story(small, |mut site| async move {
        let version = site.write(1).await?;
        assert_eq!(
            site.client.archived(version).await.unwrap_err().code(),
            Some(Code::Unsupported)
        );
        let _writer = site.follow();
        site.archived().await?;
        for _ in 0..5 {
            let (version, began) = (site.write(3).await?, site.env.now());
            site.client.archived(version).await?;
            ensure!(site.env.now() - began < seconds(2));
            let newest = site.catalog().await?.periods().pop().context("a period")?.last;
            ensure!(
                newest >= version.index,
                "{version} was acknowledged, and the bucket ends at {newest}"
            );
        }
        let objects = site.store.objects().len();
        let signs = site.objects_in("owner/").len();
        site.env.sleep(seconds(70)).await;
        let backup = site.backup().await?;
        assert_eq!(site.store.objects().len(), objects + 2);
        assert_eq!(site.objects_in("owner/").len(), signs + 2);
        ensure!(backup.lag() < seconds(3), "{backup:?}");
        ensure!(
            site.client.now().since(backup.report.restorable.context("a period")?.to) < seconds(3)
        );

        site.store.fail(100);
        let version = site.write(1).await?;
        let refusal = site.client.within(seconds(5)).archived(version).await.unwrap_err();
        ensure!(
            refusal.code() == Some(Code::Deadline) && refusal.to_string().contains("is committed"),
            "{refusal}"
        );
        Ok(())
    });
}

#[test]
fn writes_that_wait_for_a_dead_writer_hold_up_no_other_call() {
    story(single, |mut site| async move {
        let writer = site.follow();
        site.write(1).await?;
        site.archived().await?;
        drop(writer);
        let version = site.write(1).await?;
        let others = [connect(&mut site.cluster).await?, connect(&mut site.cluster).await?];
        let others = others.map(|client| client.within(seconds(10)));
        // More than a connection has streams.
        let waiting = join_all((0..1100).map(|number| others[number % 2].archived(version)));
        let working = async {
            site.env.sleep(ms(500)).await;
            let client = site.client.within(seconds(1));
            assert_eq!(client.version_of(Position::Latest).await?.version, version);
            assert_eq!(client.backups().await?.len(), 1);
            anyhow::Ok(site.follow())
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
    story(small, |mut site| async move {
        site.cluster.kill_node(&name("log-ie"), Loss::Unsynced).await;
        let source = site.cluster.backup_source(&name("ie"))?;
        let _writer = site.cluster.start_writer(&source, &site.store, WriterOptions::default());
        site.write(1).await?;
        site.archived().await?;
        for _ in 0..3 {
            let version = site.write(30).await?;
            site.client.within(seconds(2)).archived(version).await?;
        }
        Ok(())
    });
}

#[test]
fn a_second_writer_stands_by_and_takes_over() {
    story(small, |mut site| async move {
        let (second_store, second_source) =
            (site.store.client(), site.cluster.backup_source(&name("or"))?);
        site.write(1).await?;
        let _first = site.follow();
        site.archived().await?;
        let _second =
            site.cluster.start_writer(&second_source, &second_store, WriterOptions::default());
        site.write(10).await?;
        site.archived().await?;
        assert_eq!(second_store.requests(), 0);

        site.store.fail(100);
        let (version, began) = (site.write(1).await?, site.env.now());
        site.client.archived(version).await?;
        ensure!(site.env.now() - began < seconds(8));
        // The first one steps back, and stays there when its way to the bucket works again.
        site.env.sleep(seconds(10)).await;
        site.store.fail(0);
        let requests = site.store.requests();
        site.write(10).await?;
        site.archived().await?;
        assert_eq!(site.store.requests(), requests);
        assert_eq!(site.catalog().await?.periods().len(), 1);
        Ok(())
    });
}

#[test]
fn truncation_waits_for_a_backup_also_after_all_log_nodes_have_restarted() {
    story(small, |mut site| async move {
        let writer = site.follow();
        let archived = site.write(5).await?;
        site.archived().await?;
        site.env.sleep(seconds(35)).await;
        drop(writer);
        for node in site.cluster.topology.clone().nodes_with(Role::Log) {
            site.cluster.kill_node(&node.name, Loss::Unsynced).await;
            site.cluster.start_node(&node.name).await?;
        }
        site.write(50).await?;
        site.env.sleep(seconds(3)).await;
        let (status, backups) = (site.client.status().await?, site.client.backups().await?);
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
            ..TruncateOptions::of(&site.cluster.topology)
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
    story(small, |mut site| async move {
        let writer = site.follow();
        site.write(5).await?;
        site.archived().await?;
        let (before, _) = (site.moment().await, site.write(1).await?);
        site.archived().await?;
        drop(writer);
        site.write(20).await?;
        let within = site.moment().await;
        let newest = site.write(45).await?;
        site.cluster.truncate_log(&site.client, newest.index.0 - 21, PATIENCE).await?;
        let writer = site.follow();
        site.archived().await?;

        let (catalog, bucket) = (site.catalog().await?, bucket(&site.store));
        assert_eq!(catalog.periods().len(), 2);
        assert_eq!(
            catalog.find(&site.env, &bucket, Goal::Time(before)).await?.version(),
            site.written[4]
        );
        ensure!(catalog.find(&site.env, &bucket, Goal::Latest).await?.version() >= newest);
        let refusal =
            catalog.find(&site.env, &bucket, Goal::Time(within)).await.unwrap_err().to_string();
        ensure!(
            refusal.contains("cannot be restored") && refusal.contains(", and versions"),
            "{refusal}"
        );
        ensure!(site.backup().await?.report.restorable.context("a period")?.from > within);

        // A disaster before that base loses nothing that was archived, so the restore needs no
        // flag.
        drop(writer);
        let base = catalog.bases.last().context("a base")?.object();
        site.store.objects().retain(|name, _| !name.starts_with(&base));
        site.restore(Goal::Latest, single).await?;
        site.has(6).await
    });
}

#[test]
fn a_base_uploads_only_what_is_new() {
    story(single, |mut site| async move {
        let facts: String = (0..3000)
            .map(|n| format!("<urn:s{n}> <urn:p> \"the long text of the number {n}\" . "))
            .collect();
        site.client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        site.env.sleep(seconds(60)).await;
        let first = site.add_base().await?.base.context("a base")?;
        site.write(1).await?;
        let second = site.add_base().await?.base.context("a base")?;
        assert_eq!(first.uploaded_bytes, first.bytes);
        ensure!(
            second.bytes >= first.bytes && second.uploaded_bytes < first.bytes / 5,
            "{first:?} {second:?}"
        );
        assert_eq!(site.add_base().await?.base, None, "nothing is new");
        Ok(())
    });
}

#[test]
fn a_writer_that_is_killed_at_any_step_leaves_a_backup_that_the_next_one_completes() {
    story(single, |mut site| async move {
        let last = site.write(30).await?;
        let options = WriterOptions::default();
        for steps in 0.. {
            let store = site.store.copy();
            let bucket = bucket(&store);
            store.cut_after(Some(steps));
            let is_complete =
                Box::pin(update(&site.env, &site.source, &bucket, &options)).await.is_ok();
            store.cut_after(None);
            Box::pin(update(&site.env, &site.source, &bucket, &options)).await?;
            let drilled =
                Box::pin(drill(&site.env, &site.source, &bucket, &site.cluster.scratch())).await?;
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
    story(
        |_| {},
        |mut site| async move {
            site.write(25).await?;
            site.add_base().await?;
            let _writer = site.follow();
            let last = site.write(10).await?;
            site.archived().await?;
            let run = async |store| {
                Box::pin(drill(&site.env, &site.source, &bucket(&store), &site.cluster.scratch()))
                    .await
            };
            let drilled = run(site.store.clone()).await?;
            assert_eq!((drilled.version, drilled.facts, drilled.partitions.len()), (last, 36, 2));

            let damaged = site.store.copy();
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
                run(damaged.clone())
                    .await
                    .unwrap_err()
                    .to_string()
                    .contains(&format!("{part} is damaged"))
            );
            let verified =
                verify(&site.env, &bucket(&damaged), &site.catalog().await?, |_, _| {}).await?;
            assert_eq!(verified.damage.len(), 1);

            // Every object of this backup is intact, but one lacks a write.
            let forged = site.store.copy();
            drop_entry(&site.env, &bucket(&forged), site.written[30]).await?;
            let error = run(forged).await.unwrap_err();
            ensure!(matches!(error, ContinuousError::Differs(_)), "{error}");
            Ok(())
        },
    );
}

#[test]
fn a_writer_drills_and_combines_by_itself_through_a_faulty_store() {
    story(single, |mut site| async move {
        site.store.fail(30);
        let drill = Some((seconds(20), site.cluster.scratch()));
        let options =
            WriterOptions { combine_every: seconds(20), drill, ..WriterOptions::default() };
        let _writer = site.cluster.start_writer(&site.source, &site.store, options);
        for _ in 0..30 {
            site.write(1).await?;
            site.env.sleep(ms(1100)).await;
        }
        site.archived().await?;
        let since = site.client.now();
        let drill = async || Ok(site.backup().await?.drill.filter(|drill| drill.time > since));
        let drill =
            eventually("a drill has ended").within(PATIENCE).sees(drill, Option::is_some).await?;
        ensure!(drill.as_ref().is_some_and(|drill| drill.outcome.is_ok()), "{drill:?}");
        site.env.sleep(seconds(30)).await;
        let catalog = site.catalog().await?;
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
    story(single, |mut site| async move {
        site.write(3).await?;
        site.add_base().await?;
        let objects = site.store.objects().clone();
        site.cluster.lose_everything(|_| {}).await?;
        site.cluster.return_datacenter(&name("va")).await?;
        site.reconnect().await?;
        site.write(10).await?;
        let error = site.add_base().await.unwrap_err().to_string();
        ensure!(error.contains("another database") && *site.store.objects() == objects, "{error}");
        Ok(())
    });
}

#[test]
fn a_writer_whose_bucket_was_emptied_begins_again() {
    story(single, |mut site| async move {
        let _writer = site.follow();
        site.write(5).await?;
        site.archived().await?;
        site.store.objects().clear();
        let last = site.write(1).await?;
        site.env.sleep(seconds(40)).await;
        let drilled =
            Box::pin(drill(&site.env, &site.source, &bucket(&site.store), &site.cluster.scratch()))
                .await?;
        assert_eq!(drilled.version, last);
        Ok(())
    });
}

#[test]
fn a_deleted_chunk_fails_the_drill_until_the_writer_has_filled_the_gap() {
    story(single, |mut site| async move {
        site.write(2).await?;
        site.add_base().await?;
        let _writer = site.follow();
        for _ in 0..4 {
            site.write(1).await?;
            site.archived().await?;
        }
        let chunk = site
            .store
            .objects()
            .keys()
            .filter(|name| name.starts_with("log/"))
            .nth_back(1)
            .cloned();
        site.store.objects().remove(&chunk.context("a chunk")?);
        let run = async |store| {
            Box::pin(drill(&site.env, &site.source, &bucket(&store), &site.cluster.scratch())).await
        };
        let (lost, last) = (site.written[4].index, site.written[5]);
        let refusal = run(site.store.copy()).await.unwrap_err().to_string();
        ensure!(refusal.contains(&format!("lacks the entries {lost} to {lost}")), "{refusal}");

        site.env.sleep(seconds(40)).await;
        assert_eq!(run(site.store.clone()).await?.version, last);
        site.catalog()
            .await?
            .find(&site.env, &bucket(&site.store), Goal::Index(None, lost))
            .await?;
        Ok(())
    });
}
