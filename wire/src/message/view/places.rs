//! Where the views of a node stand in the log: for recoveries, and for log nodes that must not
//! begin a new log beside old data.

use super::ViewStatusReply;
use crate::message::log::Place;
use serde::{Deserialize, Serialize};

/// Returns the place of each view of a node, one reply for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewPlaces;

/// Where a view stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewPlace {
    /// The status of the view.
    pub status: ViewStatusReply,
    /// The last entry that it has applied; none unless it has intact data.
    pub place: Option<Place>,
    /// Whether it goes back to an earlier version after a recovery.
    pub rollback: Rollback,
}

/// How far a view is with going back to an earlier version. Of the views of one range, only one
/// does so: the others copy from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rollback {
    /// The view need not go back, or cannot.
    #[default]
    No,
    /// The view could go back, and waits for its turn.
    Able,
    /// The view is going back, and does not serve yet.
    Begun,
}

call!(ViewPlaces -> ViewPlace);
