//! Nodes that start from a backup become a healthy cluster.

mod choices;
mod progress;

use super::{PATIENCE, Site, single, small, story};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::drill;
use beam_client::Position;
use beam_control::verify::verify;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_server::node::BackupUse;
use beam_testbed::{name, partition};
use beam_tests::backups::bucket;
use beam_tests::{ms, seconds};
use beam_wire::topology::Topology;
use beam_wire::{Role, Term};

impl Site {
    /// Loses everything, and restores a goal into a changed topology.
    pub async fn restore(&mut self, goal: Goal, change: impl FnOnce(&mut Topology)) -> Result<()> {
        self.cluster.lose_everything(change).await?;
        self.cluster.start_from(&self.store.client(), BackupUse::Restore(goal)).await?;
        self.reconnect().await
    }

    async fn all_facts(&self) -> Result<Vec<Vec<Option<Term>>>> {
        Ok(self.client.query_all("SELECT * { ?s ?p ?o } ORDER BY ?o", Position::Latest).await?.rows)
    }

    async fn replicas_agree(&self) -> Result<()> {
        let report = verify(&self.env, &self.source.views, true, self.env.now() + PATIENCE).await;
        ensure!(report.all_agree() && report.missing.is_empty(), "{report:?}");
        Ok(())
    }
}

#[test]
fn a_cluster_is_restored_with_other_partitions_and_backed_up_again() {
    story(
        |_| {},
        |mut site| async move {
            site.write(25).await?;
            let writer = site.follow();
            site.write(25).await?;
            site.archived().await?;
            let facts = site.all_facts().await?;
            drop(writer);

            // The views of `va` get the files of the base, and the others its rows.
            site.restore(Goal::Latest, |topology| {
                topology.nodes.retain(|node| {
                    node.datacenter == name("va") || !node.name.as_str().contains("-2")
                });
                let views = topology
                    .nodes
                    .iter_mut()
                    .filter(|node| node.has_role(Role::View) && node.datacenter != name("va"));
                views.for_each(|view| view.serves = partition(1, 1));
            })
            .await?;
            assert_eq!(site.all_facts().await?, facts);
            assert_eq!(site.health().await?.sound_voters, 3);
            let writer = site.follow();
            site.write(5).await?;
            site.archived().await?;
            site.replicas_agree().await?;
            Box::pin(drill(&site.env, &site.source, &bucket(&site.store), &site.cluster.scratch()))
                .await?;
            drop(writer);

            site.restore(Goal::Latest, single).await?;
            site.has(55).await
        },
    );
}

#[test]
fn a_restore_to_a_time_can_be_followed_by_one_to_a_later_time() {
    story(single, |mut site| async move {
        let mut writer = site.follow();
        site.write(3).await?;
        site.archived().await?;
        let early = site.moment().await;
        site.write(30).await?;
        site.add_base().await?;
        site.write(2).await?;
        let late = site.moment().await;
        site.client.update("DROP ALL").await?;
        site.env.sleep(seconds(3)).await;

        for (goal, writes) in [
            (Goal::Time(early), 3),
            (Goal::Time(late), 35),
            (Goal::Index(Some(site.written[9].epoch), site.written[9].index), 10),
        ] {
            drop(writer);
            site.restore(goal, |_| {}).await?;
            site.has(writes).await?;
            writer = site.follow();
            site.written.truncate(writes);
            site.write(1).await?;
            site.archived().await?;
            site.written.resize(35, site.written[0]);
        }
        drop(writer);
        site.restore(Goal::Latest, |_| {}).await?;
        site.has(11).await
    });
}

#[test]
fn nodes_that_lose_power_at_any_moment_of_a_restore_complete_it() {
    story(small, |mut site| async move {
        site.write(25).await?;
        site.add_base().await?;
        let writer = site.follow();
        site.write(10).await?;
        site.archived().await?;
        drop(writer);
        site.store.fail(20);
        let halves = |topology: &mut Topology| {
            topology
                .nodes
                .iter_mut()
                .filter(|node| node.name.as_str().starts_with("view-or"))
                .for_each(|view| {
                    view.serves = [partition(1, 2), partition(2, 2)].concat();
                });
        };
        site.cluster.lose_everything(halves).await?;
        for round in 1..40 {
            site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
            site.env.sleep(ms(round * 60)).await;
            site.cluster.restart_requested().await?;
            for datacenter in site.cluster.topology.datacenters.clone() {
                site.cluster.lose_datacenter(&datacenter, Loss::Unsynced).await;
            }
        }
        site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
        site.reconnect().await?;
        site.has(35).await?;
        site.replicas_agree().await
    });
}

#[test]
fn a_restore_waits_for_a_disk_that_fails() {
    story(single, |mut site| async move {
        site.write(25).await?;
        site.add_base().await?;
        let node = name("log-va");
        for role in [Role::View, Role::Log] {
            site.cluster.lose_everything(|_| {}).await?;
            // The restore goes on once the disk has begun to fail.
            site.store.fail(100);
            site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
            site.env.sleep(seconds(1)).await;
            let disks = match role {
                Role::View => site.cluster.segment_disks(&node),
                _ => Vec::from_iter(site.cluster.disk(&node).as_deref().cloned()),
            };
            ensure!(!disks.is_empty());
            disks.iter().for_each(|disk| disk.fail_syncs(true));
            site.store.fail(0);
            site.env.sleep(seconds(15)).await;
            site.cluster.restart_requested().await?;
            disks.iter().for_each(|disk| disk.fail_syncs(false));
            site.reconnect().await?;
            site.has(25).await?;
        }
        Ok(())
    });
}

#[test]
fn nothing_is_restored_over_a_log_or_over_views_that_have_more() {
    story(small, |mut site| async move {
        site.write(5).await?;
        site.add_base().await?;
        let epoch = site.write(5).await?.epoch;
        let logs: Vec<_> =
            site.cluster.topology.nodes_with(Role::Log).map(|node| node.name.clone()).collect();
        let lose_disks = async |site: &mut Site, count| {
            for node in &logs[..count] {
                site.cluster.kill_node(node, Loss::Unsynced).await;
                site.cluster.set_disk(node, SimDisk::new(&site.env, SimDiskOptions::default()));
            }
            site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await
        };
        lose_disks(&mut site, 1).await?;
        site.reconnect().await?;
        assert_eq!(site.write(1).await?.epoch, epoch);

        lose_disks(&mut site, 3).await?;
        site.env.sleep(seconds(30)).await;
        let status = site.client.status().await?;
        ensure!(
            status.log.iter().all(|log| log.status.as_ref().is_ok_and(|info| info.last.is_none())),
            "{:?}",
            status.log
        );
        ensure!(
            status.views.iter().all(|view| view.status.as_ref().is_ok_and(|view| view.facts == 12)),
            "{:?}",
            status.views
        );
        Ok(())
    });
}
