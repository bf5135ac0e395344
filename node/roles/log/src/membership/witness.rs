//! Notices that this node's disk has gone back in time, as when a snapshot of its machine was
//! restored.
//!
//! Such a node has forgotten entries that it acknowledged and votes that it gave, so it could help
//! to elect a leader that lacks committed entries. Its own disk cannot show that, but the other
//! nodes can. Every second, each node reports to the others what it has [`Promised`]. The others
//! act as its witnesses (unrelated to witness datacenters): they remember its highest vote and
//! committed index, also on their disks, so that these outlive leaders and restarts. A leader adds
//! what the node has acknowledged. Each report is answered with the remembered values, and a node
//! that has less has lost data.
//!
//! A new leader would fill the gap and hide it. So after its start, a node exchanges no Raft
//! message with another node before it has compared that node's answer with what the disk held at
//! the start.
//!
//! A node that has lost data takes no further part in Raft under its id. [`super::rejoin`] gives it
//! a new one.
//!
//! A loss stays unnoticed if no running node knows of it. That can happen to the promises of the
//! last second after a change of the leader, and to those of the last three seconds after all nodes
//! have stopped.

use crate::consensus::group::Group;
use crate::consensus::network::Network;
use crate::storage::store::LogStore;
use crate::storage::witness_file;
use crate::storage::witness_file::Remembered;
use crate::types::Vote;
use beam_disk::Disk;
use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::log::{LogWitness, LogWitnessReply, Promised};
use beam_wire::previous_release::OLDER_DISK;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use futures::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;

/// The interval of the reports to the other nodes.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// How long a node may take to answer: a handshake and a call across the world.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The pause between attempts at the first comparison with a node.
const RETRY_EVERY: Duration = Duration::from_millis(50);
/// How often a leader notes what the members have acknowledged. openraft forgets that when the
/// leader changes.
const NOTE_EVERY: Duration = Duration::from_millis(100);
/// How often the remembered promises are saved if they have changed. Saving takes two syncs of the
/// log's disk.
const SAVE_EVERY: Duration = Duration::from_secs(2);

/// Remembers the promises of the other members, and whether one of them has shown that this node
/// has lost data.
pub(crate) struct Witness {
    env: Env,
    store: LogStore,
    at_start: DiskState,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    remembered: Remembered,
    /// The nodes with which the first comparison since the start is over. These nodes may know of
    /// promises that this node has made since.
    compared_with: BTreeSet<Name>,
    loss: Option<Loss>,
}

/// The proof that this node has lost data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    /// The node that remembers more.
    witness: Name,
    forgotten: Forgotten,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Forgotten {
    Entries { up_to: LogIndex },
    Vote { term: u64 },
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{OLDER_DISK}: {} knows that it ", self.witness)?;
        match self.forgotten {
            Forgotten::Entries { up_to } => write!(f, "had the entries up to {up_to}")?,
            Forgotten::Vote { term } => write!(f, "voted in term {term}")?,
        }
        write!(
            f,
            ". It does not vote, and is replaced automatically once the other voters have a quorum"
        )
    }
}

/// This node's vote, committed index and last index at one moment.
#[derive(Clone, Copy, Debug)]
struct DiskState {
    promised: Promised,
    /// The last index of this node's log.
    last: Option<LogIndex>,
}

impl DiskState {
    fn of(store: &LogStore) -> Self {
        let state = store.state();
        // A later leader may replace entries that are not committed, and a crash loses those that
        // are not flushed.
        let committed = state.flushed.min(state.committed.map(|id| id.index)).map(LogIndex);
        // After a crash, the log may still end before a snapshot that was installed.
        let ends = [state.last, state.committed, store.machine().applied];
        let last = ends.into_iter().flatten().map(|id| LogIndex(id.index)).max();
        Self { promised: Promised { vote: store.vote().as_ref().map(leader_of), committed }, last }
    }

    /// Returns the entries or the vote that another node remembers and this state lacks, if any.
    fn lacks(&self, known: &LogWitnessReply) -> Option<Forgotten> {
        let has_seen_later_leader = self.promised.vote > known.promised.vote;
        let matched = if has_seen_later_leader { None } else { known.matched };
        if let Some(up_to) =
            known.promised.committed.max(matched).filter(|up_to| self.last < Some(*up_to))
        {
            return Some(Forgotten::Entries { up_to });
        }
        let (term, _) = known.promised.vote.filter(|vote| self.promised.vote < Some(*vote))?;
        Some(Forgotten::Vote { term })
    }
}

fn leader_of(vote: &Vote) -> (u64, u64) {
    (vote.leader_id.term, vote.leader_id.node_id)
}

impl Witness {
    /// Records the state of `store` as the state at the start, so the store must just have been
    /// opened.
    pub fn new(env: Env, store: LogStore) -> Self {
        Self { env, at_start: DiskState::of(&store), store, state: Mutex::default() }
    }

    /// Reads what this node remembered before its start. The log does not depend on it, so a
    /// damaged file is only reported.
    pub async fn load(&self, disk: Arc<dyn Disk>) {
        match self.env.blocking(move || witness_file::read(&*disk)).await {
            Ok(remembered) => self.state().remembered = remembered,
            Err(e) => tracing::warn!(
                "cannot read what the other log nodes had on disk; they report it again: {}",
                e.finding()
            ),
        }
    }

    /// The proof that this node has lost data, if there is one.
    pub fn loss(&self) -> Option<Loss> {
        self.state().loss.clone()
    }

    /// Remembers the report of a member, and returns the highest values that this node knows of
    /// that member.
    pub fn answer(&self, group: &Group, caller: &Name, call: &LogWitness) -> LogWitnessReply {
        let membership = group.raft.server_metrics().borrow_watched().membership_config.clone();
        if membership
            .membership()
            .get_node(&call.raft_id)
            .is_some_and(|member| member.node == *caller)
        {
            self.remember(call.raft_id, call.promised);
        }
        let acknowledged =
            self.note_acknowledged(group).into_iter().find(|ack| ack.raft_id == call.raft_id);
        let promised = self.state().remembered.get(&call.raft_id).copied().unwrap_or_default();
        let matched =
            acknowledged.filter(|ack| Some(ack.vote) == promised.vote).map(|ack| ack.matched);
        LogWitnessReply { promised, matched }
    }

    fn remember(&self, raft_id: u64, promised: Promised) {
        let mut state = self.state();
        let known = state.remembered.entry(raft_id).or_default();
        *known = Promised {
            vote: known.vote.max(promised.vote),
            committed: known.committed.max(promised.committed),
        };
    }

    /// If this node leads, remembers and returns what the other members have acknowledged.
    fn note_acknowledged(&self, group: &Group) -> Vec<Acknowledged> {
        let acknowledged: Vec<Acknowledged> = {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            let vote = leader_of(&metrics.vote);
            let leads = metrics.state == ServerState::Leader && vote.1 == metrics.id;
            let others =
                metrics.replication.iter().flatten().filter(|(id, _)| leads && **id != metrics.id);
            let matched = others.filter_map(|(id, at)| Some((*id, LogIndex(at.as_ref()?.index))));
            matched.map(|(raft_id, matched)| Acknowledged { raft_id, vote, matched }).collect()
        };
        // Only entries of this leader itself are certain to be those that the members have
        // acknowledged to it.
        let committed = group
            .committed()
            .map(|id| ((id.leader_id.term, id.leader_id.node_id), LogIndex(id.index)));
        for Acknowledged { raft_id, vote, matched } in &acknowledged {
            let committed = committed
                .filter(|(leader, _)| leader == vote)
                .map(|(_, index)| index.min(*matched));
            self.remember(*raft_id, Promised { vote: Some(*vote), committed });
        }
        acknowledged
    }

    /// Fails if this node has lost data.
    fn check(&self) -> Result<(), CallError> {
        match self.loss() {
            None => Ok(()),
            Some(loss) => Err(CallError::elsewhere(
                Code::Unavailable,
                format!("this log node abstains, since {loss}"),
            )),
        }
    }

    fn has_compared_with(&self, node: &Name) -> bool {
        self.state().compared_with.contains(node)
    }

    /// The state to compare with a node's answer: the state at the start until the first comparison
    /// with that node, and the current state afterwards.
    fn disk_state_for(&self, node: &Name) -> DiskState {
        if self.has_compared_with(node) { DiskState::of(&self.store) } else { self.at_start }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a member has acknowledged to the leader of a vote.
struct Acknowledged {
    raft_id: u64,
    vote: (u64, u64),
    matched: LogIndex,
}

/// Reports to another node, and compares its answer with what this node has.
async fn compare(network: &Network, node: &Name) -> Result<(), CallError> {
    let witness = network.witness();
    let report = LogWitness {
        raft_id: witness.store.raft_id(),
        promised: witness.disk_state_for(node).promised,
    };
    let known = network.ask(node, &report, ANSWER_WITHIN).await?;
    // Read the state after the answer, so that it includes all that the other node can know of.
    let forgotten = if is_planted(Bug::OlderDiskUnnoticed) {
        None
    } else {
        witness.disk_state_for(node).lacks(&known)
    };
    let mut state = witness.state();
    if let Some(forgotten) = forgotten
        && state.loss.is_none()
    {
        let loss = Loss { witness: node.clone(), forgotten };
        tracing::error!("this log node has lost data: {loss}");
        reached(Branch::OlderDiskNoticed);
        state.loss = Some(loss);
    }
    state.compared_with.insert(node.clone());
    Ok(())
}

/// Waits until this node may ask another for its vote. Fails if this node has lost data, or the
/// first comparison with the other node fails.
pub(crate) async fn before_asking(network: &Network, node: &Name) -> Result<(), CallError> {
    if !network.witness().has_compared_with(node) {
        compare(network, node).await?;
    }
    network.witness().check()
}

/// Waits until this node may accept a Raft message of another. Fails if it has lost data.
pub(crate) async fn before_accepting(network: &Network, node: &Name) -> Result<(), CallError> {
    let witness = network.witness();
    if !witness.has_compared_with(node) {
        // Compare in a task, because the sender may give up sooner each time.
        let (done, compared) = oneshot::channel();
        witness
            .env
            .tasks()
            .serve("log.meet", compare_or_give_up(network.clone(), node.clone(), done))
            .detach();
        compared
            .await
            .map_err(|_| CallError::elsewhere(Code::Unavailable, "the node is shutting down"))?;
    }
    witness.check()
}

/// Tries the first comparison with a node for [`ANSWER_WITHIN`], and then counts it as done. A node
/// may reach this one although this one cannot reach it, as with a wrong DNS record. Raft works
/// then, and must go on.
async fn compare_or_give_up(network: Network, node: Name, done: oneshot::Sender<()>) {
    let witness = network.witness();
    let give_up = witness.env.now() + ANSWER_WITHIN;
    while let Err(e) = compare(&network, &node).await {
        if witness.env.now() >= give_up {
            tracing::info!("cannot ask {node} whether this node has lost data: {e}");
            witness.state().compared_with.insert(node);
            break;
        }
        witness.env.sleep(RETRY_EVERY).await;
    }
    // The call that waited for the comparison may have ended.
    let _ = done.send(());
}

/// Reports to all other log nodes every [`REPORT_EVERY`]. Never returns.
pub(crate) async fn report(group: Group, network: Network) {
    loop {
        let others = group.others();
        let next_at = group.env.now() + REPORT_EVERY;
        let network = &network;
        let comparing = others.into_iter().map(|node| async move {
            let witness = network.witness();
            while let Err(e) = compare(network, &node).await {
                // Retry the first comparison quickly, so that it is done as soon as the other node
                // has started, and no election has to wait for it.
                if witness.has_compared_with(&node) || witness.env.now() >= next_at {
                    tracing::debug!("cannot report to {node} what this node has on disk: {e}");
                    break;
                }
                witness.env.sleep(RETRY_EVERY).await;
            }
        });
        join_all(comparing).await;
        group.env.sleep_until(next_at).await;
    }
}

/// Notes what members acknowledge while this node leads, and saves what it remembers.
pub(crate) async fn keep(group: Group, network: Network, disk: Arc<dyn Disk>) {
    let witness = network.witness();
    let mut saved = witness.state().remembered.clone();
    loop {
        let save_at = group.env.now() + SAVE_EVERY;
        while group.env.now() < save_at {
            group.env.sleep(NOTE_EVERY).await;
            witness.note_acknowledged(&group);
        }
        let membership = group.raft.server_metrics().borrow_watched().membership_config.clone();
        witness
            .state()
            .remembered
            .retain(|raft_id, _| membership.membership().get_node(raft_id).is_some());
        let remembered = witness.state().remembered.clone();
        if remembered == saved || witness.store.is_full() {
            continue;
        }
        let disk = disk.clone();
        let content = remembered.clone();
        match group.env.blocking(move || witness_file::write(&*disk, &content)).await {
            Ok(()) => saved = remembered,
            // The store reports a disk that fails.
            Err(e) => tracing::info!("cannot save what the other log nodes have on disk: {e}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_no_crash_and_no_later_leader_can_take_away_counts_as_lost() {
        let disk_state = DiskState {
            promised: Promised { vote: Some((3, 7)), committed: None },
            last: Some(LogIndex(50)),
        };
        let lacks = |vote, committed: u64, matched: Option<u64>| {
            let promised = Promised { vote: Some(vote), committed: Some(LogIndex(committed)) };
            disk_state.lacks(&LogWitnessReply { promised, matched: matched.map(LogIndex) })
        };
        let entries = |up_to| Some(Forgotten::Entries { up_to: LogIndex(up_to) });
        assert_eq!(disk_state.lacks(&LogWitnessReply::default()), None, "nothing is remembered");
        assert_eq!(lacks((3, 7), 50, Some(50)), None);
        assert_eq!(lacks((2, 9), 51, None), entries(51), "a committed entry, under any leader");
        assert_eq!(
            lacks((3, 7), 40, Some(60)),
            entries(60),
            "acknowledged to the leader that it still follows"
        );
        assert_eq!(lacks((2, 9), 40, Some(60)), None, "a later leader has replaced these entries");
        assert_eq!(lacks((4, 1), 50, None), Some(Forgotten::Vote { term: 4 }));
        assert_eq!(
            lacks((3, 8), 50, None),
            Some(Forgotten::Vote { term: 3 }),
            "a term can have two leaders"
        );
    }
}
