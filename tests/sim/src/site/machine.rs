//! A machine: its disks, and a supervisor that restarts its node as systemd does.

use super::Site;
use crate::check::{Checker, Seen};
use crate::scenario::Settings;
use beam_disk::budget::Budget;
use beam_disk::sim::{Loss, SimDisk};
use beam_server::node::{Ending, Node, NodeOptions};
use beam_wire::env::Env;
use beam_wire::env::sim::SimHost;
use beam_wire::internal::LiveTopologyInternals;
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
    holds: Cell<u32>,
    process: RefCell<Option<Env>>,
    /// The topology of the last process.
    topology: RefCell<Option<LiveTopology>>,
    must_stop: Cell<bool>,
    changed: Notify,
}

/// Keeps a machine from starting a process until this is dropped.
pub struct Hold(Rc<Machine>);

impl Machine {
    pub(super) fn new(site: &Site, node: &topology::Node) -> Machine {
        let machine = Machine {
            name: node.name.clone(),
            datacenter: node.datacenter.clone(),
            address: node.address,
            host: site.world.host(node.name.as_str()),
            settings: Settings::draw(&site.scenario, &node.name),
            roles: node.roles.clone(),
            is_off: Cell::new(false),
            refusal: RefCell::default(),
            holds: Cell::new(0),
            process: RefCell::default(),
            topology: RefCell::default(),
            must_stop: Cell::new(false),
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
        self.must_stop.set(true);
        self.changed.notify_waiters();
    }

    /// Lets the process take over the site's topology, as if its file had changed.
    pub fn reload_topology(&self, site: &Site) -> Result<(), NotReloaded> {
        if let Some(topology) = &*self.topology.borrow() {
            topology.set(
                topology.get().reload(&site.topology(), std::slice::from_ref(&self.name))?.topology,
            );
            topology.set_additions(site.cluster.borrow().additions.clone());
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
            self.must_stop.set(false);
            site.recorder.note(&self.name, "starts");
            let options = self.options(&site);
            let topology = site.cluster.borrow().following(options.topology.clone());
            self.topology.replace(Some(topology.clone()));
            let started =
                env.tasks().spawn_raw(Node::start_following(env.clone(), options, topology)).await;
            self.refusal.replace(None);
            match started {
                Ok(Ok(node)) => {
                    tokio::select! {
                        biased;
                        () = self.until(|| env.tasks().is_killed()) => {}
                        () = self.serve(&site, &node) => self.kill(&site),
                    }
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
    async fn serve(&self, site: &Site, node: &Node) {
        tokio::select! {
            biased;
            () = self.until(|| self.must_stop.get()) => site.recorder.note(&self.name, "stops"),
            ending = node.ended() => match ending {
                Ending::Restart(why) => site.recorder.note(&self.name, format!("restarts {why}")),
                Ending::Failed(why) => site
                    .recorder
                    .violate(Checker::Panic, format!("{} has failed: {why}", self.name)),
            },
        }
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
