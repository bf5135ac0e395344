//! Searches in spatial indexes.

use crate::{Range, TermId, Version};
use serde::{Deserialize, Serialize};

/// The windows of one search.
pub const WINDOWS_MAX: usize = 1024;
/// The boxes of one window.
pub const BOXES_MAX: usize = 32;

/// Searches the spatial index of the objects in a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSearchWindows {
    /// The version that is read.
    pub at: Version,
    /// A range that the view holds of all spaces.
    pub range: Range,
    /// The search.
    pub search: WindowSearch,
}

call!(ViewSearchWindows -> WindowReply);

/// A search among the objects of one predicate.
///
/// An index only proposes: it may return objects whose facts are deleted, later than the version,
/// or in any graph.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowSearch {
    /// The predicate.
    pub predicate: TermId,
    /// At most [`WINDOWS_MAX`] windows, each of which is searched by itself.
    pub windows: Vec<Window>,
    /// What is returned.
    pub wanted: WindowResult,
}

/// A part of a reference system. A window has the geometries whose boxes meet one of its own. A
/// view may propose more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// A hash of the reference system; 0 for longitudes and latitudes, and so for all geometries
    /// that have a place on the earth.
    pub system: u64,
    /// At most [`BOXES_MAX`] boxes: the bits of four floats, which are the least x and y, and the
    /// greatest.
    pub boxes: Vec<[u32; 4]>,
    /// Whether the window also has the objects without a box in its system: empty geometries, terms
    /// that are no geometries, and the geometries of other systems.
    pub has_boxless: bool,
}

/// What a search returns for each window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WindowResult {
    /// About how many objects the window has.
    Count,
    /// The objects of the window.
    Objects {
        /// The most objects of all windows together. A view lowers the limit to 2,097,152.
        limit: u64,
    },
}

/// A part of the answer to a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WindowReply {
    /// Some objects, by the positions of their windows. An object may be repeated. A reply without
    /// any shows that the view is computing.
    Objects(Vec<(u32, Vec<TermId>)>),
    /// A count for each window.
    Counts(Vec<u64>),
    /// The windows have more objects than the limit.
    TooMany,
    /// The index is not built yet, so the caller must scan.
    Unready,
}
