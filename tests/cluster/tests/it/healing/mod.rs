//! Clusters that heal and change by themselves: with a witness, a read region, spares, and a
//! topology that changes while nodes run.

mod damage;
mod placement;
mod read_regions;
mod spares;
mod voters;
mod witnesses;

use anyhow::{Context, Result, ensure};
use beam_client::Client;
use beam_control::health::Health;
use beam_server::local::checks;
use beam_testbed::TopologyBuilder;
use beam_tests::layouts::empty_topology;
use beam_tests::{ClientExt, Operator, SimCluster, eventually, name, noise, seconds};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::{Change, Plan};
use beam_wire::{ClientRole, LogIndex, Role};
use std::time::Duration;

/// Api nodes check the log about every 30 s, so each has checked several times.
const PATIENCE: Duration = seconds(150);

/// Full datacenters `va` and `or`, and the witness `ie`, which is near both. Its node comes first,
/// so it begins the log, and leads. The log has small segments and short retention.
fn two_and_a_witness(more_datacenters: &[&str]) -> TopologyBuilder {
    let mut builder = empty_topology(&[&["va", "or", "ie"], more_datacenters].concat());
    builder = builder.node("log-ie", "ie", &[Role::Log]);
    for datacenter in ["va", "or"] {
        builder = builder
            .node(&format!("log-{datacenter}"), datacenter, &[Role::Log])
            .node(&format!("{datacenter}-1"), datacenter, &[Role::View, Role::Api])
            .node(&format!("{datacenter}-2"), datacenter, &[Role::View]);
    }
    builder.link("va", "or", 60).link("va", "ie", 10).link("or", "ie", 50).with(|topology| {
        topology.witnesses.insert(name("ie"));
        topology.view.checkpoint = Some(8);
        topology.log.segment_mib = Some(1);
        topology.log.keep_entries = Some(4);
    })
}

/// A cluster that must heal by itself, and an administrator in `va` who can use every datacenter.
struct HealingCluster {
    cluster: SimCluster,
    env: Env,
    client: Client,
    operator: Operator,
    /// The facts that were acknowledged.
    written: usize,
}

impl HealingCluster {
    /// Returns once `beam status` says HEALTHY.
    async fn start(world: SimWorld, topology: TopologyBuilder) -> Result<HealingCluster> {
        let mut cluster = SimCluster::of(world, topology.build())?;
        cluster.lifetime = seconds(24 * 3600);
        cluster.start_all().await?;
        let datacenters = cluster.topology.datacenters.clone();
        let client = cluster.client(&name("va"), &datacenters, ClientRole::Admin).await?;
        let operator = cluster.operator_in("va")?;
        let story = HealingCluster { env: cluster.env(), cluster, client, operator, written: 0 };
        story.healthy().await?;
        Ok(story)
    }

    /// What `beam status` concludes.
    async fn health(&self) -> Result<Health> {
        self.cluster.health(&self.client).await
    }

    async fn until(&self, what: &str, is_so: impl Fn(&Health) -> bool) -> Result<Health> {
        self.cluster.until_health(&self.client, what, is_so).await
    }

    async fn healthy(&self) -> Result<Health> {
        self.until("it is healthy", |health| health.findings.is_empty() && health.losses.is_empty())
            .await
    }

    /// Writes facts of 128 KiB, so that twelve fill a segment of the log even if it compresses
    /// them.
    async fn write(&mut self, facts: usize) -> Result<()> {
        for _ in 0..facts {
            let text = noise(self.env.random_u64(), 128 << 10);
            self.client
                .update(&format!("INSERT DATA {{ <urn:{}> <urn:says> '{text}' }}", self.written))
                .await?;
            self.written += 1;
        }
        Ok(())
    }

    /// Checks that a client reads every acknowledged fact.
    async fn check_facts(&self, client: &Client) -> Result<()> {
        let rows = client.rows("SELECT ?s { ?s <urn:says> ?text }").await?;
        ensure!(rows.len() == self.written, "{} of {} facts", rows.len(), self.written);
        Ok(())
    }

    /// Writes some segments, and waits until a log node no longer has the entries before them.
    async fn write_until_truncated(&mut self, node: &str) -> Result<()> {
        let end = self.operator.log.tail(true, self.env.now() + PATIENCE).await?.index;
        self.write(30).await?;
        let first = async || {
            Ok(self.operator.log.info(&name(node), self.env.now() + seconds(2)).await?.first)
        };
        let truncated =
            eventually(format!("{node} is truncated beyond {end}")).within(PATIENCE).every_ms(1000);
        truncated.sees(first, |first: &LogIndex| *first > end).await.map(drop)
    }

    async fn until_leader_is_in(&self, datacenters: &[&str]) -> Result<()> {
        let leader = async || checks::leader_datacenter(&self.client).await;
        let moved =
            eventually(format!("the leader is in one of {datacenters:?}")).within(seconds(20));
        moved.sees(leader, |at| datacenters.contains(&at.as_str())).await.map(drop)
    }

    /// The members as `log-va` knows them, by name. A learner has a question mark.
    async fn members(&self) -> Result<String> {
        let members =
            self.operator.log.info(&name("log-va"), self.env.now() + seconds(2)).await?.members;
        let mut names: Vec<_> = members
            .iter()
            .map(|m| format!("{}{}", m.node, if m.voter { "" } else { "?" }))
            .collect();
        names.sort();
        Ok(names.join(" "))
    }

    /// The automatic repairs so far, without the moves of the leader.
    async fn repairs(&self) -> Result<Vec<String>> {
        let mut sentences = self.client.repair_sentences().await?;
        sentences.retain(|sentence| !sentence.starts_with("move the leader"));
        Ok(sentences)
    }

    /// Why the leader never makes a change, not even with `--force`.
    async fn impossible(&self, change: Change) -> Result<String> {
        let Plan { impossible, .. } =
            self.operator.log.change(&change, None, self.env.now() + PATIENCE).await?.plan;
        Ok(impossible.context("the change is possible")?.message)
    }
}
