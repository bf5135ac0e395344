//! Why a view cannot apply an entry.

use crate::verdicts::{JudgeError, UnknownFormat};
use beam_store::StorageError;
use beam_wire::{Epoch, LogIndex, Name};

/// Why a view cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The view's disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log uses a command format that this program cannot read.
    #[error(transparent)]
    UnknownFormat(#[from] UnknownFormat),
    /// An entry cannot be judged, for another reason than these two.
    #[error(transparent)]
    Judge(JudgeError),
    /// Applying has met a bug.
    #[error("applying it panicked: {0}")]
    Panicked(String),
    /// The process has ended while it applied.
    #[error("the process was aborted or killed while it applied ({times} in a row)")]
    Crashed {
        /// How often.
        times: u64,
    },
    /// The view has applied entries that are not in the log any more.
    #[error(
        "this view has applied entries up to {applied} of epoch {ours}, but epoch {found} began \
         after entry {kept}: the cluster was recovered or restored without the later entries"
    )]
    LeftBehind {
        /// The view's epoch.
        ours: Epoch,
        /// The epoch that replaced it.
        found: Epoch,
        /// The last entry that both epochs have.
        kept: LogIndex,
        /// The newest entry that the view has applied, if only in part.
        applied: LogIndex,
    },
    /// The view reads the log of another cluster.
    #[error(
        "the log belongs to cluster {found}, and this node to cluster {ours}: check the topology \
         and the DNS zone"
    )]
    OtherCluster {
        /// The cluster named by the log's genesis.
        found: Name,
        /// The cluster of this node.
        ours: Name,
    },
}

impl From<JudgeError> for ApplyError {
    fn from(error: JudgeError) -> ApplyError {
        match error {
            JudgeError::UnknownFormat(error) => error.into(),
            JudgeError::Storage(error) => error.into(),
            JudgeError::PartTooLarge | JudgeError::Evicted { .. } => ApplyError::Judge(error),
        }
    }
}
