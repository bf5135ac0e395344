//! The version that a look-up reads, and why it may fail.

use beam_store::StorageError;
use beam_wire::{CallError, Code, Epoch, LogIndex, Version};

/// Why facts or terms cannot be looked up.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The error for the caller.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Which version a look-up reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum At {
    /// This version.
    Exact(Version),
    /// The newest version of the view, which must not be older than this one.
    AtLeast(Version),
}

/// Checks that a view can read a version. `oldest` and `applied` are the oldest and newest index
/// that it can read.
pub fn check_version(
    version: Version,
    epoch: Option<Epoch>,
    oldest: LogIndex,
    applied: LogIndex,
) -> Result<(), CallError> {
    let Some(epoch) = epoch else {
        return Err(CallError::elsewhere(
            Code::Unavailable,
            "this view has not read the first entry of the log yet",
        ));
    };
    if version.epoch != epoch {
        let message =
            format!("version {version} is of another epoch; this view is at epoch {epoch}");
        return Err(CallError::later(Code::WrongEpoch, 100, message));
    }
    if version.index < oldest {
        let message = format!(
            "version {version} is too old: the oldest version of this view is {epoch}.{oldest}"
        );
        return Err(CallError::elsewhere(Code::TooOld, message));
    }
    if version.index > applied {
        let message =
            format!("version {version} is ahead of this view, which is at {epoch}.{applied}");
        return Err(CallError::elsewhere(Code::Ahead, message));
    }
    Ok(())
}
