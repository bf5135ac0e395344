//! The views of a node: which there are, and how an operator adds and removes one while the data is
//! repartitioned.

use super::{Served, ViewStatusReply};
use crate::ids::LogIndex;
use serde::{Deserialize, Serialize};

/// Returns the settings that the log defines for all views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewRules;

/// The settings that the log defines, as far as the view has read it.
///
/// A free spare answers with the index 0 and no format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewRulesReply {
    /// The view has read the log up to this index.
    pub at: LogIndex,
    /// The command format in force; none before the genesis entry.
    pub format: Option<u16>,
}

call!(ViewRules -> ViewRulesReply);

/// Returns all views of a node: two while the data is repartitioned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewInstances {
    /// Keep the call open, and send the reply again whenever it changes, as [`super::ViewStatus`]
    /// does.
    pub watch: bool,
}

/// The views of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewInstancesReply {
    /// By number.
    pub instances: Vec<Instance>,
    /// The ranges that the node's `topology.toml` assigns to it.
    pub topology: Vec<Served>,
    /// Free bytes on the disk of the views, if known; none in replies to watchers.
    pub free_bytes: Option<u64>,
}

/// One of the views of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The number of the view on this node.
    pub number: u64,
    /// The status of the view.
    pub status: ViewStatusReply,
    /// While it copies data from another replica and then counts it: records processed so far. None
    /// otherwise.
    pub copied: Option<u64>,
    /// The size of the view on disk in bytes, if known; none in replies to watchers.
    pub disk_bytes: Option<u64>,
}

call!(ViewInstances -> ViewInstancesReply);

/// Adds a view with these ranges to a node, beside the views that it has. The new view copies its
/// data from other replicas. The assignment is stored and survives restarts. If the node already
/// has this view, nothing changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewHold {
    /// Ranges that do not overlap within a space, at most [`RANGES_MAX`].
    pub serves: Vec<Served>,
}

/// The maximum number of ranges of one view.
pub const RANGES_MAX: usize = 4096;

call!(ViewHold -> ViewInstancesReply);

/// Removes the view that holds exactly these ranges: it drains, then its data is deleted. Refused
/// unless another view of the node is serving.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewDrop {
    /// The ranges of the view. They identify the view, so that a view which has replaced it
    /// meanwhile is not removed.
    pub serves: Vec<Served>,
}

call!(ViewDrop -> ViewInstancesReply);
