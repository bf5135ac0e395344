//! Continuous backups: their writers, pruning, drills, restores and standbys.

mod clocks;
mod erase;
mod owner;
mod prune;
mod recovery;
mod repair;
mod restore;
mod standby;
mod writer;

use anyhow::{Context, Result, ensure};
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Catalog;
use beam_backup::continuous::drill::Drilled;
use beam_backup::continuous::writer::{Updated, WriterOptions, update};
use beam_client::{BackupStatus, Client, Position, Version};
use beam_control::health::Health;
use beam_remote::view::RemoteViews;
use beam_tests::backups::bucket;
use beam_tests::{SimCluster, eventually, findings, seconds, simulate};
use beam_wire::Timestamp;
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Task};
use beam_wire::topology::Topology;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = seconds(90);

/// A cluster, a bucket, and what was written.
struct BackedUpCluster {
    cluster: SimCluster,
    env: Env,
    client: Client,
    source: Arc<Source<RemoteViews>>,
    store: Arc<Memory>,
    /// The version of each write.
    written: Vec<Version>,
}

fn run(layout: fn(&mut Topology), story: impl AsyncFnOnce(BackedUpCluster) -> Result<()>) {
    simulate(40, async |world| story(BackedUpCluster::start(world, layout).await?).await);
}

impl BackedUpCluster {
    async fn start(world: SimWorld, layout: fn(&mut Topology)) -> Result<BackedUpCluster> {
        let mut cluster = SimCluster::start_with(world, |topology| {
            topology.view.checkpoint = Some(20);
            layout(topology);
        })
        .await?;
        let env = cluster.env();
        let client = cluster.admin().await?;
        let source = cluster.backup_source("va")?;
        Ok(BackedUpCluster {
            cluster,
            store: Memory::new(&env),
            env,
            client,
            source,
            written: Vec::new(),
        })
    }

    /// Each write adds a fact with a blank node and a long text, and replaces a counter.
    async fn write(&mut self, writes: usize) -> Result<Version> {
        for _ in 0..writes {
            let number = self.written.len() + 1;
            let update = format!(
                "DELETE {{ <urn:counter> <urn:is> ?n }} INSERT {{ <urn:counter> <urn:is> {number} \
                 . [] <urn:says> \"a text that is too long to lie in an id, number {number}\" }} \
                 WHERE {{ OPTIONAL {{ <urn:counter> <urn:is> ?n }} }}"
            );
            self.written.push(self.client.update(&update).await?.version);
        }
        self.written.last().copied().context("nothing was written")
    }

    /// The number of writes that the database has, if it is exactly as after those.
    async fn writes(&self) -> Result<usize> {
        let query = "SELECT ?o { { ?s <urn:says> ?o } UNION { ?s <urn:is> ?o } }";
        let rows = match self.client.query_all(query, Position::Latest).await {
            Err(error) if error.to_string().contains("at the version `recent`") => {
                self.client.query_all(query, Position::Recent).await?.rows
            }
            latest => latest?.rows,
        };
        let found: BTreeSet<String> =
            rows.iter().flatten().flatten().map(|term| format!("{term:?}")).collect();
        let writes = rows.len().saturating_sub(1);
        let has = |text: String| found.iter().any(|term| term.contains(&text));
        let is_whole = (1..=writes).all(|number| has(format!("number {number}\"")));
        ensure!(
            is_whole && (writes == 0 || has(format!("\"{writes}\""))),
            "the data is of no version: {found:?}"
        );
        Ok(writes)
    }

    async fn has(&self, writes: usize) -> Result<()> {
        let expected = eventually(format!("the database has {writes} writes")).within(PATIENCE);
        expected
            .sees(
                async || Ok(self.writes().await),
                |found| found.as_ref().is_ok_and(|found| *found == writes),
            )
            .await
            .map(drop)
    }

    /// A time between the last write and the next.
    async fn moment(&self) -> Timestamp {
        self.env.sleep(seconds(1)).await;
        let now = self.client.now();
        self.env.sleep(seconds(1)).await;
        now
    }

    fn follow(&self) -> Task {
        self.cluster.start_writer(&self.source, &self.store, WriterOptions::default())
    }

    /// Brings the backup up to date, with a new base.
    async fn add_base(&self) -> Result<Updated> {
        let options = WriterOptions { base_every: Duration::ZERO, ..WriterOptions::default() };
        Ok(Box::pin(update(&self.env, &self.source, &bucket(&self.store), &options)).await?)
    }

    /// Waits until the backup has the last write.
    async fn archived(&self) -> Result<()> {
        let version = *self.written.last().context("nothing was written")?;
        let archived = async || Ok(self.client.archived(version).await);
        eventually("the last write is archived")
            .within(PATIENCE)
            .sees(archived, Result::is_ok)
            .await
            .map(drop)
    }

    /// Writes, and waits until the backup has the last write. Returns its version.
    async fn write_archived(&mut self, writes: usize) -> Result<Version> {
        let version = self.write(writes).await?;
        self.archived().await?;
        Ok(version)
    }

    async fn catalog(&self) -> Result<Catalog> {
        Ok(Catalog::load(&self.env, &bucket(&self.store.client())).await?)
    }

    async fn backup(&self) -> Result<BackupStatus> {
        self.client.backups().await?.pop().context("the cluster knows no backup")
    }

    async fn health(&self) -> Result<Health> {
        self.cluster.health(&self.client).await
    }

    /// Waits for a finding with these words.
    async fn finds(&self, words: &str) -> Result<()> {
        let what = format!("a finding says: {words}");
        self.cluster
            .until_health(&self.client, what, |health| findings(health).contains(words))
            .await?;
        Ok(())
    }

    /// Runs a drill on a store, and reports its outcome.
    async fn drill_in(&self, store: &Arc<Memory>) -> Result<Drilled> {
        self.cluster.drill_and_report(&self.source, store).await
    }

    /// The names of the objects in a folder.
    fn objects_in(&self, folder: &str) -> Vec<String> {
        self.store.objects().keys().filter(|name| name.starts_with(folder)).cloned().collect()
    }

    /// Connects to the cluster that has replaced the old one, and waits until that is healthy.
    async fn reconnect(&mut self) -> Result<()> {
        self.client = self.cluster.admin().await?;
        self.cluster
            .until_health(&self.client, "it is healthy", |health| health.findings.is_empty())
            .await?;
        Ok(())
    }
}
