//! What the log nodes and the views have reported: all that a [plan](super::plan) is made from.

use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::log::{LogProveReply, LogRecoverReply, Place};
use beam_wire::message::view::Served;

/// Every copy of the database.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The reply of each log node, or why there is none.
    pub nodes: Vec<(Name, Result<LogNodeState, String>)>,
    /// Whether the cluster has view nodes.
    pub has_views: bool,
    /// The views that have intact data. They were asked before the log nodes, so a working log has
    /// all their entries.
    pub views: Vec<ViewData>,
    /// The view nodes that do not respond.
    pub silent_views: Vec<Name>,
    /// Whether a view that has no place yet is about to have one: it opens, copies, or goes back.
    pub has_starting_views: bool,
}

/// A log node that responds.
#[derive(Clone, Debug)]
pub struct LogNodeState {
    pub datacenter: Name,
    pub reply: LogRecoverReply,
    /// The node's lineage, and the standing of each of [`Survey::views`] in its log.
    pub proof: LogProveReply,
}

/// What a view holds.
#[derive(Clone, Debug)]
pub struct ViewData {
    pub node: Name,
    pub serves: Vec<Served>,
    /// The last entry that the view has applied. The place has no format if an older release has
    /// applied the entry. Such a view cannot continue without its log.
    pub place: Place,
    /// The oldest index that the view can read.
    pub oldest: LogIndex,
    /// The index of the view's verdict checkpoint.
    pub checkpoint: LogIndex,
}

impl ViewData {
    /// Whether the view can read the version of an index.
    pub fn has(&self, index: LogIndex) -> bool {
        (self.oldest..=self.place.version.index).contains(&index)
    }
}
