//! The time of the log.

use crate::command::Stamp;
use crate::ids::{Epoch, LogIndex};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Returns what the wall clock of a log node shows. A leader does not stamp entries by its own
/// clock if that is far from the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogClock;

call!(LogClock -> Timestamp);

/// The maximum number of entries in one [`LogStamps`].
pub const STAMPS_MAX: usize = 4096;

/// Returns the stamps of some committed entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStamps {
    /// The epoch of the indexes.
    pub epoch: Epoch,
    /// At most [`STAMPS_MAX`].
    pub indexes: Vec<LogIndex>,
}

/// The stamps of entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamps {
    /// One for each index. None if the entry has no stamp, or was truncated.
    pub stamps: Vec<Option<Stamp>>,
}

call!(LogStamps -> Stamps);
