//! One of the clusters around the bucket: its disks and the processes of its nodes.

use super::client::{self, RunningClient};
use super::ownership::Standing;
use super::snapshot::Snapshot;
use super::writers::Writers;
use super::{SharedBucket, spawn};
use crate::chance::Chance;
use crate::check::Checker;
use anyhow::{Result, bail};
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_certs::days;
use beam_disk::budget::Budget;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_remote::view::RemoteViews;
use beam_server::node::{BackupUse, Ending, FromBackup, Node, NodeOptions};
use beam_tests::SimCluster;
use beam_tests::backups::bucket;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinHandle;

pub struct Cluster {
    pub shared: Rc<SharedBucket>,
    pub name: String,
    pub topology: Arc<Topology>,
    world: SimWorld,
    /// This has the certificates, DNS and the disks of the log. It runs no node.
    pub setup: Mutex<SimCluster>,
    nodes: RefCell<BTreeMap<Name, Supervisor>>,
    /// The writers and the operator share these connections.
    pub source: Arc<Source<RemoteViews>>,
    /// The writers reach the store in this way, which may have faults.
    pub store: Arc<Memory>,
    pub writers: Writers,
    pub client: RefCell<Option<Rc<RunningClient>>>,
    pub standing: Rc<Standing>,
    pub snapshots: RefCell<Vec<Rc<Snapshot>>>,
    pub chance: Chance,
}

/// The task that runs one node, and restarts it when the node asks for that.
struct Supervisor {
    /// Dropping this cuts the power.
    power: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Cluster {
    pub fn new(
        shared: &Rc<SharedBucket>,
        name: String,
        world: SimWorld,
        topology: &Topology,
    ) -> Result<Rc<Cluster>> {
        let mut setup = SimCluster::of(world.clone(), topology.clone())?;
        setup.lifetime = days(365);
        Ok(Rc::new(Cluster {
            shared: shared.clone(),
            topology: setup.topology.clone(),
            source: setup.backup_source(&topology.datacenters[0])?,
            setup: Mutex::new(setup),
            nodes: RefCell::default(),
            store: shared.store.client(),
            writers: Writers::default(),
            client: RefCell::default(),
            standing: Standing::new(&shared.env),
            snapshots: RefCell::default(),
            chance: Chance::new(shared.scenario.seed, &name),
            name,
            world,
        }))
    }

    /// Returns the environment of a node or a program. The timeline shows its name after that of
    /// the cluster.
    pub fn env(&self, host: &str) -> Env {
        self.world.env(&format!("{}-{host}", self.name))
    }

    /// Each node has all roles, and the name of its datacenter.
    pub fn all_nodes(&self) -> Vec<Name> {
        self.topology.datacenters.clone()
    }

    pub fn running_nodes(&self) -> Vec<Name> {
        self.nodes.borrow().keys().cloned().collect()
    }

    /// The directories of all its views are below this one.
    pub fn directory(&self) -> &Path {
        Path::new(&self.name)
    }

    /// Starts all nodes as `--restore-from` does.
    pub async fn start_from(self: &Rc<Cluster>, store: &Arc<Memory>, usage: BackupUse) {
        self.setup.lock().await.backup = Some(FromBackup { bucket: bucket(store), usage });
        self.start_nodes(&self.all_nodes());
    }

    pub fn start_nodes(self: &Rc<Cluster>, nodes: &[Name]) {
        for node in nodes {
            let (power, power_cut) = oneshot::channel();
            let cluster = self.clone();
            let name = node.clone();
            let task = spawn(&self.shared.env, async move {
                if let Err(error) = cluster.supervise(&name, power_cut).await {
                    let text = format!("node {name} of {} has failed: {error:#}", cluster.name);
                    cluster.shared.recorder.violate(Checker::Panic, text);
                }
            });
            self.nodes.borrow_mut().insert(node.clone(), Supervisor { power, task });
        }
    }

    pub async fn cut_power(&self, nodes: &[Name]) -> Result<()> {
        for node in nodes {
            let Some(Supervisor { power, task }) = self.nodes.borrow_mut().remove(node) else {
                continue;
            };
            drop(power);
            task.await?;
        }
        Ok(())
    }

    /// Ends the client and the nodes, and empties all disks. The writers go on.
    pub async fn wipe(&self) -> Result<()> {
        client::stop(self);
        self.cut_power(&self.all_nodes()).await?;

        let mut setup = self.setup.lock().await;
        for node in self.all_nodes() {
            setup.set_disk(&node, SimDisk::new(&self.env("disks"), SimDiskOptions::default()));
        }
        self.shared.view_disks.remove_below(self.directory());
        Ok(std::fs::remove_dir_all(self.directory())?)
    }

    pub async fn destroy(&self) -> Result<()> {
        self.shared.clusters.borrow_mut().retain(|other| other.name != self.name);
        self.writers.kill_all();
        self.wipe().await
    }

    async fn supervise(&self, name: &Name, mut power_cut: oneshot::Receiver<()>) -> Result<()> {
        loop {
            let env = self.env(name.as_str());
            let options = self.node_options(name, &env).await?;
            let node = env.tasks().spawn_raw(Node::start(env.clone(), options)).await??;
            let ending = tokio::select! { biased;
                _ = &mut power_cut => None,
                ending = node.ended() => Some(ending),
            };

            let log_disk = self.setup.lock().await.disk(name);
            let view_disks = self.shared.view_disks.below(&self.view_directory(name));
            view_disks
                .iter()
                .chain(log_disk.as_deref())
                .for_each(|disk| disk.crash(Loss::Unsynced));
            self.world.kill(env.name());
            node.gone().await;
            match ending {
                None => return Ok(()),
                Some(Ending::Restart(why)) => {
                    self.shared.recorder.note(env.name(), format!("restarts {why}"))
                }
                Some(Ending::Failed(why)) => bail!(why),
            }
        }
    }

    async fn node_options(&self, name: &Name, env: &Env) -> Result<NodeOptions> {
        let mut options = self.setup.lock().await.node_options(name, env)?;
        // Small files make snapshots cheap.
        options.log_store.journal_bytes = 32 << 10;
        options.log_store.reserve_bytes = 256 << 10;
        options.view_directory = self.view_directory(name);
        options.view_store.disks = self.shared.view_disks.clone();
        options.view_store.budget = Budget::new(|_| u64::MAX / 2);
        Ok(options)
    }

    fn view_directory(&self, node: &Name) -> PathBuf {
        self.directory().join(node.as_str())
    }
}
