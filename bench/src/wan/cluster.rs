//! A cluster in this process: in each of three datacenters a log node, two views and an api node, on emulated links.

use super::operation::Site;
use super::profile::Profile;
use anyhow::{Context, Result, bail};
use beam_certs::Credentials;
use beam_client::Client;
use beam_control::health::{Reports, diagnose};
use beam_node::discovery::DnsServer;
use beam_node::local::ports::free_addresses;
use beam_node::node::{Node, NodeOptions};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::env::wan::EmulatedWan;
use beam_wire::message::log::{Apply, Change};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name, Role};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// The nodes of each datacenter, by role.
const NODES: [(&str, &str); 4] = [("log", "log"), ("view-1", "view"), ("view-2", "view"), ("api", "api")];
/// Limit for the cluster to initialize, or to recover.
const HEALTHY_WITHIN: Duration = Duration::from_secs(90);
/// The pause between two checks.
const CHECK_EVERY: Duration = Duration::from_millis(50);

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

/// The cluster. Dropping it ends the emulation.
pub struct Cluster {
    pub wan: EmulatedWan<usize>,
    pub topology: Arc<Topology>,
    log_nodes: LogNodes,
    home: TempDir,
    resolver: Arc<Resolver>,
    running: BTreeMap<Name, Node>,
    _dns: DnsServer,
}

impl Cluster {
    /// Starts all nodes.
    pub async fn start(profile: &Profile, wan: EmulatedWan<usize>, log_nodes: LogNodes) -> Result<Cluster> {
        let home = tempfile::tempdir()?;
        let topology = Arc::new(topology(profile)?);
        let bare = Env::real(Arc::new(Resolver::new(&[])?));
        let dns = DnsServer::start(&bare, &topology, topology.dns.servers[0]).await?;
        let admin = Identity::client(topology.cluster.clone(), Name::new("admin")?, ClientRole::Admin);
        let identities: Vec<Identity> = topology.nodes.iter().map(|n| topology.identity(n)).chain([admin]).collect();
        beam_certs::ensure(&bare, &home.path().join("certs"), &topology.cluster, &identities)?;
        let mut cluster = Cluster {
            wan,
            log_nodes,
            resolver: Arc::new(Resolver::new(&[dns.address()])?),
            running: BTreeMap::new(),
            _dns: dns,
            topology,
            home,
        };
        cluster.start_missing().await?;
        Ok(cluster)
    }

    /// Starts the nodes that do not run, each from its own disk.
    pub async fn start_missing(&mut self) -> Result<()> {
        for node in &self.topology.nodes {
            if self.running.contains_key(&node.name) {
                continue;
            }
            let datacenter = self.position(&node.datacenter);
            let place = if node.has_role(Role::Log) { self.log_place(datacenter) } else { datacenter };
            let env = self.env(place, node.name.as_str());
            let directory = self.home.path().join(node.name.as_str());
            let options =
                NodeOptions::in_directory(&env, self.topology.clone(), node.name.clone(), &self.certs(), &directory)?;
            self.running.insert(node.name.clone(), Node::start(env, options).await?);
        }
        Ok(())
    }

    /// Kills a node, as if its power were cut.
    pub async fn kill(&mut self, name: &Name) -> Result<()> {
        let node = self.running.remove(name).with_context(|| format!("{name} does not run"))?;
        node.kill();
        node.gone().await;
        Ok(())
    }

    /// Drops all packets between this datacenter and the others.
    pub fn isolate(&self, datacenter: &Name) {
        let place = self.position(datacenter);
        let others: Vec<usize> = (0..self.topology.datacenters.len()).filter(|other| *other != place).collect();
        self.wan.part(&[place], &others);
    }

    /// Stops all nodes gracefully.
    pub async fn stop(self) {
        futures::future::join_all(self.running.into_values().map(Node::stop)).await;
    }

    /// The directory with the certificates.
    pub fn certs(&self) -> PathBuf {
        self.home.path().join("certs")
    }

    /// An environment in a place of the WAN.
    fn env(&self, place: usize, name: &str) -> Env {
        Env::with_sockets(self.resolver.clone(), self.wan.sockets(place)).child(name)
    }

    /// The place of the log node of the datacenter at this position.
    pub fn log_place(&self, datacenter: usize) -> usize {
        match self.log_nodes {
            LogNodes::WithOthers => datacenter,
            LogNodes::Apart => datacenter + self.topology.datacenters.len(),
        }
    }

    /// The name of the log node of the datacenter at this position.
    pub fn log_node(&self, datacenter: usize) -> &Name {
        let mut nodes = self.topology.nodes_in(&self.topology.datacenters[datacenter]);
        &nodes.find(|node| node.has_role(Role::Log)).expect("each datacenter has one").name
    }

    /// The position of a datacenter in the profile.
    pub fn position(&self, datacenter: &Name) -> usize {
        self.topology.datacenters.iter().position(|other| other == datacenter).expect("it is in the topology")
    }

    /// Clients in each datacenter.
    pub async fn sites(&self, graph: &str) -> Result<Vec<Site>> {
        let mut sites = Vec::new();
        for datacenter in &self.topology.datacenters {
            let env = self.env(self.position(datacenter), "bench");
            let tls = Credentials::load(&self.certs(), "admin")?.tls(&env)?;
            sites.push(Site::connect(env, tls, &self.topology, datacenter, graph).await?);
        }
        Ok(sites)
    }

    /// Waits until the log is led from the first datacenter, which its topology prefers. After `patience`, orders it.
    pub async fn wait_for_preferred_leader(&self, sites: &[Site], patience: Duration) -> Result<()> {
        let (site, preferred) = (&sites[0], &self.topology.datacenters[0]);
        let began = site.env.now();
        let deadline = began + HEALTHY_WITHIN;
        let mut ordered = Ok(());
        while !leader(&site.client).await.is_ok_and(|(_, datacenter)| datacenter == *preferred) {
            if site.env.now() >= deadline {
                ordered.with_context(|| format!("leadership cannot be transferred to {preferred}"))?;
                bail!("the log is not led from {preferred}");
            }
            if site.env.now() >= began + patience {
                ordered = self.order_preferred_leader(site, deadline).await;
            }
            site.env.sleep(CHECK_EVERY).await;
        }
        Ok(())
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
        let env = &sites[0].env;
        let deadline = env.now() + HEALTHY_WITHIN;
        let waiting = sites.iter().map(|site| async move {
            while let Err(problem) = self.is_healthy(site).await {
                if env.now() > deadline {
                    bail!("the cluster is not healthy after {} s: {problem:#}", HEALTHY_WITHIN.as_secs());
                }
                env.sleep(CHECK_EVERY).await;
            }
            Ok(())
        });
        futures::future::try_join_all(waiting).await?;
        Ok(())
    }

    async fn is_healthy(&self, site: &Site) -> Result<()> {
        let (status, (node, load)) = tokio::try_join!(site.client.status(), site.client.api_load())?;
        let reports = Reports {
            status: &status,
            load: Some((&node, &load)),
            checks: None,
            log: &[],
            expiring: &[],
            quarantined: &[],
            topology: &self.topology,
        };
        if let Some(finding) = diagnose(&reports).findings.first() {
            bail!("{finding}");
        }
        let expected = self.topology.nodes.len() - self.topology.nodes_with(Role::Api).count();
        let found = status.log.len() + status.views.len();
        anyhow::ensure!(found == expected, "{} has found {found} of {expected} nodes", site.datacenter);
        Ok(())
    }
}

/// The leader of the log, and its datacenter.
pub async fn leader(client: &Client) -> Result<(Name, Name)> {
    let status = client.status().await?;
    // A log node that was disconnected may still report an older leader.
    let infos = status.log.iter().filter_map(|node| node.status.as_ref().ok()).filter(|info| info.leader.is_some());
    let newest = infos.max_by_key(|info| info.term).context("the log has no leader")?;
    let node = status.log.iter().find(|node| Some(&node.node) == newest.leader.as_ref());
    let node = node.context("the leader is not among the log nodes")?;
    Ok((node.node.clone(), node.datacenter.clone()))
}

fn topology(profile: &Profile) -> Result<Topology> {
    let addresses = free_addresses(profile.datacenters.len() * NODES.len() + 1)?;
    let (dns, mut addresses) = (addresses[0], addresses[1..].iter());
    let mut text = format!("cluster = \"bench\"\nzone = \"bench.test\"\n[dns]\nservers = [\"{dns}\"]\n");
    writeln!(text, "[log]\npreferred = \"{}\"\n[verdicts]\nslots_log2 = 20", profile.datacenters[0])?;
    for datacenter in &profile.datacenters {
        writeln!(text, "[[datacenter]]\nname = \"{datacenter}\"")?;
    }
    for link in &profile.links {
        let (a, b) = &link.between;
        writeln!(text, "[[link]]\nbetween = [\"{a}\", \"{b}\"]\nround_trip_ms = {}", link.round_trip_ms.ceil())?;
    }
    for datacenter in &profile.datacenters {
        for ((name, role), address) in NODES.iter().zip(&mut addresses) {
            writeln!(text, "[[node]]\nname = \"{name}-{datacenter}\"\ndatacenter = \"{datacenter}\"")?;
            writeln!(text, "roles = [\"{role}\"]\naddress = \"{address}\"")?;
        }
    }
    Ok(Topology::parse(&text, "topology.toml")?)
}
