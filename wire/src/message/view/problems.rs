//! Why views have stopped applying the log.

use crate::ids::LogIndex;
use serde::{Deserialize, Serialize};

/// Returns what keeps the views of a node from applying the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewProblems;

/// The problems of the views of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewProblemsReply {
    /// Each with the [number](super::Instance::number) of its view. Views without a problem are
    /// omitted.
    pub problems: Vec<(u64, ViewProblem)>,
}

/// Why a view applies no entries. If it still answers, it reports
/// [`Draining`](super::ViewState::Draining).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewProblem {
    /// The view cannot apply an entry, and serves the version before.
    CannotApply {
        /// The entry.
        index: LogIndex,
        /// What happens when it is applied.
        why: String,
    },
    /// The view's disk is full. The view continues by itself once there is free space.
    DiskFull,
    /// The view's files cannot be opened, read or written. The view tries again by itself.
    DiskFailed {
        /// The error.
        why: String,
    },
    /// The view's data comes from another log than the one that the log nodes have.
    OtherLog {
        /// How the two differ.
        why: String,
    },
    /// The view has applied entries that the log no longer has.
    Diverged {
        /// Where the two part.
        why: String,
    },
}

call!(ViewProblems -> ViewProblemsReply);
