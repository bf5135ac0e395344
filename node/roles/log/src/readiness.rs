//! Whether a log node may answer for the log: the cluster is initialized, the node is still a
//! member, and no recovery has replaced its epoch.

use super::error::LogCallError;
use crate::consensus::bootstrap::Bootstrap;
use crate::membership::removed::Removed;
use crate::recovery::superseded::Superseded;
use crate::storage::store::LogStore;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{Epoch, LogIndex, Version};
use beam_wire::message::log::{EpochStart, shared_up_to};
use std::sync::Arc;

/// Checks whether this node may answer for the log, and in which epoch. Cheap to clone.
#[derive(Clone)]
pub(super) struct Readiness {
    pub store: LogStore,
    pub bootstrap: Arc<Bootstrap>,
    pub removed: Arc<Removed>,
    pub superseded: Arc<Superseded>,
}

impl Readiness {
    /// Returns the epoch of the log. Fails if the cluster is not initialized, or this node is
    /// superseded.
    pub fn epoch(&self) -> Result<Epoch, CallError> {
        self.superseded.check()?;
        self.store.epoch().ok_or_else(|| {
            let blocker = self
                .bootstrap
                .blocker()
                .map_or("no leader yet".into(), |blocker| blocker.to_string());
            LogCallError::NotInitialized { blocker }.into()
        })
    }

    /// The start of each epoch but the first. A node that joins learns them from the entries.
    pub fn epochs(&self) -> Result<Vec<EpochStart>, CallError> {
        let mine = self.epoch()?;
        let epochs = self.store.machine().course.epochs.clone();
        if epochs.last().map_or(Epoch(1), |last| last.epoch) != mine {
            let message = format!("this log node does not know yet where epoch {mine} began");
            return Err(CallError::elsewhere(Code::Unavailable, message));
        }
        Ok(epochs)
    }

    /// Returns the version of an index in the current epoch.
    pub fn version(&self, index: u64) -> Result<Version, CallError> {
        Ok(Version { epoch: self.epoch()?, index: LogIndex(index) })
    }

    /// Refuses a call for another epoch.
    pub fn check_epoch(&self, asked: Option<Epoch>) -> Result<(), CallError> {
        self.superseded.check()?;
        let message =
            |mine, asked| format!("this log is in epoch {mine}, the call is for epoch {asked}");
        match (asked, self.store.epoch()) {
            // A recovery may have replaced the epoch of this node, which does not know it yet.
            (Some(asked), Some(mine)) if asked > mine => {
                Err(CallError::elsewhere(Code::WrongEpoch, message(mine, asked)))
            }
            (Some(asked), Some(mine)) if asked < mine => {
                Err(CallError::never(Code::WrongEpoch, message(mine, asked)))
            }
            _ => Ok(()),
        }
    }

    /// Checks a reader that sends no place. The reader is refused if it has read entries of an
    /// earlier epoch that the current epoch may not have kept.
    pub fn check_reader(&self, asked: Option<Epoch>, from: LogIndex) -> Result<(), CallError> {
        let (Some(asked), Some(mine)) = (asked, self.store.epoch()) else {
            return self.check_epoch(asked);
        };
        if asked >= mine {
            return self.check_epoch(Some(asked));
        }
        match shared_up_to(&self.epochs()?, asked) {
            Some(kept) if from <= kept.next() => Ok(()),
            Some(kept) => Err(CallError::never(
                Code::WrongEpoch,
                format!(
                    "the log was recovered or restored: it is in epoch {mine}, which has kept the \
                     entries of epoch {asked} up to {kept}. A reader at {from} has read entries \
                     that are no longer in it"
                ),
            )),
            None => Err(CallError::never(
                Code::WrongEpoch,
                format!(
                    "this log is in epoch {mine}, which does not descend from epoch {asked}: it \
                     is another log"
                ),
            )),
        }
    }
}
