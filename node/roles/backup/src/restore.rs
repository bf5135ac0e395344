//! Restores a [`Backup`] of either kind in a node. Each restored log begins a new epoch.

pub(crate) mod consent;
pub(crate) mod identity;
mod progress;
pub(crate) mod source;

pub use consent::Consent;
pub use identity::Relation;
pub use progress::Progress;
pub use source::{Backup, Plan, RunningLog, Views};

use beam_disk::Disk;
use beam_log::recovery::new_epoch::AnnouncementBody;
use beam_log::storage::options::StoreOptions;
use beam_log::types::LogNode;
use beam_wire::{Epoch, LogIndex};
use std::sync::Arc;

/// The log to create.
pub struct NewLog {
    /// The directory of the log.
    pub disk: Arc<dyn Disk>,
    /// Storage options.
    pub options: StoreOptions,
    /// The first member of the log.
    pub node: LogNode,
    /// The content of the entry that starts its epoch.
    pub body: AnnouncementBody,
}

/// A restored log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The lowest entry.
    pub first: LogIndex,
    /// The last entry that was restored.
    pub kept: LogIndex,
    /// The log's epoch.
    pub epoch: Epoch,
}
