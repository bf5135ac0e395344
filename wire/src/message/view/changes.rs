//! What has changed between two versions: for the change feed, the history and reverts.

use crate::{Fact, LogIndex, Range, TermId, Timestamp, Version};
use serde::{Deserialize, Serialize};

/// Some facts, and the entries that may have changed them. A call with it fails with `TooOld`
/// unless the view can read the version `after`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The version before the first entry.
    pub after: LogIndex,
    /// The last entry.
    pub at: Version,
    /// Only facts whose subjects are at these points.
    pub range: Range,
    /// Only facts of these graphs.
    pub graphs: GraphChoice,
    /// Only facts with these subjects, which ascend strictly; none for all. At most
    /// [`KEYS_MAX`](super::KEYS_MAX).
    pub subjects: Option<Vec<TermId>>,
}

/// Some graphs. The default graph has the id [`TermId::DEFAULT_GRAPH`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GraphChoice {
    /// All graphs.
    All,
    /// One graph.
    Only(TermId),
    /// All but one.
    Except(TermId),
}

impl GraphChoice {
    /// Whether a graph is among them.
    pub fn contains(&self, graph: &TermId) -> bool {
        match self {
            GraphChoice::All => true,
            GraphChoice::Only(only) => only == graph,
            GraphChoice::Except(other) => other != graph,
        }
    }
}

/// Returns a page of the facts that only one of the two versions of a span has, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewDifference {
    /// The versions and the facts.
    pub span: Span,
    /// True for inserted facts only, false for deleted ones; none for both.
    pub inserted: Option<bool>,
    /// The first fact of the page.
    pub from: Option<Fact>,
    /// The most facts to return. With 0, the call only shows that the node knows it.
    pub limit: u32,
}

/// A fact that only one of two versions has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Changed {
    /// The fact.
    pub fact: Fact,
    /// Whether the later version has it.
    pub inserted: bool,
    /// The last entry between them that has changed it.
    pub by: LogIndex,
}

/// A part of a page of a difference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferenceChunk {
    /// In ascending order.
    pub changes: Vec<Changed>,
    /// In the last chunk of a full page: the first fact of the next one.
    pub next: Option<Fact>,
}

call!(ViewDifference -> DifferenceChunk);

/// Counts the facts that each entry of a span has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewEffects {
    /// The entries and the facts.
    pub span: Span,
    /// Only so many of the newest entries that have changed any. At most
    /// [`KEYS_MAX`](super::KEYS_MAX).
    pub limit: u32,
}

/// What one entry has changed. A fact that is live both before and after it does not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryEffect {
    /// The entry.
    pub index: LogIndex,
    /// The time of the last [`Mark`] at or before it.
    pub marked: Option<Timestamp>,
    /// The number of inserted facts.
    pub inserted: u64,
    /// The number of deleted facts.
    pub deleted: u64,
}

/// What entries have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effects {
    /// Oldest first.
    pub effects: Vec<EntryEffect>,
}

call!(ViewEffects -> Effects);

/// The first entry that was stamped in some second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The entry.
    pub index: LogIndex,
    /// The time in its stamp.
    pub time: Timestamp,
}

/// A place among the marks of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MarkKey {
    /// An entry.
    Index(LogIndex),
    /// A time.
    Time(Timestamp),
    /// So many milliseconds before the newest mark.
    AgeMs(u64),
}

/// Returns the marks on both sides of a place. Any view knows them, for as long as its history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewMarks {
    /// Marks after this version do not count.
    pub at: Version,
    /// The place.
    pub key: MarkKey,
}

/// The marks on both sides of a place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// The last one at or before it.
    pub before: Option<Mark>,
    /// The first one after it.
    pub after: Option<Mark>,
}

call!(ViewMarks -> Marks);
