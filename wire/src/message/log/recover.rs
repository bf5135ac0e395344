//! Recovery from a lost quorum. It needs no leader.

use super::{Base, EpochStart, LogIdentity, LogStatusReply};
use crate::ids::{Epoch, LogIndex, Name};
use serde::{Deserialize, Serialize};

/// Returns what a log node can contribute to a recovery, and gives it its part in the recovery
/// plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecover {
    /// The node's part in the plan, if it has one. The node stores it durably before it answers,
    /// then restarts and executes it.
    pub order: Option<RecoverOrder>,
}

/// The part of one log node in a recovery plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverOrder {
    /// Identifies the plan.
    pub token: u64,
    /// The log node.
    pub node: Name,
    /// The end of its log when the plan was made. The node refuses if its log has changed since.
    pub seen: LogEnd,
    /// What the node does.
    pub part: RecoverPart,
}

/// What a log node does in a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoverPart {
    /// Start a new epoch with all entries that it has, as the only member. Readers of the old epoch
    /// continue without a proof up to the entry that the node knows to be committed.
    Refound {
        /// The new epoch.
        epoch: Epoch,
    },
    /// Archive its log, which belongs to a superseded epoch, and start with an empty one. The node
    /// first checks that the new epoch exists and continues its own.
    SetAside {
        /// The new epoch.
        epoch: Epoch,
        /// A log node of the new epoch.
        founder: Name,
    },
    /// As [`RecoverPart::Refound`], where other nodes know more entries to be committed.
    Continue {
        /// The new epoch.
        epoch: Epoch,
        /// The last entry that is known to be committed.
        committed: LogIndex,
    },
    /// Archive its log, if it has one, and start one that continues a version which only views
    /// have.
    Found {
        /// That version, and the new epoch.
        base: Base,
        /// The start of each epoch but the first, up to that of the version.
        epochs: Vec<EpochStart>,
        /// The log that the views have followed, if they know it.
        log: Option<LogIdentity>,
    },
}

/// The end of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The node's Raft id.
    pub raft_id: u64,
    /// The epoch; none until the cluster is initialized.
    pub epoch: Option<Epoch>,
    /// The term of the last entry.
    pub term: Option<u64>,
    /// The index of the last entry.
    pub last: Option<LogIndex>,
}

impl std::fmt::Display for LogEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let or_none = |value: Option<String>| value.unwrap_or_else(|| "none".into());
        let epoch = or_none(self.epoch.map(|epoch| epoch.to_string()));
        let last = or_none(self.last.map(|last| last.to_string()));
        let term = self.term.map(|term| format!(" of term {term}")).unwrap_or_default();
        write!(f, "of epoch {epoch}, ends at entry {last}{term}, Raft id {:x}", self.raft_id)
    }
}

/// What a log node can contribute to a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecoverReply {
    /// The status of the log node.
    pub status: LogStatusReply,
    /// The Raft ids of the voters, as it knows them. During a membership change there are two sets,
    /// and a decision needs a majority of each.
    pub voters: Vec<Vec<u64>>,
    /// If it is the leader: the time since a quorum last answered it, in milliseconds.
    pub majority_ms_ago: Option<u64>,
    /// The time since it last heard from a leader, in milliseconds.
    pub leader_ms_ago: Option<u64>,
    /// The plan of which it still has to execute its part.
    pub pending: Option<u64>,
}

impl LogRecoverReply {
    /// The end of its log.
    pub fn end(&self) -> LogEnd {
        let info = &self.status.info;
        LogEnd {
            raft_id: info.raft_id,
            epoch: info.epoch,
            term: self.status.last_term,
            last: info.last,
        }
    }
}

call!(LogRecover -> LogRecoverReply);
