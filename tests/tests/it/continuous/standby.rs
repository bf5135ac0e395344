//! A standby answers from a bucket, and can be promoted.

use super::{PATIENCE, Site, connect, fails_with, single, small, story};
use anyhow::{Context, Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::Limit;
use beam_disk::sim::Loss;
use beam_server::node::BackupUse;
use beam_testbed::{eventually, name, partition};
use beam_tests::seconds;
use beam_wire::topology::Topology;
use beam_wire::{Position, Role};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

/// The objects of a bucket at some time.
type Objects = BTreeMap<String, Bytes>;

impl Site {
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
        self.client = connect(&mut self.cluster).await?;
        Ok(())
    }

    async fn restart(&mut self, usage: BackupUse) -> Result<()> {
        self.cluster.lose_datacenter(&name("va"), Loss::Unsynced).await;
        self.cluster.start_from(&self.store, usage).await
    }

    /// Waits until the only finding has a text.
    async fn warns(&self, text: &str) -> Result<()> {
        let findings = async || {
            Ok(self.health().await?.findings.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let is_it = |found: &Vec<String>| matches!(&found[..], [only] if only.contains(text));
        eventually(format!("the standby warns: {text}"))
            .within(PATIENCE)
            .sees(findings, is_it)
            .await
            .map(drop)
    }

    async fn age_of_data(&self) -> Result<Duration> {
        let age = async || Ok(self.health().await?.standby.and_then(|standby| standby.age));
        eventually("the age is known")
            .within(seconds(3))
            .sees(age, Option::is_some)
            .await?
            .context("it was seen")
    }

    /// As [`Site::has`], for a node that may ask to be restarted.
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
    story(single, |mut site| async move {
        let (early, late) = (site.after(25).await?, site.after(10).await?);
        site.become_standby(early, Limit::Until(Goal::Latest)).await?;
        site.has(25).await?;
        ensure!(site.health().await?.findings.is_empty());
        let refusal =
            site.client.update("INSERT DATA { <urn:a> <urn:b> <urn:c> }").await.unwrap_err();
        ensure!(
            refusal.to_string().contains("standby") && !refusal.may_be_known_later(),
            "{refusal}"
        );
        *site.store.objects() = late;
        site.env.sleep(seconds(11)).await;
        assert_eq!(site.writes().await?, 35);
        let history = site.client.history(None, Position::Latest, &Default::default(), 3).await?;
        ensure!(
            history.transactions.iter().all(|transaction| transaction.writer.is_some()),
            "{history:?}"
        );

        // It answers without its bucket, and says that it does not advance.
        site.store.fail(100);
        site.warns("does not advance").await?;
        assert_eq!(site.writes().await?, 35);
        site.store.fail(0);

        // Its view is kept, and needs no file of a base.
        site.store.objects().retain(|name, _| !name.starts_with("segments/"));
        site.restart(BackupUse::Promote(Goal::Latest)).await?;
        site.reconnect().await?;
        site.write(1).await?;
        site.has(36).await
    });
}

#[test]
fn a_standby_restarts_without_its_bucket_and_knows_the_age_of_its_data() {
    // The log node and the views of two partitions are nodes of their own.
    let apart = |topology: &mut Topology| {
        small(topology);
        topology.nodes.retain(|node| node.datacenter == name("va"));
        topology.datacenters.truncate(1);
        topology.links.clear();
        let views = topology.nodes.iter_mut().filter(|node| node.has_role(Role::View));
        views.zip(1..).for_each(|(view, number)| view.serves = partition(number, 2));
    };
    story(apart, |mut site| async move {
        let (early, late) = (site.after(25).await?, site.after(3).await?);
        site.become_standby(early, Limit::Until(Goal::Latest)).await?;
        site.has(25).await?;
        let age = site.age_of_data().await?;

        site.store.fail(100);
        site.env.sleep(seconds(20)).await;
        site.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        site.has(25).await?;
        ensure!(site.age_of_data().await? >= age + seconds(20));
        fails_with(site.client.version_of(Position::Latest).await, "does not advance")?;
        // `beam status` and the metrics ask for this, too.
        ensure!(
            site.env.timeout(seconds(5), site.client.past()).await.is_ok(),
            "the status waits for the bucket"
        );

        *site.store.objects() = late;
        site.store.fail(0);
        site.has(28).await?;
        let latest = async || Ok(site.client.version_of(Position::Latest).await);
        eventually("the standby serves `latest`").sees(latest, Result::is_ok).await.map(drop)
    });
}

#[test]
fn a_standby_answers_from_what_it_has_if_entries_are_damaged_or_lost() {
    story(single, |mut site| async move {
        let (early, late) = (site.after(5).await?, site.after(3).await?);
        let mut damaged = late.clone();
        for (name, bytes) in &mut damaged {
            if name.starts_with("log/") && !early.contains_key(name) {
                bytes.truncate(bytes.len() / 2);
            }
        }
        site.become_standby(early.clone(), Limit::Until(Goal::Latest)).await?;

        *site.store.objects() = damaged;
        site.warns("damaged").await?;
        assert_eq!(site.writes().await?, 5);
        site.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        site.has(5).await?;

        *site.store.objects() = late;
        site.has(8).await?;
        site.env.sleep(seconds(3)).await;
        *site.store.objects() = early;
        site.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        site.has(8).await?;
        site.warns("has lost entries").await
    });
}

#[test]
fn an_idle_standby_asks_rarely_and_notices_a_silent_writer() {
    story(single, |mut site| async move {
        site.after(2).await?;
        let before = site.moment().await;
        site.env.sleep(seconds(100)).await;
        let objects = site.after(1).await?;

        for limit in [
            Limit::Delay(seconds(100)),
            Limit::Until(Goal::Time(before)),
            Limit::Until(Goal::Latest),
        ] {
            site.become_standby(objects.clone(), limit).await?;
            site.has(if limit == Limit::Until(Goal::Latest) { 3 } else { 2 }).await?;
            let findings = site.health().await?.findings;
            ensure!(findings.is_empty(), "{limit:?}: {findings:?}");

            let earlier = site.store.requests();
            site.env.sleep(seconds(60)).await;
            let requests = site.store.requests() - earlier;
            ensure!(requests <= 12, "{requests} requests in a minute with {limit:?}");
        }
        site.warns("has been silent for 3m").await
    });
}

#[test]
fn a_standby_whose_delay_exceeds_the_age_of_its_backup_reports_only_that() {
    story(single, |mut site| async move {
        site.after(5).await?;
        ensure!(!site.health().await?.is_standby);
        site.cluster.lose_everything(|_| {}).await?;
        site.cluster.start_from(&site.store, BackupUse::Follow(Limit::Delay(seconds(600)))).await?;
        site.env.sleep(seconds(10)).await;
        let health = site.health().await?;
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
    story(single, |mut site| async move {
        site.after(5).await?;
        site.env.sleep(seconds(100)).await;
        site.after(5).await?;
        site.env.sleep(seconds(40)).await;
        let before = site.moment().await;
        site.client.update("DROP ALL").await?;
        site.add_base().await?;
        let objects = site.store.objects().clone();
        site.become_standby(objects, Limit::Delay(seconds(80))).await?;
        for writes in [5, 10, 0] {
            site.has(writes).await?;
        }
        // Its view goes back.
        site.restart(BackupUse::Promote(Goal::Time(before))).await?;
        site.gets(10).await
    });
}

#[test]
fn a_standby_follows_a_backup_over_a_gap_and_into_a_restored_epoch() {
    story(single, |mut site| async move {
        let early = site.after(5).await?;
        let newest = site.write(60).await?;
        site.cluster.truncate_log(&site.client, newest.index.0 - 21, PATIENCE).await?;
        site.after(1).await?;
        let before = site.moment().await;
        let with_gap = site.after(4).await?;
        site.restore(Goal::Time(before), |_| {}).await?;
        site.written.truncate(66);
        let restored = site.after(1).await?;

        site.become_standby(early, Limit::Until(Goal::Latest)).await?;
        site.has(5).await?;
        *site.store.objects() = with_gap.clone();
        site.gets(70).await?;
        *site.store.objects() = restored;
        site.gets(67).await?;

        // The backup returns to the first epoch.
        site.env.sleep(seconds(3)).await;
        *site.store.objects() = with_gap;
        site.restart(BackupUse::Follow(Limit::Until(Goal::Latest))).await?;
        site.has(67).await?;
        site.warns("start the standby with empty directories").await
    });
}

#[test]
fn a_standby_that_lacks_the_history_to_go_back_fetches_a_base() {
    let forgetful = |topology: &mut Topology| {
        single(topology);
        topology.view.history = Some(5);
    };
    story(forgetful, |mut site| async move {
        site.after(5).await?;
        let before = site.moment().await;
        site.after(60).await?;
        site.add_base().await?;
        let objects = site.store.objects().clone();
        site.become_standby(objects, Limit::Until(Goal::Latest)).await?;
        site.has(65).await?;
        site.restart(BackupUse::Promote(Goal::Time(before))).await?;
        site.gets(5).await
    });
}
