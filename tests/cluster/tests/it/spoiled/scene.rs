//! The clusters whose files are spoiled, and their past.

use super::files::Files;
use anyhow::{Context, Result};
use beam_client::Client;
use beam_control::repartition::Layout;
use beam_disk::Directory;
use beam_disk::sim::Loss;
use beam_server::node::NodeOptions;
use beam_store::StoreOptions;
use beam_testbed::TopologyBuilder;
use beam_tests::layouts::empty_topology;
use beam_tests::{ClientExt, PATIENCE, SimCluster, eventually, ms, name, noise, seconds};
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Role};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The number of facts that a scene has acknowledged.
const FACTS: usize = 50;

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
pub struct ClusterOnFiles {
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
        let three = empty_topology(&["va", "or", "ie"]);
        let builder = match self.0 {
            Victim::Single => empty_topology(&["va"]).node("node-va", "va", &Role::ALL),
            Victim::Member => with_peers(three.node("node-va", "va", &Role::ALL)),
            Victim::Spare => with_peers(three.node("node-va", "va", &[Role::Log, Role::Api]))
                .node("view-va", "va", &[Role::View])
                .spare("spare-va", "va"),
        };
        let mut topology = builder.build();
        topology.view.checkpoint = Some(8);
        topology.view.spare_after = Some(seconds(10));
        topology
    }

    /// Lives through the scene.
    pub async fn play(self, world: SimWorld) -> Result<Stopped> {
        let Scene(victim, past, end) = self;
        let mut story = ClusterOnFiles::prepare(world, self, &Stopped::default()).await?;
        let env = story.cluster.env();
        story.cluster.start_all().await?;
        story.until_ready(self.victim()).await?;
        let client = story.cluster.client_in("va", ClientRole::Admin).await?.within(PATIENCE);
        client.update("INSERT DATA { <urn:gone> <urn:says> 'urn:gone' }").await?;
        insert(&client, 0..30).await?;

        if past >= Past::Truncated {
            story.cluster.truncate_log(&client, 16).await?;
        }
        if victim == Victim::Spare {
            story.cluster.kill_node("view-va", Loss::Nothing).await;
            env.sleep(seconds(20)).await;
        }
        if past == Past::Repartitioned {
            let wanted = Layout { partitions: "2".parse()?, replicas: 1 };
            story.cluster.operator().await?.repartition(wanted).await?;
        }

        client.update("DELETE DATA { <urn:gone> <urn:says> 'urn:gone' }").await?;
        insert(&client, 30..FACTS - 3).await?;
        env.sleep(seconds(5)).await;
        insert(&client, FACTS - 3..FACTS).await?;
        match end {
            End::Stopped => story.stop().await,
            End::Killed => story.as_if_killed(),
        }
    }
}

impl ClusterOnFiles {
    /// Gives a cluster its files, and starts no node.
    pub async fn prepare(
        world: SimWorld,
        scene: Scene,
        stopped: &Stopped,
    ) -> Result<ClusterOnFiles> {
        let mut cluster = SimCluster::of(world, scene.topology())?;
        cluster.adjust = with_real_files;
        let env = cluster.env();
        let story = ClusterOnFiles { cluster, scene, began: env.unix_time() };
        stopped.files.write(&story.root())?;
        env.sleep(stopped.time + seconds(1)).await;
        Ok(story)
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
        let client = self.cluster.client_in("va", ClientRole::Admin).await?.within(seconds(20));
        read_and_write(&client, "first").await.context("with all nodes")?;
        if self.scene.0 == Victim::Single {
            return Ok(());
        }

        // The query may have found damage.
        self.cluster.sleep(ms(500)).await;
        self.until_ready(self.scene.victim()).await?;
        self.cluster.sleep(seconds(2)).await;
        self.cluster.kill_nodes(&["log-ie", "view-or"], Loss::Nothing).await;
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

    fn root(&self) -> PathBuf {
        let mut directory = self.cluster.view_directory(self.scene.victim());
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
    assert_eq!(client.rows(old).await?.len(), FACTS);

    client.update(&format!("INSERT DATA {{ <urn:{label}> <urn:is> 'new' }}")).await?;
    let new = format!("SELECT ?text {{ <urn:{label}> <urn:is> ?text }}");
    assert_eq!(client.rows(&new).await?.len(), 1);
    Ok(())
}
