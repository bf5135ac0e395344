//! The progress of a copy. It is saved with the data, so that an interrupted copy resumes.

use super::intervals::Intervals;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Version};
use serde::{Deserialize, Serialize};

/// The state of an unfinished copy. Stores keep it in postcard, backups in JSON: the names of its fields are part of
/// that format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished {
    /// The version that is copied.
    pub at: Version,
    /// Versions that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    /// The ranges to copy, each from one view at a time.
    pub units: Vec<Unit>,
}

/// A range, and what is missing of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The range.
    pub served: Served,
    /// The keys that were not copied yet.
    pub missing: Intervals,
}
