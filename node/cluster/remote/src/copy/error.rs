//! The errors of a copy, and the timeouts that lead to them.

use beam_wire::{CallError, Code, Version};
use std::time::Duration;

/// A source that sends nothing for this long is given up.
pub const SILENCE_MAX: Duration = Duration::from_secs(20);
/// The deadline of a copy request. It is never meant to pass: a source that sends nothing for
/// [`SILENCE_MAX`] is given up.
pub const COPY_WITHIN: Duration = Duration::from_secs(86_400);

/// The longest pause before the copy looks for a source again.
pub const PAUSE: Duration = Duration::from_millis(250);
/// The copy fails after no view has held the missing ranges for this long. The views of a restarted
/// cluster take less time to answer.
pub const NO_REPLICAS_MAX: Duration = Duration::from_secs(60);

/// Why a copy cannot be finished.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError<E> {
    /// The disk that the copy is written to has failed.
    #[error(transparent)]
    Storage(#[from] E),
    /// The copy took longer than the views' history, or the cluster was recovered meanwhile. The
    /// copy must start over.
    #[error("no replica can read version {at} any more, which was being copied")]
    TooOld {
        /// The version.
        at: Version,
    },
    /// No usable view has held the missing ranges for [`NO_REPLICAS_MAX`]. The copy can be resumed.
    #[error("no usable replicas cover the missing ranges")]
    NoReplicas,
}

/// The error of a view that has sent nothing for [`SILENCE_MAX`].
pub fn silent() -> CallError {
    CallError::elsewhere(Code::Deadline, format!("it sent nothing for {} s", SILENCE_MAX.as_secs()))
}
