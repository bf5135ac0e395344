//! Whether a cluster may extend its continuous backups, and what their writers are doing.
//!
//! The bucket decides which cluster owns a backup. A writer passes that decision on to the log
//! nodes, which keep it, show it in the status, and refuse writes if the cluster has a successor.

use super::backup::{BackupReport, BackupStatus, Backups, DrillReport};
use super::log::Place;
use crate::ids::{Epoch, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// What stands between a cluster and one of its backups. Of two values, the greater one is the
/// newer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ownership {
    /// The value holds only while the log is in this epoch.
    pub epoch: Epoch,
    /// Rises with each change within the epoch.
    pub generation: u64,
    /// The backup's newest version when the cluster was restored from it. None once a writer has
    /// continued the backup.
    pub restored_at: Option<Version>,
    /// Why the cluster may not extend the backup.
    pub refusal: Option<BackupRefusal>,
}

impl Ownership {
    /// The value of a cluster that was neither restored nor refused.
    pub fn initial(epoch: Epoch) -> Ownership {
        Ownership { epoch, generation: 0, restored_at: None, refusal: None }
    }

    /// The next value, with which nothing stands between the cluster and the backup.
    pub fn cleared(&self) -> Ownership {
        Ownership {
            generation: self.generation.saturating_add(1),
            ..Ownership::initial(self.epoch)
        }
    }

    /// Whether nothing stands between the cluster and the backup.
    pub fn is_clear(&self) -> bool {
        self.restored_at.is_none() && self.refusal.is_none()
    }
}

/// Why a cluster may not extend a backup.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BackupRefusal {
    /// What follows from the refusal.
    pub kind: RefusalKind,
    /// What the writer has found, as a clause for people.
    pub why: String,
}

/// What follows from a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RefusalKind {
    /// Another cluster owns the backup. An admin may take the backup over.
    OtherOwner,
    /// The backup has another history, which this cluster can never extend.
    OtherHistory,
    /// A successor has taken the backup over. This cluster refuses writes until an admin decides.
    Fenced,
}

/// What a writer is doing, besides what its [`BackupReport`] says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterActivity {
    /// For how long the problem of the report has lasted.
    pub failing_for: Duration,
    /// The large uploads that are under way, together.
    pub upload: Option<Upload>,
}

/// The progress of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The bytes that were sent.
    pub sent_bytes: u64,
    /// The size before compression, so the upload may end sooner.
    pub total_bytes: u64,
}

/// All that a cluster knows of one backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupDetails {
    /// The last report and drill.
    pub status: BackupStatus,
    /// What the writer was doing at that report.
    pub activity: WriterActivity,
    /// The cluster was restored from the backup, and no writer has continued the backup yet.
    pub awaits_writer: bool,
    /// Why the cluster may not extend the backup.
    pub refusal: Option<BackupRefusal>,
    /// The last writers that have reported since the log nodes started. A copy of their disks knows
    /// none.
    pub writers: Vec<u64>,
}

impl From<BackupStatus> for BackupDetails {
    fn from(status: BackupStatus) -> BackupDetails {
        let writers = vec![status.report.writer];
        BackupDetails {
            status,
            activity: WriterActivity::default(),
            awaits_writer: false,
            refusal: None,
            writers,
        }
    }
}

/// All that a cluster knows of its backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetailedBackups {
    /// By URL.
    pub backups: Vec<BackupDetails>,
    /// By URL, also of backups that were forgotten.
    pub ownerships: BTreeMap<String, Ownership>,
    /// The newest version that the log node knows to be committed.
    pub committed: Option<Version>,
}

impl DetailedBackups {
    /// The backup at a URL.
    pub fn at(&self, url: &str) -> Option<&BackupDetails> {
        self.backups.iter().find(|backup| backup.status.report.url == url)
    }

    /// Combines what several log nodes know.
    pub fn merged(all: &[DetailedBackups]) -> DetailedBackups {
        let Backups { backups, committed } =
            Backups::merged(all.iter().cloned().map(Backups::from));

        let mut ownerships: Vec<(String, Ownership)> =
            all.iter().flat_map(|known| known.ownerships.clone()).collect();
        ownerships.retain(|(_, ownership)| {
            committed.is_none_or(|version| version.epoch <= ownership.epoch)
        });
        ownerships.sort();
        // The last value of a URL stays.
        let ownerships = BTreeMap::from_iter(ownerships);

        let detailed = |status: BackupStatus| {
            let known = || all.iter().filter_map(|known| known.at(&status.report.url));
            let newest = known().min_by_key(|backup| backup.status.age);
            let ownership = ownerships.get(&status.report.url);
            BackupDetails {
                activity: newest.map(|backup| backup.activity).unwrap_or_default(),
                awaits_writer: ownership.is_some_and(|ownership| ownership.restored_at.is_some()),
                refusal: ownership.and_then(|ownership| ownership.refusal.clone()),
                writers: known().flat_map(|backup| backup.writers.clone()).collect(),
                status,
            }
        };
        DetailedBackups {
            backups: backups.into_iter().map(detailed).collect(),
            ownerships,
            committed,
        }
    }
}

impl From<Backups> for DetailedBackups {
    fn from(Backups { backups, committed }: Backups) -> DetailedBackups {
        let backups = backups.into_iter().map(BackupDetails::from).collect();
        DetailedBackups { backups, ownerships: BTreeMap::new(), committed }
    }
}

impl From<DetailedBackups> for Backups {
    fn from(DetailedBackups { backups, committed, .. }: DetailedBackups) -> Backups {
        Backups { backups: backups.into_iter().map(|backup| backup.status).collect(), committed }
    }
}

/// Returns all that a log node knows of backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogBackupDetails {
    /// Wait until this version can be restored from a backup. Refused if there is no backup.
    pub archived: Option<Version>,
}

call!(LogBackupDetails -> DetailedBackups);

/// As [`LogBackupDetails`], from all log nodes that respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiBackupDetails {
    /// Wait until this version can be restored from a backup. Refused if there is no backup.
    pub archived: Option<Version>,
}

call!(ApiBackupDetails -> DetailedBackups);

/// Changes what a log node knows of a backup. Returns what the node knew before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogBackupUpdate {
    /// The progress of a writer, with the place of its newest entry. The progress counts only if
    /// the log has that very entry.
    Report(BackupReport, Option<Place>, WriterActivity),
    /// The ownership of the backup at a URL. Ignored unless it is newer than the known one, and of
    /// the log's epoch.
    Ownership(String, Ownership),
    /// The outcome of a drill of the backup at a URL. Ignored if no writer has reported that
    /// backup.
    Drill(String, DrillReport),
    /// The backup at this URL has ended: truncation no longer waits for it.
    Forget(String),
}

call!(LogBackupUpdate -> DetailedBackups);
