//! What one entry has changed, for the change feed.

use super::LookupChunk;
use crate::{Fact, Range, TermId, Version};
use serde::{Deserialize, Serialize};

/// Returns a page of the facts that an entry has inserted, or deleted, in the order of their subjects. A fact that is live both before
/// and after the entry is neither. Fails with `TooOld` unless the view can read the version before the entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewChanges {
    /// The entry.
    pub at: Version,
    /// Only facts whose subjects are at these points.
    pub range: Range,
    /// Whether the inserted facts are wanted, or the deleted ones.
    pub inserted: bool,
    /// Only the facts of this named graph; none for all.
    pub graph: Option<TermId>,
    /// The first fact of the page.
    pub from: Option<Fact>,
    /// The most facts to return. With 0, the call only shows that the node knows it.
    pub limit: u32,
}

call!(ViewChanges -> LookupChunk);
