//! The start of a log node: it opens the store, starts openraft, and starts the tasks around it,
//! each with what it needs.

use super::append::{self, backlog::Backlog, queue::Queue};
use super::backups::{KnownBackups, fence};
use super::contexts::Log;
use super::identity::{self, Identity};
use super::outage::{OutOfService, Outage, out_of_service};
use super::readiness::Readiness;
use super::repairs::KnownRepairs;
use super::time::read_clocks;
use crate::consensus::bootstrap::Bootstrap;
use crate::consensus::commits;
use crate::consensus::commits::Commits;
use crate::consensus::demand;
use crate::consensus::failover;
use crate::consensus::failover::Failover;
use crate::consensus::group::{Group, names};
use crate::consensus::leadership::Leadership;
use crate::consensus::machine::Machine;
use crate::consensus::network::Network;
use crate::consensus::options::LogOptions;
use crate::consensus::raft_clock::RaftClock;
use crate::consensus::timers::Timers;
use crate::consensus::transfer::Transfers;
use crate::consensus::voter_reports;
use crate::consensus::voter_reports::VoterReports;
use crate::consensus::{connections, election, hung_disk, keepalives, round_trips, step_down};
use crate::local_reads::LocalReads;
use crate::local_reads::leader::Leader;
use crate::local_reads::member::Member;
use crate::membership::removed;
use crate::membership::removed::Removed;
use crate::membership::{change, witness};
use crate::recovery::old_files;
use crate::recovery::rebuild::rebuild;
use crate::recovery::startup;
use crate::recovery::startup::Outcome;
use crate::recovery::superseded;
use crate::recovery::superseded::Superseded;
use crate::storage::error::{Failure, StoreError};
use crate::storage::rejoin_marker;
use crate::storage::rejoin_marker::RejoinMarker;
use crate::storage::store::LogStore;
use crate::storage::store::promises::Start;
use crate::types::{LogId, LogNode, LogTypes, Watch};
use beam_disk::Disk;
use beam_remote::log::RemoteLog;
use beam_remote::log::pipeline::Class;
use beam_wire::env::Env;
use beam_wire::ids::Name;
use beam_wire::probe;
use beam_wire::quic::Peers;
use beam_wire::quic::directory::Directory;
use bytes::Bytes;
use openraft::type_config::TypeConfigExt;
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The least time that a start with local reads waits if the file `promise` is missing. Version
/// 0.1.0 wrote no such file. Its promises lasted half its election timeout, so this covers timeouts
/// up to 4 s.
const UNRECORDED_PROMISES: Duration = Duration::from_secs(2);

/// Why a log node does not start.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("invalid log options: {0}")]
    Options(String),
    #[error("cannot open the log: {0}")]
    Store(StoreError),
    /// The log has opened, and failed while Raft read it.
    #[error("cannot open the log: {0}")]
    Failed(Failure),
    #[error("cannot start Raft: {0}")]
    Raft(String),
    #[error("{node} is not a log node of the topology ({members})")]
    NotAMember { node: Name, members: String },
}

// Not derived: the error would also be the source, and be printed twice.
impl From<StoreError> for LogError {
    fn from(error: StoreError) -> LogError {
        LogError::Store(error)
    }
}

impl LogError {
    /// Returns the outage that the node reports instead of running its log role, if the disk is the
    /// cause and the node may run without the role. Damaged files count only with `despite_damage`.
    pub fn outage(&self, despite_damage: bool) -> Option<OutOfService> {
        let damage = match self {
            Self::Store(error) if error.is_damage() || error.is_disk_failure() => {
                error.failure().damage
            }
            Self::Failed(failure) => failure.damage.clone(),
            _ => return None,
        };
        let is_outage = damage.is_none() || despite_damage;
        is_outage.then(|| out_of_service(Failure { message: self.to_string(), damage }))
    }
}

/// Opens the log, and starts openraft and the tasks around it.
pub(super) async fn start(
    env: Env,
    mut options: LogOptions,
    peers: Peers,
    directory: Directory,
    disk: Arc<dyn Disk>,
    first_entry: Bytes,
) -> Result<Log, LogError> {
    let log_nodes = options.layout().log_nodes;
    if !log_nodes.iter().any(|member| member.node == options.node) {
        let members = names(log_nodes.iter().map(|m| &m.node));
        return Err(LogError::NotAMember { node: options.node, members });
    }
    let started = env.steady_time();
    carry_out_pending(&env, &disk, &options).await?;
    let rejoins = complete_rebuild(&env, &disk).await?;
    let store = LogStore::open(&env, disk.clone(), options.store.clone()).await?;
    let identity = Arc::new(Identity::open(&env, disk.clone(), &store).await?);
    let bootstrap = Arc::new(Bootstrap::new());
    let machine = Machine::new(store.clone(), bootstrap.on_apply());
    let truncated = machine.truncated();
    let cluster = options.cluster.clone();
    let node = options.node.clone();
    let remote = RemoteLog::new(&env, peers.clone(), directory.clone(), options.datacenter.clone());
    let network =
        Network::new(env.clone(), cluster, node, peers, directory, store.clone(), identity.watch());
    network.witness().load(disk.clone()).await;
    let round_trips = match options.timer_settings.is_complete() {
        true => BTreeMap::new(),
        false => round_trips::measure(&env, &network, &options.others()).await,
    };
    let fitting = Timers::derive(&options.timer_settings, &round_trips);
    options.keepalive = fitting.keepalive;
    let (config, clock) = configure_raft(&env, &options, fitting)?;
    let unrecorded = clock.timers().election_max / 2;
    let unrecorded =
        if options.local_reads { unrecorded.max(UNRECORDED_PROMISES) } else { unrecorded };
    store
        .outlast_earlier_promises(
            &disk,
            Start { at: started, unrecorded, gives_promises: options.local_reads },
        )
        .await?;
    let raft = Raft::new(store.raft_id(), config, network.clone(), store.clone(), machine);
    let raft = clock.scope(raft).await.map_err(|e| match store.failure() {
        Some(failure) => LogError::Failed(failure),
        None => LogError::Raft(e.to_string()),
    })?;
    let queue = Arc::new(Queue::new(env.random_u64(), options.queue_bytes_max));
    let group = Group {
        env: env.clone(),
        options: Arc::new(options),
        raft,
        clock,
        usual_heartbeat: Arc::default(),
        hold: network.hold().clone(),
        committed: store.watch_committed(),
    };
    let removed = Arc::new(Removed::new());
    let superseded = Arc::new(Superseded::new());
    let leadership = Arc::new(Leadership::new(env.clone(), group.timers().election_max));
    let transfers = Arc::new(Transfers::new(group.clone()));
    let failover = Failover::new(
        group.clone(),
        network.clone(),
        store.clone(),
        leadership.clone(),
        transfers.clone(),
        superseded.clone(),
    );
    let commits = Arc::new(Commits::new(group.clone(), store.clone()));
    let member = Member::new(group.clone(), store.clone(), commits.clone());
    let leader = Leader {
        group: group.clone(),
        network: network.clone(),
        store: store.clone(),
        leadership: leadership.clone(),
        transfers: transfers.clone(),
        commits: commits.clone(),
        term: Default::default(),
    };
    let log = Log {
        backups: Arc::new(KnownBackups::open(&env, disk.clone()).await),
        repairs: Arc::new(KnownRepairs::open(&env, disk.clone()).await),
        remote,
        requests: Arc::default(),
        demands: Arc::default(),
        network,
        readiness: Readiness { store: store.clone(), bootstrap, removed, superseded },
        identity,
        leadership,
        transfers,
        failover: Arc::new(failover),
        outage: Arc::new(Outage::new()),
        local_reads: LocalReads { leader: Arc::new(leader), member: Arc::new(member) },
        commits,
        voter_reports: Arc::new(VoterReports::new(group.clone(), store)),
        queue,
        backlog: Arc::new(Backlog::new(&env)),
        in_contact: LogTypes::watch_channel(false).0,
        timer_warnings: Arc::default(),
        leaving: Arc::default(),
        clocks: Arc::default(),
        disk,
        restart: watch::Sender::new(None),
        leader_tasks: Default::default(),
        group,
    };
    start_tasks(&log, first_entry, truncated, rejoins, round_trips);
    Ok(log)
}

/// Returns the configuration and the clock that together give openraft the `fitting` timers.
///
/// Long timers that may shrink later come from a slow clock. If they were configured, the clock
/// would later have to run fast, and would cut openraft's other time limits short, such as that of
/// a snapshot.
fn configure_raft(
    env: &Env,
    options: &LogOptions,
    fitting: Timers,
) -> Result<(Arc<Config>, RaftClock), LogError> {
    let may_shrink = options.timer_settings.is_automatic()
        && fitting.election_max > Timers::default().election_max;
    let configured = if may_shrink { Timers::default() } else { fitting };
    let config = options.openraft(configured).map_err(|e| LogError::Options(e.to_string()))?;

    let clock = RaftClock::new(env, configured);
    clock.set_timers(env, clock.timers_for(fitting));
    Ok((Arc::new(config), clock))
}

/// Starts the tasks of a log node, each with the parts that it depends on.
fn start_tasks(
    log: &Log,
    first_entry: Bytes,
    truncated: Watch<Option<LogId>>,
    rejoins: bool,
    round_trips: BTreeMap<Name, Option<Duration>>,
) {
    let Log { group, network, leadership, voter_reports, disk, .. } = log;
    let Readiness { store, removed, superseded, .. } = &log.readiness;
    let group = || group.clone();
    let network = || network.clone();
    let leadership = || leadership.clone();
    let store = || store.clone();

    let tasks = log.group.env.tasks();
    // If one of these tasks ends, the role ends: see `outage::supervise`.
    tasks.own("log.raft", group().supervise()).detach();
    tasks.own("log.bootstrap", log.bootstrapper().run(first_entry, truncated.clone())).detach();
    tasks.own("log.append", append::run(log.appends(Class::Small))).detach();
    tasks.own("log.append.bulk", append::run(log.appends(Class::Bulk))).detach();
    tasks.own("log.truncate", log.truncation().run(truncated)).detach();

    tasks.serve("log.commits", commits::follow(log.commits.clone())).detach();
    tasks.serve("log.answer", commits::answer(log.commits.clone(), log.queue.clone())).detach();
    tasks.serve("log.tell", commits::report_flushes(group(), network())).detach();
    tasks.serve("log.heartbeat", keepalives::run(log.keepalives())).detach();
    tasks.serve("log.contact", log.contact().run()).detach();
    tasks
        .serve("log.election", election::run(group(), leadership(), store(), superseded.clone()))
        .detach();
    tasks.serve("log.succession", failover::run(log.failover.clone())).detach();
    tasks
        .serve(
            "log.removed",
            removed::watch(group(), network(), store(), leadership(), removed.clone()),
        )
        .detach();
    tasks.serve("log.tuning", log.tuning().run(round_trips)).detach();
    tasks.serve("log.clocks", read_clocks(group(), network(), log.clocks.clone())).detach();
    tasks.serve("log.backups", log.backups.clone().save_settled_progress()).detach();
    tasks
        .serve(
            "log.fence",
            fence::spread(log.backups.clone(), group(), network(), log.readiness.clone()),
        )
        .detach();
    tasks.serve("log.repairs", log.repairs.clone().follow_others(log.remote.clone())).detach();
    tasks
        .serve("log.superseded", superseded::watch(group(), network(), store(), superseded.clone()))
        .detach();
    tasks
        .serve(
            "log.identity",
            identity::find(log.identity.clone(), group(), network(), log.readiness.clone()),
        )
        .detach();
    tasks.serve("log.connections", connections::run(group(), network())).detach();
    tasks.serve("log.voter_reports", voter_reports::run(voter_reports.clone(), network())).detach();
    tasks
        .serve("log.hung_disk", hung_disk::run(group(), store(), leadership(), log.outage.clone()))
        .detach();
    tasks.serve("log.scan", store().scan_regularly(log.group.options.store.scan_every)).detach();
    tasks.serve("log.release", log.local_reads.member.clone().keep_releasing()).detach();
    if log.group.options.local_reads {
        tasks.serve("log.lead", log.local_reads.leader.clone().run()).detach();
        if probe::is_observed() {
            tasks
                .serve(
                    "log.show",
                    log.local_reads.clone().show_to_simulator(log.group.env.clone(), store()),
                )
                .detach();
        }
    }
    let freeing = old_files::free_when_short(group(), store(), log.remote.clone(), disk.clone());
    tasks.serve("log.old_files", freeing).detach();
    tasks.serve("log.rejoin", log.rejoin().run(rejoins)).detach();
    tasks.serve("log.witness.report", witness::report(group(), network())).detach();
    tasks.serve("log.witness.keep", witness::keep(group(), network(), disk.clone())).detach();

    log.leader_tasks.lock().expect("no holder panics").extend([
        tasks.serve("log.step_down", step_down::run(group(), leadership())),
        tasks.serve("log.stalls", log.stalls().run()),
        tasks.serve("log.leader_placement", log.leader_placement().run()),
        tasks.serve(
            "log.demand",
            demand::run(group(), network(), log.requests.clone(), log.demands.clone()),
        ),
        tasks.serve("log.spares", log.spares().run()),
        tasks.serve("log.finish_change", change::finish(log.changes())),
    ]);
}

/// Archives the log if its rebuild has begun. Returns whether the node has to rejoin after a
/// rebuild.
async fn complete_rebuild(env: &Env, disk: &Arc<dyn Disk>) -> Result<bool, StoreError> {
    let files = disk.clone();
    let marker = env.blocking(move || rejoin_marker::read(&*files)).await?;
    if let Some(RejoinMarker::RemovingOldLog(_)) = marker {
        let files = disk.clone();
        let archived = env.blocking(move || rebuild(&*files, false)).await?.archived;
        disk.settled().await?;
        tracing::warn!(
            "the old log is archived, and this node rejoins with an empty one: {}",
            archived.join(", ")
        );
    }
    Ok(marker.is_some())
}

/// Carries out the order that a recovery has left for this start.
async fn carry_out_pending(
    env: &Env,
    disk: &Arc<dyn Disk>,
    options: &LogOptions,
) -> Result<(), StoreError> {
    let files = disk.clone();
    let store = options.store.clone();
    let body = options.begin_body;
    let node = LogNode { node: options.node.clone(), datacenter: options.datacenter.clone() };
    let outcome =
        env.blocking(move || startup::carry_out_pending(files, &store, &node, body)).await?;
    disk.settled().await?;
    match outcome {
        None => {}
        Some(outcome @ Outcome::Ignored(_)) => tracing::error!("{outcome}"),
        Some(outcome) => tracing::warn!("{outcome}"),
    }
    Ok(())
}
