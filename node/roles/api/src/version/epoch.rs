//! Versions of older epochs: a recovery or a restore starts a new epoch, which shares the beginning
//! of the old one.

use super::Versions;
use super::resolve::TAIL_TIMEOUT;
use beam_fanout::position;
use beam_remote::view::Views;
use beam_wire::message::log::{EpochStart, shared_up_to};
use beam_wire::{CallError, Code, Epoch, Version};
use tokio::time::Instant;

impl Versions {
    /// Translates a version into the newest epoch that the views know. Fails if the version was
    /// lost when that epoch began.
    pub(crate) async fn in_current_epoch(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        match position::epoch(self.views.table().iter()) {
            Some(epoch) if version.epoch < epoch => self.translated(version, deadline).await,
            // The views will soon learn of an epoch that is newer than theirs.
            _ => Ok(version),
        }
    }

    /// Translates a version into the current epoch of the log, which it asks for the list of
    /// epochs.
    pub(super) async fn translated(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let (epoch, epochs) = self.log.epochs(deadline.min(self.env.now() + TAIL_TIMEOUT)).await?;
        translate(version, epoch, &epochs)
    }

    /// Refuses a version if views know of a newer epoch: it comes from log nodes that a recovery
    /// has left behind, and that have not noticed yet.
    pub(crate) fn check_epoch(&self, found: Version) -> Result<(), CallError> {
        match position::epoch(self.views.table().iter()) {
            Some(epoch) if epoch > found.epoch => {
                let message = format!(
                    "the reachable log nodes are still in epoch {}, but the database was \
                     recovered or restored and is in epoch {epoch}",
                    found.epoch
                );
                Err(CallError::elsewhere(Code::Unavailable, message))
            }
            _ => Ok(()),
        }
    }
}

/// Translates a version into `epoch`, whose history is `epochs`. Entries that the new epoch has
/// kept have the same index in both. A later index is lost, and the reader gets an error.
fn translate(version: Version, epoch: Epoch, epochs: &[EpochStart]) -> Result<Version, CallError> {
    let Version { epoch: of, index } = version;
    match shared_up_to(epochs, of) {
        Some(kept) if index <= kept => Ok(Version { epoch, index }),
        Some(kept) => Err(CallError::never(
            Code::WrongEpoch,
            format!(
                "version {version} is lost: the database was recovered or restored, and kept \
                 versions up to {of}.{kept}. It is now in epoch {epoch}. Read the newest version \
                 and continue from there"
            ),
        )),
        None => Err(CallError::never(
            Code::WrongEpoch,
            format!(
                "version {version} does not belong to the history of this database, which is in \
                 epoch {epoch}. Read the newest version and continue from there"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::LogIndex;

    #[test]
    fn versions_stay_valid_in_a_new_epoch_as_far_as_they_were_kept() {
        let start = |epoch, kept| EpochStart { epoch: Epoch(epoch), kept: LogIndex(kept) };
        let past = [start(40, 100), start(70, 80), start(90, 300)];
        let in_newest = |epoch, index| {
            let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
            translate(version, Epoch(90), &past).map(|v| (v.epoch.0, v.index.0)).map_err(|e| e.code)
        };
        // The second recovery kept less of epoch 1 than the first.
        assert_eq!(in_newest(1, 80), Ok((90, 80)));
        assert_eq!(in_newest(1, 81), Err(Code::WrongEpoch));
        assert_eq!(in_newest(40, 81), Err(Code::WrongEpoch));
        assert_eq!(in_newest(70, 300), Ok((90, 300)));
        assert_eq!(in_newest(70, 301), Err(Code::WrongEpoch));
        assert_eq!(in_newest(90, 5000), Ok((90, 5000)));
        assert_eq!(in_newest(41, 3), Err(Code::WrongEpoch), "an epoch of another database");
    }
}
