//! Starts the roles of a node, each with its settings from the topology.

use super::log_role::LogStart;
use super::roles::Roles;
use super::spare::Spare;
use super::{log_options, memory};
use anyhow::{Result, ensure};
use beam_api::{ApiOptions, ApiRole};
use beam_control::repartition::Nodes;
use beam_control::truncation::TruncateOptions;
use beam_control::upgrade;
use beam_disk::Disk;
use beam_engine::{Pool, ScratchSpace};
use beam_log::LogOptions;
use beam_log::consensus::options::Admission;
use beam_log::recovery::restore::Stage;
use beam_log::storage::options::StoreOptions as LogStoreOptions;
use beam_quarantine::Guard;
use beam_remote::log::RemoteLog;
use beam_store::StoreOptions;
use beam_view::{ClusterContext, History, ViewOptions, ViewRole};
use beam_wire::command::{Command, FORMAT, Genesis};
use beam_wire::env::{Env, Watched};
use beam_wire::quic::{Directory, Peers};
use beam_wire::topology::{self, LiveTopology, Topology};
use beam_wire::{Epoch, Role};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// What the roles of a node start with, once its transport runs.
pub(super) struct Start {
    pub env: Env,
    /// The topology at the start, from which the settings are.
    pub topology: Arc<Topology>,
    pub live: LiveTopology,
    pub node: topology::Node,
    pub format: u16,
    pub guard: Guard,
    pub peers: Peers,
    pub directory: Directory,
    pub log: RemoteLog,
    pub roles: Arc<Roles>,
    pub restart: Arc<Watched<Option<String>>>,
    pub log_disk: Option<Arc<dyn Disk>>,
    pub log_store: LogStoreOptions,
    /// Where the api role keeps the temporary files of queries.
    pub scratch_directory: PathBuf,
    pub view_directory: PathBuf,
    pub view_store: StoreOptions,
    pub view_copy_entries: Option<u64>,
    /// The memory of the queries of all its roles.
    pub pool: Pool,
}

impl Start {
    /// Starts all roles of the node.
    pub async fn all(&self) -> Result<()> {
        // The log role reports a disk that cannot be read.
        let stage = self.log_disk.as_ref().and_then(|disk| Stage::read(&**disk).ok().flatten());
        ensure!(
            stage != Some(Stage::Writing),
            "the restore of this node was interrupted: start it with --restore-from again"
        );
        self.log().await?;
        self.view().await?;
        self.api();
        Ok(())
    }

    /// Starts the log role, if the node has it.
    pub async fn log(&self) -> Result<()> {
        let Start { env, topology, node, roles, .. } = self;
        let Some(disk) = self.log_disk.clone() else { return Ok(()) };
        let mut options =
            LogOptions { store: self.log_store.clone(), ..log_options(topology, node) };
        options.topology = Some(self.live.clone());
        let format = self.format;
        options.admission =
            Admission(Arc::new(move |who, body| upgrade::may_propose(who, body, format)));
        let start = LogStart {
            env: env.clone(),
            options,
            peers: self.peers.clone(),
            directory: self.directory.clone(),
            disk,
            log: self.log.clone(),
            genesis: genesis(topology, format),
            roles: roles.clone(),
            restart: self.restart.clone(),
        };
        // The only log node has no others to copy from.
        let can_rebuild = topology.nodes_with(Role::Log).count() > 1;
        Ok(start.start(can_rebuild).await?)
    }

    /// Starts the view role, if the node has it.
    pub async fn view(&self) -> Result<()> {
        if !self.node.has_role(Role::View) {
            return Ok(());
        }
        let cluster = ClusterContext {
            node: self.node.name.clone(),
            datacenter: self.node.datacenter.clone(),
            peers: self.peers.clone(),
            directory: self.directory.clone(),
            log: self.log.clone(),
        };
        let options = self.view_options();
        tracing::info!("the cache of this view may take {} MiB", options.store.cache_bytes >> 20);
        let role = ViewRole::start(&self.env, options, cluster).await?;
        let spare = Spare {
            view: role.clone(),
            name: self.node.name.clone(),
            topology: self.live.clone(),
            nodes: Nodes {
                env: self.env.clone(),
                peers: self.peers.clone(),
                directory: self.directory.clone(),
            },
            log: self.log.clone(),
        };
        self.env.tasks().serve("view.spare", spare.run()).detach();
        self.roles.start(|running| running.view = Some(role));
        Ok(())
    }

    /// Starts the api role, if the node has it.
    pub fn api(&self) {
        if self.node.has_role(Role::Api) {
            let names = (self.node.name.clone(), self.node.datacenter.clone());
            let (guard, peers, directory) =
                (self.guard.clone(), self.peers.clone(), self.directory.clone());
            let mut options =
                ApiOptions { topology: Some(self.live.clone()), ..api_options(&self.topology) };
            options.term_cache_bytes = memory::term_cache_bytes(self.view_store.cache_bytes);
            options.limits.resources.pool = self.pool.clone();
            let budget = self.view_store.budget.clone();
            options.limits.resources.scratch =
                Some(ScratchSpace { directory: self.scratch_directory.as_path().into(), budget });
            let api = ApiRole::start(
                &self.env,
                options,
                names,
                guard,
                peers,
                directory,
                self.log.clone(),
            );
            self.roles.start(|running| running.api = Some(api));
        }
    }

    pub fn view_options(&self) -> ViewOptions {
        let options = view_options(
            &self.topology,
            &self.node,
            self.view_directory.clone(),
            self.view_store.clone(),
        );
        ViewOptions {
            format: self.format,
            guard: self.guard.clone(),
            pool: self.pool.clone(),
            copy_entries: self.view_copy_entries.unwrap_or(options.copy_entries),
            ..options
        }
    }
}

/// View settings of the topology, else the view's defaults.
fn view_options(
    topology: &Topology,
    node: &topology::Node,
    directory: PathBuf,
    store: StoreOptions,
) -> ViewOptions {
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
        spare_after: _,
        compare_every: _,
    } = topology.view;
    let cache_bytes = cache_mib.map_or(store.cache_bytes, |mib| u64::from(mib) << 20);
    // Heartbeats of the log must not wait for a view. A single node sends none.
    options.reads_inline = !node.has_role(Role::Log) || topology.nodes.len() == 1;
    options.store = StoreOptions { cache_bytes, ..store };
    options.history = history
        .map(History::Entries)
        .or(history_time.map(History::Time))
        .unwrap_or(options.history);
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
    for (set, max) in [
        (running, &mut admit.running_max),
        (waiting, &mut admit.waiting_max),
        (writes, &mut admit.writes_max),
    ] {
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
