//! What the writers of continuous backups have reported to this node.
//!
//! The reports are kept in the file `backups`, so that a backup whose writer has died is still missed after a restart.

use super::readiness::Readiness;
use crate::storage::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::env::{Env, Watched};
use beam_wire::message::backup::{
    BACKUPS_MAX, BackupReport, BackupStatus, Backups, DrillReport, LogBackupNote, LogBackups,
};
use beam_wire::message::log::{EpochStart, shared_up_to};
use beam_wire::{CallError, Code, LogIndex, Timestamp, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

const FILE: MarkerFile = MarkerFile { name: "backups", temporary_name: "backups.new", format: 1, if_damaged: "" };

/// How often progress is saved. An outdated file only makes truncation wait longer.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// A report of less progress is that of a slower writer, unless the other one has been silent for this long.
const OUTDATED_AFTER: Duration = Duration::from_secs(30);

/// See the top of this file.
pub(super) struct KnownBackups {
    env: Env,
    disk: Arc<dyn Disk>,
    opened: Instant,
    known: Watched<Table>,
    /// When the file was last written. It is locked while that is done.
    saved: Mutex<Instant>,
}

/// By URL.
type Table = BTreeMap<String, Known>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Known {
    report: BackupReport,
    received: Timestamp,
    /// The same by the monotonic clock; none if the report was read from the file.
    #[serde(skip)]
    uptime: Option<Duration>,
    drill: Option<DrillReport>,
}

/// A moment by both clocks.
#[derive(Clone, Copy)]
struct Now {
    time: Timestamp,
    /// Since the file was read.
    uptime: Duration,
}

impl Known {
    /// It grows also when the time of day is set back, or a dead writer would seem to be at work.
    fn age(&self, now: Now) -> Duration {
        self.uptime
            .map_or_else(|| now.time.since(self.received).max(now.uptime), |then| now.uptime.saturating_sub(then))
    }
}

impl KnownBackups {
    /// Reads the file. A damaged one is ignored, since the other log nodes have the same reports.
    pub async fn open(env: &Env, disk: Arc<dyn Disk>) -> KnownBackups {
        let files = disk.clone();
        let known = env.blocking(move || FILE.read(&*files)).await.unwrap_or_else(|error| {
            tracing::warn!("this node knows no backups until their writers report again: {error}");
            None
        });
        let known = Watched::new(known.unwrap_or_default());
        KnownBackups { env: env.clone(), disk, opened: env.now(), known, saved: Mutex::new(env.now()) }
    }

    /// Answers [`LogBackups`].
    pub async fn get(&self, readiness: &Readiness, request: &LogBackups) -> Result<Backups, CallError> {
        if let Some(version) = request.archived {
            let epochs = readiness.epochs()?;
            if shared_up_to(&epochs, version.epoch).is_none_or(|kept| version.index > kept) {
                let message = format!("the log was recovered or restored, and does not have version {version}");
                return Err(CallError::never(Code::WrongEpoch, message));
            }
            let outcome = |table: &Table| {
                let is_archived = table.values().any(|known| restores(&known.report, version, &epochs));
                (is_archived || table.is_empty()).then_some(is_archived)
            };
            if !self.known.wait_for(outcome).await {
                let message = "the cluster has no continuous backup: start one with `beam backup URL --follow`";
                return Err(CallError::never(Code::Unsupported, message));
            }
        }
        Ok(self.status(readiness))
    }

    /// Answers [`LogBackupNote`].
    pub async fn note(&self, readiness: &Readiness, note: LogBackupNote) -> Result<Backups, CallError> {
        let before = self.status(readiness);
        let now = self.now();
        let must_save = self.known.update(|table| apply(table, note, now))?;
        let mut saved = self.saved.lock().await;
        if must_save || self.env.now() >= *saved + SAVE_EVERY {
            *saved = self.env.now();
            let (disk, table) = (self.disk.clone(), self.known.read(Table::clone));
            let failed = |why| CallError::elsewhere(Code::Storage, format!("cannot save the list of backups: {why}"));
            self.env.blocking(move || FILE.write(&*disk, &table)).await.map_err(failed)?;
        }
        Ok(before)
    }

    fn now(&self) -> Now {
        Now { time: Timestamp::from_unix(self.env.unix_time()), uptime: self.env.now() - self.opened }
    }

    fn status(&self, readiness: &Readiness) -> Backups {
        let now = self.now();
        let status = |known: &Known| BackupStatus {
            report: known.report.clone(),
            age: known.age(now),
            drill: known.drill.clone(),
        };
        let committed = readiness.epoch().ok().zip(readiness.store.state().committed);
        Backups {
            backups: self.known.read(|table| table.values().map(status).collect()),
            committed: committed.map(|(epoch, id)| Version { epoch, index: LogIndex(id.index) }),
        }
    }
}

/// Whether a backup can be restored to a version of this log, or to a later one.
fn restores(report: &BackupReport, version: Version, epochs: &[EpochStart]) -> bool {
    let Some(archived) = report.archived.filter(|_| report.restorable.is_some()) else { return false };
    shared_up_to(epochs, archived.epoch).is_some_and(|kept| version.index <= archived.index.min(kept))
}

/// Returns whether the change must be saved at once.
fn apply(table: &mut Table, note: LogBackupNote, now: Now) -> Result<bool, CallError> {
    let report = match note {
        LogBackupNote::Forget(url) => return Ok(table.remove(&url).is_some()),
        LogBackupNote::Drill(url, drill) => {
            return Ok(table.get_mut(&url).map(|known| known.drill = Some(drill)).is_some());
        }
        LogBackupNote::Report(report) => report,
    };
    let Some(known) = table.get_mut(&report.url) else {
        if table.len() >= BACKUPS_MAX {
            let message = format!("the cluster has {BACKUPS_MAX} backups: end one with `beam backup forget URL`");
            return Err(CallError::never(Code::TooLarge, message));
        }
        table.insert(report.url.clone(), Known { report, received: now.time, uptime: Some(now.uptime), drill: None });
        return Ok(true);
    };
    let is_outdated = known.age(now) >= OUTDATED_AFTER;
    if report.archived >= known.report.archived || (is_outdated && report.archived.is_some()) {
        known.report = report;
        known.received = now.time;
        known.uptime = Some(now.uptime);
    } else if is_outdated {
        // A writer that cannot read the bucket knows nothing of its content.
        known.report.problem = report.problem;
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Epoch;
    use beam_wire::message::backup::Period;

    fn version(epoch: u64, index: u64) -> Version {
        Version { epoch: Epoch(epoch), index: LogIndex(index) }
    }

    fn report(archived: Option<u64>) -> BackupReport {
        BackupReport {
            url: "s3://b".into(),
            writer: 1,
            archived: archived.map(|index| version(1, index)),
            lag: Duration::ZERO,
            restorable: Some(Period { from: Timestamp(0), to: Timestamp(0) }),
            problem: None,
        }
    }

    fn at(time_seconds: u64, uptime_seconds: u64) -> Now {
        Now { time: Timestamp(time_seconds * 1000), uptime: Duration::from_secs(uptime_seconds) }
    }

    #[test]
    fn a_report_ages_whatever_the_time_of_day_does() {
        let mut table = Table::new();
        apply(&mut table, LogBackupNote::Report(report(Some(1))), at(5000, 10)).unwrap();
        let known = &table["s3://b"];
        assert_eq!([at(100, 70), at(9000, 70)].map(|now| known.age(now).as_secs()), [60, 60]);
        let from_file = Known { uptime: None, ..known.clone() };
        assert_eq!([at(100, 70), at(9000, 70)].map(|now| from_file.age(now).as_secs()), [70, 4000]);
    }

    #[test]
    fn progress_goes_back_only_when_the_last_report_is_outdated() {
        let mut table = Table::new();
        // The second, the reported index, and the index that is known afterwards.
        for (second, reported, known) in
            [(0, Some(5), 5), (1, Some(9), 9), (2, Some(7), 9), (3, None, 9), (40, None, 9), (41, Some(7), 7)]
        {
            apply(&mut table, LogBackupNote::Report(report(reported)), at(second, second)).unwrap();
            assert_eq!(table["s3://b"].report.archived, Some(version(1, known)), "second {second}");
        }
    }

    #[test]
    fn entries_that_a_recovery_has_lost_do_not_archive_those_in_their_place() {
        let epochs = [EpochStart { epoch: Epoch(9), kept: LogIndex(50) }];
        assert!(restores(&report(Some(70)), version(1, 50), &epochs));
        assert!(!restores(&report(Some(70)), version(9, 60), &epochs));
        assert!(!restores(&BackupReport { restorable: None, ..report(Some(70)) }, version(1, 50), &epochs));
    }
}
