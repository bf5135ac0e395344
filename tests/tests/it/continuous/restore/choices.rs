//! What a restore makes, what it refuses to skip, and which base it uses.

use crate::continuous::{Site, single, small, story};
use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_backup::restore::{Backup, Consent, Views};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_server::node::{BackupUse, Ending};
use beam_testbed::{name, partition};
use beam_tests::backups::bucket;
use beam_tests::seconds;
use beam_wire::topology::Topology;
use beam_wire::{Epoch, Role, Version};

const NO_CONSENT: Consent = Consent::Flags { discard_epoch: None, is_relative: false };

impl Site {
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
        match self.cluster.ended(&name("log-va")) {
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
    story(small, |mut site| async move {
        site.extend_backup(5).await?;
        site.cluster.lose_everything(halves).await?;
        site.cluster.start_from(&site.store, BackupUse::Copy(Goal::Latest)).await?;
        site.reconnect().await?;
        site.write(1).await?;

        let objects = site.store.objects().clone();
        let refusal = site.add_base().await.err().context("the backup refuses the copy")?;
        ensure!(refusal.to_string().contains("another database"), "{refusal}");
        ensure!(*site.store.objects() == objects);

        site.store = Memory::new(&site.env);
        site.add_base().await?;
        site.restore(Goal::Latest, single).await?;
        site.has(6).await
    });
}

#[test]
fn flags_of_an_earlier_restore_give_up_no_later_writes() {
    story(single, |mut site| async move {
        let relative = Consent::Flags { discard_epoch: None, is_relative: true };
        let discarding =
            |epoch: Epoch| Consent::Flags { discard_epoch: Some(epoch), is_relative: false };
        site.extend_backup(2).await?;
        let good = site.write(1).await?;
        let time = Goal::Time(site.moment().await);
        site.extend_backup(1).await?;
        assert_eq!(site.planned_version(time, relative).await?, good);

        // An epoch without writes is no loss.
        site.restore(time, |_| {}).await?;
        site.add_base().await?;
        assert_eq!(site.planned_version(time, NO_CONSENT).await?, good);

        let second = site.write(1).await?;
        let lately = Goal::Time(site.moment().await);
        site.extend_backup(1).await?;
        for goal in [time, exactly(good), Goal::Index(None, good.index)] {
            site.plan_is_refused(goal, NO_CONSENT, &format!("--discard-epoch {}", second.epoch))
                .await?;
            assert_eq!(
                site.planned_version(goal, discarding(second.epoch)).await?.index,
                good.index
            );
        }
        site.plan_is_refused(lately, relative, &format!("start with --to {second}.")).await?;
        assert_eq!(site.planned_version(lately, NO_CONSENT).await?, second);

        // The consent does not extend to the next epoch.
        site.restore(time, |_| {}).await?;
        let third = site.write(1).await?;
        site.add_base().await?;
        site.plan_is_refused(
            time,
            discarding(second.epoch),
            &format!("--discard-epoch {}", third.epoch),
        )
        .await?;
        assert_eq!(site.planned_version(Goal::Latest, discarding(second.epoch)).await?, third);
        Ok(())
    });
}

#[test]
fn nodes_that_lose_their_disks_need_no_bucket_while_their_peers_have_the_data() {
    story(small, |mut site| async move {
        site.write(5).await?;
        let (log, view) = (name("log-va"), name("view-va-1a"));
        for node in [&log, &view] {
            site.cluster.kill_node(node, Loss::Unsynced).await;
        }
        site.cluster.set_disk(&log, SimDisk::new(&site.env, SimDiskOptions::default()));
        site.cluster.wipe_view(&view)?;

        site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
        site.reconnect().await?;
        assert_eq!(site.store.requests(), 0);
        site.replicas_agree().await
    });
}

#[test]
fn an_older_base_replaces_one_that_cannot_be_read() {
    story(single, |mut site| async move {
        let older = site.extend_backup(5).await?;
        let newer = site.extend_backup(45).await?;
        let intact = site.store.copy();

        let same: fn(&mut Topology) = |_| {};
        for (folder, ranges) in [("segments/", same), ("segments/", halves), ("bases/", same)] {
            site.store = intact.copy();
            site.damage_objects(&newer, folder);
            site.restore(Goal::Latest, ranges).await?;
            site.has(50).await?;
        }

        site.store = intact.copy();
        site.store
            .objects()
            .retain(|name, _| !(name.starts_with("segments/") && newer.contains(name)));
        site.restore(Goal::Latest, single).await?;
        site.write(1).await?;
        site.has(51).await?;

        site.store = intact;
        site.damage_objects(&[older, newer].concat(), "segments/");
        let why = site.failure_of_restore().await?;
        ensure!(why.contains("no base that leads to") && why.contains("/segments/"), "{why}");
        Ok(())
    });
}

#[test]
fn a_restore_that_cannot_give_the_newest_entries_names_the_version_that_it_can() {
    story(single, |mut site| async move {
        site.extend_backup(3).await?;
        let reachable = site.planned_version(Goal::Latest, NO_CONSENT).await?;
        let middle = site.extend_backup(3).await?;
        let later = [middle.clone(), site.extend_backup(25).await?].concat();

        // The entries beyond a gap have bases, but those lack their parts.
        let intact = site.store.copy();
        site.store
            .objects()
            .retain(|name, _| !(name.starts_with("segments/") && later.contains(name)));
        site.store.objects().retain(|name, _| !middle.contains(name) || !name.starts_with("log/"));
        site.plan_is_refused(Goal::Latest, NO_CONSENT, &format!("start with --to {reachable}"))
            .await?;

        site.store = intact;
        site.store
            .objects()
            .retain(|name, _| !(name.starts_with("bases/") && later.contains(name)));

        site.damage_objects(&middle, "log/");
        let after_damage = site.failure_of_restore().await?;
        site.store.objects().retain(|name, _| !(name.starts_with("log/") && middle.contains(name)));
        let after_deletion = site.failure_of_restore().await?;
        for why in [after_damage, after_deletion] {
            ensure!(why.ends_with(&format!("start with --to {reachable}")), "{why}");
        }

        site.restore(exactly(reachable), |_| {}).await?;
        site.has(3).await
    });
}
