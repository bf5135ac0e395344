//! A cluster in this process: in each of three datacenters a log node, two views and an api node,
//! on emulated links.

use super::operation::Site;
use super::profile::Profile;
use anyhow::{Result, bail};
use beam_control::health::diagnose;
use beam_server::local::Local;
use beam_server::local::checks::leader_datacenter;
use beam_server::local::wan::Wan;
use beam_testbed::{TopologyBuilder, eventually};
use beam_wire::env::wan::EmulatedWan;
use beam_wire::message::log::{Apply, Change};
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// Limit for the cluster to initialize, or to recover.
const HEALTHY_WITHIN: Duration = Duration::from_secs(90);
/// The pause between two checks.
const CHECK_EVERY_MS: u64 = 50;

/// Leadership returns by itself within this time, unless the leader was lost several times.
pub const LEADER_RETURNS_WITHIN: Duration = Duration::from_secs(10);

/// Where the log nodes are in the emulated WAN.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogNodes {
    /// In the place of their datacenter.
    WithOthers,
    /// In places of their own within their datacenters, so that they can be cut off alone.
    Apart,
}

impl LogNodes {
    /// The place of the log node of the datacenter at this position, among this many datacenters.
    fn place(self, datacenter: usize, count: usize) -> usize {
        match self {
            LogNodes::WithOthers => datacenter,
            LogNodes::Apart => datacenter + count,
        }
    }
}

/// How the log nodes answer reads of the latest version.
#[derive(Clone, Copy)]
pub enum Reads {
    Default,
    Local { clock_error: Option<Duration> },
}

/// The cluster. Dropping it ends the emulation.
pub struct Cluster {
    pub nodes: Local,
    pub wan: EmulatedWan<usize>,
    pub topology: Topology,
    log_nodes: LogNodes,
    _home: TempDir,
}

impl Cluster {
    /// Starts all nodes.
    pub async fn start(
        profile: &Profile,
        wan: EmulatedWan<usize>,
        log_nodes: LogNodes,
    ) -> Result<Cluster> {
        Cluster::start_with(profile, wan, log_nodes, Reads::Default).await
    }

    /// As [`Cluster::start`], with a choice of `[log] local_reads`.
    pub async fn start_with(
        profile: &Profile,
        wan: EmulatedWan<usize>,
        log_nodes: LogNodes,
        reads: Reads,
    ) -> Result<Cluster> {
        let (emulated, datacenters) = (wan.clone(), profile.datacenters.clone());
        let places = Wan::with_sockets(move |datacenter, roles| {
            let at = datacenters
                .iter()
                .position(|other| other == datacenter)
                .expect("it is in the profile");
            emulated.sockets(if roles.contains(&Role::Log) {
                log_nodes.place(at, datacenters.len())
            } else {
                at
            })
        });
        let home = tempfile::tempdir()?;
        let mut topology = topology(profile)?;
        if let Reads::Local { clock_error } = reads {
            (topology.log.local_reads, topology.log.clock_error) = (true, clock_error);
        }
        let nodes =
            Local::start(topology.clone(), home.path(), topology.dns.servers[0], places).await?;
        Ok(Cluster { nodes, wan, topology, log_nodes, _home: home })
    }

    /// Drops all packets between this datacenter and the others.
    pub fn isolate(&self, datacenter: &Name) {
        let place = self.position(datacenter);
        let others: Vec<usize> =
            (0..self.topology.datacenters.len()).filter(|other| *other != place).collect();
        self.wan.part(&[place], &others);
    }

    /// The place of the log node of the datacenter at this position.
    pub fn log_place(&self, datacenter: usize) -> usize {
        self.log_nodes.place(datacenter, self.topology.datacenters.len())
    }

    /// The name of the log node of the datacenter at this position.
    pub fn log_node(&self, datacenter: usize) -> &Name {
        let mut nodes = self.topology.nodes_in(&self.topology.datacenters[datacenter]);
        &nodes.find(|node| node.has_role(Role::Log)).expect("each datacenter has one").name
    }

    /// The position of a datacenter in the profile.
    pub fn position(&self, datacenter: &Name) -> usize {
        self.topology
            .datacenters
            .iter()
            .position(|other| other == datacenter)
            .expect("it is in the topology")
    }

    /// Clients in each datacenter.
    pub async fn sites(&self, graph: &str) -> Result<Vec<Site>> {
        let mut sites = Vec::new();
        for datacenter in &self.topology.datacenters {
            let env = self.nodes.env(datacenter).child("bench");
            let tls = self.nodes.credentials("admin")?.tls(&env)?;
            sites.push(Site::connect(env, tls, &self.topology, datacenter, graph).await?);
        }
        Ok(sites)
    }

    /// Waits until the log is led from the first datacenter, which its topology prefers. After
    /// `patience`, orders it.
    pub async fn wait_for_preferred_leader(
        &self,
        sites: &[Site],
        patience: Duration,
    ) -> Result<()> {
        let (site, preferred) = (&sites[0], &self.topology.datacenters[0]);
        let began = site.env.now();
        let look = async || {
            let leads = leader_datacenter(&site.client).await.ok();
            let mut order = None;
            if leads.as_ref() != Some(preferred) && site.env.now() >= began + patience {
                order = Some(self.order_preferred_leader(site, began + HEALTHY_WITHIN).await);
            }
            Ok((leads, order))
        };
        let led = eventually(format!("the log is led from {preferred}"))
            .within(HEALTHY_WITHIN)
            .every_ms(CHECK_EVERY_MS);
        led.sees(look, |(leads, _)| leads.as_ref() == Some(preferred)).await.map(drop)
    }

    /// As `beam log lead`.
    async fn order_preferred_leader(&self, site: &Site, deadline: Instant) -> Result<()> {
        let change = Change::Lead { node: self.log_node(0).clone() };
        let seen = site.log.change(&change, None, deadline).await?.plan.at;
        site.log.change(&change, Some(Apply { seen, force: false }), deadline).await?;
        Ok(())
    }

    /// Waits until the api node of each datacenter reports no problem.
    pub async fn wait_until_healthy(&self, sites: &[Site]) -> Result<()> {
        let waiting = sites.iter().map(async |site| {
            let healthy = eventually("the cluster is healthy")
                .within(HEALTHY_WITHIN)
                .every_ms(CHECK_EVERY_MS);
            healthy.sees(async || Ok(self.is_healthy(site).await), Result::is_ok).await?
        });
        futures::future::try_join_all(waiting).await?;
        Ok(())
    }

    async fn is_healthy(&self, site: &Site) -> Result<()> {
        let gathered = beam_control::health::gather(&site.client).await?;
        let reports = gathered.reports(&self.topology);
        let status = reports.status;
        let health = diagnose(&reports);
        if health.severity().is_some() {
            bail!("{}", health.findings[0]);
        }
        let expected = self.topology.nodes.len() - self.topology.nodes_with(Role::Api).count();
        let found = status.log.len() + status.views.len();
        anyhow::ensure!(
            found == expected,
            "{} has found {found} of {expected} nodes",
            site.datacenter
        );
        Ok(())
    }
}

fn topology(profile: &Profile) -> Result<Topology> {
    let datacenters: Vec<&str> = profile.datacenters.iter().map(Name::as_str).collect();
    let mut builder = TopologyBuilder::new(&datacenters)
        .everywhere("log", &[Role::Log])
        .everywhere("view-1", &[Role::View])
        .everywhere("view-2", &[Role::View])
        .everywhere("api", &[Role::Api])
        .with(|topology| topology.log.preferred = profile.datacenters.first().cloned())
        .with(|topology| topology.verdicts.slots_log2 = 20);
    for link in &profile.links {
        builder = builder.link(
            link.between.0.as_str(),
            link.between.1.as_str(),
            link.round_trip_ms.ceil() as u64,
        );
    }
    builder.build_on_loopback()
}
