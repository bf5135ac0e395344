//! What a log node reports of itself.

use crate::ids::{Epoch, LogIndex, Name};
use crate::{Complaint, Problem, previous_release};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Returns the state of a log node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogInfo;

/// The state of a log node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogInfoReply {
    /// The node that answers.
    pub node: Name,
    /// The Raft id of the node. A node with an empty disk draws a new one, so that a node that lost
    /// its data never votes under its old id.
    pub raft_id: u64,
    /// The epoch; none until the cluster is initialised.
    pub epoch: Option<Epoch>,
    /// The lowest index that can be read.
    pub first: LogIndex,
    /// The highest index on this node, committed or not; none when the log is empty.
    pub last: Option<LogIndex>,
    /// The highest index known to be committed; none before the first.
    pub committed: Option<LogIndex>,
    /// The size of all segments on disk, in bytes.
    pub bytes: u64,
    /// The Raft term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<Name>,
    /// All members, by node name. Empty until the cluster is initialized.
    pub members: Vec<Member>,
}

/// A member of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SentMember", into = "SentMember")]
pub struct Member {
    /// The node.
    pub node: Name,
    /// The datacenter of the member.
    pub datacenter: Name,
    /// The Raft id of the member.
    pub raft_id: u64,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// The highest index that is replicated to it. Only the leader reports this.
    pub matched: Option<LogIndex>,
    /// Only the leader reports this, and only together with `matched`.
    pub lag: Option<Lag>,
}

/// The committed entries that a member lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// The size of these entries, which is estimated for older entries.
    pub bytes: u64,
    /// The time since the oldest of them was committed.
    pub age: Duration,
}

/// A [`Member`] on the wire.
type SentMember = (Name, Name, u64, bool, Replicated);

/// The first two variants are encoded as the `Option` that 0.3.0 has in this place.
#[derive(Serialize, Deserialize)]
enum Replicated {
    Unknown,
    UpTo(LogIndex),
    WithLag(LogIndex, Lag),
}

impl From<Member> for SentMember {
    fn from(Member { node, datacenter, raft_id, voter, matched, lag }: Member) -> SentMember {
        let replicated = match (matched, lag) {
            (None, _) => Replicated::Unknown,
            (Some(index), Some(lag)) if !previous_release::is_reader() => {
                Replicated::WithLag(index, lag)
            }
            (Some(index), _) => Replicated::UpTo(index),
        };
        (node, datacenter, raft_id, voter, replicated)
    }
}

impl From<SentMember> for Member {
    fn from((node, datacenter, raft_id, voter, replicated): SentMember) -> Member {
        let (matched, lag) = match replicated {
            Replicated::Unknown => (None, None),
            Replicated::UpTo(index) => (Some(index), None),
            Replicated::WithLag(index, lag) => (Some(index), Some(lag)),
        };
        Member { node, datacenter, raft_id, voter, matched, lag }
    }
}

impl LogInfoReply {
    /// Whether the node takes itself for the leader.
    pub fn leads(&self) -> bool {
        self.leader.as_ref() == Some(&self.node)
    }
}

call!(LogInfo -> LogInfoReply);

/// Returns the state of a log node with what an operator needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStatus;

/// The state of a log node, for operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStatusReply {
    /// The state of the log.
    pub info: LogInfoReply,
    /// The Raft term of its last entry.
    pub last_term: Option<u64>,
    /// The start of each epoch but the first, in order.
    pub epochs: Vec<EpochStart>,
    /// The drained datacenters: the leader does not run there.
    pub drained: Vec<Name>,
    /// Free bytes on its disk, if the operating system reports them.
    pub free_bytes: Option<u64>,
    /// Whether the disk is too full to accept entries.
    pub full: bool,
    /// The interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u32,
    /// The leader lease, in milliseconds: followers that heard the leader reject other candidates
    /// for this long.
    pub lease_ms: u32,
    /// The round trips to the log nodes that it is connected to.
    pub round_trips: Vec<RoundTrip>,
    /// What is wrong with the node.
    pub warnings: Vec<Complaint>,
}

impl LogStatusReply {
    /// The warning about a problem, if the node has it.
    pub fn warning(&self, problem: &Problem) -> Option<&Complaint> {
        self.warnings.iter().find(|warning| warning.is(problem))
    }

    /// Whether the node warns of this problem.
    pub fn has(&self, problem: &Problem) -> bool {
        self.warning(problem).is_some()
    }

    /// Whether the node has found damage in its log, whether or not it still votes.
    pub fn is_damaged(&self) -> bool {
        self.has(&Problem::DamagedLog) || self.has(&Problem::DamagedSegment)
    }
}

/// The start of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: Epoch,
    /// Up to this index, both epochs have the same entries. A recovery also keeps the entries of
    /// its log node that follow, but the previous epoch may have committed others in their place.
    pub kept: LogIndex,
}

/// Up to which index the epoch `of` has the same entries as the newest epoch: `u64::MAX` for the
/// newest epoch itself, none for an epoch that is not part of this log's history. `epochs` are all
/// but the first, in order.
pub fn shared_up_to(epochs: &[EpochStart], of: Epoch) -> Option<LogIndex> {
    let first = Epoch(1);
    let known = of == first || epochs.iter().any(|start| start.epoch == of);
    let later = epochs.iter().filter(|start| start.epoch > of).map(|start| start.kept).min();
    known.then(|| later.unwrap_or(LogIndex(u64::MAX)))
}

/// The round trip to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The other node.
    pub node: Name,
    /// The smoothed round trip in microseconds.
    pub micros: u32,
}

call!(LogStatus -> LogStatusReply);
