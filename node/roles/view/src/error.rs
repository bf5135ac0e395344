//! Why a view does not start, or stops.

use super::apply::{ApplyError, Pace};
use beam_control::verify::compare::Finding;
use beam_store::{OpenError, StorageError};
use beam_wire::{CallError, Code, Epoch, LogIndex};
use futures::FutureExt;
use std::any::Any;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// Why a view does not start, or stops.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The view's directory cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The view cannot apply what it reads, or its disk failed.
    #[error(transparent)]
    Apply(#[from] ApplyError),
    /// Applying has failed, and the cause may be in the entries.
    #[error("entries {} to {} cannot be applied: {}", .0.entries.start(), .0.entries.end(), .0.why)]
    Entries(Box<FailedEntries>),
    /// The disk is full, and holds parts of transactions that are not committed.
    #[error("uncommitted transactions fill the disk")]
    PartsFillDisk,
    /// A task of the view has met a bug.
    #[error("the view panicked: {0}")]
    Panicked(String),
    /// The log cannot be read, and retrying would not help.
    #[error("the log cannot be read from entry {from} on: {why}")]
    Log {
        /// The first entry that is missing.
        from: LogIndex,
        /// What the log node answered.
        why: CallError,
    },
    /// The stream of entries ended unexpectedly.
    #[error("the log ended at entry {at}")]
    Ended {
        /// The next entry.
        at: LogIndex,
    },
    /// The view has applied entries of a newer epoch than the log's.
    #[error(
        "the log is in epoch {found}, but this view's data is from the newer epoch {ours}: this \
         log node still has the log from before the cluster was recovered or restored"
    )]
    OtherEpoch {
        /// The epoch of the log.
        found: Epoch,
        /// The epoch of the view's data.
        ours: Epoch,
    },
    /// Most replicas of a range agree, and this view's copy differs.
    #[error("the data that this view copied differs from its replicas: {0}")]
    CopyDiffers(Finding),
    /// Most replicas of a range agree, and this view has come to differ.
    #[error("its data differs from that of most replicas: {0}")]
    Outvoted(Finding),
    /// A replica is damaged. This view may have copied from it, and differs from the remaining
    /// replicas.
    #[error("this view may have copied from a damaged replica: {0}")]
    CopyOfDamaged(Finding),
    /// Another task of the view found this error.
    #[error("{0}")]
    Reported(Arc<ViewError>),
    /// The view has no ranges to hold.
    #[error("a view needs at least one range of one space")]
    NoRanges,
}

/// Entries whose application has failed.
#[derive(Debug)]
pub struct FailedEntries {
    /// All entries that were applied together.
    pub entries: RangeInclusive<LogIndex>,
    /// The pace at which that happened.
    pub pace: Pace,
    /// The error.
    pub why: ApplyError,
}

impl FailedEntries {
    /// Whether the view has read data that it does not expect.
    pub fn looks_damaged(&self) -> bool {
        matches!(self.why, ApplyError::Storage(_))
    }
}

impl From<FailedEntries> for ViewError {
    /// Errors of the disk and of the log are not blamed on the entries.
    fn from(failed: FailedEntries) -> ViewError {
        let is_of_entries = match &failed.why {
            ApplyError::Storage(why) => why.is_damage(),
            ApplyError::UnknownFormat(_) | ApplyError::Judge(_) | ApplyError::Panicked(_) => true,
            _ => false,
        };
        if is_of_entries { ViewError::Entries(Box::new(failed)) } else { failed.why.into() }
    }
}

/// Turns a panic of some work into an error.
pub async fn caught<T>(work: impl Future<Output = Result<T, ViewError>>) -> Result<T, ViewError> {
    let outcome = AssertUnwindSafe(work).catch_unwind().await;
    outcome.unwrap_or_else(|panic| Err(ViewError::Panicked(panic_text(panic))))
}

/// The message of a panic.
pub fn panic_text(panic: Box<dyn Any + Send>) -> String {
    let literal = panic.downcast_ref::<&str>().map(|text| text.to_string());
    literal
        .or_else(|| panic.downcast::<String>().ok().map(|text| *text))
        .unwrap_or_else(|| "no message".into())
}

impl ViewError {
    /// Whether a file could not be written for lack of space.
    pub fn is_disk_full(&self) -> bool {
        match self {
            ViewError::Open(OpenError::Storage { why, .. })
            | ViewError::Apply(ApplyError::Storage(why)) => why.is_disk_full(),
            ViewError::Reported(why) => why.is_disk_full(),
            _ => false,
        }
    }

    /// Whether the disk has failed or is full, as opposed to damaged data or a wrong directory.
    pub fn is_disk_failure(&self) -> bool {
        match self {
            ViewError::Open(OpenError::Storage { why, .. })
            | ViewError::Apply(ApplyError::Storage(why)) => !why.is_damage(),
            ViewError::Open(OpenError::Io { why, .. }) => why.kind() != ErrorKind::PermissionDenied,
            ViewError::Reported(why) => why.is_disk_failure(),
            _ => false,
        }
    }

    /// Whether the view's data is damaged: then it can be rebuilt.
    pub fn is_damage(&self) -> bool {
        match self {
            ViewError::Open(OpenError::Storage { why, .. })
            | ViewError::Apply(ApplyError::Storage(why)) => why.is_damage(),
            ViewError::CopyDiffers(_) | ViewError::CopyOfDamaged(_) | ViewError::Outvoted(_) => {
                true
            }
            ViewError::Reported(why) => why.is_damage(),
            _ => false,
        }
    }

    /// Whether the log does not have the entries that the view has applied.
    pub fn is_out_of_line(&self) -> bool {
        match self {
            ViewError::Log { why, .. } => why.code == Code::WrongEpoch,
            ViewError::OtherEpoch { .. } | ViewError::Apply(ApplyError::LeftBehind { .. }) => true,
            _ => false,
        }
    }
}

impl From<StorageError> for ViewError {
    fn from(error: StorageError) -> Self {
        ViewError::Apply(error.into())
    }
}
