//! A machine: its disks, and a supervisor that restarts its node as systemd does.

use super::Site;
use crate::check::{Checker, Seen};
use crate::scenario::{LogSetup, Settings};
use beam_disk::budget::Budget;
use beam_disk::sim::{Loss, SimDisk};
use beam_server::node::{Ending, Node, NodeOptions, Progress};
use beam_wire::env::Env;
use beam_wire::env::sim::SimHost;
use beam_wire::topology::{LiveTopology, NotReloaded};
use beam_wire::{Name, Role, topology};
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The pause before a process is started again, and after a start that has failed.
const RESTART_AFTER: Duration = Duration::from_millis(100);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// A process that takes longer to stop is killed.
const STOP_WITHIN: Duration = Duration::from_secs(15);

pub struct Machine {
    pub name: Name,
    pub datacenter: Name,
    pub address: SocketAddr,
    pub host: SimHost,
    pub settings: Settings,
    roles: Vec<Role>,
    /// No process starts until the operator starts one.
    pub is_off: Cell<bool>,
    /// Why the last start has failed.
    pub refusal: RefCell<Option<String>>,
    /// What the next process changes in its settings.
    pub log_setup: Cell<LogSetup>,
    holds: Cell<u32>,
    process: RefCell<Option<Env>>,
    /// The topology of the last process.
    topology: RefCell<Option<LiveTopology>>,
    /// Returns the progress of the node, from its start until it begins to stop.
    progress: RefCell<Option<Box<ProgressReader>>>,
    stop: Cell<Option<Stop>>,
    changed: Notify,
}

type ProgressReader = dyn Fn() -> Option<Progress>;

/// How a process was asked to end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    AtOnce,
    InTurn,
}

/// Keeps a machine from starting a process until this is dropped.
pub struct Hold(Rc<Machine>);

impl Machine {
    pub(super) fn new(site: &Site, node: &topology::Node) -> Machine {
        let machine = Machine {
            name: node.name.clone(),
            datacenter: node.datacenter.clone(),
            address: node.bind(),
            host: site.world.host(node.name.as_str()),
            settings: Settings::draw(&site.scenario, &node.name),
            roles: node.roles.clone(),
            is_off: Cell::new(false),
            refusal: RefCell::default(),
            log_setup: Cell::new(LogSetup::Usual),
            holds: Cell::new(0),
            process: RefCell::default(),
            topology: RefCell::default(),
            progress: RefCell::default(),
            stop: Cell::new(None),
            changed: Notify::new(),
        };
        machine.host.set_work(machine.settings.work);
        machine.host.set_clock_speed(machine.settings.clock_speed);
        machine.host.shift_clock(machine.settings.clock_offset_ms);
        machine.wipe_log(site);
        machine
    }

    pub fn has(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// The number of tasks of its process.
    pub fn tasks(&self) -> usize {
        self.process.borrow().as_ref().map_or(0, |env| env.tasks().count())
    }

    /// How far its log and its views are. A node that does not run has neither.
    pub fn progress(&self) -> Progress {
        self.progress.borrow().as_ref().and_then(|read| read()).unwrap_or_default()
    }

    /// Whether its node runs, and was not asked to end.
    pub fn is_staying(&self) -> bool {
        self.progress.borrow().is_some() && self.stop.get().is_none()
    }

    pub fn hold(self: &Rc<Machine>) -> Hold {
        self.holds.set(self.holds.get() + 1);
        Hold(self.clone())
    }

    /// Starts the node, if it was left off.
    pub fn start(&self) {
        self.is_off.set(false);
        self.changed.notify_waiters();
    }

    /// Asks the process to end, as SIGTERM does.
    pub fn stop(&self) {
        self.stop.set(Some(Stop::AtOnce));
        self.changed.notify_waiters();
    }

    /// As [`Machine::stop`], with `--stop-in-turn`. Only scenarios with pairs take turns.
    pub fn stop_in_turn(&self) {
        self.stop.set(Some(Stop::InTurn));
        self.changed.notify_waiters();
    }

    /// Stops the process. The machine stays off for as long as the result is kept.
    pub async fn shut_down(self: &Rc<Machine>) -> Hold {
        let hold = self.hold();
        self.stop();
        self.until_down().await;
        hold
    }

    /// Lets the process take over the site's topology, as if its file had changed.
    pub fn reload_topology(&self, site: &Site) -> Result<(), NotReloaded> {
        if let Some(topology) = &*self.topology.borrow() {
            topology.set(
                topology.get().reload(&site.topology(), std::slice::from_ref(&self.name))?.topology,
            );
        }
        Ok(())
    }

    /// Ends the process at once, as SIGKILL does. What it has written stays in the page cache.
    pub fn kill(&self, site: &Site) {
        self.disks(site).iter().for_each(|disk| disk.crash(Loss::Nothing));
        site.world.kill(self.name.as_str());
        self.changed.notify_waiters();
    }

    /// Kills the process, and loses what was not synced. The machine stays off for as long as the
    /// result is kept.
    pub async fn cut_power(self: &Rc<Machine>, site: &Site, loss: Loss) -> Hold {
        let hold = self.hold();
        self.kill(site);
        for disk in self.disks(site) {
            if loss == Loss::Torn && disk.has_unsynced_changes() {
                site.recorder.count(Seen::TornWrites);
            }
            disk.crash(loss);
        }
        self.until_down().await;
        hold
    }

    /// Waits until no process runs. The caller must hold the machine.
    pub async fn until_down(&self) {
        self.until(|| self.process.borrow().is_none()).await
    }

    pub fn log_disk(&self, site: &Site) -> Option<Arc<SimDisk>> {
        site.cluster.borrow().disk(&self.name)
    }

    pub fn segment_disks(&self, site: &Site) -> Vec<SimDisk> {
        site.view_disks.below(&self.view_directory())
    }

    /// The disk with the segments of one of its views, once the view has opened that.
    pub fn disks_of_view(&self, site: &Site, number: u64) -> Vec<SimDisk> {
        let directory = match number {
            0 => self.view_directory(),
            _ => self.view_directory().join(number.to_string()),
        };
        site.view_disks.below(&directory.join("segments"))
    }

    pub fn disks_of(&self, site: &Site, role: Role) -> Vec<SimDisk> {
        match role {
            Role::Log => Vec::from_iter(self.log_disk(site).as_deref().cloned()),
            _ => self.segment_disks(site),
        }
    }

    pub fn disks(&self, site: &Site) -> Vec<SimDisk> {
        self.segment_disks(site)
            .into_iter()
            .chain(self.log_disk(site).as_deref().cloned())
            .collect()
    }

    /// Returns the directory of the view. The path is relative, so that no message of a node
    /// depends on where the simulator runs.
    pub fn view_directory(&self) -> PathBuf {
        PathBuf::from(self.name.as_str())
    }

    /// Gives a log node an empty disk. No process may run.
    pub fn wipe_log(&self, site: &Site) {
        if self.has(Role::Log) {
            let disk = SimDisk::new(
                &site.world.env(&format!("disk-{}", self.name)),
                self.settings.log_disk,
            );
            site.cluster.borrow_mut().set_disk(&self.name, disk);
        }
    }

    /// Removes the data of its views. No process may run.
    pub fn wipe_views(&self, site: &Site) {
        let directory = self.view_directory();
        site.view_disks.remove_below(&directory);
        if directory.exists() {
            std::fs::remove_dir_all(directory).expect("the directory can be removed");
        }
    }

    /// Runs one process after the other.
    pub(super) async fn supervise(self: Rc<Machine>, site: Rc<Site>) {
        loop {
            self.until(|| self.holds.get() == 0 && !self.is_off.get()).await;
            let env =
                site.world.clone().with_sizes(self.settings.sizes.clone()).env(self.name.as_str());
            self.process.replace(Some(env.clone()));
            self.stop.set(None);
            site.recorder.note(&self.name, "starts");
            let options = self.options(&site);
            let topology = LiveTopology::new(options.topology.clone());
            self.topology.replace(Some(topology.clone()));
            let started =
                env.tasks().spawn_raw(Node::start_following(env.clone(), options, topology)).await;
            self.refusal.replace(None);
            match started {
                Ok(Ok(node)) => {
                    self.progress.replace(Some(Box::new(node.progress())));
                    if site.scenario.has_pairs() {
                        node.take_turns(Arc::new(node.readiness()), Duration::ZERO);
                    }
                    tokio::select! {
                        biased;
                        () = self.until(|| env.tasks().is_killed()) => {}
                        () = self.serve(&site, &env, &node) => self.kill(&site),
                    }
                    self.progress.replace(None);
                    node.gone().await;
                }
                Ok(Err(error)) => {
                    site.recorder.note(&self.name, format!("does not start: {error:#}"));
                    self.refusal.replace(Some(format!("{error:#}")));
                    self.kill(&site);
                }
                // It was killed while it started, or has panicked, which the recorder has seen.
                Err(_) => {}
            }
            env.tasks().join().await;
            self.process.replace(None);
            self.changed.notify_waiters();
            let pause = if self.refusal.borrow().is_some() { RETRY_AFTER } else { RESTART_AFTER };
            site.env.sleep(pause).await;
        }
    }

    /// Waits until the node ends, and lets it close.
    async fn serve(&self, site: &Site, env: &Env, node: &Node) {
        let stopping = self.until(|| self.stop.get() == Some(Stop::AtOnce));
        let taking_turn = async {
            self.until(|| self.stop.get() == Some(Stop::InTurn)).await;
            Box::pin(env.scope(node.wait_for_turn())).await;
        };
        tokio::select! {
            biased;
            () = stopping => site.recorder.note(&self.name, "stops"),
            () = taking_turn => site.recorder.note(&self.name, "stops in its turn"),
            ending = node.ended() => match ending {
                Ending::Restart(why) => site.recorder.note(&self.name, format!("restarts {why}")),
                Ending::Failed(why) => site
                    .recorder
                    .violate(Checker::Panic, format!("{} has failed: {why}", self.name)),
            },
        }
        self.progress.replace(None);
        if site.env.timeout(STOP_WITHIN, node.close()).await.is_err() {
            site.recorder.note(&self.name, "is killed, because it has not stopped in time");
        }
    }

    fn options(&self, site: &Site) -> NodeOptions {
        let mut options = site
            .cluster
            .borrow()
            .node_options(&self.name, &site.env)
            .expect("the node is in the topology");
        self.settings.apply(&mut options);
        self.log_setup.get().apply(&mut options);
        options.view_directory = self.view_directory();
        options.view_store.disks = site.view_disks.clone();
        options.view_store.budget = Budget::new(|_| u64::MAX / 2);
        options
    }

    async fn until(&self, is_so: impl Fn() -> bool) {
        while !is_so() {
            self.changed.notified().await;
        }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.holds.set(self.0.holds.get() - 1);
        self.0.changed.notify_waiters();
    }
}
