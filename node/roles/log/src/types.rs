//! The types that openraft is generic over, and the contents of an entry.

use super::runtime::Runtime;
use beam_wire::Timestamp;
use beam_wire::command::{Fence, Stamp};
use beam_wire::ids::{Epoch, LogIndex, Name, Origin};
use beam_wire::message::log::LeaderId;
use bytes::Bytes;
use openraft::alias;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

pub use beam_wire::message::log::{Entry as EntryContent, EpochStart};

openraft::declare_raft_types!(
    /// The types that openraft is generic over.
    pub LogTypes:
        D = LogCommand,
        // The index of the first entry with the same origin.
        R = LogIndex,
        NodeId = u64,
        Node = LogNode,
        AsyncRuntime = Runtime,
);

pub type LogId = alias::LogIdOf<LogTypes>;
pub type Vote = alias::VoteOf<LogTypes>;
pub type Entry = alias::EntryOf<LogTypes>;
pub type StoredMembership = alias::StoredMembershipOf<LogTypes>;
pub type Membership = openraft::Membership<u64, LogNode>;
pub type SnapshotMeta = alias::SnapshotMetaOf<LogTypes>;
pub type Snapshot = alias::SnapshotOf<LogTypes, SnapshotData>;
pub type IoFlushed = openraft::storage::IOFlushed<LogTypes>;
/// The receiver of a watch channel that wakes its waiters in the order in which they came.
pub type Watch<T> = alias::WatchReceiverOf<LogTypes, T>;
pub type WatchSender<T> = alias::WatchSenderOf<LogTypes, T>;

/// A command of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogCommand {
    /// A proposal. Of `body`, the log knows only the time and the mark in its stamp.
    Data { origin: Origin, body: Bytes },
    /// Truncates the log: every log node drops the entries below `before`, in whole segments.
    Discard { before: u64 },
    /// Replaces the set of drained datacenters: the leader stays out of them.
    Drain { datacenters: BTreeSet<Name> },
    /// Begins a new epoch, which has the same entries as the epoch before up to `kept`. The body is
    /// for readers: it informs the views.
    Begin { epoch: Epoch, kept: LogIndex, origin: Origin, body: Bytes },
}

impl fmt::Display for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Data { origin, body } => {
                write!(
                    f,
                    "{} bytes from {}/{:x}/{}",
                    body.len(),
                    origin.node,
                    origin.boot,
                    origin.sequence
                )
            }
            Self::Discard { before } => write!(f, "truncate before {before}"),
            Self::Drain { datacenters } => {
                let names: Vec<_> = datacenters.iter().map(Name::as_str).collect();
                write!(
                    f,
                    "drained: {}",
                    if names.is_empty() { "none".into() } else { names.join(", ") }
                )
            }
            Self::Begin { epoch, kept, .. } => {
                write!(f, "epoch {epoch} begins, entries up to {kept} are kept")
            }
        }
    }
}

/// What Raft's membership holds of a log node, in addition to its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogNode {
    pub node: Name,
    pub datacenter: Name,
}

impl fmt::Display for LogNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.node, self.datacenter)
    }
}

/// The state that the commands `Drain` and `Begin` have produced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Course {
    /// The datacenters that the leader stays out of.
    pub drained: BTreeSet<Name>,
    /// All epochs but the first, in order.
    pub epochs: Vec<EpochStart>,
}

/// All that a Raft snapshot carries in addition to its metadata (the truncation point and the
/// membership there): entries are never copied by snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotData {
    /// The epoch; none before the cluster is initialised.
    pub epoch: Option<Epoch>,
    /// The sender's current state, which may be newer than the snapshot. That does no harm, because
    /// applying those entries again changes nothing.
    pub course: Course,
}

/// The leader of an entry, as readers get it.
pub fn leader_of(id: LogId) -> LeaderId {
    LeaderId { term: id.leader_id.term, raft_id: id.leader_id.node_id }
}

/// The time in the stamp of an entry.
pub fn time_of(entry: &Entry) -> Option<Timestamp> {
    match &entry.payload {
        openraft::EntryPayload::Normal(LogCommand::Data { body, .. }) => Stamp::time_of(body),
        _ => None,
    }
}

/// Whether an entry is *marked*: its [`Fence`] says that the transaction may change the SHACL
/// shapes.
pub fn is_marked(entry: &Entry) -> bool {
    matches!(
        &entry.payload,
        openraft::EntryPayload::Normal(LogCommand::Data { body, .. })
            if Fence::of(body).is_marked
    )
}

/// What readers get for an entry: Raft's own entries and the log's own commands are skips.
pub fn content(entry: &Entry) -> EntryContent {
    match &entry.payload {
        openraft::EntryPayload::Normal(
            LogCommand::Data { origin, body } | LogCommand::Begin { origin, body, .. },
        ) => EntryContent::Data { origin: origin.clone(), body: body.clone() },
        openraft::EntryPayload::Normal(LogCommand::Discard { .. } | LogCommand::Drain { .. })
        | openraft::EntryPayload::Blank
        | openraft::EntryPayload::Membership(_) => EntryContent::Skip,
    }
}
