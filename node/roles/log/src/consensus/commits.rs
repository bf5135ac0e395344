//! The newest entry that this node knows to be committed: from the leader, or sooner from the
//! voters themselves.
//!
//! All log nodes tell one another what they have flushed. A follower then knows an entry to be
//! committed as soon as the leader does, and answers its own clients and readers after one round
//! trip to the leader instead of two.
//!
//! Either way an index counts only once the store holds the committed entries up to it, and no
//! others. With [local reads](crate::local_reads), it must also be released.

use super::chosen::{Flushed, chosen};
use super::group::Group;
use super::messages::{HeartbeatBody, encode};
use super::network::{Network, QUICK};
use crate::append::queue::Queue;
use crate::storage::store::LogStore;
use crate::types::{LogNode, LogTypes, Vote, Watch, WatchSender};
use beam_wire::env::Task;
use beam_wire::error::CallError;
use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::raft::RaftHeartbeat;
use beam_wire::probe::{self, Bug, is_planted};
use beam_wire::quic::CallOptions;
use openraft::async_runtime::{WatchReceiver, WatchSender as _};
use openraft::type_config::TypeConfigExt;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The pause before reports to a member are tried again, after a failure or while the member is too
/// near to need them.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// A member with a shorter round trip than this gets no reports, because the leader's commit index
/// reaches it hardly later.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(2);

/// This node's commit index, and the reports from which it is computed.
pub(crate) struct Commits {
    group: Group,
    store: LogStore,
    reports: Mutex<Reports>,
    newest: WatchSender<Option<u64>>,
}

#[derive(Default)]
struct Reports {
    /// By Raft id, the newest report of each log node.
    flushed: BTreeMap<u64, Flushed>,
    released: Option<Released>,
}

/// What a leader with local reads has flushed and released, according to its statements. Such a
/// leader sends no separate [`Flushed`] reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Released {
    pub flushed: Flushed,
    /// The newest entry whose release time has passed. The entry may not be committed yet.
    pub may_release: Option<u64>,
    /// The newest entry that the leader has released.
    pub by_leader: Option<u64>,
}

impl Commits {
    pub fn new(group: Group, store: LogStore) -> Self {
        let (newest, _) = LogTypes::watch_channel(group.committed().map(|id| id.index));
        Self { group, store, reports: Mutex::default(), newest }
    }

    /// The newest committed index.
    pub fn newest(&self) -> Option<u64> {
        *self.newest.borrow_watched()
    }

    /// Signals newer indexes.
    pub fn watch(&self) -> Watch<Option<u64>> {
        self.newest.subscribe()
    }

    /// Waits until an entry is known to be committed. False if the node stops.
    pub async fn reach(&self, index: u64) -> bool {
        let mut newest = self.watch();
        while *newest.borrow_and_update() < Some(index) {
            if newest.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Records what a log node has flushed, and raises the commit index if that allows it.
    pub fn hear(&self, node: u64, report: Flushed) {
        let mut reports = self.reports();
        reports.flushed.insert(node, report);
        self.recompute(reports);
    }

    /// Records the state of a leader with local reads, and raises the commit index if that allows
    /// it. Called for each statement, and when the release time of an entry has come.
    pub fn hear_leader(&self, released: Released) {
        let mut reports = self.reports();
        if reports.released.replace(released) != Some(released) {
            reports.flushed.insert(released.flushed.vote.leader_id.node_id, released.flushed);
            self.recompute(reports);
        }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn recompute(&self, reports: MutexGuard<'_, Reports>) {
        let me = self.group.id();
        let Some(own @ Flushed { vote, last: Some(last) }) = reports.flushed.get(&me).copied()
        else {
            return;
        };
        let mut index = self
            .store
            .with_voters(last, |since, voters| chosen(me, &reports.flushed, since, voters));
        if let Some(released) = reports.released.filter(|released| released.flushed.vote == vote) {
            index =
                index.min(released.may_release).max(released.by_leader.min(own.of_leader(&vote)));
        }
        drop(reports);
        self.raise(index);
    }

    fn raise(&self, index: Option<u64>) {
        let index = self.group.hold.limit().map_or(index, |limit| index.min(Some(limit.index)));
        // The simulator is built with optimisation, and must check this, too.
        if cfg!(debug_assertions) || probe::IS_ON {
            let last = self.store.state().last.map(|id| id.index);
            assert!(index <= last, "the log ends before the committed {index:?}");
        }
        if probe::is_observed()
            && let Some((epoch, index)) = self.store.epoch().zip(index)
        {
            probe::released(epoch, LogIndex(index));
        }
        self.newest.send_if_modified(|newest| {
            let newer = index > *newest;
            if newer {
                *newest = index;
            }
            newer
        });
    }
}

/// Raises the commit index as this node flushes entries, and as the leader reports commits.
pub(crate) async fn follow(commits: Arc<Commits>) {
    let raft = &commits.group.raft;
    let mut flushed = raft.watch_log_progress();
    let mut committed = commits.store.watch_committed();
    let mut decided = raft.watch_commit_progress();
    loop {
        if let Some(point) = flushed.get() {
            commits.hear(commits.group.id(), Flushed { vote: point.vote, last: point.last_log_id });
        }
        // The borrow ends first: the store holds its own lock while it sends.
        let saved = committed.borrow_and_update().map(|id| id.index);
        commits.raise(saved);
        if is_planted(Bug::CommitBeforeStore) {
            commits.raise(decided.get().map(|id| id.index));
        }
        let runs = tokio::select! { biased;
            changed = flushed.changed() => changed.is_ok(),
            changed = committed.changed() => changed.is_ok(),
            () = commits.group.hold.next_step(), if saved > commits.newest() => true,
            changed = decided.changed(), if is_planted(Bug::CommitBeforeStore) => changed.is_ok(),
        };
        if !runs {
            return;
        }
    }
}

/// Answers this node's clients, each with the first entry that has its proposal.
pub(crate) async fn answer(commits: Arc<Commits>, queue: Arc<Queue>) {
    let Commits { group, store, .. } = &*commits;
    let mut newest = commits.watch();
    let mut next = newest.borrow_and_update().map_or(0, |index| index + 1);
    while newest.changed().await.is_ok() {
        let Some(index) = *newest.borrow_and_update() else { continue };
        assert!(
            next <= index + 1,
            "the commit index fell to {index}, although entries before {next} were answered"
        );
        let answer = |at, origin: &_| queue.chosen(&group.options.node, origin, at);
        if queue.is_waited_for() && !store.for_each_origin(next, index, answer) {
            queue.missed_entries();
        }
        next = index + 1;
    }
}

/// Reports what this node flushes to the other members, as long as it is a voter. The leader is
/// skipped, because it learns the same from openraft.
pub(crate) async fn report_flushes(group: Group, network: Network) {
    let mut changes = group.changes();
    let mut reporters: BTreeMap<u64, Task> = BTreeMap::new();
    loop {
        let members: BTreeMap<u64, LogNode> = {
            let metrics = changes.current();
            let membership = metrics.membership_config.membership();
            let is_voter = membership.voter_ids().any(|id| id == metrics.id);
            let listens =
                |id: &u64| is_voter && *id != metrics.id && metrics.current_leader != Some(*id);
            membership
                .nodes()
                .filter(|(id, _)| listens(id))
                .map(|(id, node)| (*id, node.clone()))
                .collect()
        };
        reporters.retain(|id, _| members.contains_key(id));
        for (id, node) in members {
            let start = || {
                group
                    .env
                    .tasks()
                    .serve("log.flushed", keep_reporting(group.clone(), network.clone(), id, node))
            };
            reporters.entry(id).or_insert_with(start);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn keep_reporting(group: Group, network: Network, id: u64, node: LogNode) {
    loop {
        if let Err(e) = report_on_one_stream(&group, &network, id, &node.node).await {
            tracing::debug!("{node} was not told what is flushed: {e}");
        }
        group.env.sleep(RETRY_AFTER).await;
    }
}

async fn report_on_one_stream(
    group: &Group,
    network: &Network,
    id: u64,
    node: &Name,
) -> Result<(), CallError> {
    let mut flushed = group.raft.watch_log_progress();
    let peer = network.peer(node, QUICK).await?;
    let body = encode(&HeartbeatBody::Flushed);
    let mut call = peer
        .call(&RaftHeartbeat { envelope: network.envelope(node, id), body }, CallOptions::default())
        .await?;
    loop {
        if peer.rtt() < ROUND_TRIP_MIN && !peer.is_closed() {
            group.env.sleep(RETRY_AFTER).await;
            continue;
        }
        // A leader with local reads reports its flushes only in statements. On a plain report, a
        // member that has restarted would release entries that are still held.
        let is_stated =
            |vote: &Vote| group.options.local_reads && vote.leader_id.node_id == group.id();
        if let Some(point) = flushed.get().filter(|point| !is_stated(&point.vote)) {
            let report = Flushed { vote: point.vote, last: point.last_log_id };
            call.send(&encode(&report)).await?;
        }
        if flushed.changed().await.is_err() {
            return Ok(());
        }
    }
}
