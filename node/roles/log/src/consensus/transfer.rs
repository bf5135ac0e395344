//! Leadership transfer: the leader hands over to a chosen voter, without waiting for an election
//! timeout.
//!
//! A leader that hands over accepts no more proposals, and its target leads only once it is
//! elected, two round trips later. Meanwhile all nodes that know of the transfer already forward
//! their proposals to the target, which queues them until it leads.

use super::group::{Group, Leader};
use super::group_changes::GroupChanges;
use crate::types::{LogNode, Vote};
use beam_wire::error::{CallError, Code};
use openraft::async_runtime::WatchReceiver;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long proposals go to the target of a transfer that does not lead yet. A transfer takes a few
/// round trips.
const TRANSFER_WITHIN: Duration = Duration::from_secs(1);
/// How long the old leader waits for the new one before the transfer counts as failed.
const NEW_LEADER_WITHIN: Duration = Duration::from_secs(3);

/// The voter to which leadership is being transferred.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TransferTarget {
    id: u64,
    node: LogNode,
    /// The leader that hands over, as far as it is known.
    from: Option<u64>,
    /// The vote under which that leader leads.
    vote: Vote,
    /// True if the old leader hands over by itself, and so still answers the proposals that it has
    /// accepted. False in a fail-over.
    is_handover: bool,
    /// The transfer has failed if the target does not lead by this time.
    until: Instant,
}

/// The newest transfer that this node knows of.
pub(crate) struct Transfers {
    group: Group,
    /// Only the task that forwards appends may wait on this channel: tokio wakes several waiters in
    /// random order, which simulations could not reproduce.
    newest: watch::Sender<Option<TransferTarget>>,
}

impl Transfers {
    pub fn new(group: Group) -> Self {
        Self { group, newest: watch::Sender::new(None) }
    }

    /// Records that the leader is handing over to the voter `id`.
    pub fn begin(&self, id: u64) {
        self.set_target(id, true);
    }

    /// Records that the voters have agreed on the voter `id` as the successor of a silent leader.
    pub fn replace_leader(&self, id: u64) {
        self.set_target(id, false);
    }

    fn set_target(&self, id: u64, is_handover: bool) {
        let target = {
            let metrics = self.group.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let node = metrics.membership_config.membership().get_node(&id).cloned();
            let until = self.group.env.now() + TRANSFER_WITHIN;
            node.map(|node| TransferTarget {
                id,
                node,
                from: metrics.current_leader,
                vote: metrics.vote,
                is_handover,
                until,
            })
        };
        self.newest.send_replace(target);
    }

    /// Transfers leadership to a voter, and waits until this node no longer leads.
    pub async fn transfer(&self, to: u64) -> Result<(), CallError> {
        let raft = &self.group.raft;
        let mut changes = self.group.changes();
        let (me, name) = {
            let metrics = changes.current();
            let node = metrics.membership_config.membership().get_node(&to);
            (metrics.id, node.map_or(format!("{to:x}"), |node| node.to_string()))
        };
        tracing::info!("transferring leadership to {name}");
        // Writes would otherwise wait until the promises of the voters have ended.
        let _pause = self.group.hold.pause().await;
        self.begin(to);
        let stopped =
            |e| CallError::elsewhere(Code::Unavailable, format!("this log node has stopped: {e}"));
        raft.trigger().transfer_leader(to).await.map_err(stopped)?;
        let replaced = async {
            while changes.current().current_leader == Some(me) {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        match self.group.env.timeout(NEW_LEADER_WITHIN, replaced).await {
            Ok(()) => Ok(()),
            Err(_) => {
                let message =
                    format!("leadership transfer to {name} timed out after {NEW_LEADER_WITHIN:?}");
                Err(CallError::later(Code::Unavailable, 500, message))
            }
        }
    }

    /// The target of the transfer that is under way.
    fn target(&self) -> Option<TransferTarget> {
        let target = self.newest.borrow().clone()?;
        let leader = self.group.raft.server_metrics().borrow_watched().current_leader;
        let under_way = leader.is_none() || leader == target.from || leader == Some(target.id);
        (under_way && self.group.env.now() < target.until).then_some(target)
    }

    /// Whether the leader of this vote has begun to hand over.
    pub fn has_begun(&self, vote: &Vote) -> bool {
        self.newest.borrow().as_ref().is_some_and(|target| target.vote == *vote)
    }

    /// Whether the leader of this vote has itself chosen the next one, and was not replaced for its
    /// silence.
    pub fn has_handed_over(&self, vote: &Vote) -> bool {
        self.newest
            .borrow()
            .as_ref()
            .is_some_and(|target| target.vote == *vote && target.is_handover)
    }

    /// Whether this node knows which voter is about to lead.
    pub fn is_under_way(&self) -> bool {
        self.target().is_some()
    }

    /// Whether the leader of this vote has tried to hand over, and failed. openraft then accepts no
    /// more proposals under that vote: the others must elect a leader, which they do only when they
    /// hear none.
    pub fn has_failed(&self, vote: &Vote) -> bool {
        let newest = self.newest.borrow();
        newest
            .as_ref()
            .is_some_and(|target| target.vote == *vote && self.group.env.now() >= target.until)
    }

    /// Whether a leader is handing over, and still answers the proposals that it has accepted.
    pub fn old_leader_answers(&self) -> bool {
        self.target().is_some_and(|target| target.is_handover)
    }

    /// Whether this node is about to lead, so that forwarded proposals can wait here.
    pub fn is_to_this_node(&self) -> bool {
        self.target().is_some_and(|target| target.id == self.group.id())
    }

    /// Where proposals go: the leader, or the node that is about to lead.
    pub fn proposals_go_to(&self) -> Leader {
        match (self.target(), self.group.leader()) {
            (Some(target), leader) if target.id == self.group.id() => {
                if leader == Leader::ThisNode { leader } else { Leader::Unknown }
            }
            (Some(target), _) => Leader::Other { id: target.id, node: target.node },
            (None, leader) => leader,
        }
    }

    /// Signals when [`Transfers::proposals_go_to`] may have changed.
    pub fn changes(&self) -> LeaderChanges<'_> {
        LeaderChanges {
            transfers: self,
            group: self.group.changes(),
            newest: self.newest.subscribe(),
        }
    }
}

/// A subscription to changes of the leader, and to the beginning and the failure of transfers.
pub(crate) struct LeaderChanges<'a> {
    transfers: &'a Transfers,
    group: GroupChanges,
    newest: watch::Receiver<Option<TransferTarget>>,
}

impl LeaderChanges<'_> {
    /// Marks the current state as seen, so that `changed` waits for a later change.
    pub fn mark_seen(&mut self) {
        self.group.current();
        self.newest.mark_unchanged();
    }

    /// Waits for a change. False when openraft has ended.
    pub async fn changed(&mut self) -> bool {
        let until = self.transfers.target().map(|target| target.until);
        let failed = async {
            match until {
                Some(until) => self.transfers.group.env.sleep_until(until).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! { biased;
            changed = self.group.changed() => changed.is_ok(),
            changed = self.newest.changed() => changed.is_ok(),
            () = failed => true,
        }
    }
}
