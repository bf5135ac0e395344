//! A small cluster that is healthy, and an administrator's view of it.

use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_client::Client;
use beam_control::health::{Finding, Health, diagnose, gather};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_server::local::checks;
use beam_server::node::NodeOptions;
use beam_testbed::{eventually, name, partition};
use beam_tests::SimCluster;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::Call;
use beam_wire::message::log::{Apply, Change};
use beam_wire::message::view::Served;
use beam_wire::quic::{Directory, Lane, Peers};
use beam_wire::topology::{Node, Topology};
use beam_wire::{ClientRole, Code, Name, Role};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Longer than nodes keep an answer of DNS.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// The least that is healthy: three voters, and two views and an api node in `va` and in `or`.
pub fn smallest(topology: &mut Topology) {
    let stays = |node: &Node| node.datacenter != name("ie") && !node.name.as_str().contains("-2");
    topology.nodes.retain(|node| node.has_role(Role::Log) || stays(node));
    topology
        .nodes
        .iter_mut()
        .filter(|node| node.has_role(Role::View))
        .for_each(|view| view.serves = partition(1, 1));
}

/// What a story starts from.
pub struct Setup {
    pub world: SimWorld,
    /// Recognizes the finding that the story is about.
    pub is_expected: fn(&Finding) -> bool,
    /// Changes the options of all nodes.
    pub adjust: fn(&mut NodeOptions),
}

pub struct Site {
    pub cluster: SimCluster,
    pub env: Env,
    pub client: Client,
    pub peers: Peers,
    pub directory: Directory,
    pub log: RemoteLog,
    /// For certificates and a backup.
    pub files: tempfile::TempDir,
    /// The store of a continuous backup.
    pub store: Arc<Memory>,
    is_expected: fn(&Finding) -> bool,
    expected: Option<Finding>,
}

impl Setup {
    pub async fn healthy(self) -> Result<Site> {
        self.healthy_with(smallest).await
    }

    pub async fn healthy_with(self, change: impl FnOnce(&mut Topology)) -> Result<Site> {
        let site = self.start(change).await?;
        let health = site.until(|health| health.findings.is_empty()).await?;
        ensure!(health.losses.is_empty() && health.sound_voters == 3, "{health:?}");
        Ok(site)
    }

    /// Starts the repository's topology after a change, and waits until it takes a write.
    pub async fn start(self, change: impl FnOnce(&mut Topology)) -> Result<Site> {
        self.start_with(change, |_| Ok(())).await
    }

    /// As [`Setup::start`], with a change of the cluster before its nodes start.
    pub async fn start_with(
        self,
        change: impl FnOnce(&mut Topology),
        prepare: fn(&mut SimCluster) -> Result<()>,
    ) -> Result<Site> {
        let mut cluster = SimCluster::prepare(self.world, 0.0, |topology| {
            topology.verdicts.slots_log2 = 12;
            change(topology);
        })?;
        let (env, files, home) = (cluster.env(), tempfile::tempdir()?, name("va"));
        cluster.certs = Some(files.path().to_owned());
        cluster.adjust = self.adjust;
        prepare(&mut cluster)?;
        for node in cluster.topology.clone().nodes.iter() {
            cluster.start_node(&node.name).await?;
        }
        let client = cluster.client(&home, std::slice::from_ref(&home), ClientRole::Admin).await?;
        checks::until_serving(&env, &[(home.clone(), client.clone())].into(), PATIENCE).await?;
        let (peers, directory, log) = cluster.nodes(&home)?;
        directory.ready(&env, PATIENCE).await?;
        let store = Memory::new(&env);
        let site = Site {
            cluster,
            store,
            env,
            client,
            peers,
            directory,
            log,
            files,
            is_expected: self.is_expected,
            expected: None,
        };
        site.write(1).await?;
        Ok(site)
    }
}

impl Site {
    /// What `beam status` concludes.
    pub async fn health(&self) -> Result<Health> {
        Ok(diagnose(&gather(&self.client).await?.reports(&self.cluster.topology)))
    }

    pub async fn until(&self, is_so: impl Fn(&Health) -> bool) -> Result<Health> {
        let expected = eventually("the findings are as expected").within(PATIENCE).every_ms(250);
        expected.sees(async || self.health().await, is_so).await
    }

    /// Waits until the status has the finding that the story is about, and returns that status.
    pub async fn diagnosed(&mut self) -> Result<Health> {
        let is_expected = self.is_expected;
        let health = self.until(|health| health.findings.iter().any(is_expected)).await?;
        println!("{}", text(&health));
        self.expected = health.findings.iter().find(|finding| is_expected(finding)).cloned();
        Ok(health)
    }

    /// The finding that the story is about.
    pub async fn expected(&mut self) -> Result<Finding> {
        if self.expected.is_none() {
            self.diagnosed().await?;
        }
        self.expected.clone().context("it was diagnosed")
    }

    /// Commits this many transactions at once.
    pub async fn write(&self, count: usize) -> Result<()> {
        let update =
            |_| format!("INSERT DATA {{ <urn:a> <urn:p> {} }}", self.env.random_u64() >> 16);
        let updates: Vec<String> = (0..count).map(update).collect();
        futures::future::try_join_all(updates.iter().map(|update| self.client.update(update)))
            .await?;
        Ok(())
    }

    pub async fn kill(&mut self, nodes: &[&str]) {
        for node in nodes {
            self.cluster.kill_node(&name(node), Loss::Nothing).await;
        }
    }

    pub async fn start(&mut self, nodes: &[&str]) -> Result<()> {
        for node in nodes {
            self.cluster.start_node(&name(node)).await?;
        }
        Ok(())
    }

    pub fn address(&self, node: &str) -> SocketAddr {
        self.cluster.topology.node(&name(node)).expect("a node of the topology").bind()
    }

    /// Cuts the network between a node and others.
    pub fn cut(&self, node: &str, from: &[&str]) {
        let others: Vec<SocketAddr> = from.iter().map(|other| self.address(other)).collect();
        self.cluster.world.net().part(&[self.address(node)], &others);
    }

    /// Changes `topology.toml`. Running nodes keep the one that they have started with.
    pub fn edit_topology(&mut self, change: impl FnOnce(&mut Topology)) {
        change(Arc::make_mut(&mut self.cluster.topology));
    }

    pub fn set_partition(&mut self, node: &Name, serves: Vec<Served>) {
        self.edit_topology(|topology| {
            topology
                .nodes
                .iter_mut()
                .filter(|known| known.name == *node)
                .for_each(|known| known.serves = serves.clone())
        });
    }

    /// Changes the members of the log, as `beam log` does.
    pub async fn change(&self, change: Change, force: bool) -> Result<()> {
        let deadline = self.env.now() + PATIENCE;
        loop {
            let plan = self.log.change(&change, None, deadline).await?.plan;
            // The leader may not have looked up a new node yet.
            if plan.impossible.is_none() {
                match self.log.change(&change, Some(Apply { seen: plan.at, force }), deadline).await
                {
                    Ok(reply) if reply.done.is_some() => return Ok(()),
                    Err(error) if error.code != Code::Conflict => return Err(error.into()),
                    _ => {}
                }
            }
            ensure!(self.env.now() < deadline, "{plan:?}");
            self.env.sleep(Duration::from_millis(500)).await;
        }
    }

    /// Makes a call to every node.
    pub async fn ask_all<C: Call>(&self, call: &C) -> Result<Vec<C::Reply>> {
        let mut replies = Vec::new();
        for node in Role::ALL.into_iter().flat_map(|role| self.directory.nodes_everywhere(role)) {
            let peer = self.peers.peer(&node.target(), Lane::Calls).await?;
            replies.push(peer.ask(call, self.env.now() + PATIENCE).await?);
        }
        Ok(replies)
    }
}

pub fn text(health: &Health) -> String {
    health.findings.iter().map(|finding| format!("{finding}\n")).collect()
}
