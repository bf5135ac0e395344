//! How an operator removes deleted data from the disks of views.

use crate::{LogIndex, Version};
use serde::{Deserialize, Serialize};

/// Makes the views of a node give up all versions before one, and remove the facts and terms that
/// only those had from their disks. The reply comes when the old files are gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewErase {
    /// The oldest version that stays readable.
    pub oldest: Version,
    /// The views first apply the log up to this entry, and save a verdict checkpoint: the log is to
    /// be truncated there.
    pub until: LogIndex,
}

/// What the views of a node have after a [`ViewErase`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erased {
    /// The views need the log after this index.
    pub needs_log_after: LogIndex,
    /// One of them keeps terms that the facts of other partitions may have.
    pub has_pins: bool,
    /// One of them has parts of large transactions that are not committed.
    pub has_parts: bool,
}

call!(ViewErase -> Erased);
