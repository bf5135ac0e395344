//! Views with corrupt or divergent data are detected, named and rebuilt while queries continue.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Version};
use beam_control::verify::compare::What;
use beam_control::verify::{Report, verify};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_remote::view::RemoteViews;
use beam_segments::{Lifetimes, Order};
use beam_server::local::checks;
use beam_store::{Batch, Selection, Store, orders};
use beam_testbed::name;
use beam_tests::SimCluster;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::{LogIndex, Name, Space};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 40;

/// Increments a counter and adds a fact: this creates history, and terms that are stored in the
/// dictionary.
async fn write(client: &Client, i: u64) -> Result<Version> {
    let update = format!(
        "DELETE {{ <urn:counter> <urn:is> ?n }} INSERT {{ <urn:counter> <urn:is> {i} . \
         <urn:thing:{i}> <urn:says> \"a text that is too long to lie in an id, number {i}\" }} \
         WHERE {{ OPTIONAL {{ <urn:counter> <urn:is> ?n }} }}"
    );
    Ok(client.update(&update).await?.version)
}

struct Story {
    cluster: SimCluster,
    env: Env,
    clients: BTreeMap<Name, Client>,
    views: RemoteViews,
    /// Facts that were added.
    written: u64,
    all: usize,
}

impl Story {
    /// A cluster with a truncated log: views can only bootstrap from replicas.
    async fn begin(world: SimWorld) -> Result<Story> {
        let change = |topology: &mut beam_wire::topology::Topology| {
            topology.verdicts.slots_log2 = 12;
            topology.view.checkpoint = Some(CHECKPOINT);
        };
        let mut cluster = SimCluster::start(world, 0.0, change).await?;
        // It counts for the views that are started again.
        std::sync::Arc::make_mut(&mut cluster.topology).view.compare_every = Some(2 * PATIENCE);
        let env = cluster.env();
        let clients = cluster.clients(PATIENCE).await?;
        let home = cluster.topology.datacenters[0].clone();
        let (peers, directory, _) = cluster.nodes(&home)?;
        let views = RemoteViews::start(&env, peers, directory, home.clone());
        let all = cluster
            .topology
            .nodes
            .iter()
            .filter(|node| node.name.as_str().starts_with("view"))
            .count();
        let mut story = Story { cluster, env, clients, views, written: 0, all };
        story.write(100).await?;
        story.cluster.truncate_log(&story.clients[&home], CHECKPOINT, PATIENCE).await?;
        Ok(story)
    }

    fn home(&self) -> &Client {
        &self.clients[&self.cluster.topology.datacenters[0]]
    }

    async fn write(&mut self, count: u64) -> Result<Version> {
        let mut last = None;
        for _ in 0..count {
            last = Some(write(self.home(), self.written).await?);
            self.written += 1;
        }
        last.context("nothing was written")
    }

    async fn verify(&self, scan: bool) -> Report {
        verify(&self.env, &self.views, scan, self.env.now() + PATIENCE).await
    }

    async fn all_agree(&self, scan: bool) -> Result<()> {
        let report = self.verify(scan).await;
        ensure!(
            report.all_agree() && report.missing.is_empty() && report.unverified.is_empty(),
            "{report:?}"
        );
        ensure!(report.compared.len() == self.all, "{} views were compared", report.compared.len());
        ensure!(
            report.facts == Some(self.written + 1),
            "{:?} facts, not {}",
            report.facts,
            self.written + 1
        );
        ensure!(scan == (report.records > 0), "{} records were read", report.records);
        Ok(())
    }

    /// Stops a view, changes its files, and starts it again.
    async fn tamper(
        &mut self,
        view: &Name,
        change: fn(&SimCluster, &Name) -> Result<()>,
    ) -> Result<()> {
        self.cluster.kill_node(view, Loss::Nothing).await;
        change(&self.cluster, view)?;
        self.cluster.start_node(view).await?;
        self.serving().await
    }

    async fn serving(&self) -> Result<()> {
        checks::until_serving(&self.env, &self.clients, PATIENCE).await
    }

    /// Waits until all replicas agree, on their disks too. Meanwhile every query must return all
    /// facts.
    async fn is_rebuilt_without_impact(&self) -> Result<()> {
        let healed = AtomicBool::new(false);
        let asking = async {
            let mut asked = 0;
            while !healed.load(Ordering::Relaxed) {
                let query = "SELECT ?s ?o { ?s <urn:says> ?o }";
                let found = self.home().query_all(query, Position::Recent).await?;
                ensure!(
                    found.rows.len() as u64 == self.written,
                    "{} rows at {}",
                    found.rows.len(),
                    found.version
                );
                asked += 1;
                self.env.sleep(Duration::from_millis(200)).await;
            }
            ensure!(asked > 1, "only {asked} queries ran meanwhile");
            Ok(())
        };
        let healing = async {
            let healing = async {
                self.serving().await?;
                self.all_agree(true).await
            };
            let outcome = healing.await;
            healed.store(true, Ordering::Relaxed);
            outcome
        };
        let (asked, healed) = futures::join!(asking, healing);
        healed.and(asked)
    }
}

/// Writes one batch to the store of a stopped view.
fn change_store(
    cluster: &SimCluster,
    view: &Name,
    change: impl FnOnce(&Store, &mut Batch<'_>),
) -> Result<()> {
    let mut serves = cluster.topology.node(view).context("a node of the topology")?.serves.clone();
    serves.sort_unstable();
    let store = Store::open(
        &cluster.view_directory(view),
        &cluster.topology.cluster,
        &serves,
        &cluster.store_options(),
    )?;
    let mut batch = store.batch();
    change(&store, &mut batch);
    batch.commit()?;
    Ok(store.persist().map(drop)?)
}

/// One order of a stopped view loses a fact, which a scan finds.
fn rot(cluster: &SimCluster, view: &Name) -> Result<()> {
    change_store(cluster, view, |store, batch| lose_a_fact(store, batch, &[Order::Spog]))
}

/// A stopped view loses a fact, which only its replicas can tell.
pub fn forge(cluster: &SimCluster, view: &Name) -> Result<()> {
    change_store(cluster, view, |store, batch| {
        lose_a_fact(store, batch, orders(Space::Subject));
        // It computes its counters and checksums anew, and does not compare them.
        store.finish_copy(&store.progress()).unwrap();
        store.note_compared();
    })
}

/// Takes the first live fact of the subject space from some orders, as if it had never been there.
fn lose_a_fact(store: &Store, batch: &mut Batch<'_>, orders: &'static [Order]) {
    let mut live = store.snapshot().versions(&Selection::of(Order::Spog, Lifetimes::LIVE)).unwrap();
    let (fact, inserted, _) = live.next().expect("there are facts").unwrap();
    batch.delete(orders, &fact, inserted, LogIndex(0));
}

/// A view bootstraps from a replica that has silently lost a fact on its disk. The copy differs
/// from all others, and both are rebuilt.
#[test]
fn a_bootstrap_from_a_corrupt_replica_is_detected_and_both_are_rebuilt() {
    beam_tests::with_large_stack(|| {
        SimWorld::run(22, |world| async move {
            let mut story = Story::begin(world).await?;
            let (copy, source) = (name("view-va-1a"), name("view-va-1b"));
            story.cluster.kill_node(&copy, Loss::Nothing).await;
            story.cluster.wipe_view(&copy)?;
            story.cluster.kill_node(&source, Loss::Nothing).await;
            rot(&story.cluster, &source)?;
            story.cluster.start_node(&source).await?;
            // Otherwise the other view would bootstrap from another datacenter.
            story.env.sleep(Duration::from_secs(3)).await;
            story.cluster.start_node(&copy).await?;

            story.env.sleep(PATIENCE).await;
            story.serving().await?;
            let report = story.verify(true).await;
            ensure!(report.all_agree(), "the damage was not found: {report:?}");
            story.write(10).await?;
            story.all_agree(true).await.context("after the rebuild and further writes")
        })
    });
}

/// A view loses a fact on its disk; later one bit of each segment flips. Each time a scan finds the
/// damage, and the view is rebuilt from its replicas while queries and writes continue.
#[test]
fn a_view_with_a_corrupt_disk_is_detected_and_rebuilt() {
    beam_tests::with_large_stack(|| {
        SimWorld::run(21, |world| async move {
            let mut story = Story::begin(world).await?;
            story.all_agree(false).await.context("at the beginning")?;
            story.all_agree(true).await.context("at the beginning, on disk")?;

            let victim = name("view-va-1a");
            story.tamper(&victim, rot).await?;
            story
                .all_agree(false)
                .await
                .context("hashes of applied entries do not cover the disk")?;
            let report = story.verify(true).await;
            ensure!(
                report.findings.len() == 1 && report.findings[0].what == What::Disk,
                "{report:?}"
            );
            ensure!(report.findings[0].wrong == [victim.clone()], "{report:?}");
            ensure!(report.findings[0].to_string().contains("the live facts (spog)"), "{report:?}");
            story.is_rebuilt_without_impact().await.context("after it lost a fact")?;
            story.write(10).await?;
            story.all_agree(true).await.context("after the rebuild and further writes")?;

            // A segment that is still being written has no durable bit to flip.
            story.env.sleep(Duration::from_secs(5)).await;
            story.cluster.kill_node(&victim, Loss::Nothing).await;
            let disk = &story.cluster.segment_disks(&victim)[0];
            for segment in disk.list()?.iter().filter(|file| file.ends_with(".segment")) {
                disk.corrupt(segment, disk.len(segment)? / 10)?;
            }
            story.cluster.start_node(&victim).await?;
            // Opening the view may have found it already.
            let report = story.verify(true).await;
            ensure!(report.findings.iter().all(|f| f.wrong == [victim.clone()]), "{report:?}");
            ensure!(
                !report.findings.is_empty() || !report.missing.is_empty(),
                "the damage was not found: {report:?}"
            );
            story.serving().await.context("after the bit flip")?;
            story.write(10).await?;
            story.all_agree(true).await.context("after the second rebuild")
        })
    });
}

/// A view has applied other data than its replicas, consistently. The majority identifies it, and
/// it is rebuilt.
#[test]
fn a_divergent_view_is_identified_by_its_replicas() {
    beam_tests::with_large_stack(|| {
        SimWorld::run(22, |world| async move {
            let mut story = Story::begin(world).await?;
            let odd = name("view-or-2b");
            story.tamper(&odd, forge).await?;
            // Also under write load.
            let (client, from) = (story.home().clone(), story.written);
            let writing = async {
                for i in from..from + 50 {
                    write(&client, i).await?;
                }
                anyhow::Ok(())
            };
            let (report, written) = futures::join!(story.verify(false), writing);
            written.context("while views are compared")?;
            ensure!(!report.findings.is_empty() && report.missing.is_empty(), "{report:?}");
            ensure!(
                report.findings.iter().all(|finding| finding.wrong == [odd.clone()]),
                "{report:?}"
            );
            story.written += 50;
            let report = story.verify(true).await;
            ensure!(report.findings.iter().any(|finding| finding.what == What::Live), "{report:?}");
            ensure!(
                report.findings.iter().all(|finding| finding.wrong == [odd.clone()]),
                "{report:?}"
            );

            // Without an operator, it is rebuilt at its next comparison.
            story.env.sleep(3 * PATIENCE).await;
            story.all_agree(true).await?;
            let repairs = story.home().repairs().await?.records;
            let repairs = Vec::from_iter(repairs.iter().map(beam_control::repairs::sentence));
            ensure!(
                matches!(
                    &repairs[..],
                    [only]
                        if only.starts_with("rebuild the view of view-or-2b")
                ),
                "{repairs:?}"
            );
            ensure!(
                story.cluster.view_directory(&odd).join("damaged").exists(),
                "its files are not kept"
            );
            Ok(())
        })
    });
}
