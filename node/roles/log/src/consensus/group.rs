//! This node as a member of the Raft group: the leader, the members, and what is committed, as far
//! as this node knows.

use super::group_changes::GroupChanges;
use super::machine::Machine;
use super::options::LogOptions;
use super::raft_clock::RaftClock;
use super::timers::Timers;
use crate::local_reads::hold::Hold;
use crate::types::{LogId, LogNode, LogTypes};
use beam_wire::env::{Env, Watched};
use beam_wire::ids::Name;
use openraft::async_runtime::WatchReceiver;
use openraft::{Raft, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A member of the Raft group. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Group {
    pub env: Env,
    pub options: Arc<LogOptions>,
    pub raft: Raft<LogTypes, Machine>,
    pub clock: RaftClock,
    /// The heartbeat interval that fits the distances alone, without the extra time for queues on
    /// the links. `None` until [`super::tuning`] sets it, and always if the topology sets a timer.
    pub usual_heartbeat: Arc<Watched<Option<Duration>>>,
    /// The entries that this node, as a leader with local reads, must not release yet.
    pub hold: Arc<Hold>,
    /// See [`Group::committed`].
    pub committed: watch::Receiver<Option<LogId>>,
}

/// The leader, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    ThisNode,
    Other { id: u64, node: LogNode },
    Unknown,
}

impl Group {
    /// The Raft id of this node.
    pub fn id(&self) -> u64 {
        *self.raft.node_id()
    }

    /// The timers in force. They change while the node runs.
    pub fn timers(&self) -> Timers {
        self.clock.timers()
    }

    /// Signals when the vote, the leader or the members change.
    pub fn changes(&self) -> GroupChanges {
        GroupChanges::new(self.raft.server_metrics())
    }

    pub fn leader(&self) -> Leader {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let Some(id) = metrics.current_leader else { return Leader::Unknown };
        if id == metrics.id {
            return if metrics.state == ServerState::Leader {
                Leader::ThisNode
            } else {
                Leader::Unknown
            };
        }
        match metrics.membership_config.membership().get_node(&id) {
            Some(node) => Leader::Other { id, node: node.clone() },
            None => Leader::Unknown,
        }
    }

    pub fn is_leader(&self) -> bool {
        self.leader() == Leader::ThisNode
    }

    pub fn is_voter(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().any(|id| id == metrics.id)
    }

    /// The newest entry in this node's store that is known to be committed.
    pub fn committed(&self) -> Option<LogId> {
        *self.committed.borrow()
    }

    /// The names of all voters. Before the cluster is initialized, these are the log nodes of the
    /// topology that will be its first voters.
    pub fn voter_names(&self) -> Vec<Name> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: Vec<_> =
            membership.voter_ids().filter_map(|id| membership.get_node(&id)).collect();
        if voters.is_empty() {
            let layout = self.options.layout();
            return layout
                .log_nodes
                .iter()
                .filter(|n| layout.votes_at_first(n))
                .map(|n| n.node.clone())
                .collect();
        }
        voters.into_iter().map(|n| n.node.clone()).collect()
    }

    /// All voters except this node, by Raft id.
    pub fn other_voters(&self) -> BTreeMap<u64, LogNode> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters = membership.voter_ids().filter(|id| *id != metrics.id);
        voters.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect()
    }

    /// The match indexes of this leader: the newest index that each member is known to have.
    pub fn matched(&self) -> Vec<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .replication
            .iter()
            .flatten()
            .filter_map(|(_, matched)| Some(matched.as_ref()?.index))
            .collect()
    }

    /// The Raft ids of the members in witness datacenters.
    pub fn witnesses(&self) -> BTreeSet<u64> {
        let witnesses = self.options.layout().witnesses;
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.nodes();
        members
            .filter(|(_, node)| witnesses.contains(&node.datacenter))
            .map(|(id, _)| *id)
            .collect()
    }

    /// All other log nodes: members, and those of the topology.
    pub fn others(&self) -> BTreeSet<Name> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.nodes().map(|(_, node)| node);
        let planned = self.options.layout().log_nodes;
        let all = members.chain(&planned).map(|node| node.node.clone());
        all.filter(|node| *node != self.options.node).collect()
    }

    /// Runs until openraft ends, which ends the log role.
    pub async fn supervise(self) -> Result<(), String> {
        let mut metrics = self.raft.metrics();
        loop {
            if let Err(e) = &metrics.borrow_and_update().running_state {
                return Err(e.to_string());
            }
            metrics.changed().await.map_err(|_| "Raft has stopped".to_string())?;
        }
    }
}

/// Joins node names for a message, as in `a, b, c`.
pub(crate) fn names<'a>(nodes: impl IntoIterator<Item = &'a Name>) -> String {
    nodes.into_iter().map(Name::as_str).collect::<Vec<_>>().join(", ")
}
