//! Clusters that heal and change by themselves: with a witness, a read region, spares, and a
//! topology that changes while nodes run.

mod damage;
mod placement;
mod read_regions;
mod spares;
mod voters;
mod witnesses;

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position};
use beam_control::health::{Health, diagnose, gather};
use beam_remote::log::RemoteLog;
use beam_server::local::checks;
use beam_testbed::{TopologyBuilder, eventually, name};
use beam_tests::{SimCluster, seconds};
use beam_wire::Timestamp;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::{Apply, Change, Plan};
use beam_wire::{ClientRole, LogIndex, Role};
use std::time::Duration;

/// Api nodes check the log about every 30 s, so each has checked several times.
const PATIENCE: Duration = Duration::from_secs(150);

/// Full datacenters `va` and `or`, and the witness `ie`, which is near both. Its node comes first,
/// so it begins the log, and leads. The log has small segments and short retention.
fn two_and_a_witness(more_datacenters: &[&str]) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new(&[&["va", "or", "ie"], more_datacenters].concat());
    builder = builder.node("log-ie", "ie", &[Role::Log]);
    for datacenter in ["va", "or"] {
        builder = builder
            .node(&format!("log-{datacenter}"), datacenter, &[Role::Log])
            .node(&format!("{datacenter}-1"), datacenter, &[Role::View, Role::Api])
            .node(&format!("{datacenter}-2"), datacenter, &[Role::View]);
    }
    builder.link("va", "or", 60).link("va", "ie", 10).link("or", "ie", 50).with(|topology| {
        topology.witnesses.insert(name("ie"));
        topology.verdicts.slots_log2 = 12;
        topology.view.checkpoint = Some(8);
        topology.log.segment_mib = Some(1);
        topology.log.keep_entries = Some(4);
    })
}

/// A cluster, and an administrator in `va` who can use every datacenter.
struct Site {
    cluster: SimCluster,
    env: Env,
    client: Client,
    log: RemoteLog,
    /// The facts that were acknowledged.
    written: usize,
}

impl Site {
    /// Returns once `beam status` says HEALTHY.
    async fn start(world: SimWorld, topology: TopologyBuilder) -> Result<Site> {
        Site::start_with(world, topology.build()).await
    }

    async fn start_with(world: SimWorld, topology: beam_wire::topology::Topology) -> Result<Site> {
        let mut cluster = SimCluster::prepare(world, 0.0, |standard| *standard = topology)?;
        cluster.lifetime = seconds(24 * 3600);
        for node in &cluster.topology.clone().nodes {
            cluster.start_node(&node.name).await?;
        }
        let (env, datacenters) = (cluster.env(), cluster.topology.datacenters.clone());
        let client = cluster.client(&name("va"), &datacenters, ClientRole::Admin).await?;
        let log = cluster.log(&name("va"))?;
        let site = Site { cluster, env, client, log, written: 0 };
        site.healthy().await?;
        Ok(site)
    }

    /// What `beam status` concludes.
    async fn health(&self) -> Result<Health> {
        Ok(diagnose(&gather(&self.client).await?.reports(&self.cluster.topology)))
    }

    async fn until(&self, what: &str, is_so: impl Fn(&Health) -> bool) -> Result<Health> {
        eventually(what)
            .within(PATIENCE)
            .every_ms(500)
            .sees(async || self.health().await, is_so)
            .await
    }

    async fn healthy(&self) -> Result<Health> {
        self.until("it is healthy", |health| health.findings.is_empty() && health.losses.is_empty())
            .await
    }

    /// Writes facts of 128 KiB, so that sixteen fill a segment of the log even if it compresses
    /// them.
    async fn write(&mut self, facts: usize) -> Result<()> {
        for _ in 0..facts {
            let random = (0..2048).flat_map(|_| self.env.random::<64>());
            let text: String = random.map(|byte| char::from(b'a' + byte % 26)).collect();
            self.client
                .update(&format!("INSERT DATA {{ <urn:{}> <urn:says> '{text}' }}", self.written))
                .await?;
            self.written += 1;
        }
        Ok(())
    }

    /// Checks that a client reads every acknowledged fact.
    async fn check_facts(&self, client: &Client) -> Result<()> {
        let rows =
            client.query_all("SELECT ?s { ?s <urn:says> ?text }", Position::Latest).await?.rows;
        ensure!(rows.len() == self.written, "{} of {} facts", rows.len(), self.written);
        Ok(())
    }

    /// Writes some segments, and waits until a log node no longer has the entries before them.
    async fn write_until_truncated(&mut self, node: &str) -> Result<()> {
        let end = self.log.tail(true, self.env.now() + PATIENCE).await?.index;
        self.write(40).await?;
        let first =
            async || Ok(self.log.info(&name(node), self.env.now() + seconds(2)).await?.first);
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
        let members = self.log.info(&name("log-va"), self.env.now() + seconds(2)).await?.members;
        let mut names: Vec<_> = members
            .iter()
            .map(|m| format!("{}{}", m.node, if m.voter { "" } else { "?" }))
            .collect();
        names.sort();
        Ok(names.join(" "))
    }

    /// The automatic repairs so far, without the moves of the leader.
    async fn repairs(&self) -> Result<Vec<String>> {
        let sentences = self
            .client
            .repairs()
            .await?
            .records
            .iter()
            .map(beam_control::repairs::sentence)
            .collect::<Vec<_>>();
        Ok(sentences
            .into_iter()
            .filter(|sentence| !sentence.starts_with("move the leader"))
            .collect())
    }

    /// As `beam repairs pause`, or `beam repairs resume` without a duration.
    async fn pause_repairs(&self, duration: Option<Duration>) -> Result<()> {
        let (known, now) = (self.log.repairs().await, Timestamp::from_unix(self.env.unix_time()));
        let news = duration.map_or(known.resume(now), |duration| known.pause(now.after(duration)));
        self.log.exchange_repairs(news).await.shortfall.map_or(Ok(()), |error| Err(error.into()))
    }

    async fn change(&self, change: Change) -> Result<()> {
        let deadline = self.env.now() + PATIENCE;
        let seen = self.log.change(&change, None, deadline).await?.plan.at;
        let reply = self.log.change(&change, Some(Apply { seen, force: false }), deadline).await?;
        ensure!(reply.done.is_some(), "{:?}", reply.plan);
        Ok(())
    }

    /// Why the leader never makes a change, not even with `--force`.
    async fn impossible(&self, change: Change) -> Result<String> {
        let Plan { impossible, .. } =
            self.log.change(&change, None, self.env.now() + PATIENCE).await?.plan;
        Ok(impossible.context("the change is possible")?.message)
    }
}

fn findings(health: &Health) -> String {
    health.findings.iter().map(|finding| format!("{finding}\n")).collect()
}
