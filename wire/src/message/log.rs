//! Calls that log nodes answer. Any log node answers all of them, and forwards appends to the
//! leader. The log never decodes the bodies of entries.
//!
//! This file has reading, appending and truncating. `log/status.rs` has what a node reports of
//! itself, `log/change.rs` membership changes, `log/place.rs` how a reader proves its place, and
//! `log/recover.rs` the recovery from a lost quorum.

mod change;
mod contact;
mod place;
mod recover;
mod status;
mod time;
mod witness;

pub use change::*;
pub use contact::*;
pub use place::*;
pub use recover::*;
pub use status::*;
pub use time::*;
pub use witness::*;

use super::{Call, Kind};
use crate::ids::{Epoch, LogIndex, Origin, Version};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use beam_model::BODY_BYTES_MAX;

/// Opens a stream of appends. Items are batches of proposals; replies are their indexes, in order.
/// An acknowledged proposal is durable on a quorum. Delivery is at least once: when the call fails,
/// a proposal without an index may still be committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogAppend {
    /// Reject the call if the cluster is in another epoch.
    pub epoch: Option<Epoch>,
    /// Set when a log node forwards the call: the receiver must be the leader, and does not forward
    /// again.
    pub forwarded: bool,
}

/// A batch of proposals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposals {
    /// Appended in this order; together below the frame limit.
    pub proposals: Vec<Proposal>,
}

/// A proposed entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Assigned by the first log node that receives the proposal.
    pub origin: Option<Origin>,
    /// At most [`BODY_BYTES_MAX`] bytes.
    pub body: Bytes,
}

/// The indexes of committed proposals: the oldest ones of the stream that were not acknowledged
/// yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The epoch of these indexes.
    pub epoch: Epoch,
    /// One per proposal, in the order in which they were sent.
    pub indexes: Vec<LogIndex>,
}

/// As [`LogAppend`], for a caller that acknowledges writes before their verdicts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogAppendMarked {
    /// The call.
    pub append: LogAppend,
}

/// As [`Appended`], with what the log knows of [fences](crate::command::Fence).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendedMarked {
    /// The indexes.
    pub appended: Appended,
    /// No entry after this one and up to those indexes is marked.
    pub newest_mark: LogIndex,
}

call!(LogAppendMarked, items Proposals -> AppendedMarked);

/// Reads committed entries, starting at an index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRead {
    /// Reject the call if the cluster is in another epoch.
    pub epoch: Option<Epoch>,
    /// The first index to read.
    pub from: LogIndex,
    /// At the end of the log, wait for new entries instead of ending the call.
    pub follow: bool,
}

/// Consecutive entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entries {
    /// The epoch of the log.
    pub epoch: Epoch,
    /// The newest index known to be committed: the reader computes its lag from it.
    pub committed: LogIndex,
    /// The index of the first entry below.
    pub first: LogIndex,
    /// Contiguous from `first` on. Empty if the reply only reports `committed`.
    pub entries: Vec<Entry>,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// An entry of Raft, or of the log itself, which has an index and no data.
    Skip,
    /// A proposal.
    Data {
        /// Identifies the proposal.
        origin: Origin,
        /// The proposed bytes.
        body: Bytes,
    },
}

/// Returns the newest index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogTail {
    /// True: a linearizable read index, which covers everything acknowledged before the call and
    /// costs a round trip to a quorum. False: what this node knows to be committed.
    pub linearizable: bool,
    /// Set when a log node forwards the call: the receiver must be the leader, and does not forward
    /// again.
    pub forwarded: bool,
}

call!(LogTail -> Version);

/// Truncates the log: deletes all entries below an index on every log node, in whole segments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDiscard {
    /// The epoch of `before`.
    pub epoch: Epoch,
    /// The lowest index to keep.
    pub before: LogIndex,
    /// Set when a log node forwards the call: the receiver must be the leader, and does not forward
    /// again.
    pub forwarded: bool,
}

impl Call for LogDiscard {
    const KIND: Kind = Kind::LogDiscard;
    type Item = ();
    /// The index of the entry that records the truncation.
    type Reply = Version;
}

/// Makes a log node end its newest segment, and overwrite its journal. Returns the index at which
/// the next segment begins: a truncation there removes every earlier entry from the node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSeal;

call!(LogSeal -> LogIndex);

/// Makes a log node read some of its entries, as it would to send them. Returns the index at which
/// to continue. Fails if the node meets damage, which it then reports in its status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogScan {
    /// The first index to read, unless it is truncated.
    pub from: LogIndex,
    /// The last index to read, which is committed.
    pub to: LogIndex,
}

call!(LogScan -> LogIndex);
