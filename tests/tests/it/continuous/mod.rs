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
use beam_backup::continuous::drill::{Drilled, drill, report};
use beam_backup::continuous::writer::{Updated, WriterOptions, update};
use beam_client::{BackupStatus, Client, Position, Version};
use beam_control::health::{Health, diagnose, gather};
use beam_remote::view::RemoteViews;
use beam_server::local::checks;
use beam_testbed::{eventually, name, partition};
use beam_tests::backups::bucket;
use beam_tests::{SimCluster, seconds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Task};
use beam_wire::topology::{Node, Topology};
use beam_wire::{ClientRole, Role, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = seconds(90);

/// Three voters, and two views of everything and an api node in `va` and in `or`.
fn small(topology: &mut Topology) {
    let stays = |node: &Node| node.datacenter != name("ie") && !node.name.as_str().contains("-2");
    topology.nodes.retain(|node| node.has_role(Role::Log) || stays(node));
    topology
        .nodes
        .iter_mut()
        .filter(|node| node.has_role(Role::View))
        .for_each(|view| view.serves = partition(1, 1));
}

/// One node with all roles.
fn single(topology: &mut Topology) {
    topology.nodes.retain(|node| node.name == name("log-va"));
    topology.datacenters.truncate(1);
    topology.links.clear();
    topology.nodes[0].roles = Role::ALL.into();
    topology.nodes[0].serves = partition(1, 1);
}

/// A cluster, a bucket, and what was written.
struct Site {
    cluster: SimCluster,
    env: Env,
    client: Client,
    source: Arc<Source<RemoteViews>>,
    store: Arc<Memory>,
    /// The version of each write.
    written: Vec<Version>,
}

fn story<F: Future<Output = Result<()>>>(
    shape: fn(&mut Topology),
    story: impl FnOnce(Site) -> F + Send + 'static,
) {
    with_large_stack(move || {
        SimWorld::run(40, |world| async move {
            Box::pin(story(Box::pin(Site::start(world, shape)).await?)).await
        })
    });
}

/// Checks that something has failed with these words.
fn fails_with<T, E: Into<anyhow::Error>>(outcome: Result<T, E>, words: &str) -> Result<()> {
    let error = outcome.err().with_context(|| format!("no error says: {words}"))?.into();
    ensure!(format!("{error:#}").contains(words), "the error does not say `{words}`: {error:#}");
    Ok(())
}

/// A client, once the cluster serves.
async fn connect(cluster: &mut SimCluster) -> Result<Client> {
    let home = name("va");
    let client = cluster.client(&home, std::slice::from_ref(&home), ClientRole::Admin).await?;
    checks::until_serving(&cluster.env(), &[(home, client.clone())].into(), PATIENCE).await?;
    Ok(client)
}

impl Site {
    async fn start(world: SimWorld, shape: fn(&mut Topology)) -> Result<Site> {
        let mut cluster = SimCluster::start(world, 0.0, |topology| {
            topology.verdicts.slots_log2 = 12;
            topology.view.checkpoint = Some(20);
            shape(topology);
        })
        .await?;
        let env = cluster.env();
        let client = connect(&mut cluster).await?;
        let source = cluster.backup_source(&name("va"))?;
        Ok(Site { cluster, store: Memory::new(&env), env, client, source, written: Vec::new() })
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

    async fn catalog(&self) -> Result<Catalog> {
        Ok(Catalog::load(&self.env, &bucket(&self.store.client())).await?)
    }

    async fn backup(&self) -> Result<BackupStatus> {
        self.client.backups().await?.pop().context("the cluster knows no backup")
    }

    async fn health(&self) -> Result<Health> {
        Ok(diagnose(&gather(&self.client).await?.reports(&self.cluster.topology)))
    }

    /// Waits for a finding with these words.
    async fn finds(&self, words: &str) -> Result<()> {
        let findings = async || {
            Ok(self.health().await?.findings.iter().map(ToString::to_string).collect::<String>())
        };
        eventually(format!("a finding says: {words}"))
            .within(PATIENCE)
            .sees(findings, |text| text.contains(words))
            .await
            .map(drop)
    }

    /// Runs a drill on a store, and reports its outcome.
    async fn drill_in(&self, store: &Arc<Memory>) -> Result<Drilled> {
        let outcome =
            Box::pin(drill(&self.env, &self.source, &bucket(store), &self.cluster.scratch())).await;
        report(&self.env, &self.source.log, &bucket(store), &outcome).await;
        Ok(outcome?)
    }

    /// The names of the objects in a folder.
    fn objects_in(&self, folder: &str) -> Vec<String> {
        self.store.objects().keys().filter(|name| name.starts_with(folder)).cloned().collect()
    }

    /// Connects to the cluster that has replaced the old one, and waits until that is healthy.
    async fn reconnect(&mut self) -> Result<()> {
        self.client = connect(&mut self.cluster).await?;
        let findings = async || {
            Ok(self.health().await?.findings.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        eventually("the cluster is healthy")
            .within(PATIENCE)
            .sees(findings, Vec::is_empty)
            .await
            .map(drop)
    }
}
