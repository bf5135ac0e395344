//! Changes of the log's members, of its leader, and of the drained datacenters.

use super::Member;
use crate::ids::{Epoch, LogIndex, Name, Version};
use serde::{Deserialize, Serialize};

/// Plans a change, or applies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogChange {
    /// Reject the call if the cluster is in another epoch.
    pub epoch: Option<Epoch>,
    /// The change.
    pub change: Change,
    /// Apply the change. None for a dry run, which returns only the plan.
    pub apply: Option<Apply>,
    /// Set when a log node forwards the call: the receiver must be the leader, and does not forward
    /// again.
    pub forwarded: bool,
}

/// A change that is possible while the log runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a node as a learner.
    Add {
        /// The node. It must be running, with a log that is empty or of this cluster and epoch.
        node: Name,
        /// The datacenter of the node, as in its certificate.
        datacenter: Name,
    },
    /// Promotes learners to voters, all at once.
    Promote {
        /// The nodes.
        nodes: Vec<Name>,
    },
    /// Removes members, all at once.
    Remove {
        /// The members.
        members: Vec<MemberName>,
    },
    /// Replaces the old Raft id of a node that lost its disk by its new one: the node joins as a
    /// learner, and takes over when it has caught up.
    Replace {
        /// The node.
        node: Name,
    },
    /// Transfers leadership to a node.
    Lead {
        /// The node.
        node: Name,
    },
    /// Keeps the leader out of a datacenter until [`Change::Return`].
    Drain {
        /// The datacenter.
        datacenter: Name,
    },
    /// Allows the leader in a drained datacenter again.
    Return {
        /// The datacenter.
        datacenter: Name,
    },
}

/// A member. A node that lost its disk may be listed twice, under two Raft ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberName {
    /// The node.
    pub node: Name,
    /// The Raft id of the member; none for all ids of the node.
    pub raft_id: Option<u64>,
}

/// The confirmation of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apply {
    /// [`Plan::at`] of the confirmed plan. If the members have changed since, nothing is applied.
    pub seen: LogIndex,
    /// Apply the change despite [`Plan::refused`].
    pub force: bool,
}

/// The plan of a change, and whether it is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogChangeReply {
    /// The plan as of now: of a change in several steps, the remaining ones.
    pub plan: Plan,
    /// The version at which the change was complete. None for a dry run, and while the change waits
    /// ([`Plan::waits`]): then call again.
    pub done: Option<Version>,
}

/// What a change does. Strings are sentences for operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The index of the newest membership change.
    pub at: LogIndex,
    /// The current members.
    pub before: Vec<Member>,
    /// The members after the change.
    pub after: Vec<Member>,
    /// The drained datacenters after the change.
    pub drained: Vec<Name>,
    /// The leader after the change, if the change determines it.
    pub leader: Option<Name>,
    /// The cluster already is as requested.
    pub nothing_to_do: bool,
    /// What happens, and which failures the log tolerates afterwards.
    pub notes: Vec<String>,
    /// Risks that do not block the change.
    pub warnings: Vec<String>,
    /// What the change waits for, and its progress. It needs no action.
    pub waits: Option<String>,
    /// Why the change is refused unless [`Apply::force`] is set.
    pub refused: Option<String>,
    /// Why the change is impossible.
    pub impossible: Option<crate::Complaint>,
}

call!(LogChange -> LogChangeReply);
