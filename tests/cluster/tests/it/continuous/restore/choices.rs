//! What a restore makes, what it refuses to skip, and which base it uses.

use crate::continuous::{BackedUpCluster, run};
use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_backup::restore::{Backup, Consent, Views};
use beam_disk::sim::Loss;
use beam_server::node::{BackupUse, Ending};
use beam_tests::backups::bucket;
use beam_tests::layouts::{single_node, smallest_healthy};
use beam_tests::{name, partition, seconds};
use beam_wire::topology::Topology;
use beam_wire::{Epoch, Role, Version};

const NO_CONSENT: Consent = Consent::Flags { discard_epoch: None, is_relative: false };

impl BackedUpCluster {
    async fn planned_version(&self, goal: Goal, consent: Consent) -> Result<Version> {
        let bucket = bucket(&self.store);
        Ok(Backup::open(&self.env, &bucket, None)
            .await?
            .plan(goal, consent, Views::Empty)
            .await?
            .version())
    }

    async fn plan_is_refused(&self, goal: Goal, consent: Consent, advice: &str) -> Result<()> {
        let refusal =
            self.planned_version(goal, consent).await.err().context("the restore is refused")?;
        ensure!(refusal.to_string().contains(advice), "{refusal}");
        Ok(())
    }

    /// Writes, and adds a base. Returns the names of the new objects.
    async fn extend_backup(&mut self, writes: usize) -> Result<Vec<String>> {
        let before = self.store.objects().clone();
        self.write(writes).await?;
        self.add_base().await?;
        Ok(self
            .store
            .objects()
            .keys()
            .filter(|name| !before.contains_key(*name))
            .cloned()
            .collect())
    }

    fn damage_objects(&self, names: &[String], folder: &str) {
        for name in names.iter().filter(|name| name.starts_with(folder)) {
            self.store
                .objects()
                .entry(name.clone())
                .and_modify(|bytes| bytes.truncate(bytes.len() - 1));
        }
    }

    /// Why the single node ends when it restores the newest version.
    async fn failure_of_restore(&mut self) -> Result<String> {
        self.cluster.lose_everything(|_| {}).await?;
        self.cluster.start_from(&self.store, BackupUse::Restore(Goal::Latest)).await?;
        self.env.sleep(seconds(10)).await;
        match self.cluster.ended("log-va") {
            Some(Ending::Failed(why)) => Ok(why),
            ending => anyhow::bail!("the node has not failed: {ending:?}"),
        }
    }
}

fn exactly(version: Version) -> Goal {
    Goal::Index(Some(version.epoch), version.index)
}

/// Gives the views other ranges than those of the images, so that they are made of rows.
fn halves(topology: &mut Topology) {
    for view in topology.nodes.iter_mut().filter(|node| node.has_role(Role::View)) {
        view.serves = [partition(1, 2), partition(2, 2)].concat();
    }
}

#[test]
fn a_copy_cannot_write_to_its_backup_and_is_restored_from_another() {
    run(smallest_healthy, async |mut story| {
        story.extend_backup(5).await?;
        story.cluster.lose_everything(halves).await?;
        story.cluster.start_from(&story.store, BackupUse::Copy(Goal::Latest)).await?;
        story.reconnect().await?;
        story.write(1).await?;

        let objects = story.store.objects().clone();
        let refusal = story.add_base().await.err().context("the backup refuses the copy")?;
        ensure!(refusal.to_string().contains("another database"), "{refusal}");
        ensure!(*story.store.objects() == objects);

        story.store = Memory::new(&story.env);
        story.add_base().await?;
        story.restore(Goal::Latest, single_node).await?;
        story.has(6).await
    });
}

#[test]
fn flags_of_an_earlier_restore_give_up_no_later_writes() {
    run(single_node, async |mut story| {
        let relative = Consent::Flags { discard_epoch: None, is_relative: true };
        let discarding =
            |epoch: Epoch| Consent::Flags { discard_epoch: Some(epoch), is_relative: false };
        story.extend_backup(2).await?;
        let good = story.write(1).await?;
        let time = Goal::Time(story.moment().await);
        story.extend_backup(1).await?;
        assert_eq!(story.planned_version(time, relative).await?, good);

        // An epoch without writes is no loss.
        story.restore(time, |_| {}).await?;
        story.add_base().await?;
        assert_eq!(story.planned_version(time, NO_CONSENT).await?, good);

        let second = story.write(1).await?;
        let lately = Goal::Time(story.moment().await);
        story.extend_backup(1).await?;
        for goal in [time, exactly(good), Goal::Index(None, good.index)] {
            story
                .plan_is_refused(goal, NO_CONSENT, &format!("--discard-epoch {}", second.epoch))
                .await?;
            assert_eq!(
                story.planned_version(goal, discarding(second.epoch)).await?.index,
                good.index
            );
        }
        story.plan_is_refused(lately, relative, &format!("start with --to {second}.")).await?;
        assert_eq!(story.planned_version(lately, NO_CONSENT).await?, second);

        // The consent does not extend to the next epoch.
        story.restore(time, |_| {}).await?;
        let third = story.write(1).await?;
        story.add_base().await?;
        story
            .plan_is_refused(
                time,
                discarding(second.epoch),
                &format!("--discard-epoch {}", third.epoch),
            )
            .await?;
        assert_eq!(story.planned_version(Goal::Latest, discarding(second.epoch)).await?, third);
        Ok(())
    });
}

#[test]
fn nodes_that_lose_their_disks_need_no_bucket_while_their_peers_have_the_data() {
    run(smallest_healthy, async |mut story| {
        story.write(5).await?;
        let (log, view) = (name("log-va"), name("view-va-1a"));
        story.cluster.kill_nodes(&[&log, &view], Loss::Unsynced).await;
        story.cluster.wipe_logs(&[&log]);
        story.cluster.wipe_view(&view)?;

        story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
        story.reconnect().await?;
        assert_eq!(story.store.requests(), 0);
        story.replicas_agree().await
    });
}

#[test]
fn an_older_base_replaces_one_that_cannot_be_read() {
    run(single_node, async |mut story| {
        let older = story.extend_backup(5).await?;
        let newer = story.extend_backup(45).await?;
        let intact = story.store.copy();

        let same: fn(&mut Topology) = |_| {};
        for (folder, ranges) in [("segments/", same), ("segments/", halves), ("bases/", same)] {
            story.store = intact.copy();
            story.damage_objects(&newer, folder);
            story.restore(Goal::Latest, ranges).await?;
            story.has(50).await?;
        }

        story.store = intact.copy();
        story
            .store
            .objects()
            .retain(|name, _| !(name.starts_with("segments/") && newer.contains(name)));
        story.restore(Goal::Latest, single_node).await?;
        story.write(1).await?;
        story.has(51).await?;

        story.store = intact;
        story.damage_objects(&[older, newer].concat(), "segments/");
        let why = story.failure_of_restore().await?;
        ensure!(why.contains("no base that leads to") && why.contains("/segments/"), "{why}");
        Ok(())
    });
}

#[test]
fn a_restore_that_cannot_give_the_newest_entries_names_the_version_that_it_can() {
    run(single_node, async |mut story| {
        story.extend_backup(3).await?;
        let reachable = story.planned_version(Goal::Latest, NO_CONSENT).await?;
        let middle = story.extend_backup(3).await?;
        let later = [middle.clone(), story.extend_backup(25).await?].concat();

        // The entries beyond a gap have bases, but those lack their parts.
        let intact = story.store.copy();
        story
            .store
            .objects()
            .retain(|name, _| !(name.starts_with("segments/") && later.contains(name)));
        story.store.objects().retain(|name, _| !middle.contains(name) || !name.starts_with("log/"));
        story
            .plan_is_refused(Goal::Latest, NO_CONSENT, &format!("start with --to {reachable}"))
            .await?;

        story.store = intact;
        story
            .store
            .objects()
            .retain(|name, _| !(name.starts_with("bases/") && later.contains(name)));

        story.damage_objects(&middle, "log/");
        let after_damage = story.failure_of_restore().await?;
        story
            .store
            .objects()
            .retain(|name, _| !(name.starts_with("log/") && middle.contains(name)));
        let after_deletion = story.failure_of_restore().await?;
        for why in [after_damage, after_deletion] {
            ensure!(why.ends_with(&format!("start with --to {reachable}")), "{why}");
        }

        story.restore(exactly(reachable), |_| {}).await?;
        story.has(3).await
    });
}
