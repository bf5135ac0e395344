//! What the agents of continuous backups have reported to this node. The wire messages call a
//! backup agent a *writer*.
//!
//! The reports are kept in the file `backups`, so that a backup whose agent has died is still
//! reported as overdue after a restart.

pub(crate) mod fence;
mod table;

use super::place::PlaceChecker;
use super::readiness::Readiness;
use crate::storage::error::StoreError;
use crate::storage::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::env::{Env, Watched};
use beam_wire::message::backup::BackupReport;
use beam_wire::message::log::{Place, shared_up_to};
use beam_wire::message::ownership::{
    DetailedBackups, LogBackupDetails, LogBackupUpdate, Ownership, WriterActivity,
};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, LogIndex, Timestamp, Version};
use fence::Ownerships;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use table::{Now, Save, Table, can_restore};
use tokio::sync::Mutex;
use tokio::time::Instant;

const FILE: MarkerFile =
    MarkerFile { name: "backups", temporary_name: "backups.new", format: 1, if_damaged: "" };

/// How often the reports are saved while a backup keeps advancing.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Progress that has stood still for this long is saved at once.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// How long a report waits for its newest entry, which may still be on its way to this node.
const PROVED_WITHIN: Duration = Duration::from_millis(500);

/// The latest report and the ownership of each continuous backup, in memory and on this node's
/// disk.
pub(super) struct KnownBackups {
    env: Env,
    disk: Arc<dyn Disk>,
    opened: Instant,
    known: Watched<Table>,
    /// When the files were last written, and with which ownerships; none if that has failed. The
    /// lock is held during each write.
    saved: Arc<Mutex<Option<(Instant, Ownerships)>>>,
}

impl KnownBackups {
    /// Reads the files `backups` and `ownership`. A missing or damaged file counts as empty.
    pub async fn open(env: &Env, disk: Arc<dyn Disk>) -> KnownBackups {
        let files = disk.clone();
        let read_both = move || Table {
            reports: read(&FILE, &*files),
            ownerships: read(&fence::FILE, &*files),
        };
        let mut table = env.blocking(read_both).await;

        let now = Now { time: Timestamp::from_unix(env.unix_time()), uptime: Duration::ZERO };
        for (url, ownership) in std::mem::take(&mut table.ownerships) {
            table.adopt(url, ownership, now);
        }
        let saved = Arc::new(Mutex::new(Some((env.now(), table.ownerships.clone()))));
        let known = Watched::new(table);
        KnownBackups { env: env.clone(), disk, opened: env.now(), known, saved }
    }

    /// Answers [`LogBackupDetails`].
    pub async fn get(
        &self,
        readiness: &Readiness,
        request: &LogBackupDetails,
    ) -> Result<DetailedBackups, CallError> {
        if let Some(version) = request.archived {
            self.until_archived(readiness, version).await?;
        }
        Ok(self.details(readiness))
    }

    /// Answers [`LogBackupUpdate`].
    pub async fn update(
        &self,
        checker: &PlaceChecker,
        update: LogBackupUpdate,
    ) -> Result<DetailedBackups, CallError> {
        let before = self.details(&checker.readiness);
        match update {
            LogBackupUpdate::Report(report, place, activity) => {
                self.report(checker, report, place, activity).await?
            }
            LogBackupUpdate::Ownership(url, ownership) => {
                self.adopt(&checker.readiness, url, ownership).await?
            }
            LogBackupUpdate::Drill(url, drill) => {
                self.known.update(|table| {
                    table.reports.get_mut(&url).map(|known| known.note_drill(drill))
                });
                self.save(Save::Now).await?;
            }
            LogBackupUpdate::Forget(url) => {
                self.known.update(|table| table.forget(&url));
                self.save(Save::Now).await?;
            }
        }
        Ok(before)
    }

    /// Returns the status and the ownership of each backup, and this node's committed version.
    pub fn details(&self, readiness: &Readiness) -> DetailedBackups {
        let now = self.now();
        let ownerships = self.ownerships(readiness);
        let backups = self.known.read(|table| {
            table
                .reports
                .iter()
                .map(|(url, known)| known.details(ownerships.get(url), now))
                .collect()
        });
        let committed = readiness.epoch().ok().zip(readiness.store.state().committed);
        let committed = committed.map(|(epoch, id)| Version { epoch, index: LogIndex(id.index) });
        DetailedBackups { backups, ownerships, committed }
    }

    /// Saves the last progress of an agent that is idle or has stopped. Once the log is truncated,
    /// only the file `backups` shows a later agent that the backup's newest entry is from this
    /// cluster.
    pub async fn save_settled_progress(self: Arc<Self>) {
        let progress_of = |report: &BackupReport| (report.archived, report.restorable.is_some());
        let progress = |table: &Table| {
            Vec::from_iter(table.reports.values().map(|known| progress_of(&known.report)))
        };
        let mut saved = self.known.read(progress);
        loop {
            let newer = self
                .known
                .wait_for(|table| Some(progress(table)).filter(|now| *now != saved))
                .await;
            self.env.sleep(SETTLED_AFTER).await;
            if self.known.read(progress) == newer {
                saved = newer;
                self.save(Save::Now).await.unwrap_or_else(|error| tracing::warn!("{error}"));
            }
        }
    }

    async fn until_archived(
        &self,
        readiness: &Readiness,
        version: Version,
    ) -> Result<(), CallError> {
        let epochs = readiness.epochs()?;
        if shared_up_to(&epochs, version.epoch).is_none_or(|kept| version.index > kept) {
            let message =
                format!("the log was recovered or restored, and does not have version {version}");
            return Err(CallError::never(Code::WrongEpoch, message));
        }

        loop {
            let seen = self.known.version();
            let backups = self.details(readiness).backups;
            if backups.iter().any(|backup| can_restore(&backup.status.report, version, &epochs)) {
                return Ok(());
            }
            if backups.iter().all(|backup| backup.refusal.is_some()) {
                let message = match backups.first() {
                    Some(backup) => format!(
                        "version {version} is committed, but cannot be archived, because this \
                         cluster does not own the backup in {}: see `beam status`",
                        backup.status.report.url
                    ),
                    None => "the cluster has no continuous backup: start one with `beam backup \
                             URL --follow`"
                        .into(),
                };
                return Err(CallError::never(Code::Unsupported, message));
            }
            self.known.changed_since(seen).await;
        }
    }

    /// Records an agent's report. An agent may outlive the disks whose entries it has archived, so
    /// its progress counts only if this log has those entries.
    async fn report(
        &self,
        checker: &PlaceChecker,
        mut report: BackupReport,
        place: Option<Place>,
        activity: WriterActivity,
    ) -> Result<(), CallError> {
        if let Some(place) = place.or(report.archived.map(Place::of))
            && !self.is_in_log(checker, place).await
        {
            report.archived = None;
            report.restorable = None;
        }
        let now = self.now();
        self.save(self.known.update(|table| table.report(report, activity, now))?).await
    }

    async fn is_in_log(&self, checker: &PlaceChecker, place: Place) -> bool {
        if is_planted(Bug::UnprovedPlaceArchived) {
            return true;
        }
        matches!(self.env.timeout(PROVED_WITHIN, Box::pin(checker.check(place))).await, Ok(Ok(())))
    }

    async fn adopt(
        &self,
        readiness: &Readiness,
        url: String,
        ownership: Ownership,
    ) -> Result<(), CallError> {
        if readiness.store.epoch() != Some(ownership.epoch) {
            return Ok(());
        }
        let now = self.now();
        let was_open = self.check_fence(readiness).is_ok();
        let save = self.known.update(|table| table.adopt(url, ownership, now));
        if was_open && let Err(fenced) = self.check_fence(readiness) {
            tracing::error!("{}", fenced.message);
        }
        self.save(save).await
    }

    async fn save(&self, save: Save) -> Result<(), CallError> {
        let mut saved = self.saved.clone().lock_owned().await;
        let now = self.env.now();
        let ownerships = self.known.read(|table| table.ownerships.clone());
        // A repeated update finds its change in memory, even if the first one has not written it.
        let is_current = |(at, written): &(Instant, Ownerships)| {
            now < *at + SAVE_EVERY && *written == ownerships
        };
        if save == Save::Later && saved.as_ref().is_some_and(is_current) {
            return Ok(());
        }
        *saved = None;

        let disk = self.disk.clone();
        let table = self.known.read(Table::clone);
        // The write keeps the lock, because it goes on if the caller is gone.
        let write = move || -> Result<_, StoreError> {
            if !table.ownerships.is_empty() {
                fence::FILE.write(&*disk, &table.ownerships)?;
            }
            FILE.write(&*disk, &table.reports)?;
            Ok(saved)
        };
        let failed = |why: StoreError| {
            CallError::elsewhere(Code::Storage, format!("cannot save the list of backups: {why}"))
        };
        let mut saved = self.env.blocking(write).await.map_err(failed)?;
        self.disk.settled().await.map_err(|why| failed(why.into()))?;
        *saved = Some((now, ownerships));
        Ok(())
    }

    fn now(&self) -> Now {
        Now {
            time: Timestamp::from_unix(self.env.unix_time()),
            uptime: self.env.now() - self.opened,
        }
    }
}

/// Reads one of the two files. A damaged file counts as empty, since the other log nodes and the
/// agents report its content again.
fn read<T: DeserializeOwned + Default>(file: &MarkerFile, disk: &dyn Disk) -> T {
    let found = file.read(disk).unwrap_or_else(|error| {
        tracing::warn!(
            "this node knows less of its backups until their writers report again: {}",
            error.finding()
        );
        None
    });
    found.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_disk::sim::{SimDisk, SimDiskOptions};
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn an_update_that_is_repeated_after_a_failed_write_is_saved() {
        SimWorld::run(1, async |world| {
            let env = world.env("log");
            let disk = SimDisk::new(&env, SimDiskOptions::default());
            let backups = KnownBackups::open(&env, Arc::new(disk.clone())).await;

            disk.fail_syncs(true);
            assert_eq!(backups.save(Save::Now).await.unwrap_err().code, Code::Storage);
            disk.fail_syncs(false);
            backups.save(Save::Later).await.unwrap();
            assert!(disk.list().unwrap().iter().any(|name| name == FILE.name));
        });
    }
}
