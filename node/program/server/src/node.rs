//! One node: its endpoint, its peers and its roles. No other module depends on two roles.
//!
//! A node starts its transport first, then its roles. Roles reach one another and other nodes by
//! name through `remote`, even within the same node. If a task that owns state ends, the whole node
//! stops, and its replicas take over. A log disk that fails takes only the log role out of service,
//! until it works again.

mod audit;
mod calls;
mod config;
mod limits;
mod log_role;
mod memory;
mod progress;
mod readiness;
mod restore;
mod roles;
mod spare;
mod start;
mod stop_order;
mod vitals;

pub use memory::{GatewayProcess, MemoryPlan, memory_limit_bytes};
pub use progress::Progress;
pub use readiness::{NotReady, Readiness};
pub use restore::{BackupUse, FromBackup, RestoreKind, RestoreRequest};

use crate::trust::{self, Trust};
use anyhow::{Context, Result};
use beam_certs::Credentials;
use beam_control::health::Restoring;
use beam_control::telemetry::audit::Audit;
use beam_control::truncation::TruncateOptions;
use beam_cores::Cores;
use beam_disk::private;
use beam_disk::{Disk, open_or_unavailable};
use beam_engine::Pool;
use beam_log::LogOptions;
use beam_log::consensus::timers::TimerSettings;
use beam_log::storage::options::StoreOptions as LogStoreOptions;
use beam_log::types::LogNode;
use beam_quarantine as quarantine;
use beam_quarantine::{HUNG_AFTER, WatchOptions};
use beam_remote::log::RemoteLog;
use beam_store::StoreOptions;
use beam_wire::command::{Command, FORMAT, NewEpoch};
use beam_wire::env::{Env, Watched};
use beam_wire::message::metrics::NodeMetricsReply;
use beam_wire::message::vitals::Vitals;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, OwnNode, Peers};
use beam_wire::topology::{self, LiveTopology, Topology};
use beam_wire::{CallError, Code, Epoch, LogIndex, Name, Role};
use config::ConfigChecks;
use futures::future::{BoxFuture, FutureExt};
use roles::Roles;
use start::Start;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// What a node needs to start.
pub struct NodeOptions {
    /// The cluster.
    pub topology: Arc<Topology>,
    /// Which of its nodes this is.
    pub name: Name,
    /// The certificate of the node.
    pub credentials: Credentials,
    /// The newest command format that it reads, which it announces. Older than [`FORMAT`] only in
    /// tests of upgrades.
    pub format: u16,
    /// Where it listens.
    pub listen: SocketAddr,
    /// Where the log role stores its segments; `None` without a log role.
    pub log_disk: Option<Arc<dyn Disk>>,
    /// How it stores them.
    pub log_store: LogStoreOptions,
    /// Where the view role stores its data.
    pub view_directory: PathBuf,
    /// How it stores it, unless the topology says otherwise.
    pub view_store: StoreOptions,
    /// Replaces [`beam_view::ViewOptions::copy_entries`], so that small clusters can copy, too.
    pub view_copy_entries: Option<u64>,
    /// How it divides the memory of its process; none if that has no known limit.
    pub memory: Option<MemoryPlan>,
    /// The directory that is watched for a renewed certificate; `None` if there won't be one.
    pub certs: Option<PathBuf>,
    /// The directory for revocations, renewals and quarantined queries that come from other nodes;
    /// `None` to forget them at the next start.
    pub data: Option<PathBuf>,
    /// How it finds queries that end it or hang; `None` if it runs none, and in a simulation.
    pub watch: Option<WatchOptions>,
    /// QUIC's stateless reset key, kept over restarts, so that peers notice at once that their old
    /// connections are gone.
    pub reset_key: [u8; 64],
    /// The backup that it is restored from, or that it follows.
    pub backup: Option<FromBackup>,
    /// Where it records the calls of clients.
    pub audit: Option<Audit>,
}

impl NodeOptions {
    /// A node whose data is in one directory, which is created if missing.
    pub fn in_directory(
        env: &Env,
        topology: Arc<Topology>,
        name: Name,
        certs: &Path,
        directory: &Path,
    ) -> Result<NodeOptions> {
        let node =
            topology.node(&name).with_context(|| format!("the topology has no node {name}"))?;
        private::create_directory(directory)
            .with_context(|| format!("can't create the data directory {}", directory.display()))?;
        for data in ["log", "view"].map(|role| directory.join(role)) {
            if let Err(error) = private::close_directory(&data) {
                tracing::warn!("everybody can read {}: {error}", data.display());
            }
        }
        let log_disk: Option<Arc<dyn Disk>> = match node.has_role(Role::Log) {
            true => Some(open_or_unavailable(&directory.join("log"))?),
            false => None,
        };
        let credentials = trust::load(env, certs, &name, directory)?;
        let runs_queries = node.has_role(Role::View) || node.has_role(Role::Api);
        let watch = runs_queries.then(|| WatchOptions {
            directory: directory.to_owned(),
            hung_after: HUNG_AFTER,
            may_exit: false,
            is_voter: node.has_role(Role::Log),
        });
        let memory = MemoryPlan::of(Path::new("/"), &topology, node);
        let defaults = StoreOptions::default();
        let cache_bytes = memory.map_or(defaults.cache_bytes, |memory| memory.cache_bytes);
        let cores = if env.is_simulated() { Cores::default() } else { Cores::of_process() };
        Ok(NodeOptions {
            watch,
            memory,
            backup: None,
            audit: None,
            format: FORMAT,
            listen: node.bind(),
            log_disk,
            log_store: log_options(&topology, node).store,
            view_directory: directory.join("view"),
            view_store: StoreOptions { cache_bytes, sizes: env.sizes().clone(), cores, ..defaults },
            view_copy_entries: None,
            reset_key: reset_key(env, &directory.join("reset.key"))?,
            credentials,
            certs: Some(certs.to_owned()),
            data: Some(directory.to_owned()),
            topology,
            name,
        })
    }

    /// Leaves a part of the memory to a gateway in the same process.
    #[must_use]
    pub fn beside_gateway(mut self) -> NodeOptions {
        let (root, node) = (Path::new("/"), self.topology.node(&self.name));
        let gateway_bytes = GatewayProcess::BesideNode.memory_bytes(root).unwrap_or(0);
        if let Some(memory) =
            node.and_then(|node| MemoryPlan::beside(gateway_bytes, root, &self.topology, node))
        {
            (self.memory, self.view_store.cache_bytes) = (Some(memory), memory.cache_bytes);
        }
        self
    }
}

fn reset_key(env: &Env, path: &Path) -> Result<[u8; 64]> {
    let found = private::read(path).with_context(|| format!("can't read {}", path.display()))?;
    match found.map(<[u8; 64]>::try_from) {
        Some(Ok(key)) => return Ok(key),
        Some(Err(bytes)) => {
            tracing::warn!(
                "{} has {} bytes instead of 64, and is replaced",
                path.display(),
                bytes.len()
            )
        }
        None => {}
    }
    let key: [u8; 64] = env.random();
    private::write(path, &key).with_context(|| format!("can't write {}", path.display()))?;
    Ok(key)
}

/// Why a node stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The node must restart to carry out an order, such as a recovery.
    Restart(String),
    /// A task that owns state has failed.
    Failed(String),
}

/// A running node.
pub struct Node {
    env: Env,
    name: Name,
    endpoint: Endpoint,
    log: RemoteLog,
    roles: Arc<Roles>,
    topology: LiveTopology,
    /// Why it must restart, once it must.
    restart: Arc<Watched<Option<String>>>,
}

impl Node {
    /// Starts the node's transport, then its roles. Returns when they run, before they have caught
    /// up. With a backup, it returns before the roles run.
    pub async fn start(env: Env, options: NodeOptions) -> Result<Node> {
        let topology = LiveTopology::new(options.topology.clone());
        Self::start_following(env, options, topology).await
    }

    /// As [`Node::start`], for a node that follows the changes which [`Topology::reload`] makes to
    /// the topology of its options.
    pub async fn start_following(
        env: Env,
        options: NodeOptions,
        live: LiveTopology,
    ) -> Result<Node> {
        let scope = env.clone();
        scope.scope(Self::start_in_scope(env, options, live)).await
    }

    async fn start_in_scope(env: Env, options: NodeOptions, live: LiveTopology) -> Result<Node> {
        let topology = options.topology;
        let node = topology
            .node(&options.name)
            .with_context(|| format!("the topology has no node {}", options.name))?;
        let tls = options.credentials.tls(&env)?;
        let expected = topology.identity(node);
        anyhow::ensure!(
            tls.identity == expected,
            "the certificate is for {}, but the topology has {expected}: issue a new one with \
             `beam cert node`",
            tls.identity
        );
        let endpoint_options = EndpointOptions::wan(options.reset_key).at(options.listen);
        let endpoint = Endpoint::open(&env, options.listen, tls, endpoint_options)
            .with_context(|| format!("node {} can't listen on {}", node.name, options.listen))?;
        let guard =
            quarantine::start(&env, &node.name, options.data.as_deref(), options.watch).await;
        let scratch_directory = options.data.clone().unwrap_or_else(std::env::temp_dir);
        let trust =
            Trust::start(&env, endpoint.clone(), options.credentials, options.certs, options.data);
        let roles = Roles::new(
            &env,
            &topology,
            node,
            options.format,
            trust.clone(),
            guard.clone(),
            options.audit,
        );
        let peers = Peers::start(env.clone(), endpoint.clone(), roles.clone());
        roles.start(|running| running.peers = Some(peers.clone()));
        env.tasks()
            .serve(
                "node.vitals",
                vitals::watch(env.clone(), roles.clone(), options.memory, options.listen),
            )
            .detach();
        env.tasks().serve("trust.spread", trust.clone().spread(peers.clone())).detach();
        if topology.nodes.len() == 1 {
            guard.quarantine.stop_waiting();
        }
        let spreading =
            guard.quarantine.clone().spread(env.clone(), node.name.clone(), peers.clone());
        env.tasks().serve("quarantine.spread", spreading).detach();
        let datacenters = topology.datacenters.clone();
        // Api nodes collect the metrics of one another.
        let known: &[Role] = if node.has_role(Role::Api) {
            &[Role::Log, Role::View, Role::Api]
        } else {
            &[Role::Log, Role::View]
        };
        let directory =
            Directory::start(&env, &topology.zone, datacenters, known, DirectoryOptions::default());
        directory.follow(&live);
        peers.report_failures_to(&directory);
        let checks = Arc::new(ConfigChecks {
            env: env.clone(),
            node: node.name.clone(),
            topology: live.clone(),
            trust,
            peers: peers.clone(),
            directory: directory.clone(),
        });
        roles.start(|running| running.config = Some(checks.clone()));
        env.tasks().serve("config.addresses", checks.try_changed_addresses()).detach();
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), node.datacenter.clone());
        if node.has_role(Role::View) || node.has_role(Role::Api) {
            env.tasks().serve("remote.log.connect", log.clone().stay_connected()).detach();
        }

        let restart = Arc::new(Watched::default());
        let start = Start {
            env: env.clone(),
            node: node.clone(),
            topology,
            live: live.clone(),
            format: options.format,
            guard,
            peers,
            directory,
            log: log.clone(),
            roles: roles.clone(),
            restart: restart.clone(),
            log_disk: options.log_disk,
            log_store: options.log_store,
            scratch_directory,
            view_directory: options.view_directory,
            view_copy_entries: options.view_copy_entries,
            view_store: options.view_store,
            pool: options
                .memory
                .map(|memory| Pool::limited(memory.queries_bytes as usize))
                .unwrap_or_default(),
        };
        match options.backup {
            None => start.all().await?,
            Some(backup) => env.tasks().own("node.restore", restore::run(start, backup)).detach(),
        }
        Ok(Node { env, name: options.name, endpoint, log, roles, topology: live, restart })
    }

    /// The topology that it follows.
    pub fn topology(&self) -> &LiveTopology {
        &self.topology
    }

    /// Lets the clients of its process find it.
    pub fn announce_as(&self, own: &OwnNode) {
        self.roles.running().peers.iter().for_each(|peers| own.set(peers));
    }

    /// Waits until the node must stop or restart.
    pub async fn ended(&self) -> Ending {
        tokio::select! { biased;
            ended = self.env.tasks().ended() => {
                Ending::Failed(format!("{}: {}", ended.name, ended.why))
            }
            why = self.restart.wait_for(Option::clone) => Ending::Restart(why),
        }
    }

    /// A function that returns the node's metrics. It does not keep the node alive.
    pub fn metrics(
        &self,
    ) -> impl Fn() -> BoxFuture<'static, Result<NodeMetricsReply, CallError>> + Send + Sync + use<>
    {
        let roles = Arc::downgrade(&self.roles);
        move || match roles.upgrade() {
            Some(roles) => roles.metrics().boxed(),
            None => std::future::ready(Err(CallError::elsewhere(
                Code::Unavailable,
                "the node has stopped",
            )))
            .boxed(),
        }
    }

    /// A function that returns the node's vitals. It does not keep the node alive.
    pub fn vitals(&self) -> impl Fn() -> Option<Vitals> + Send + Sync + use<> {
        let roles = Arc::downgrade(&self.roles);
        move || Some(roles.upgrade()?.vitals())
    }

    /// Keeps up to date why the process must be restarted, if only that cures the node.
    pub fn report_liveness(&self, needs_restart: Arc<Watched<Option<String>>>) {
        let watching =
            readiness::watch_liveness(self.env.clone(), self.roles.clone(), needs_restart);
        self.env.tasks().serve("node.liveness", watching).detach();
    }

    /// A function that returns how far the node is with a restore. It does not keep the node alive.
    pub fn restoring(&self) -> impl Fn() -> Option<Restoring> + Send + Sync + use<> {
        let roles = Arc::downgrade(&self.roles);
        move || roles.upgrade()?.restoring()
    }

    /// Starts to watch whether the node has caught up, and returns a function that reports it
    /// without waiting.
    pub fn readiness(&self) -> impl Fn() -> Result<(), NotReady> + Send + Sync + use<> {
        let state = Arc::new(Watched::new(Err(NotReady::Starting)));
        let monitor = readiness::Monitor {
            env: self.env.clone(),
            node: self.name.clone(),
            roles: self.roles.clone(),
            topology: self.topology.clone(),
            log: self.log.clone(),
            state: state.clone(),
        };
        self.env.tasks().serve("node.readiness", monitor.run()).detach();
        move || state.read(Clone::clone)
    }

    /// Lets other nodes stop in reliance on this one, whenever it has been ready for `settle`.
    pub fn take_turns(&self, readiness: Readiness, settle: Duration) {
        let following =
            stop_order::follow_readiness(self.env.clone(), self.roles.clone(), readiness, settle);
        self.env.tasks().serve("node.turns", following).detach();
    }

    /// Waits until the cluster keeps its quorum and a replica of each partition without this node.
    pub async fn wait_for_turn(&self) {
        let Node { env, name, roles, log, topology, .. } = self;
        stop_order::Leaver { env, name, roles, log, topology }.wait().await;
    }

    /// Reports from now on that the node's certificates and its topology file get no updates.
    pub fn report_frozen_files(&self) {
        self.roles.turn.update(|turn| turn.has_frozen_files = true);
    }

    /// Aborts everything that the node does, as if its power were cut.
    pub fn kill(&self) {
        self.roles.guard.running.close();
        self.env.tasks().kill();
    }

    /// Waits until a killed node has closed its files and its socket.
    pub async fn gone(self) {
        let Node { env, endpoint, log, roles, .. } = self;
        roles.clear();
        drop((endpoint, log));
        env.tasks().join().await;
    }

    /// Refuses new calls, saves the view's progress, and closes the connections.
    pub async fn close(&self) {
        self.roles.guard.running.close();
        self.env.scope(self.roles.stop()).await;
        self.endpoint.close("the node stops").await;
    }

    /// Stops gracefully.
    pub async fn stop(self) {
        self.close().await;
        self.kill();
        self.gone().await;
    }
}

/// The entry that starts an epoch for the views.
pub fn begin_body(epoch: Epoch, kept: LogIndex) -> bytes::Bytes {
    Command::Begin(NewEpoch { epoch, kept }).encode()
}

/// Log settings of the topology, else the log's defaults.
pub fn log_options(topology: &Topology, node: &topology::Node) -> LogOptions {
    let member =
        |n: &topology::Node| LogNode { node: n.name.clone(), datacenter: n.datacenter.clone() };
    let members = topology.voters().map(member).collect();
    let mut options = LogOptions::new(
        topology.cluster.clone(),
        node.name.clone(),
        node.datacenter.clone(),
        members,
    );
    options.hold_bytes = TruncateOptions::of(topology).hold_bytes;
    options.begin_body = begin_body;
    options.first_format = |body| match Command::decode(body) {
        Ok(Command::Genesis(genesis)) => Some(genesis.format),
        _ => None,
    };
    options.local_reads = topology.log.local_reads;
    let round_trip = |n: &topology::Node| match n.datacenter == node.datacenter {
        true => Some((n.name.clone(), Duration::ZERO)),
        false => Some((n.name.clone(), topology.round_trip(&node.datacenter, &n.datacenter)?)),
    };
    options.timer_settings = TimerSettings {
        heartbeat: topology.log.heartbeat,
        election: topology.log.election,
        round_trips: topology.nodes_with(Role::Log).filter_map(round_trip).collect(),
    };
    if let Some(mib) = topology.log.segment_mib {
        options.store.segment_bytes = u64::from(mib) << 20;
    }
    if let Some(mib) = topology.log.reserve_mib {
        options.store.reserve_bytes = u64::from(mib) << 20;
    }
    options
}
