//! Nodes that are told to stop at the same time take turns, so that the cluster keeps its quorum
//! and its replicas.

use super::view::Served;
use serde::{Deserialize, Serialize};

/// Returns whether other nodes may stop in reliance on this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTurn;

/// The reply to [`NodeTurn`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// The node is about to stop, or has not been ready for long enough.
    Unreliable,
    /// The node is ready, and has views of these ranges. It will ask the others before it stops.
    Stays(Vec<Served>),
}

call!(NodeTurn -> Standing);
