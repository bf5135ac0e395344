//! Creates a new cluster from empty log nodes, exactly once.
//!
//! A log node whose disk is empty draws a random Raft id. The first log node of the topology asks
//! all others; when all answer and none has ever held an entry or voted, and no view [has
//! data](super::old_data), it makes them the first members. The first leader then appends the first
//! entry, with the settings that all views must agree on, before any other proposal. A node that
//! has lost its disk has another Raft id, so it is no longer a member and does not vote.

use super::group::{Group, names};
use super::machine::OnApply;
use super::network::Network;
use super::old_data::OldData;
use crate::append::queue::Queue;
use crate::info::info;
use crate::runtime;
use crate::runtime::Sender;
use crate::storage::store::LogStore;
use crate::types::{EntryContent, LogCommand, LogId, LogNode, Watch, content};
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{LogInfo, LogInfoReply};
use bytes::Bytes;
use futures::future::join_all;
use openraft::async_runtime::watch::Watch as _;
use openraft::async_runtime::{WatchReceiver, WatchSender};
use openraft::errors::{ClientWriteError, InitializeError, RaftError};
use openraft::{ReadPolicy, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two attempts to reach all log nodes.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// How long a log node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A node that is not initialized logs the reason after this time, in which the nodes of a new
/// cluster have usually found one another.
const REPORT_FIRST_AFTER: Duration = Duration::from_secs(5);
/// How often a node that is not initialized logs the reason again.
const REPORT_EVERY: Duration = Duration::from_secs(60);
/// The pause between two attempts of a new leader to reach a majority.
const RETRY_EVERY: Duration = Duration::from_millis(20);

/// How far the bootstrap is, as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    /// There are no members yet, or none that this node knows.
    Blocked(Blocker),
    /// This node knows the members, but has not seen the first entry with data yet.
    Members,
    /// The log holds its first data.
    Initialized,
}

/// Why this node has no log to append to yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// The node has just started.
    Starting,
    /// The node is a member, and the leader has not reached it yet.
    NoLeaderYet { known_to: Name },
    /// The node's disk is empty, and the members still list the node under its old Raft id.
    DiskLost { me: Name, members: Vec<Name> },
    /// The cluster exists, and this node is not among its members.
    NotAMember { me: Name, members: Vec<Name> },
    /// Log nodes of the topology do not answer, each with the reason.
    Unreachable(Vec<(Name, String)>),
    /// Two log nodes have drawn the same Raft id.
    DuplicateRaftId,
    /// All log nodes are empty, but these views have data of a log.
    ViewsHaveData(Vec<Name>),
    /// These views have not said yet whether they have data.
    WaitingForViews(Vec<Name>),
    /// This node waits for the first log node of the topology, which bootstraps the cluster.
    WaitingFor(Name),
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting => f.write_str("this log node has just started"),
            Self::NoLeaderYet { known_to } => {
                write!(f, "waiting for entries from the leader, which {known_to} knows")
            }
            Self::DiskLost { me, members } => write!(
                f,
                "the disk of {me} is empty, but {} have the log, with {me} under another Raft id: \
                 it is replaced automatically while they have a quorum, or by beam log replace \
                 {me}",
                names(members)
            ),
            Self::NotAMember { me, members } => {
                write!(
                    f,
                    "{me} is empty and not a member, but {} have the log: run beam log add {me}",
                    names(members)
                )
            }
            Self::Unreachable(nodes) => {
                let nodes: Vec<String> =
                    nodes.iter().map(|(node, why)| format!("{node} ({why})")).collect();
                write!(f, "log nodes not responding: {}", nodes.join(", "))
            }
            Self::DuplicateRaftId => {
                f.write_str("two log nodes have drawn the same Raft id: empty the disk of one")
            }
            Self::ViewsHaveData(views) => write!(
                f,
                "all log nodes are empty, but the views of {} have data of an existing log, so no \
                 new log is created. If the log's disks are missing, check their mounts and \
                 --data. If they are lost, run beam log recover to continue from the views. To \
                 start an empty database instead, stop these views and move their directories \
                 away",
                names(views)
            ),
            Self::WaitingForViews(views) => {
                write!(f, "asking the views of {} whether they have data", names(views))
            }
            Self::WaitingFor(node) => write!(f, "waiting for {node} to bootstrap the cluster"),
        }
    }
}

/// The stage of the bootstrap, for all tasks that wait for it.
pub(crate) struct Bootstrap(Sender<Stage>);

impl Bootstrap {
    pub fn new() -> Self {
        Self(runtime::Watch::channel(Stage::Blocked(Blocker::Starting)).0)
    }

    /// Whether the log holds its first data, so that it accepts proposals.
    pub fn is_initialized(&self) -> bool {
        *self.0.borrow_watched() == Stage::Initialized
    }

    /// Why nothing can be appended yet; none if there are members.
    pub fn blocker(&self) -> Option<Blocker> {
        match &*self.0.borrow_watched() {
            Stage::Blocked(blocker) => Some(blocker.clone()),
            Stage::Members | Stage::Initialized => None,
        }
    }

    /// Waits until the log holds its first data.
    pub async fn initialized(&self) {
        // The wait cannot fail, because `self` owns the sender.
        let _ = self.0.subscribe().wait_until(|stage| *stage == Stage::Initialized).await;
    }

    /// Returns the state machine's callback, which ends the bootstrap when the first entry with
    /// data is applied.
    pub fn on_apply(&self) -> OnApply {
        let stage = self.0.clone();
        Arc::new(move |entry| {
            if !matches!(*stage.borrow_watched(), Stage::Initialized)
                && matches!(content(entry), EntryContent::Data { .. })
            {
                stage.send_if_different(Stage::Initialized);
            }
        })
    }

    fn set(&self, new: Stage) {
        self.0.send_if_modified(|stage| {
            let differs = *stage != new && *stage != Stage::Initialized;
            if differs {
                *stage = new;
            }
            differs
        });
    }
}

/// The dependencies of the bootstrap.
pub(crate) struct Bootstrapper {
    pub group: Group,
    pub network: Network,
    pub store: LogStore,
    /// The queue, which gives the first entry its origin.
    pub queue: Arc<Queue>,
    pub bootstrap: Arc<Bootstrap>,
}

impl Bootstrapper {
    /// Bootstraps the cluster, and after every election makes sure that the log has its first
    /// entry.
    pub async fn run(
        self,
        first_entry: Bytes,
        mut truncated: Watch<Option<LogId>>,
    ) -> Result<(), String> {
        let Self { group, bootstrap, .. } = &self;
        let fatal = |e: openraft::errors::Fatal<_>| e.to_string();
        let mut old_data = OldData::default();
        let mut report_at = group.env.now() + REPORT_FIRST_AFTER;
        while !group.raft.is_initialized().await.map_err(fatal)? {
            let blocker = match self.find_members(&mut old_data).await {
                Ok(members) => {
                    self.create_cluster(members).await?;
                    continue;
                }
                Err(blocker) => blocker,
            };
            if group.env.now() >= report_at {
                tracing::warn!("the log is not initialized: {blocker}");
                report_at = group.env.now() + REPORT_EVERY;
            }
            bootstrap.set(Stage::Blocked(blocker));
            group.env.sleep(ASK_EVERY).await;
        }
        bootstrap.set(Stage::Members);
        let mut changes = group.changes();
        while !bootstrap.is_initialized() {
            if truncated.borrow_and_update().is_some() {
                bootstrap.set(Stage::Initialized);
                break;
            }
            if changes.current().state == ServerState::Leader {
                self.ensure_first_entry(&first_entry).await?;
            } else {
                tokio::select! { biased;
                    changed = changes.changed() => {
                        changed.map_err(|_| "Raft has stopped".to_string())?
                    }
                    _ = bootstrap.initialized() => {}
                    // Only a log with data is truncated, and a member that joins after that need
                    // not see the first entry.
                    changed = truncated.changed() => {
                        changed.map_err(|_| "the state machine has stopped".to_string())?
                    }
                }
            }
        }
        std::future::pending().await
    }

    /// Returns the first members, if this node is to create the cluster: all log nodes of the
    /// topology answer, and all are empty. Spares and the nodes of read regions are not waited for,
    /// and [add themselves](crate::membership::rejoin) later. If this node has created the cluster
    /// before, but lost power before that was on its disk, it creates the cluster again.
    async fn find_members(
        &self,
        old_data: &mut OldData,
    ) -> Result<BTreeMap<u64, LogNode>, Blocker> {
        let options = &self.group.options;
        let me = options.node.clone();
        let layout = options.layout();
        let answers = join_all(layout.log_nodes.iter().map(|node| async move {
            let info = match node.node == options.node {
                true => Ok(info(&self.group, &self.store)),
                false => self
                    .network
                    .ask(&node.node, &LogInfo, ANSWER_WITHIN)
                    .await
                    .map_err(|e| e.to_string()),
            };
            (node, info)
        }))
        .await;
        let mut unreachable = Vec::new();
        let mut empty = BTreeMap::new();
        let mut members = Vec::new();
        let mut was_member = false;
        for (node, answer) in answers {
            match answer {
                Ok(info) if is_empty(&info) && !layout.votes_at_first(node) => {}
                Err(_) if !layout.votes_at_first(node) => {}
                Ok(info) if is_empty(&info) => {
                    empty.insert(info.raft_id, node.clone());
                }
                Ok(info) => {
                    members.push(node.node.clone());
                    was_member |= info.members.iter().any(|m| m.node == me);
                    if info.members.iter().any(|m| m.raft_id == self.group.id()) {
                        return Err(Blocker::NoLeaderYet { known_to: node.node.clone() });
                    }
                }
                Err(why) => unreachable.push((node.node.clone(), why)),
            }
        }
        if !members.is_empty() {
            return Err(match was_member {
                true => Blocker::DiskLost { me, members },
                false => Blocker::NotAMember { me, members },
            });
        }
        if !unreachable.is_empty() {
            return Err(Blocker::Unreachable(unreachable));
        }
        let distinct: BTreeSet<_> = empty.values().map(|m| &m.node).collect();
        let voters: Vec<&LogNode> =
            layout.log_nodes.iter().filter(|node| layout.votes_at_first(node)).collect();
        if distinct.len() != voters.len() {
            return Err(Blocker::DuplicateRaftId);
        }
        old_data.check(&self.group, &self.network).await?;
        let first = voters.first().expect("a topology with log nodes has one that votes");
        if first.node != me {
            return Err(Blocker::WaitingFor(first.node.clone()));
        }
        Ok(empty)
    }

    /// Makes the log nodes members of a new cluster, in its first epoch.
    async fn create_cluster(&self, members: BTreeMap<u64, LogNode>) -> Result<(), String> {
        tracing::info!("bootstrapping the cluster with {} empty log nodes", members.len());
        self.store.set_epoch(Epoch(1)).await.map_err(|e| e.to_string())?;
        match self.group.raft.initialize(members).await {
            // An entry has arrived since the check: the cluster exists.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(e) => Err(e.to_string()),
        }
    }

    /// Appends the first entry if this node leads and the log has no data. The leader first commits
    /// an entry of its own, because only then does it know what earlier leaders have written.
    async fn ensure_first_entry(&self, first_entry: &Bytes) -> Result<(), String> {
        let Self { group, bootstrap, .. } = self;
        while group.is_leader() {
            match group.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(_) => {}
                Err(RaftError::Fatal(e)) => return Err(e.to_string()),
                Err(RaftError::APIError(e)) => {
                    tracing::debug!("leadership not confirmed yet: {e}");
                    group.env.sleep(RETRY_EVERY).await;
                    continue;
                }
            }
            if self.holds_data().await? {
                bootstrap.set(Stage::Initialized);
                return Ok(());
            }
            let origin = self.queue.origin(&group.options.node);
            match group
                .raft
                .client_write(LogCommand::Data { origin, body: first_entry.clone() })
                .await
            {
                Ok(written) => {
                    tracing::info!(
                        "cluster initialized: first entry at index {}",
                        LogIndex(written.log_id.index)
                    );
                    bootstrap.set(Stage::Initialized);
                    return Ok(());
                }
                Err(RaftError::Fatal(e)) => return Err(e.to_string()),
                Err(RaftError::APIError(
                    ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
                )) => {
                    group.env.sleep(RETRY_EVERY).await;
                }
                Err(RaftError::APIError(e)) => return Err(e.to_string()),
            }
        }
        Ok(())
    }

    /// Whether a committed entry has data. The search is short, because the first data is within
    /// the first few entries. A truncated log counts as having data.
    async fn holds_data(&self) -> Result<bool, String> {
        let Some(committed) = self.group.committed() else { return Ok(false) };
        if self.store.state().purged.is_some() {
            return Ok(true);
        }
        let mut from = 0;
        while from <= committed.index {
            let entries = match self.store.read(from, committed.index, 64 << 10).await {
                Ok(entries) => entries,
                // Truncated since the check.
                Err(_) if self.store.state().purged.is_some() => return Ok(true),
                // The damaged entries may be the data, and a log must never get a second beginning.
                Err(_) if self.store.damage().is_some() => return Ok(true),
                Err(e) => return Err(e.to_string()),
            };
            let Some((last, _)) = entries.last() else { break };
            from = last + 1;
            if entries.iter().any(|(_, content)| matches!(content, EntryContent::Data { .. })) {
                return Ok(true);
            }
        }
        Ok(self.store.state().purged.is_some())
    }
}

fn is_empty(info: &LogInfoReply) -> bool {
    info.members.is_empty() && info.last.is_none() && info.term == 0
}
