//! What log nodes remember of one another, so that a node notices when its disk has gone back in
//! time.

use crate::ids::LogIndex;
use serde::{Deserialize, Serialize};

/// Reports what the calling log node has on disk, and returns the most that it is known to have
/// had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogWitness {
    /// The Raft id of the caller.
    pub raft_id: u64,
    /// What it has on disk.
    pub promised: Promised,
}

/// What a log node must never forget. Under one Raft id, neither field ever falls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promised {
    /// The node's newest vote: the term, and the Raft id that it voted for.
    pub vote: Option<(u64, u64)>,
    /// The newest committed entry on its disk.
    pub committed: Option<LogIndex>,
}

/// What the answering node knows of the caller's Raft id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogWitnessReply {
    /// The most that the caller has reported or acknowledged.
    pub promised: Promised,
    /// If the answering node leads under that vote: the newest entry that the caller has
    /// acknowledged, committed or not.
    pub matched: Option<LogIndex>,
}

call!(LogWitness -> LogWitnessReply);
