//! The clusters whose files are spoiled, and their past.

use super::files::Files;
use crate::repartition::{carry_out, operator};
use anyhow::{Context, Result};
use beam_client::{Client, Position};
use beam_control::repartition::Layout;
use beam_disk::Directory;
use beam_disk::sim::Loss;
use beam_server::node::NodeOptions;
use beam_store::StoreOptions;
use beam_testbed::{TopologyBuilder, eventually, name};
use beam_tests::{SimCluster, ms, noise, seconds};
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Name, Role};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The number of facts that a scene has acknowledged.
const FACTS: usize = 50;
const PATIENCE: Duration = seconds(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    /// The only node, which has the last copy of everything.
    Single,
    /// A voter with a view. Two further voters and one replica run elsewhere.
    Member,
    /// A spare view of such a cluster, which has taken over.
    Spare,
}

/// Each past includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Past {
    Written,
    Truncated,
    Repartitioned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Stopped,
    /// All processes are killed right after a write was acknowledged.
    Killed,
}

#[derive(Clone, Copy, Debug)]
pub struct Scene(pub Victim, pub Past, pub End);

/// A cluster that does not run.
#[derive(Clone, Default)]
pub struct Stopped {
    pub files: Files,
    /// The seed for its next run. With the same one, an empty node would draw its old Raft id.
    pub next_seed: u64,
    /// The time since the beginning of the simulation.
    time: Duration,
}

/// A cluster with real files.
pub struct Site {
    pub cluster: SimCluster,
    scene: Scene,
    began: Duration,
}

impl Scene {
    pub fn victim(self) -> &'static str {
        if self.0 == Victim::Spare { "spare-va" } else { "node-va" }
    }

    /// The nodes that run beside the victim.
    pub fn peers(self) -> &'static [&'static str] {
        match self.0 {
            Victim::Single => &[],
            Victim::Member => &["log-or", "log-ie", "view-or"],
            Victim::Spare => &["node-va", "log-or", "log-ie", "view-or"],
        }
    }

    fn topology(self) -> Topology {
        let with_peers = |builder: TopologyBuilder| {
            builder
                .node("log-or", "or", &[Role::Log])
                .node("log-ie", "ie", &[Role::Log])
                .node("view-or", "or", &[Role::View, Role::Api])
                .with(|topology| topology.witnesses = [name("ie")].into())
        };
        let three = TopologyBuilder::new(&["va", "or", "ie"]);
        let builder = match self.0 {
            Victim::Single => TopologyBuilder::new(&["va"]).node("node-va", "va", &Role::ALL),
            Victim::Member => with_peers(three.node("node-va", "va", &Role::ALL)),
            Victim::Spare => with_peers(three.node("node-va", "va", &[Role::Log, Role::Api]))
                .node("view-va", "va", &[Role::View])
                .spare("spare-va", "va"),
        };
        let mut topology = builder.build();
        topology.verdicts.slots_log2 = 12;
        topology.view.checkpoint = Some(8);
        topology.view.spare_after = Some(seconds(10));
        topology
    }

    /// Lives through the scene.
    pub async fn play(self, world: SimWorld) -> Result<Stopped> {
        let Scene(victim, past, end) = self;
        let mut site = Site::prepare(world, self, &Stopped::default()).await?;
        let (env, nodes) = (site.cluster.env(), site.cluster.topology.nodes.clone());
        for node in &nodes {
            site.cluster.start_node(&node.name).await?;
        }
        site.until_ready(self.victim()).await?;
        let client = site.client(PATIENCE).await?;
        client.update("INSERT DATA { <urn:gone> <urn:says> 'urn:gone' }").await?;
        insert(&client, 0..30).await?;

        if past >= Past::Truncated {
            site.cluster.truncate_log(&client, 16, PATIENCE).await?;
        }
        if victim == Victim::Spare {
            site.cluster.kill_node(&name("view-va"), Loss::Nothing).await;
            env.sleep(seconds(20)).await;
        }
        if past == Past::Repartitioned {
            let wanted = Layout { partitions: "2".parse()?, replicas: 1 };
            carry_out(&operator(&mut site.cluster).await?, wanted).await?;
        }

        client.update("DELETE DATA { <urn:gone> <urn:says> 'urn:gone' }").await?;
        insert(&client, 30..FACTS - 3).await?;
        env.sleep(seconds(5)).await;
        insert(&client, FACTS - 3..FACTS).await?;
        match end {
            End::Stopped => site.stop().await,
            End::Killed => site.as_if_killed(),
        }
    }
}

impl Site {
    /// Gives a cluster its files, and starts no node.
    pub async fn prepare(world: SimWorld, scene: Scene, stopped: &Stopped) -> Result<Site> {
        let mut cluster = SimCluster::prepare(world, 0.0, |standard| *standard = scene.topology())?;
        cluster.adjust = with_real_files;
        let env = cluster.env();
        let site = Site { cluster, scene, began: env.unix_time() };
        stopped.files.write(&site.root())?;
        env.sleep(stopped.time + seconds(1)).await;
        Ok(site)
    }

    /// Returns what the death of all processes would leave now.
    pub fn as_if_killed(&self) -> Result<Stopped> {
        let env = self.cluster.env();
        let files = Files::read(&self.root())?;
        Ok(Stopped { files, next_seed: env.random_u64(), time: env.unix_time() - self.began })
    }

    /// Checks that the victim reads all facts and takes a write. In a cluster, it must do so as the
    /// last view, and with its vote.
    ///
    /// # Errors
    /// If it does not. The function panics on a wrong answer.
    pub async fn check_served(&mut self) -> Result<()> {
        let client = self.client(seconds(20)).await?;
        read_and_write(&client, "first").await.context("with all nodes")?;
        if self.scene.0 == Victim::Single {
            return Ok(());
        }

        // The query may have found damage.
        self.cluster.env().sleep(ms(500)).await;
        self.until_ready(self.scene.victim()).await?;
        self.cluster.env().sleep(seconds(2)).await;
        for node in ["log-ie", "view-or"] {
            self.cluster.kill_node(&name(node), Loss::Nothing).await;
        }
        read_and_write(&client, "second").await.context("without two peers")
    }

    /// Stops all nodes cleanly.
    pub async fn stop(&mut self) -> Result<Stopped> {
        for node in &self.cluster.topology.clone().nodes {
            self.cluster.stop_node(&node.name).await;
        }
        self.as_if_killed()
    }

    async fn until_ready(&self, node: &str) -> Result<()> {
        let readiness = self.cluster.readiness(&name(node))?;
        let ready = eventually(format!("{node} is ready")).within(PATIENCE).every_ms(250);
        ready.sees(async || Ok(readiness()), Result::is_ok).await.map(drop)
    }

    async fn client(&mut self, limit: Duration) -> Result<Client> {
        let home: [Name; 1] = [name("va")];
        self.cluster.client_within(&home[0], &home, ClientRole::Admin, limit).await
    }

    fn root(&self) -> PathBuf {
        let mut directory = self.cluster.view_directory(&name(self.scene.victim()));
        directory.pop();
        directory
    }
}

/// Gives a node the directories `log` and `view`. A few facts fill several small files.
fn with_real_files(options: &mut NodeOptions) {
    let home = options.view_directory.clone();
    if options.log_disk.is_some() {
        options.log_disk = Some(Arc::new(Directory::open(home.join("log")).expect("it is free")));
    }
    options.log_store.segment_bytes = 12 << 10;
    options.log_store.journal_bytes = 64 << 10;
    options.log_store.reserve_bytes = 64 << 10;
    options.view_directory = home.join("view");
    options.view_store.disks = StoreOptions::default().disks;
}

/// Inserts facts one by one. Each text begins with its subject.
async fn insert(client: &Client, numbers: Range<usize>) -> Result<()> {
    for number in numbers {
        let text = format!("urn:{number} {}", noise(number as u64, 500));
        client.update(&format!("INSERT DATA {{ <urn:{number}> <urn:says> '{text}' }}")).await?;
    }
    Ok(())
}

/// Reads the facts of the scene, writes another one, and reads that. Panics on a wrong answer.
async fn read_and_write(client: &Client, label: &str) -> Result<()> {
    let old = "SELECT ?text { ?s <urn:says> ?text FILTER(STRSTARTS(?text, STR(?s))) }";
    assert_eq!(client.query_all(old, Position::Latest).await?.rows.len(), FACTS);

    client.update(&format!("INSERT DATA {{ <urn:{label}> <urn:is> 'new' }}")).await?;
    let new = format!("SELECT ?text {{ <urn:{label}> <urn:is> ?text }}");
    assert_eq!(client.query_all(&new, Position::Latest).await?.rows.len(), 1);
    Ok(())
}
