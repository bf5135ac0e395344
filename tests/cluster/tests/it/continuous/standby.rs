//! A standby answers from a bucket, and can be promoted.

use super::{BackedUpCluster, PATIENCE, run};
use anyhow::{Context, Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::Limit;
use beam_control::health::Health;
use beam_disk::sim::Loss;
use beam_server::node::BackupUse;
use beam_tests::layouts::{one_datacenter, single_node, smallest_healthy};
use beam_tests::{eventually, fails_with, findings, partition, seconds};
use beam_wire::topology::Topology;
use beam_wire::{Position, Role};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

/// The objects of a bucket at some time.
type Objects = BTreeMap<String, Bytes>;

impl BackedUpCluster {
    /// Backs up some more writes, and returns the bucket as it is then.
    async fn after(&mut self, writes: usize) -> Result<Objects> {
        let _writer = self.follow();
        self.write(writes).await?;
        self.archived().await?;
        Ok(self.store.objects().clone())
    }

    /// Replaces the cluster by a standby of a bucket.
    async fn become_standby(&mut self, objects: Objects, limit: Limit) -> Result<()> {
        self.cluster.lose_everything(|_| {}).await?;
        *self.store.objects() = objects;
        self.cluster.start_from(&self.store, BackupUse::Follow(limit)).await?;
        self.client = self.cluster.admin().await?;
        Ok(())
    }

    async fn restart(&mut self, usage: BackupUse) -> Result<()> {
        self.cluster.lose_datacenter("va", Loss::Unsynced).await;
        self.cluster.start_from(&self.store, usage).await
    }

    /// Waits until the only finding has a text.
    async fn warns(&self, text: &str) -> Result<()> {
        let is_it = |health: &Health| health.findings.len() == 1 && findings(health).contains(text);
        self.cluster
            .until_health(&self.client, format!("the standby warns: {text}"), is_it)
            .await?;
        Ok(())
    }

    async fn age_of_data(&self) -> Result<Duration> {
        let age = async || Ok(self.health().await?.standby.and_then(|standby| standby.age));
        eventually("the age is known")
            .within(seconds(3))
            .sees(age, Option::is_some)
            .await?
            .context("it was seen")
    }

    /// As [`BackedUpCluster::has`], for a node that may ask to be restarted.
    pub async fn gets(&mut self, writes: usize) -> Result<()> {
        let until = self.env.now() + PATIENCE;
        loop {
            self.cluster.restart_requested().await?;
            let found = self.writes().await;
            if found.as_ref().is_ok_and(|found| *found == writes) {
                return Ok(());
            }
            ensure!(self.env.now() < until, "{found:?} instead of {writes} writes");
            self.env.sleep(seconds(1)).await;
        }
    }
}

#[test]
fn a_standby_follows_the_bucket_refuses_writes_and_is_promoted() {
    run(single_node, async |mut story| {
        let (early, late) = (story.after(25).await?, story.after(10).await?);
        story.become_standby(early, Limit::Until(Goal::Latest)).await?;
        story.has(25).await?;
        ensure!(story.health().await?.findings.is_empty());
        let refusal =
            story.client.update("INSERT DATA { <urn:a> <urn:b> <urn:c> }").await.unwrap_err();
        ensure!(
            refusal.to_string().contains("standby") && !refusal.may_be_known_later(),
            "{refusal}"
        );
        *story.store.objects() = late;
        story.env.sleep(seconds(11)).await;
        assert_eq!(story.writes().await?, 35);
        let history = story.client.history(None, Position::Latest, &Default::default(), 3).await?;
        ensure!(
            history.transactions.iter().all(|transaction| transaction.writer.is_some()),
            "{history:?}"
        );

        // It answers without its bucket, and says that it does not advance.
        story.store.fail(100);
        story.warns("does not advance").await?;
        assert_eq!(story.writes().await?, 35);
        story.store.fail(0);

        // Its view is kept, and needs no file of a base.
        story.store.objects().retain(|name, _| !name.starts_with("segments/"));
        story.restart(BackupUse::Promote(Goal::Latest)).await?;
        story.reconnect().await?;
        story.write(1).await?;
        story.has(36).await
    });
}

#[test]
fn a_standby_restarts_without_its_bucket_and_knows_the_age_of_its_data() {
    // The log node and the views of two partitions are nodes of their own.
    let apart = |topology: &mut Topology| {
        smallest_healthy(topology);
        one_datacenter(topology);
        let views = topology.nodes.iter_mut().filter(|node| node.has_role(Role::View));
        views.zip(1..).for_each(|(view, number)| view.serves = partition(number, 2));
    };
    run(apart, async |mut story| {
        let (early, late) = (story.after(25).await?, story.after(3).await?);
        story.become_standby(early, Limit::Until(Goal::Latest)).await?;
        story.has(25).await?;
        let age = story.age_of_data().await?;

        story.store.fail(100);
        story.env.sleep(seconds(20)).await;
        story.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        story.has(25).await?;
        ensure!(story.age_of_data().await? >= age + seconds(20));
        fails_with(story.client.version_of(Position::Latest).await, "does not advance")?;
        // `beam status` and the metrics ask for this, too.
        ensure!(
            story.env.timeout(seconds(5), story.client.past()).await.is_ok(),
            "the status waits for the bucket"
        );

        *story.store.objects() = late;
        story.store.fail(0);
        story.has(28).await?;
        let latest = async || Ok(story.client.version_of(Position::Latest).await);
        eventually("the standby serves `latest`").sees(latest, Result::is_ok).await.map(drop)
    });
}

#[test]
fn a_standby_answers_from_what_it_has_if_entries_are_damaged_or_lost() {
    run(single_node, async |mut story| {
        let (early, late) = (story.after(5).await?, story.after(3).await?);
        let mut damaged = late.clone();
        for (name, bytes) in &mut damaged {
            if name.starts_with("log/") && !early.contains_key(name) {
                bytes.truncate(bytes.len() / 2);
            }
        }
        story.become_standby(early.clone(), Limit::Until(Goal::Latest)).await?;

        *story.store.objects() = damaged;
        story.warns("damaged").await?;
        assert_eq!(story.writes().await?, 5);
        story.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        story.has(5).await?;

        *story.store.objects() = late;
        story.has(8).await?;
        story.env.sleep(seconds(3)).await;
        *story.store.objects() = early;
        story.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        story.has(8).await?;
        story.warns("has lost entries").await
    });
}

#[test]
fn an_idle_standby_asks_rarely_and_notices_a_silent_writer() {
    run(single_node, async |mut story| {
        story.after(2).await?;
        let before = story.moment().await;
        story.env.sleep(seconds(100)).await;
        let objects = story.after(1).await?;

        for limit in [
            Limit::Delay(seconds(100)),
            Limit::Until(Goal::Time(before)),
            Limit::Until(Goal::Latest),
        ] {
            story.become_standby(objects.clone(), limit).await?;
            story.has(if limit == Limit::Until(Goal::Latest) { 3 } else { 2 }).await?;
            let findings = story.health().await?.findings;
            ensure!(findings.is_empty(), "{limit:?}: {findings:?}");

            let earlier = story.store.requests();
            story.env.sleep(seconds(60)).await;
            let requests = story.store.requests() - earlier;
            ensure!(requests <= 12, "{requests} requests in a minute with {limit:?}");
        }
        story.warns("has been silent for 3m").await
    });
}

#[test]
fn a_standby_whose_delay_exceeds_the_age_of_its_backup_reports_only_that() {
    run(single_node, async |mut story| {
        story.after(5).await?;
        ensure!(!story.health().await?.is_standby);
        story.cluster.lose_everything(|_| {}).await?;
        story
            .cluster
            .start_from(&story.store, BackupUse::Follow(Limit::Delay(seconds(600))))
            .await?;
        story.env.sleep(seconds(10)).await;
        let health = story.health().await?;
        let findings: Vec<String> = health.findings.iter().map(ToString::to_string).collect();
        ensure!(health.is_standby && findings.len() == 1, "{findings:?}");
        ensure!(
            findings[0].starts_with("UNAVAILABLE") && findings[0].contains("does not advance"),
            "{findings:?}"
        );
        Ok(())
    });
}

#[test]
fn a_delayed_standby_has_the_data_from_before_a_mistake() {
    run(single_node, async |mut story| {
        story.after(5).await?;
        story.env.sleep(seconds(100)).await;
        story.after(5).await?;
        story.env.sleep(seconds(40)).await;
        let before = story.moment().await;
        story.client.update("DROP ALL").await?;
        story.add_base().await?;
        let objects = story.store.objects().clone();
        story.become_standby(objects, Limit::Delay(seconds(80))).await?;
        for writes in [5, 10, 0] {
            story.has(writes).await?;
        }
        // Its view goes back.
        story.restart(BackupUse::Promote(Goal::Time(before))).await?;
        story.gets(10).await
    });
}

#[test]
fn a_standby_follows_a_backup_over_a_gap_and_into_a_restored_epoch() {
    run(single_node, async |mut story| {
        let early = story.after(5).await?;
        let newest = story.write(60).await?;
        story.cluster.truncate_log(&story.client, newest.index.0 - 21).await?;
        story.after(1).await?;
        let before = story.moment().await;
        let with_gap = story.after(4).await?;
        story.restore(Goal::Time(before), |_| {}).await?;
        story.written.truncate(66);
        let restored = story.after(1).await?;

        story.become_standby(early, Limit::Until(Goal::Latest)).await?;
        story.has(5).await?;
        *story.store.objects() = with_gap.clone();
        story.gets(70).await?;
        *story.store.objects() = restored;
        story.gets(67).await?;

        // The backup returns to the first epoch.
        story.env.sleep(seconds(3)).await;
        *story.store.objects() = with_gap;
        story.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        story.has(67).await?;
        story.warns("start the standby with empty directories").await
    });
}

#[test]
fn a_standby_that_lacks_the_history_to_go_back_fetches_a_base() {
    let forgetful = |topology: &mut Topology| {
        single_node(topology);
        topology.view.history = Some(5);
    };
    run(forgetful, async |mut story| {
        story.after(5).await?;
        let before = story.moment().await;
        story.after(60).await?;
        story.add_base().await?;
        let objects = story.store.objects().clone();
        story.become_standby(objects, Limit::Until(Goal::Latest)).await?;
        story.has(65).await?;
        story.restart(BackupUse::Promote(Goal::Time(before))).await?;
        story.gets(5).await
    });
}
