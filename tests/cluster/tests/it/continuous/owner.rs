//! A backup has one owner, whatever other clusters do with its URL.

use super::{BackedUpCluster, run};
use anyhow::{Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::prune::{prune, prune_discarding};
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_client::Position;
use beam_disk::sim::{Loss, SimDisk};
use beam_tests::backups::bucket;
use beam_tests::layouts::{single_node, smallest_healthy};
use beam_tests::{fails_with, ms, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::vitals::ApiReady;
use beam_wire::topology::Topology;
use std::time::Duration;

/// A story of two clusters that share nothing but a store. The second is a single node.
fn run_two(
    layout: fn(&mut Topology),
    story: impl AsyncFnOnce(BackedUpCluster, BackedUpCluster) -> Result<()>,
) {
    simulate(40, async |world| {
        let mut second = BackedUpCluster::start(SimWorld::new(41), single_node).await?;
        let first = BackedUpCluster::start(world, layout).await?;
        second.store = first.store.client();
        story(first, second).await
    });
}

impl BackedUpCluster {
    /// Becomes a plain restore of the backup, which must have all writes of another cluster.
    async fn succeed(&mut self, other: &BackedUpCluster) -> Result<()> {
        self.restore(Goal::Latest, |_| {}).await?;
        self.written.clone_from(&other.written);
        self.has(self.written.len()).await
    }

    async fn take_over(&self) -> Result<()> {
        let options = WriterOptions { take_over: true, ..WriterOptions::default() };
        Ok(Box::pin(update(&self.env, &self.source, &bucket(&self.store), &options))
            .await
            .map(drop)?)
    }

    /// Starts a single node from a copy of a log.
    async fn start_with(&mut self, log: SimDisk) -> Result<()> {
        self.cluster.lose_everything(|_| {}).await?;
        self.cluster.set_disk("log-va", log);
        self.cluster.return_datacenter("va").await?;
        self.client = self.cluster.admin().await?;
        Ok(())
    }
}

#[test]
fn a_restored_test_copy_takes_nothing_from_a_live_owner() {
    run_two(single_node, async |mut production, mut staging| {
        let writer = production.follow();
        production.write_archived(3).await?;
        staging.succeed(&production).await?;
        let dropped = staging.client.update("DROP ALL").await?.version;
        fails_with(staging.add_base().await, "was found alive")?;
        staging.finds("does not own the backup").await?;
        fails_with(staging.client.archived(dropped).await, "cannot be archived")?;

        // The refusal holds while the owner's writer restarts.
        drop(writer);
        fails_with(staging.add_base().await, "was found alive")?;
        staging.cluster.forget_backup().await?;
        fails_with(staging.add_base().await, "has left it")?;
        let _writer = production.follow();
        production.write_archived(2).await?;
        fails_with(staging.add_base().await, "its owner has archived up to version")?;

        production.reconnect().await?;
        staging.succeed(&production).await
    });
}

#[test]
fn an_old_site_that_was_cut_off_is_fenced_until_an_admin_decides() {
    run_two(smallest_healthy, async |mut old, mut new| {
        let _old_writer = old.follow();
        old.write_archived(3).await?;
        old.store.fail(100);
        new.succeed(&old).await?;
        let _new_writer = new.follow();
        new.write_archived(1).await?;

        // The log node that takes this client's writes misses the writer's report.
        let unarchived = old.write(2).await?;
        old.cluster.kill_node("log-va", Loss::Unsynced).await;
        old.store.fail(0);
        old.finds("is fenced").await?;
        old.cluster.start_node("log-va").await?;
        old.env.sleep(seconds(5)).await;
        old.cluster.lose_datacenter("va", Loss::Unsynced).await;
        old.cluster.return_datacenter("va").await?;
        old.has(5).await?;
        fails_with(old.client.version_of(Position::Latest).await, "is fenced")?;
        fails_with(old.write(1).await, "is fenced")?;
        fails_with(old.client.check_ready(ApiReady::Write).await, "is fenced")?;
        new.client.check_ready(ApiReady::Write).await?;
        fails_with(old.client.archived(unarchived).await, "cannot be archived")?;
        fails_with(old.drill_in(&old.store).await, "which this cluster does not have")?;

        // The fence does not depend on the successor's objects.
        old.store = Memory::new(&old.env);
        fails_with(old.add_base().await, "a successor has continued it")?;

        old.cluster.forget_backup().await?;
        old.env.sleep(seconds(3)).await;
        old.write(1).await?;
        old.has(6).await?;
        new.write_archived(1).await.map(drop)
    });
}

#[test]
fn a_backup_is_taken_over_and_back_and_pruning_spares_the_other_branch() {
    run_two(single_node, async |mut first, mut second| {
        let _writer = first.follow();
        first.write_archived(3).await?;
        second.succeed(&first).await?;
        first.write_archived(2).await?;
        let of_second = second.write(1).await?;
        second.take_over().await?;
        first.finds("is fenced").await?;

        // A flag that is left in a service takes nothing back.
        let stale = WriterOptions { take_over: true, ..WriterOptions::default() };
        let _stale = first.cluster.start_writer(&first.source, &first.store, stale);
        first.env.sleep(seconds(10)).await;
        assert_eq!(first.catalog().await?.newest(), Some(of_second));
        first.take_over().await?;
        fails_with(second.add_base().await, "a successor has continued it in epoch 1")?;
        fails_with(second.write(1).await, "is fenced")?;
        first.write(1).await?;
        first.add_base().await?;

        let bucket = bucket(&first.store);
        let goal = Goal::Index(Some(of_second.epoch), of_second.index);
        assert_eq!(prune(&first.env, &bucket, Duration::ZERO, false).await?.forks, [of_second]);
        first.catalog().await?.find(&first.env, &bucket, goal).await?;
        first.store.objects().retain(|name, _| !name.starts_with("pins/"));
        prune_discarding(&first.env, &bucket, Duration::ZERO, &[of_second.epoch], false).await?;
        fails_with(
            first.catalog().await?.find(&first.env, &bucket, goal).await,
            "cannot be restored",
        )?;
        second.succeed(&first).await
    });
}

#[test]
fn a_clone_archives_nothing_beside_its_original() {
    run_two(single_node, async |mut original, mut clone| {
        let writer = original.follow();
        original.write_archived(2).await?;
        clone.start_with(original.cluster.log_disk("log-va").copy()).await?;
        let _clone_writer = clone.follow();
        clone.finds("was found alive").await?;

        let version = clone.write(5).await?;
        original.write_archived(2).await?;
        fails_with(clone.client.archived(version).await, "cannot be archived")?;
        drop(writer);
        fails_with(clone.take_over().await, "different entries")?;
        clone.succeed(&original).await
    });
}

#[test]
fn only_the_original_continues_a_backup_after_both_logs_were_truncated() {
    run_two(single_node, async |mut original, mut clone| {
        let writer = original.follow();
        original.write_archived(2).await?;
        clone.start_with(original.cluster.log_disk("log-va").copy()).await?;
        original.write_archived(2).await?;
        drop(writer);
        original.env.sleep(seconds(10)).await;
        original.write(1).await?;
        original.add_base().await?;

        for story in [&mut original, &mut clone] {
            let newest = story.write(45).await?;
            story.cluster.truncate_log(&story.client, newest.index.0 - 21).await?;
        }
        fails_with(clone.add_base().await, "nothing shows that it had that version")?;
        original.add_base().await?;
        clone.succeed(&original).await
    });
}

#[test]
fn a_truncation_while_a_new_writer_waits_for_the_last_one_does_not_refuse_the_owner() {
    run(single_node, async |mut story| {
        let writer = story.follow();
        story.write_archived(2).await?;
        story.write_archived(2).await?;

        // The log node forgets the writer, and its last report, which is not on the disk yet.
        drop(writer);
        story.cluster.restart_node("log-va", Loss::Unsynced).await?;
        story.has(4).await?;
        let newest = story.write(45).await?;
        story.env.sleep(seconds(10)).await;
        let reported = story.backup().await?.report.archived;
        ensure!(
            reported < story.catalog().await?.newest(),
            "the log node still knows the end of the backup"
        );

        // The new writer finds the backup's last entry in the log, puts its claim, and has not
        // signed when the entry goes.
        let with_claim = story.objects_in("owner/").len() + 1;
        let _writer = story.follow();
        story.env.sleep(seconds(3)).await;
        assert_eq!(story.objects_in("owner/").len(), with_claim);
        story.cluster.truncate_log(&story.client, newest.index.0 - 21).await?;
        assert_eq!(story.objects_in("owner/").len(), with_claim);

        story.archived().await?;
        story.drill_in(&story.store).await.map(drop)
    });
}

#[test]
fn a_log_node_with_a_new_disk_does_not_hide_what_the_others_know_of_the_backup() {
    run(smallest_healthy, async |mut story| {
        let writer = story.follow();
        story.write_archived(2).await?;
        story.write_archived(2).await?;
        drop(writer);
        story.env.sleep(seconds(10)).await;
        let newest = story.write(45).await?;
        story.cluster.truncate_log(&story.client, newest.index.0 - 21).await?;

        // After their restarts, only the files of two nodes show that the backup is of this
        // cluster.
        for node in ["log-va", "log-or", "log-ie"] {
            story.cluster.kill_node(node, Loss::Nothing).await;
            if node == "log-ie" {
                story.cluster.wipe_logs(&[node]);
            }
            story.cluster.start_node(node).await?;
            story.env.sleep(seconds(10)).await;
        }

        let _writer = story.follow();
        story.write_archived(1).await?;
        story.drill_in(&story.store).await.map(drop)
    });
}

#[test]
fn a_disk_that_is_put_back_under_a_running_writer_archives_nothing() {
    run(single_node, async |mut story| {
        let _writer = story.follow();
        story.write_archived(2).await?;
        let snapshot = story.cluster.log_disk("log-va").copy();
        story.write_archived(10).await?;

        // Without its bucket, the writer goes on reporting what it has archived.
        story.store.fail(100);
        story.start_with(snapshot).await?;
        let version = story.write(1).await?;
        fails_with(story.client.within(seconds(10)).archived(version).await, "no backup has it")?;
        story.store.fail(0);
        story.finds("put back to an earlier state").await?;
        fails_with(story.drill_in(&story.store).await, "differs from the live data")?;

        story.restore(Goal::Latest, |_| {}).await?;
        story.has(12).await
    });
}

#[test]
fn of_two_databases_that_begin_at_one_url_one_gets_it() {
    run_two(single_node, async |mut first, mut second| {
        first.write(1).await?;
        second.write(3).await?;
        for delay in 0..12 {
            first.store.objects().clear();
            let later = async {
                second.env.sleep(ms(delay * 15)).await;
                second.add_base().await
            };
            let (winner, lost) = match tokio::join!(first.add_base(), later) {
                (Ok(_), lost) => (&first, lost),
                (lost, won) => won.map(|_| (&second, lost))?,
            };
            fails_with(lost, "another database")?;
            winner.drill_in(&winner.store).await?;
        }
        Ok(())
    });
}

#[test]
fn a_writer_outlives_restores_and_a_restored_cluster_expects_one() {
    run(single_node, async |mut story| {
        story.write(1).await?;
        let writer = story.follow();
        story.archived().await?;
        story.write_archived(4).await?;
        for version in [story.written[2], story.written[3]] {
            story.restore(Goal::Index(Some(version.epoch), version.index), |_| {}).await?;
            story.client.archived(story.client.version_of(Position::Latest).await?.version).await?;
        }

        drop(writer);
        story.restore(Goal::Latest, |_| {}).await?;
        story.has(4).await?;
        story.finds("no writer has continued").await?;
        story.cluster.forget_backup().await?;
        story.reconnect().await
    });
}

#[test]
fn a_single_update_works_beside_a_busy_writer() {
    run(single_node, async |mut story| {
        let _writer = story.follow();
        story.write_archived(1).await?;
        let writing = async {
            for number in 0..30 {
                let update = format!("INSERT DATA {{ <urn:s> <urn:p> {number} }}");
                story
                    .client
                    .within(seconds(10))
                    .archived(story.client.update(&update).await?.version)
                    .await?;
            }
            anyhow::Ok(())
        };
        let updating = async {
            for _ in 0..4 {
                story.env.sleep(seconds(3)).await;
                story.add_base().await?;
            }
            Ok(())
        };
        tokio::try_join!(writing, updating)?;
        ensure!(story.drill_in(&story.store).await?.facts == 32);
        Ok(())
    });
}
