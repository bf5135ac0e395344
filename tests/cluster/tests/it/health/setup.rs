//! A small cluster that is healthy, and an administrator's view of it.

use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_client::Client;
use beam_control::health::{Finding, Health};
use beam_server::node::NodeOptions;
use beam_tests::layouts::smallest_healthy;
use beam_tests::{Operator, SimCluster, findings, seconds};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use std::sync::Arc;
use std::time::Duration;

/// Longer than nodes keep an answer of DNS.
pub const PATIENCE: Duration = seconds(90);

/// What a story starts from.
pub struct Setup {
    pub world: SimWorld,
    /// Recognizes the finding that the story is about.
    pub is_expected: fn(&Finding) -> bool,
    /// Changes the options of all nodes.
    pub adjust: fn(&mut NodeOptions),
}

/// A cluster that a story breaks, and the finding that the story is about.
pub struct BrokenCluster {
    pub cluster: SimCluster,
    pub env: Env,
    pub client: Client,
    pub operator: Operator,
    /// For certificates and a backup.
    pub files: tempfile::TempDir,
    /// The store of a continuous backup.
    pub store: Arc<Memory>,
    is_expected: fn(&Finding) -> bool,
    expected: Option<Finding>,
}

impl Setup {
    pub async fn healthy(self) -> Result<BrokenCluster> {
        self.healthy_with(smallest_healthy).await
    }

    pub async fn healthy_with(self, change: impl FnOnce(&mut Topology)) -> Result<BrokenCluster> {
        let story = self.start(change).await?;
        let health = story.until(|health| health.findings.is_empty()).await?;
        ensure!(health.losses.is_empty() && health.sound_voters == 3, "{health:?}");
        Ok(story)
    }

    /// Starts the repository's topology after a change, and waits until it takes a write.
    pub async fn start(self, change: impl FnOnce(&mut Topology)) -> Result<BrokenCluster> {
        self.start_with(change, |_| Ok(())).await
    }

    /// As [`Setup::start`], with a change of the cluster before its nodes start.
    pub async fn start_with(
        self,
        change: impl FnOnce(&mut Topology),
        prepare: fn(&mut SimCluster) -> Result<()>,
    ) -> Result<BrokenCluster> {
        let mut cluster = SimCluster::prepare(self.world, change)?;
        let files = tempfile::tempdir()?;
        cluster.certs = Some(files.path().to_owned());
        cluster.adjust = self.adjust;
        prepare(&mut cluster)?;
        cluster.start_all().await?;
        let story = BrokenCluster {
            client: cluster.admin().await?,
            operator: cluster.operator().await?,
            store: Memory::new(&cluster.env()),
            env: cluster.env(),
            cluster,
            files,
            is_expected: self.is_expected,
            expected: None,
        };
        story.write(1).await?;
        Ok(story)
    }
}

impl BrokenCluster {
    /// What `beam status` concludes.
    pub async fn health(&self) -> Result<Health> {
        self.cluster.health(&self.client).await
    }

    pub async fn until(&self, is_so: impl Fn(&Health) -> bool) -> Result<Health> {
        self.cluster.until_health(&self.client, "the findings are as expected", is_so).await
    }

    /// Waits until the status has the finding that the story is about, and returns that status.
    pub async fn diagnosed(&mut self) -> Result<Health> {
        let is_expected = self.is_expected;
        let health = self.until(|health| health.findings.iter().any(is_expected)).await?;
        println!("{}", findings(&health));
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
}
