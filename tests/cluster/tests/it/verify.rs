//! Views with corrupt or divergent data are detected, named and rebuilt while queries continue.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Version};
use beam_control::verify::compare::What;
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_segments::{Lifetimes, Order};
use beam_store::{Batch, Selection, Store, orders};
use beam_tests::layouts::views_in_va_and_or;
use beam_tests::{ClientExt, Operator, PATIENCE, SimCluster, ms, name, seconds, simulate};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::{LogIndex, Name, Role, Space};
use std::sync::atomic::{AtomicBool, Ordering};

/// Small, so that a short log has a checkpoint: entries before the oldest one can be truncated.
const CHECKPOINT: u64 = 10;

/// A cluster whose views are tampered with.
struct TamperedCluster {
    cluster: SimCluster,
    env: Env,
    client: Client,
    operator: Operator,
    /// Facts that were added.
    written: usize,
}

impl TamperedCluster {
    /// A cluster with a truncated log: views can only bootstrap from replicas.
    async fn begin(world: SimWorld) -> Result<TamperedCluster> {
        let mut cluster = SimCluster::start_with(world, |topology| {
            views_in_va_and_or(topology);
            topology.view.checkpoint = Some(CHECKPOINT);
        })
        .await?;
        // It counts for the views that are started again.
        cluster.edit_topology(|topology| topology.view.compare_every = Some(2 * PATIENCE));
        let client = cluster.writer().await?;
        let operator = cluster.operator().await?;
        let mut story =
            TamperedCluster { env: cluster.env(), cluster, client, operator, written: 0 };
        story.write(25).await?;
        story.cluster.truncate_log(&story.client, CHECKPOINT).await?;
        Ok(story)
    }

    async fn write(&mut self, count: usize) -> Result<Version> {
        self.written += count;
        self.client.write_numbered(self.written - count..self.written).await
    }

    async fn all_agree(&self, scan: bool) -> Result<()> {
        let report = self.operator.verify(scan).await;
        ensure!(
            report.all_agree() && report.missing.is_empty() && report.unverified.is_empty(),
            "{report:?}"
        );
        ensure!(
            report.compared.len() == self.cluster.names(Role::View).len(),
            "{} views were compared",
            report.compared.len()
        );
        ensure!(
            report.facts == Some(self.written as u64 + 1),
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
        self.cluster.until_serving(&[(name("va"), self.client.clone())].into()).await
    }

    /// Waits until all replicas agree, on their disks too. Meanwhile every query must return all
    /// facts.
    async fn is_rebuilt_without_impact(&self) -> Result<()> {
        let healed = AtomicBool::new(false);
        let asking = async {
            let mut asked = 0;
            while !healed.load(Ordering::Relaxed) {
                let query = "SELECT ?s ?o { ?s <urn:says> ?o }";
                let found = self.client.query_all(query, Position::Recent).await?;
                ensure!(
                    found.rows.len() == self.written,
                    "{} rows at {}",
                    found.rows.len(),
                    found.version
                );
                asked += 1;
                self.env.sleep(ms(200)).await;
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
    let store = cluster.open_store(view)?;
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
    simulate(22, async |world| {
        let mut story = TamperedCluster::begin(world).await?;
        let (copy, source) = (name("view-va-1a"), name("view-va-1b"));
        story.cluster.kill_node(&copy, Loss::Nothing).await;
        story.cluster.wipe_view(&copy)?;
        story.cluster.kill_node(&source, Loss::Nothing).await;
        rot(&story.cluster, &source)?;
        story.cluster.start_node(&source).await?;
        // Otherwise the other view would bootstrap from another datacenter.
        story.env.sleep(seconds(3)).await;
        story.cluster.start_node(&copy).await?;

        story.env.sleep(PATIENCE).await;
        story.serving().await?;
        let report = story.operator.verify(true).await;
        ensure!(report.all_agree(), "the damage was not found: {report:?}");
        story.write(10).await?;
        story.all_agree(true).await.context("after the rebuild and further writes")
    });
}

/// A view loses a fact on its disk; later one bit of each segment flips. Each time a scan finds the
/// damage, and the view is rebuilt from its replicas while queries and writes continue.
#[test]
fn a_view_with_a_corrupt_disk_is_detected_and_rebuilt() {
    simulate(21, async |world| {
        let mut story = TamperedCluster::begin(world).await?;
        story.all_agree(false).await.context("at the beginning")?;
        story.all_agree(true).await.context("at the beginning, on disk")?;

        let victim = name("view-va-1a");
        story.tamper(&victim, rot).await?;
        story.all_agree(false).await.context("hashes of applied entries do not cover the disk")?;
        let report = story.operator.verify(true).await;
        ensure!(report.findings.len() == 1 && report.findings[0].what == What::Disk, "{report:?}");
        ensure!(report.findings[0].wrong == [victim.clone()], "{report:?}");
        ensure!(report.findings[0].to_string().contains("the live facts (spog)"), "{report:?}");
        story.is_rebuilt_without_impact().await.context("after it lost a fact")?;
        story.write(10).await?;
        story.all_agree(true).await.context("after the rebuild and further writes")?;

        // A segment that is still being written has no durable bit to flip.
        story.env.sleep(seconds(5)).await;
        story.cluster.kill_node(&victim, Loss::Nothing).await;
        let disk = &story.cluster.segment_disks(&victim)[0];
        for segment in disk.list()?.iter().filter(|file| file.ends_with(".segment")) {
            disk.corrupt(segment, disk.len(segment)? / 10)?;
        }
        story.cluster.start_node(&victim).await?;
        // Opening the view may have found it already.
        let report = story.operator.verify(true).await;
        ensure!(report.findings.iter().all(|f| f.wrong == [victim.clone()]), "{report:?}");
        ensure!(
            !report.findings.is_empty() || !report.missing.is_empty(),
            "the damage was not found: {report:?}"
        );
        story.serving().await.context("after the bit flip")?;
        story.write(10).await?;
        story.all_agree(true).await.context("after the second rebuild")
    });
}

/// A view has applied other data than its replicas, consistently. The majority identifies it, and
/// it is rebuilt.
#[test]
fn a_divergent_view_is_identified_by_its_replicas() {
    simulate(22, async |world| {
        let mut story = TamperedCluster::begin(world).await?;
        let odd = name("view-or-2b");
        story.cluster.edit_topology(|topology| topology.view.compare_every = Some(seconds(30)));
        story.tamper(&odd, forge).await?;
        // Also under write load.
        let writing = story.client.write_numbered(story.written..story.written + 25);
        let (report, written) = futures::join!(story.operator.verify(false), writing);
        written.context("while views are compared")?;
        ensure!(!report.findings.is_empty() && report.missing.is_empty(), "{report:?}");
        ensure!(report.findings.iter().all(|finding| finding.wrong == [odd.clone()]), "{report:?}");
        story.written += 25;
        let report = story.operator.verify(true).await;
        ensure!(report.findings.iter().any(|finding| finding.what == What::Live), "{report:?}");
        ensure!(report.findings.iter().all(|finding| finding.wrong == [odd.clone()]), "{report:?}");

        // Without an operator, it is rebuilt at its next comparison.
        story.env.sleep(PATIENCE).await;
        story.all_agree(true).await?;
        let repairs = story.client.repair_sentences().await?;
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
    });
}
