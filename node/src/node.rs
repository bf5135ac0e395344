//! One node: its endpoint, its peers and its roles. No other module depends on two roles.
//!
//! A node starts its transport first, then its roles. Roles reach one another and other nodes by name through `remote`, even within the
//! same node. If a task that owns state ends, the whole node stops, and its replicas take over. A log disk that fails takes
//! only the log role out of service.

mod roles;

use crate::trust::{self, Trust};
use anyhow::{Context, Result};
use beam_api::{ApiOptions, ApiRole};
use beam_certs::Credentials;
use beam_control::truncation::TruncateOptions;
use beam_control::upgrade;
use beam_disk::private;
use beam_disk::{Disk, open_or_unavailable};
use beam_log::consensus::options::Admission;
use beam_log::consensus::timers::TimerSettings;
use beam_log::storage::options::StoreOptions as LogStoreOptions;
use beam_log::types::LogNode;
use beam_log::{LogOptions, LogRole};
use beam_quarantine as quarantine;
use beam_quarantine::{HUNG_AFTER, WatchOptions};
use beam_remote::log::RemoteLog;
use beam_view::storage::StoreOptions;
use beam_view::{ClusterContext, History, ViewOptions, ViewRole};
use beam_wire::command::{Command, FORMAT, Genesis, NewEpoch};
use beam_wire::env::Env;
use beam_wire::message::metrics::NodeMetricsReply;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Peers};
use beam_wire::topology::{self, Topology};
use beam_wire::{CallError, Code, Epoch, LogIndex, Name, Role};
use futures::future::{BoxFuture, FutureExt};
use roles::Roles;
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
    /// Its certificate.
    pub credentials: Credentials,
    /// The newest command format that it reads, which it announces. Older than [`FORMAT`] only in tests of upgrades.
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
    /// The directory that is watched for a renewed certificate; `None` if there won't be one.
    pub certs: Option<PathBuf>,
    /// The directory for revocations and quarantined queries that come from other nodes; `None` to forget them at the next start.
    pub data: Option<PathBuf>,
    /// How it finds queries that end it or hang; `None` if it runs none, and in a simulation.
    pub watch: Option<WatchOptions>,
    /// QUIC's stateless reset key, kept over restarts, so that peers notice at once that their old connections are gone.
    pub reset_key: [u8; 64],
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
        let node = topology.node(&name).with_context(|| format!("the topology has no node {name}"))?;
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
        let mut credentials = Credentials::load(certs, name.as_str())?;
        trust::remember(env, &mut credentials, directory)?;
        let runs_queries = node.has_role(Role::View) || node.has_role(Role::Api);
        let watch = runs_queries.then(|| WatchOptions {
            directory: directory.to_owned(),
            hung_after: HUNG_AFTER,
            may_exit: false,
            is_voter: node.has_role(Role::Log),
        });
        Ok(NodeOptions {
            watch,
            format: FORMAT,
            listen: node.bind(),
            log_disk,
            log_store: log_options(&topology, node).store,
            view_directory: directory.join("view"),
            view_store: StoreOptions { sizes: env.sizes().clone(), ..StoreOptions::default() },
            reset_key: reset_key(env, &directory.join("reset.key"))?,
            credentials,
            certs: Some(certs.to_owned()),
            data: Some(directory.to_owned()),
            topology,
            name,
        })
    }
}

fn reset_key(env: &Env, path: &Path) -> Result<[u8; 64]> {
    match private::read(path).with_context(|| format!("can't read {}", path.display()))? {
        Some(bytes) => bytes.try_into().map_err(|bytes: Vec<u8>| {
            anyhow::anyhow!(
                "{} has {} bytes instead of 64: delete it, and start the node again",
                path.display(),
                bytes.len()
            )
        }),
        None => {
            let key: [u8; 64] = env.random();
            private::write(path, &key).with_context(|| format!("can't write {}", path.display()))?;
            Ok(key)
        }
    }
}

/// Why a node stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It must restart to carry out an order, such as a recovery.
    Restart(String),
    /// A task that owns state has failed.
    Failed(String),
}

/// A running node.
pub struct Node {
    env: Env,
    endpoint: Endpoint,
    roles: Arc<Roles>,
}

impl Node {
    /// Starts the node's transport, then its roles. Returns when they run, before they have caught up.
    pub async fn start(env: Env, options: NodeOptions) -> Result<Node> {
        let scope = env.clone();
        scope.scope(Self::start_in_scope(env, options)).await
    }

    async fn start_in_scope(env: Env, options: NodeOptions) -> Result<Node> {
        let topology = options.topology;
        let node =
            topology.node(&options.name).with_context(|| format!("the topology has no node {}", options.name))?;
        let tls = options.credentials.tls(&env)?;
        let expected = topology.identity(node);
        anyhow::ensure!(
            tls.identity == expected,
            "the certificate is for {}, but the topology has {expected}: issue a new one with `beam cert node`",
            tls.identity
        );
        let endpoint_options = EndpointOptions::wan(options.reset_key).at(options.listen);
        let endpoint = Endpoint::open(&env, options.listen, tls, endpoint_options)
            .with_context(|| format!("node {} can't listen on {}", node.name, options.listen))?;
        let guard = quarantine::start(&env, &node.name, options.data.as_deref(), options.watch).await;
        let trust = Trust::start(&env, endpoint.clone(), options.credentials, options.certs, options.data);
        let roles = Arc::new(Roles::new(&env, &topology, node, options.format, trust.clone(), guard.clone()));
        let peers = Peers::start(env.clone(), endpoint.clone(), roles.clone());
        roles.start(|running| running.peers = Some(peers.clone()));
        env.tasks().serve("trust.spread", trust.spread(peers.clone())).detach();
        if topology.nodes.len() == 1 {
            guard.quarantine.stop_waiting();
        }
        let spreading = guard.quarantine.clone().spread(env.clone(), node.name.clone(), peers.clone());
        env.tasks().serve("quarantine.spread", spreading).detach();
        let datacenters = topology.datacenters.clone();
        // Api nodes collect the metrics of one another.
        let known: &[Role] =
            if node.has_role(Role::Api) { &[Role::Log, Role::View, Role::Api] } else { &[Role::Log, Role::View] };
        let directory = Directory::start(&env, &topology.zone, datacenters, known, DirectoryOptions::default());
        peers.report_failures_to(&directory);
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), node.datacenter.clone());
        if node.has_role(Role::View) || node.has_role(Role::Api) {
            env.tasks().serve("remote.log.connect", log.clone().stay_connected()).detach();
        }

        if let Some(disk) = options.log_disk {
            let mut role_options = LogOptions { store: options.log_store, ..log_options(&topology, node) };
            let format = options.format;
            role_options.admission = Admission(Arc::new(move |who, body| upgrade::may_propose(who, body, format)));
            let genesis = genesis(&topology, format);
            match LogRole::start(&env, role_options, peers.clone(), directory.clone(), disk, genesis).await {
                Ok(role) => roles.start(|running| running.log = Some(role)),
                Err(error) => {
                    // The repair of damaged files needs the node stopped, so it starts only if it is of use without them.
                    let is_of_use = node.roles.len() > 1 && topology.nodes_with(Role::Log).count() > 1;
                    let refusal = error.outage(is_of_use).ok_or(error)?;
                    tracing::error!("{}", refusal.message);
                    roles.start(|running| running.log_outage = Some(refusal));
                }
            }
        }
        if node.has_role(Role::View) {
            let mut view_options = view_options(&topology, node, options.view_directory, options.view_store);
            view_options.format = options.format;
            view_options.guard = guard.clone();
            let cluster = ClusterContext {
                node: node.name.clone(),
                datacenter: node.datacenter.clone(),
                peers: peers.clone(),
                directory: directory.clone(),
                log: log.clone(),
            };
            let role = ViewRole::start(&env, view_options, cluster).await?;
            roles.start(|running| running.view = Some(role));
        }
        if node.has_role(Role::Api) {
            let names = (node.name.clone(), node.datacenter.clone());
            let api = ApiRole::start(&env, api_options(&topology), names, guard, peers, directory, log);
            roles.start(|running| running.api = Some(api));
        }
        Ok(Node { env, endpoint, roles })
    }

    /// Waits until the node must stop or restart.
    pub async fn ended(&self) -> Ending {
        let log = self.roles.running().log.clone();
        let restart = async {
            match &log {
                Some(log) => log.restart().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! { biased;
            ended = self.env.tasks().ended() => Ending::Failed(format!("{}: {}", ended.name, ended.why)),
            why = restart => Ending::Restart(why),
        }
    }

    /// A function that returns the node's metrics. It does not keep the node alive.
    pub fn metrics(
        &self,
    ) -> impl Fn() -> BoxFuture<'static, Result<NodeMetricsReply, CallError>> + Send + Sync + use<> {
        let roles = Arc::downgrade(&self.roles);
        move || match roles.upgrade() {
            Some(roles) => roles.metrics().boxed(),
            None => std::future::ready(Err(CallError::elsewhere(Code::Unavailable, "the node has stopped"))).boxed(),
        }
    }

    /// Aborts everything that the node does, as if its power were cut.
    pub fn kill(&self) {
        self.roles.guard.running.close();
        self.env.tasks().kill();
    }

    /// Waits until a killed node has closed its files and its socket.
    pub async fn gone(self) {
        let Node { env, endpoint, roles } = self;
        roles.clear();
        drop(endpoint);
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
    let member = |n: &topology::Node| LogNode { node: n.name.clone(), datacenter: n.datacenter.clone() };
    let members = topology.nodes_with(Role::Log).map(member).collect();
    let mut options = LogOptions::new(topology.cluster.clone(), node.name.clone(), node.datacenter.clone(), members);
    options.views = topology.nodes_with(Role::View).map(|view| view.name.clone()).collect();
    options.preferred = topology.log.preferred.clone();
    options.hold_bytes = TruncateOptions::of(topology).hold_bytes;
    options.begin_body = begin_body;
    options.first_format = |body| match Command::decode(body) {
        Ok(Command::Genesis(genesis)) => Some(genesis.format),
        _ => None,
    };
    options.read_lease = topology.log.read_lease;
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

/// View settings of the topology, else the view's defaults.
fn view_options(topology: &Topology, node: &topology::Node, directory: PathBuf, store: StoreOptions) -> ViewOptions {
    let mut options = ViewOptions::new(topology.cluster.clone(), node.serves.clone(), directory);
    let topology::View {
        history,
        history_time,
        history_bytes,
        checkpoint,
        copy_mib_per_second,
        scan_hours,
        calls,
        cache_mib,
    } = topology.view;
    let cache_bytes = cache_mib.map_or(store.cache_bytes, |mib| u64::from(mib) << 20);
    // Heartbeats of the log must not wait for a view.
    options.reads_inline = !node.has_role(Role::Log);
    options.store = StoreOptions { cache_bytes, ..store };
    options.history = history.map(History::Entries).or(history_time.map(History::Time)).unwrap_or(options.history);
    options.history_bytes = history_bytes.unwrap_or(options.history_bytes);
    options.timeline = topology.log.retained_for().unwrap_or_default();
    options.checkpoint_indexes = checkpoint.unwrap_or(options.checkpoint_indexes);
    if let Some(hours) = scan_hours {
        options.scan_every = (hours > 0).then(|| Duration::from_secs(u64::from(hours) * 3600));
    }
    options.calls_max = calls.unwrap_or(options.calls_max);
    if let Some(mib) = copy_mib_per_second {
        options.copy_bytes_per_second = Some(u64::from(mib) << 20);
    }
    options
}

/// Query settings of the topology, else the api node's defaults.
fn api_options(topology: &Topology) -> ApiOptions {
    let mut options = ApiOptions::new(TruncateOptions::of(topology));
    let topology::Query { memory_mib, hedge, running, waiting, writes } = topology.query;
    if let Some(mib) = memory_mib {
        options.limits.memory_bytes_max = (mib as usize) << 20;
    }
    options.hedging = hedge.unwrap_or(options.hedging);
    let admit = &mut options.admit;
    for (set, max) in
        [(running, &mut admit.running_max), (waiting, &mut admit.waiting_max), (writes, &mut admit.writes_max)]
    {
        *max = set.map_or(*max, |set| set as usize);
    }
    options
}

/// The first entry of the log. It holds everything that verdicts depend on besides later entries.
fn genesis(topology: &Topology, format: u16) -> bytes::Bytes {
    let verdicts = &topology.verdicts;
    let genesis = Genesis {
        cluster: topology.cluster.clone(),
        epoch: Epoch(1),
        format: format.min(FORMAT),
        slots_log2: verdicts.slots_log2,
        window: verdicts.window,
    };
    Command::Genesis(genesis).encode()
}
