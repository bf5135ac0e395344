//! Backups as copies of the database, for a [recovery](beam_log::recovery) of the log.
//!
//! A recovery continues from a log node or from the views. If these were down or cut off before the
//! disaster, a backup has later entries, which were acknowledged as archived. The recovery is then
//! refused in favour of a restore.
//!
//! The last report of a writer is as stale as the log node that has it, so the bucket itself is
//! read. The names of its objects say where it ends, and need no key. If the objects can be opened,
//! they also show whether the backup is of this database, and whether it can be restored.

mod text;

use super::catalog::{Catalog, Goal, newest_version};
use super::{ContinuousError, Result};
use crate::bucket::{Bucket, BucketError};
use beam_log::recovery::plan::{Plan, Source};
use beam_log::recovery::survey::Survey;
use beam_wire::env::Env;
use beam_wire::message::log::{EpochStart, LogIdentity, RecoverPart, shared_up_to};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Version};
use futures::future::join_all;

/// Reads the buckets, and compares each with what a plan keeps. Pass the result to
/// [`check_backups`].
///
/// A plan that only adds voters gives nothing up, so no bucket is read for it.
pub async fn read_backups(
    env: &Env,
    survey: &Survey,
    plan: &Plan,
    buckets: &[Bucket],
) -> Vec<BackupCopy> {
    if is_planted(Bug::RecoveryIgnoresBackup) {
        return Vec::new();
    }
    let Some(kept) = RecoveredLog::by(plan, survey) else { return Vec::new() };

    let states = join_all(buckets.iter().map(|bucket| read(env, bucket, &kept))).await;
    let copy = |(bucket, state): (&Bucket, Result<BackupState>)| BackupCopy {
        url: bucket.url().to_owned(),
        state: state.unwrap_or_else(|error| BackupState::Unreadable { why: error.to_string() }),
    };
    buckets.iter().zip(states).map(copy).collect()
}

/// Fails if a backup has entries that the recovery would lose, or may have some.
///
/// The error names the backup to deal with first: one whose end is unknown, or else the newest.
pub fn check_backups(backups: &[BackupCopy]) -> std::result::Result<(), RecoveryRefused> {
    let obstacles = backups.iter().filter(|backup| !backup.state.allows_recovery());
    let first = obstacles.max_by_key(|backup| {
        let newest = backup.state.version_to_restore();
        (newest.is_none(), newest)
    });
    first.cloned().map_or(Ok(()), |backup| Err(RecoveryRefused(backup)))
}

/// A backup, compared with a plan. It is displayed as a sentence for that plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCopy {
    /// The URL of the bucket.
    pub url: String,
    /// What the bucket holds.
    pub state: BackupState,
}

/// What a backup holds, compared with what a recovery keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupState {
    /// The recovery keeps all entries of the backup.
    Covered {
        /// The last entry of the backup.
        newest: Version,
    },
    /// The backup has later entries than any node that responds.
    Ahead {
        /// The last entry of the backup.
        newest: Version,
        /// The last entry that the recovery would keep.
        last: LogIndex,
    },
    /// The backup ends among the last entries of the log, which a later leader may have replaced.
    Unproved {
        /// The last entry of the backup.
        newest: Version,
        /// The last entry of the log that is known to be committed.
        committed: LogIndex,
    },
    /// The backup ends in another epoch, as when a restored cluster has continued it.
    Diverged {
        /// The last entry of the backup.
        newest: Version,
        /// The version that the recovery would continue from.
        kept: Version,
    },
    /// The backup has entries that the recovery would lose, but a restore would not bring all of
    /// them back.
    NotRestorable {
        /// The last entry of the backup.
        newest: Version,
    },
    /// The bucket does not answer, is empty, or holds another database.
    Unreadable {
        /// The error.
        why: String,
    },
    /// The operator has chosen to recover without this backup.
    Ignored,
}

impl BackupState {
    fn allows_recovery(&self) -> bool {
        matches!(self, Self::Covered { .. } | Self::Ignored)
    }

    /// The end of a backup that should be restored in place of the recovery.
    fn version_to_restore(&self) -> Option<Version> {
        match self {
            Self::Ahead { newest, .. }
            | Self::Unproved { newest, .. }
            | Self::Diverged { newest, .. } => Some(*newest),
            Self::Covered { .. }
            | Self::NotRestorable { .. }
            | Self::Unreadable { .. }
            | Self::Ignored => None,
        }
    }
}

/// A backup stands against a recovery. The message says what to do instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct RecoveryRefused(pub BackupCopy);

async fn read(env: &Env, bucket: &Bucket, kept: &RecoveredLog) -> Result<BackupState> {
    let Some(newest) = newest_version(env, bucket).await? else {
        return Ok(BackupState::Unreadable { why: "it is empty, or does not exist".into() });
    };
    let state = kept.compare(newest);

    let catalog = match Catalog::of_backup(env, bucket, None).await {
        Err(ContinuousError::Bucket(BucketError::WrongKey { .. })) => return Ok(state),
        catalog => catalog?,
    };
    if let (Some(record), Some(log)) = (catalog.current(), kept.log)
        && record.log != log
    {
        let why = format!("it is of another database, with log {} instead of {log}", record.log);
        return Ok(BackupState::Unreadable { why });
    }
    if state.allows_recovery() {
        return Ok(state);
    }

    let is_restorable = match catalog.find(env, bucket, Goal::Latest).await {
        Ok(point) => point.version() >= newest,
        Err(ContinuousError::NotRestorable(_)) => false,
        Err(error) => return Err(error),
    };
    Ok(if is_restorable { state } else { BackupState::NotRestorable { newest } })
}

/// The history that a recovery continues.
struct RecoveredLog {
    log: Option<LogIdentity>,
    /// The start of each epoch but the first, up to that of `last`.
    epochs: Vec<EpochStart>,
    last: Version,
    /// The entries after this one are kept, too, but the cluster may have committed others in their
    /// place.
    committed: LogIndex,
}

impl RecoveredLog {
    /// Returns none if the plan begins no epoch.
    fn by(plan: &Plan, survey: &Survey) -> Option<RecoveredLog> {
        let order = plan.orders.first()?;
        if let RecoverPart::Found { base, epochs, log } = &order.part {
            return Some(RecoveredLog {
                log: *log,
                epochs: epochs.clone(),
                last: base.version,
                committed: base.version.index,
            });
        }

        let Source::Log { last, committed, .. } = plan.source else { return None };
        let (_, founder) = survey.nodes.iter().find(|(node, _)| *node == plan.founder)?;
        let founder = founder.as_ref().ok()?;
        Some(RecoveredLog {
            log: founder.proof.lineage.map(|lineage| lineage.log),
            epochs: founder.reply.status.epochs.clone(),
            last: Version { epoch: order.seen.epoch?, index: last },
            committed,
        })
    }

    /// Compares this history with a backup that ends at `newest`.
    fn compare(&self, newest: Version) -> BackupState {
        // A log node that was still copying the log has not applied the start of its own epoch.
        let is_same_history = newest.epoch == self.last.epoch
            || shared_up_to(&self.epochs, newest.epoch) >= Some(newest.index);
        if !is_same_history {
            BackupState::Diverged { newest, kept: self.last }
        } else if newest.index > self.last.index {
            BackupState::Ahead { newest, last: self.last.index }
        } else if newest.index > self.committed {
            BackupState::Unproved { newest, committed: self.committed }
        } else {
            BackupState::Covered { newest }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BackupState::*;
    use super::*;
    use beam_wire::Epoch;

    fn version(epoch: u64, index: u64) -> Version {
        Version { epoch: Epoch(epoch), index: LogIndex(index) }
    }

    #[test]
    fn only_committed_entries_of_the_same_history_cover_a_backup() {
        let last = version(9, 72);
        let committed = LogIndex(70);
        let epochs = vec![EpochStart { epoch: Epoch(9), kept: LogIndex(50) }];
        let kept = RecoveredLog { log: None, epochs, last, committed };

        for newest in [version(1, 50), version(9, 70)] {
            assert_eq!(kept.compare(newest), Covered { newest });
        }
        for newest in [version(9, 71), version(9, 72)] {
            assert_eq!(kept.compare(newest), Unproved { newest, committed });
        }
        for newest in [version(1, 51), version(5, 10), version(12, 10)] {
            assert_eq!(kept.compare(newest), Diverged { newest, kept: last });
        }
        assert_eq!(
            kept.compare(version(9, 73)),
            Ahead { newest: version(9, 73), last: last.index }
        );
    }

    #[test]
    fn the_newest_backup_is_restored_once_all_are_read() {
        let refused = |states: &[BackupState]| {
            let copy = |state: &BackupState| BackupCopy {
                url: "s3://backups/db".into(),
                state: state.clone(),
            };
            check_backups(&Vec::from_iter(states.iter().map(copy)))
                .err()
                .map(|refused| refused.0.state)
        };
        let ahead = |index| Ahead { newest: version(1, index), last: LogIndex(3) };
        let unreadable = Unreadable { why: "no answer".into() };

        assert_eq!(refused(&[Ignored, Covered { newest: version(1, 3) }]), None);
        assert_eq!(refused(&[ahead(5), ahead(9), ahead(7), Ignored]), Some(ahead(9)));
        assert_eq!(refused(&[unreadable.clone(), ahead(9)]), Some(unreadable));
    }
}
