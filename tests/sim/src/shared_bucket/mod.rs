//! Several clusters that use one backup: the first one, its successors, test copies and clones.
//!
//! Each [`cluster`] has a network of its own, so clusters meet only in the bucket. A [`client`]
//! writes to each of them, and [`writers`] try to back each of them up. The [`events`] happen one
//! after the other, while clients, writers and faults of the bucket go on. The [`ledger`] notes
//! what the clients were promised, and [`check`] compares that with real restores.
//!
//! Networks and disks have no faults here, and clusters have one or three nodes. The other
//! scenarios cover the rest.

mod check;
mod client;
mod cluster;
mod disasters;
mod events;
mod ledger;
mod load;
mod ownership;
mod snapshot;
mod writers;

use crate::chance::Chance;
use crate::check::Checker;
use crate::recorder::Recorder;
use crate::scenario::{Event, Scenario};
use anyhow::{Context, Result};
use beam_backup::bucket::memory::Memory;
use beam_tests::view_disks::ViewDisks;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use cluster::Cluster;
use ledger::Ledger;
use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

/// What must happen does so within this time. A new owner needs about 10 s, and a writer pauses for
/// up to 15 s.
const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The events of a run may start this many clusters each, including those that only check a
/// restore.
const CLUSTERS_PER_EVENT: usize = 3;

/// The bucket, and all clusters around it.
pub struct SharedBucket {
    scenario: Scenario,
    env: Env,
    recorder: Rc<Recorder>,
    /// This way to the store has no faults.
    store: Arc<Memory>,
    view_disks: Arc<ViewDisks>,
    /// Each cluster gets one of these worlds. They are all made at the start, so that their clocks
    /// agree.
    pub worlds: Vec<SimWorld>,
    worlds_used: Cell<usize>,
    /// The clusters that have a client, the oldest first.
    clusters: RefCell<Vec<Rc<Cluster>>>,
    ledger: RefCell<Ledger>,
    /// This is locked while the backup is pruned, or while the goal of a restore must stay in it.
    pruning: Mutex<()>,
}

impl SharedBucket {
    pub fn new(world: &SimWorld, scenario: Scenario, recorder: Rc<Recorder>) -> Rc<SharedBucket> {
        recorder.allow_forked_logs();
        let seeds = Chance::new(scenario.seed, "the worlds");
        let count = CLUSTERS_PER_EVENT * (scenario.events.len() + 2);
        Rc::new(SharedBucket {
            scenario,
            env: world.env("operator"),
            recorder,
            store: Memory::new(&world.env("bucket")),
            view_disks: Arc::new(ViewDisks::new(world.env("view-disks")).moving_real_files()),
            worlds: (0..count).map(|_| SimWorld::new(seeds.below(usize::MAX) as u64)).collect(),
            worlds_used: Cell::new(0),
            clusters: RefCell::default(),
            ledger: RefCell::default(),
            pruning: Mutex::new(()),
        })
    }

    /// Runs the scenario. Whatever fails although it must succeed is a violation.
    pub async fn play(self: &Rc<Self>) {
        if let Err(error) = self.try_to_play().await {
            self.recorder.violate(Checker::Healing, format!("{error:#}"));
        }
    }

    async fn try_to_play(self: &Rc<Self>) -> Result<()> {
        let first = self.new_cluster("site", &self.scenario.topology)?;
        first.start_nodes(&first.all_nodes());
        self.put_to_work(&first).await?;
        writers::start(&first);
        check::archives(&first).await?;
        drop(first);

        let mut last_at = Duration::ZERO;
        for event in &self.scenario.events {
            self.env.sleep(event.at.saturating_sub(last_at)).await;
            last_at = event.at;
            Box::pin(events::happen(self, event)).await.with_context(|| event.to_string())?;
        }
        self.env.sleep(self.scenario.length.saturating_sub(last_at)).await;
        Box::pin(check::at_the_end(self)).await
    }

    /// Returns a cluster with empty disks whose nodes do not run yet. Its name is its purpose and a
    /// number.
    fn new_cluster(self: &Rc<Self>, purpose: &str, topology: &Topology) -> Result<Rc<Cluster>> {
        let number = self.worlds_used.get();
        self.worlds_used.set(number + 1);
        Cluster::new(self, format!("{purpose}{number}"), self.worlds[number].clone(), topology)
    }

    /// Starts the client of a new cluster, and lets events choose the cluster.
    async fn put_to_work(&self, cluster: &Rc<Cluster>) -> Result<()> {
        client::start(cluster).await?;
        self.clusters.borrow_mut().push(cluster.clone());
        Ok(())
    }

    fn clusters(&self) -> Vec<Rc<Cluster>> {
        self.clusters.borrow().clone()
    }

    /// Returns the cluster that has archived a write most recently, or else the newest cluster.
    fn owner(&self) -> Rc<Cluster> {
        let owner =
            self.clusters().into_iter().max_by_key(|cluster| cluster.standing.last_archived());
        owner.expect("every event leaves a cluster")
    }

    /// Returns any cluster, but more often the owner.
    fn victim(&self, chance: &Chance) -> Rc<Cluster> {
        if chance.one_in(2) { self.owner() } else { chance.pick(&self.clusters()) }
    }

    /// Says in the timeline what an event does, and counts it.
    fn fire(&self, event: &Event, text: impl Display) {
        self.recorder.count(event.kind);
        self.recorder.note("operator", format!("{event}: {text}"));
    }

    /// Says in the timeline why an event does nothing.
    fn skip(&self, event: &Event, why: &str) {
        self.recorder.note("operator", format!("{event} is not done: {why}"));
    }

    /// Repeats an attempt until it succeeds. After [`PATIENCE`], it returns the last error.
    async fn patiently<T>(&self, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
        let give_up = self.env.now() + PATIENCE;
        loop {
            match attempt().await {
                Err(_) if self.env.now() < give_up => self.env.sleep(LOOK_EVERY).await,
                outcome => return outcome,
            }
        }
    }
}

/// Runs a part of the simulator beside the others.
fn spawn(env: &Env, task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    let env = env.clone();
    tokio::task::spawn_local(async move { env.scope(task).await })
}
