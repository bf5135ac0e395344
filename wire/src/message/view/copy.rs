//! How a new replica copies data from another view.

use crate::ids::{Epoch, LogIndex, Version};
use crate::space::{Range, Space};
use crate::term::TermId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Copies what a view holds of one space, as of one version: for a replica that starts without
/// data. The source waits until it has applied that version, and keeps it readable for a while
/// after each chunk and each call, even if `wanted` is empty. Key intervals arrive in no guaranteed
/// order, because the caller joins a scan that may already be running for others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewCopy {
    /// The version to copy.
    pub at: Version,
    /// Facts of this space, or the term dictionary.
    pub space: Space,
    /// Copy only what lies at these points. The view must hold all of them.
    pub range: Range,
    /// Copy only keys in these intervals: ascending, disjoint, at most [`INTERVALS_MAX`].
    pub wanted: Vec<KeyInterval>,
}

/// The maximum number of intervals in one [`ViewCopy`].
pub const INTERVALS_MAX: usize = 4096;

/// The keys from `from` (inclusive) to `to` (exclusive), as bytes. The key of a fact is the
/// concatenation of its term ids: subject, predicate, object in the subject space, and object,
/// predicate, subject in the object space; then its graph, unless that is the default graph. The
/// key of a term is its id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyInterval {
    /// The lowest key.
    pub from: Bytes,
    /// The first key after the interval; none if it is unbounded.
    pub to: Option<Bytes>,
}

/// A part of a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyChunk {
    /// Versions of facts that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    /// With this chunk, all keys of this interval were sent. None while more of them follow.
    pub done: Option<KeyInterval>,
    /// By ascending key.
    pub facts: Vec<CopiedFact>,
    /// By ascending id.
    pub terms: Vec<CopiedTerm>,
}

/// One version of a fact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedFact {
    /// The number of leading bytes that its key shares with the previous key of the chunk.
    pub shared: u8,
    /// The remaining bytes of its key.
    pub rest: Bytes,
    /// The index that inserted it.
    pub inserted: LogIndex,
    /// The index that deleted it; none if it is live.
    pub deleted: Option<LogIndex>,
}

/// An entry of the term dictionary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedTerm {
    /// The id of the term.
    pub id: TermId,
    /// The term, encoded with postcard.
    pub text: Bytes,
}

call!(ViewCopy -> CopyChunk);

/// Returns the newest verdict checkpoint of a view: everything that verdicts depend on, as of one
/// index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewCheckpoint {
    /// The epoch that the caller knows, if any.
    pub epoch: Option<Epoch>,
}

/// A part of a verdict checkpoint, in the format in which views store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointChunk {
    /// The version of the checkpoint, the same in all chunks.
    pub at: Version,
    /// Keys and values.
    pub pieces: Vec<(Bytes, Bytes)>,
}

call!(ViewCheckpoint -> CheckpointChunk);

/// Makes the views of a node write a verdict checkpoint of their newest version, so that a backup
/// needs no log entries before it. The reply comes when they have, or after five seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSave;

call!(ViewSave -> ());
