//! What a cluster knows of its continuous backups.
//!
//! A backup's writer reports its progress to every log node. The reports are status and no entries,
//! so an idle log stays idle.

use crate::ids::Version;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How often a writer reports while nothing changes.
pub const REPORT_EVERY: Duration = Duration::from_secs(1);

/// The number of backups that a cluster keeps reports of.
pub const BACKUPS_MAX: usize = 16;

/// What the writer of a backup reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// The URL of the bucket, which names the backup.
    pub url: String,
    /// A random number that the writer draws at its start.
    pub writer: u64,
    /// The newest entry in the bucket; none if there is none, or the bucket cannot be read.
    pub archived: Option<Version>,
    /// The age of the oldest committed entry that the bucket may lack.
    pub lag: Duration,
    /// The times to which the database can be restored; none until a base leads to `archived`.
    pub restorable: Option<Period>,
    /// Why the writer makes no progress.
    pub problem: Option<String>,
}

/// All times from one to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// The first.
    pub from: Timestamp,
    /// The last.
    pub to: Timestamp,
}

/// The outcome of a drill, which restores a backup and compares it with the live data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillReport {
    /// When it ended.
    pub time: Timestamp,
    /// How long the slowest partition took to restore, or why the drill failed.
    pub outcome: Result<Duration, String>,
}

/// The state of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStatus {
    /// The last report.
    pub report: BackupReport,
    /// The time since that report.
    pub age: Duration,
    /// The last drill.
    pub drill: Option<DrillReport>,
}

impl BackupStatus {
    /// How much of the newest writes a loss of all datacenters would lose now, at most.
    pub fn lag(&self) -> Duration {
        self.report.lag.saturating_add(self.age)
    }
}

/// The continuous backups of a cluster.
///
/// A standby reports the backup that it follows. Then `archived` is the version of its views, both
/// ends of `restorable` are the time up to which that version has all writes, and `lag` is the time
/// since then.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// By URL.
    pub backups: Vec<BackupStatus>,
    /// The newest version that the log node knows to be committed.
    pub committed: Option<Version>,
}

impl Backups {
    /// Combines what several log nodes know. The newest report counts, unless only older ones have
    /// any progress.
    pub fn merged(all: impl IntoIterator<Item = Backups>) -> Backups {
        let mut merged = Backups::default();
        for known in all {
            merged.committed = merged.committed.max(known.committed);
            merged.backups.extend(known.backups);
        }
        // A writer that starts knows no progress yet. A node that has lost its disk has only that
        // report, and others keep the earlier one.
        merged.backups.sort_by_cached_key(|status| {
            (status.report.url.clone(), status.report.archived.is_none(), status.age)
        });
        merged.backups.dedup_by(|older, newer| {
            let is_same = older.report.url == newer.report.url;
            let time = |status: &BackupStatus| status.drill.as_ref().map(|drill| drill.time);
            if is_same && time(older) > time(newer) {
                newer.drill = older.drill.take();
            }
            is_same
        });
        merged
    }
}
