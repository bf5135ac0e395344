//! Nodes that start from a backup become a healthy cluster.

mod choices;
mod progress;

use super::{BackedUpCluster, PATIENCE, run};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_control::verify::verify;
use beam_disk::sim::{Loss, SimDisk};
use beam_server::node::BackupUse;
use beam_tests::layouts::{single_node, smallest_healthy, standard};
use beam_tests::{ClientExt, amount, ms, name, partition, seconds};
use beam_wire::topology::Topology;
use beam_wire::{Role, Term};

impl BackedUpCluster {
    /// Loses everything, and restores a goal into a changed topology.
    pub async fn restore(&mut self, goal: Goal, change: impl FnOnce(&mut Topology)) -> Result<()> {
        self.cluster.lose_everything(change).await?;
        self.cluster.start_from(&self.store.client(), BackupUse::Restore(goal)).await?;
        self.reconnect().await
    }

    async fn all_facts(&self) -> Result<Vec<Vec<Option<Term>>>> {
        Ok(self.client.rows("SELECT * { ?s ?p ?o } ORDER BY ?o").await?)
    }

    async fn replicas_agree(&self) -> Result<()> {
        let report = verify(&self.env, &self.source.views, true, self.env.now() + PATIENCE).await;
        ensure!(report.all_agree() && report.missing.is_empty(), "{report:?}");
        Ok(())
    }
}

#[test]
fn a_cluster_is_restored_with_other_partitions_and_backed_up_again() {
    run(standard, async |mut story| {
        story.write(25).await?;
        let writer = story.follow();
        story.write_archived(25).await?;
        let facts = story.all_facts().await?;
        drop(writer);

        // The views of `va` get the files of the base, and the others its rows.
        story
            .restore(Goal::Latest, |topology| {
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
        assert_eq!(story.all_facts().await?, facts);
        assert_eq!(story.health().await?.sound_voters, 3);
        let writer = story.follow();
        story.write_archived(5).await?;
        story.replicas_agree().await?;
        story.cluster.drill(&story.source, &story.store).await?;
        drop(writer);

        story.restore(Goal::Latest, single_node).await?;
        story.has(55).await
    });
}

#[test]
fn a_restore_to_a_time_can_be_followed_by_one_to_a_later_time() {
    run(single_node, async |mut story| {
        let mut writer = story.follow();
        story.write_archived(3).await?;
        let early = story.moment().await;
        story.write(30).await?;
        story.add_base().await?;
        story.write(2).await?;
        let late = story.moment().await;
        story.client.update("DROP ALL").await?;
        story.env.sleep(seconds(3)).await;

        for (goal, writes) in [
            (Goal::Time(early), 3),
            (Goal::Time(late), 35),
            (Goal::Index(Some(story.written[9].epoch), story.written[9].index), 10),
        ] {
            drop(writer);
            story.restore(goal, |_| {}).await?;
            story.has(writes).await?;
            writer = story.follow();
            story.written.truncate(writes);
            story.write_archived(1).await?;
            story.written.resize(35, story.written[0]);
        }
        drop(writer);
        story.restore(Goal::Latest, |_| {}).await?;
        story.has(11).await
    });
}

#[test]
fn nodes_that_lose_power_at_any_moment_of_a_restore_complete_it() {
    run(smallest_healthy, async |mut story| {
        story.write(25).await?;
        story.add_base().await?;
        let writer = story.follow();
        story.write_archived(10).await?;
        drop(writer);
        story.store.fail(20);
        let halves = |topology: &mut Topology| {
            for view in &mut topology.nodes {
                if view.name.as_str().starts_with("view-or") {
                    view.serves = [partition(1, 2), partition(2, 2)].concat();
                }
            }
        };
        story.cluster.lose_everything(halves).await?;
        for round in (1..40).step_by(amount(3, 1)) {
            story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
            story.env.sleep(ms(round * 60)).await;
            story.cluster.restart_requested().await?;
            for datacenter in story.cluster.topology.datacenters.clone() {
                story.cluster.lose_datacenter(&datacenter, Loss::Unsynced).await;
            }
        }
        story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
        story.reconnect().await?;
        story.has(35).await?;
        story.replicas_agree().await
    });
}

#[test]
fn a_restore_waits_for_a_disk_that_fails() {
    run(single_node, async |mut story| {
        story.write(25).await?;
        story.add_base().await?;
        let node = name("log-va");
        for role in [Role::View, Role::Log] {
            story.cluster.lose_everything(|_| {}).await?;
            // The restore goes on once the disk has begun to fail.
            story.store.fail(100);
            story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
            story.env.sleep(seconds(1)).await;
            let disks = match role {
                Role::View => story.cluster.segment_disks(&node),
                _ => vec![SimDisk::clone(&story.cluster.log_disk(&node))],
            };
            ensure!(!disks.is_empty());
            disks.iter().for_each(|disk| disk.fail_syncs(true));
            story.store.fail(0);
            story.env.sleep(seconds(15)).await;
            story.cluster.restart_requested().await?;
            disks.iter().for_each(|disk| disk.fail_syncs(false));
            story.reconnect().await?;
            story.has(25).await?;
        }
        Ok(())
    });
}

#[test]
fn nothing_is_restored_over_a_log_or_over_views_that_have_more() {
    run(smallest_healthy, async |mut story| {
        story.write(5).await?;
        story.add_base().await?;
        let epoch = story.write(5).await?.epoch;
        let logs = story.cluster.names(Role::Log);
        let lose_disks = async |story: &mut BackedUpCluster, count| {
            story.cluster.kill_nodes(&logs[..count], Loss::Unsynced).await;
            story.cluster.wipe_logs(&logs[..count]);
            story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await
        };
        lose_disks(&mut story, 1).await?;
        story.reconnect().await?;
        assert_eq!(story.write(1).await?.epoch, epoch);

        lose_disks(&mut story, 3).await?;
        story.env.sleep(seconds(30)).await;
        let status = story.client.status().await?;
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
