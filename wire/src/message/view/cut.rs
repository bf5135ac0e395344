//! How a new view gets files from views that hold other ranges.

use super::{FileHashes, Served};
use crate::database::DatabaseId;
use crate::ids::{LogIndex, Version};
use crate::settings::IndexDefinition;
use crate::term::TermId;
use serde::{Deserialize, Serialize};

/// Makes a view write a *cut*: segments with some of its ranges of all databases, as of one
/// version.
///
/// The call does not end by itself. For as long as it lasts, the view keeps the files, and
/// [`ViewBlock`](super::ViewBlock) returns their blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewCut {
    /// Exactly the ranges of the view that is asked, ascending.
    pub serves: Vec<Served>,
    /// The layout of the caller's disk. A view with another one refuses.
    pub layout: u16,
    /// The version.
    pub at: Version,
    /// The ranges of the cut. The view must hold them.
    pub wanted: Vec<Served>,
    /// All ranges of the caller. They decide which terms the cut pins.
    pub receiver: Vec<Served>,
}

/// A reply to [`ViewCut`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CutChunk {
    /// The view has written so many blocks. It reports that every second.
    Working(u64),
    /// A segment of the cut.
    Segment(FileHashes),
    /// The last reply. The segments since the last other database are those of `default`.
    End(CutSummary),
    /// The segments since the last such reply are those of this database.
    Database(DatabaseId, CutSummary),
}

/// What a receiver must know of one database of a cut, beside its segments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutSummary {
    /// Versions of facts that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    /// The pairs of an object and a predicate whose facts are missing in the object space.
    pub frequent: Vec<[TermId; 2]>,
    /// The indexes that the view has.
    pub indexes: Vec<IndexDefinition>,
}

call!(ViewCut -> CutChunk);
