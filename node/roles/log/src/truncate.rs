//! Truncation: one committed command, which every log node then carries out on its own, in whole
//! segments.
//!
//! A member that lacks entries before the truncation point gets a Raft snapshot of that point
//! instead, and continues from there. That loses nothing that is still needed, but its log begins
//! later than the others'. So the leader refuses to truncate entries that a responding member
//! lacks, until the log exceeds its limit or fills the leader's disk.

use super::error::stopped;
use super::forward::Forwarder;
use crate::consensus::group::Group;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::storage::store::LogStore;
use crate::types::{LogCommand, LogId, LogTypes, Watch};
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Name, Version};
use beam_wire::message::log::{LogDiscard, LogInfo};
use beam_wire::quic::Lane;
use futures::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A member that has not answered for this long no longer delays truncation. A restart or a short
/// network failure takes less; waiting for a lost member would fill the disks of all others.
const WAIT_FOR_SILENT: Duration = Duration::from_secs(60);

/// Removes all entries before an index, on every log node.
pub(super) async fn truncate(
    forwarder: &Forwarder,
    leadership: &Leadership,
    call: &LogDiscard,
    deadline: Option<Instant>,
) -> Result<Version, CallError> {
    forwarder.readiness.check_epoch(Some(call.epoch))?;
    forwarder.at_leader(call, deadline, || commit(forwarder, leadership, call.before)).await
}

/// Commits the truncation on the leader, unless a member still needs the entries. Returns none if
/// this node does not lead, or the cluster is not initialized yet.
async fn commit(
    forwarder: &Forwarder,
    leadership: &Leadership,
    before: LogIndex,
) -> Result<Option<Version>, CallError> {
    let Forwarder { group, network, readiness } = forwarder;
    // A member that joins after a truncation assumes that the log has had its first entry.
    if !readiness.bootstrap.is_initialized() {
        return Ok(None);
    }
    // The command follows all entries that it removes, so it is committed after them.
    let last = readiness.store.state().last.map_or(0, |id| id.index);
    if before.0 > last {
        return Err(CallError::never(
            Code::Ahead,
            format!("cannot truncate before {before}: the log ends at {last}"),
        ));
    }
    let waits =
        readiness.store.state().bytes <= group.options.hold_bytes && !readiness.store.is_full();
    let mut members = members(group, leadership);
    for member in &mut members {
        member.matched =
            member.matched.max(matched_at_election(network, &readiness.store, member.id).await);
    }
    if waits && let Some(catching_up) = blocking_member(before, &members) {
        return Err(CallError::later(Code::Ahead, 500, catching_up.to_string()));
    }
    // A member treats all entries that a snapshot replaces as released, so wait for their release.
    group.hold.release_of(before.0).await;
    match group.raft.client_write(LogCommand::Discard { before: before.0 }).await {
        Ok(written) => {
            group.hold.release_of(written.log_id.index).await;
            Ok(Some(readiness.version(written.log_id.index)?))
        }
        Err(RaftError::Fatal(e)) => Err(stopped(e).into()),
        Err(RaftError::APIError(
            ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
        )) => Ok(None),
        Err(RaftError::APIError(e)) => Err(CallError::never(Code::Internal, e.to_string())),
    }
}

/// The voter's last entry when it elected this leader, if the leader has that entry, too. A voter
/// with a full disk may have acknowledged nothing since the election.
async fn matched_at_election(network: &Network, store: &LogStore, id: u64) -> Option<LogIndex> {
    let end = network.log_ended(id, &store.vote()?)??;
    let shared = store.log_id(end.index) == Some(end);
    shared.then_some(LogIndex(end.index))
}

/// A member, as the leader sees it.
struct Member {
    id: u64,
    node: Name,
    /// The newest entry that the member is known to hold.
    matched: Option<LogIndex>,
    silent_for: Duration,
}

/// The member that delays the truncation: the one that lacks the most entries.
#[derive(Debug, PartialEq, Eq)]
struct CatchingUp {
    node: Name,
    /// The first entry that the member lacks.
    next: LogIndex,
    /// The truncation point that was asked for.
    before: LogIndex,
}

impl fmt::Display for CatchingUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, next, before } = self;
        write!(
            f,
            "log truncation before {before} blocked: {node} is catching up and has the entries \
             before {next}. Truncate before {next}, or wait (a member that has not answered for \
             {WAIT_FOR_SILENT:?} is ignored, and so are all once the log exceeds hold_gib)"
        )
    }
}

fn blocking_member(before: LogIndex, members: &[Member]) -> Option<CatchingUp> {
    let next = |member: &Member| member.matched.map_or(LogIndex(0), LogIndex::next);
    let behind = members.iter().filter(|m| next(m) < before && m.silent_for < WAIT_FOR_SILENT);
    let furthest = behind.min_by_key(|member| next(member))?;
    Some(CatchingUp { node: furthest.node.clone(), next: next(furthest), before })
}

/// All members except this leader.
fn members(group: &Group, leadership: &Leadership) -> Vec<Member> {
    let leading_for = leadership.leading_for();
    let metrics = group.raft.metrics();
    let metrics = metrics.borrow_watched();
    let others = metrics.membership_config.nodes().filter(|(id, _)| **id != metrics.id);
    let members = others.map(|(id, node)| {
        let matched = metrics.replication.as_ref().and_then(|r| r.get(id)).and_then(|m| m.as_ref());
        let answered = metrics.heartbeat.as_ref().and_then(|h| h.get(id)).and_then(|at| *at);
        let silent_for = answered.map_or(leading_for, |at| at.elapsed());
        Member {
            id: *id,
            node: node.node.clone(),
            matched: matched.map(|m| LogIndex(m.index)),
            silent_for,
        }
    });
    members.collect()
}

/// How long to wait for a snapshot before asking for another. A snapshot of the log is a few
/// hundred bytes in memory.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(1);
/// How often a node with a full disk asks the other voters where their logs begin, and how long it
/// waits for them.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// Entries that are not being sent to a member are purged within this time.
const PURGED_WITHIN: Duration = Duration::from_secs(1);

/// The dependencies of the task that carries out committed truncations on this node.
pub(super) struct Truncation {
    pub group: Group,
    pub store: LogStore,
    pub network: Network,
    pub leadership: Arc<Leadership>,
}

impl Truncation {
    /// Removes entries up to each truncation point: there must be a snapshot at that point before
    /// openraft purges.
    pub async fn run(self, mut truncated: Watch<Option<LogId>>) -> Result<(), String> {
        let Self { group, store, .. } = &self;
        let stopped = |e: Fatal<LogTypes>| e.to_string();
        loop {
            let upto = (*truncated.borrow_and_update()).max(store.truncated_elsewhere());
            if let Some(upto) = upto.filter(|upto| store.state().purged < Some(*upto)) {
                let mut snapshots = group.raft.watch_snapshot_progress();
                while snapshots.get() < Some(upto) {
                    // A snapshot that is being built already may be of an earlier point: then ask
                    // once more.
                    group.raft.trigger().snapshot().await.map_err(stopped)?;
                    let built = group
                        .env
                        .timeout(SNAPSHOT_WITHIN, snapshots.wait_until_ge(&Some(upto)))
                        .await;
                    if let Ok(built) = built {
                        built.map_err(|_| "Raft has stopped".to_string())?;
                    }
                }
                group.raft.trigger().purge_log(upto.index).await.map_err(stopped)?;
                self.stop_sending(upto).await;
            }
            tokio::select! { biased;
                changed = truncated.changed() => {
                    changed.map_err(|_| "the state machine has stopped".to_string())?
                }
                upto = self.truncated_elsewhere() => store.set_truncated_elsewhere(upto),
            }
        }
    }

    /// While its disk is full, this node receives no entries, and hears of no truncation that would
    /// make room. So it asks the others where their logs begin: entries that none of them has any
    /// more were truncated.
    async fn truncated_elsewhere(&self) -> LogId {
        loop {
            self.group.env.sleep(ASK_EVERY).await;
            if self.store.waits_for_space()
                && let Some(upto) = self.ask_others().await
            {
                return upto;
            }
        }
    }

    async fn ask_others(&self) -> Option<LogId> {
        let Self { group, store, network, .. } = self;
        let voters = group.other_voters();
        let asked = voters.values().map(|voter| network.ask(&voter.node, &LogInfo, ASK_EVERY));
        let infos = join_all(asked).await.into_iter().collect::<Result<Vec<_>, _>>().ok()?;
        if infos.iter().any(|info| info.epoch != store.epoch()) {
            return None;
        }
        let before = infos.iter().map(|info| info.first.0).min()?;
        let state = store.state();
        let upto = before.checked_sub(1)?.min(store.machine().applied?.index);
        // While a snapshot is installed, the state machine is ahead of entries that were never
        // committed.
        let upto = upto.min(state.committed?.index).min(state.flushed?);
        let known = state.purged.max(store.truncated_elsewhere()).map(|id| id.index);
        if known >= Some(upto) { None } else { store.log_id(upto) }
    }

    /// openraft keeps the entries that its leader is sending to a member. So if they are not purged
    /// in time, the connection is closed: replication then starts over at the truncation point.
    async fn stop_sending(&self, upto: LogId) {
        let Self { group, network, .. } = self;
        let mut metrics = group.raft.metrics();
        let purged = async {
            while metrics.borrow_and_update().purged < Some(upto) && metrics.changed().await.is_ok()
            {
            }
        };
        if group.env.timeout(PURGED_WITHIN, purged).await.is_ok() || !group.is_leader() {
            return;
        }
        let members = members(group, &self.leadership);
        for member in
            members.into_iter().filter(|member| member.matched < Some(LogIndex(upto.index)))
        {
            // Nothing is sent to a member that is not connected.
            if let Ok(Ok(peer)) =
                group.env.timeout(PURGED_WITHIN, network.peer(&member.node, Lane::Raft)).await
            {
                tracing::warn!(
                    "replication to {} restarts at entry {}: log truncated",
                    member.node,
                    upto.index + 1
                );
                peer.close("the entries being sent were truncated");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_waits_for_members_that_answer_and_never_for_ever() {
        let name = |node: &str| Name::new(node).unwrap();
        let member = |node: &str, matched: Option<u64>, silent_s: u64| Member {
            id: 1,
            node: name(node),
            matched: matched.map(LogIndex),
            silent_for: Duration::from_secs(silent_s),
        };
        /// The truncation point, the members, and the expected member that delays it, with the
        /// first entry that it lacks.
        type Case = (u64, Vec<Member>, Option<(&'static str, u64)>);
        let table: [Case; 7] = [
            (100, vec![], None),
            (100, vec![member("a", Some(99), 0)], None),
            (100, vec![member("a", Some(98), 0)], Some(("a", 99))),
            (100, vec![member("a", Some(98), 59), member("b", Some(500), 0)], Some(("a", 99))),
            (100, vec![member("a", Some(98), 60), member("b", Some(500), 0)], None),
            (100, vec![member("a", Some(60), 0), member("b", None, 3)], Some(("b", 0))),
            (0, vec![member("a", None, 0)], None),
        ];
        for (before, members, expected) in table {
            let before = LogIndex(before);
            let expected = expected.map(|(node, next)| CatchingUp {
                node: name(node),
                next: LogIndex(next),
                before,
            });
            assert_eq!(blocking_member(before, &members), expected);
        }
        let blocked =
            blocking_member(LogIndex(100), &[member("a", Some(41), 0)]).unwrap().to_string();
        assert!(
            blocked.starts_with(
                "log truncation before 100 blocked: a is catching up and has the entries before \
                 42. Truncate before 42, or"
            ),
            "{blocked}"
        );
    }
}
