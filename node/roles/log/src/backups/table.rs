//! What a node knows of each backup, and how reports change that. No I/O.

use super::fence::Ownerships;
use beam_wire::message::backup::{BACKUPS_MAX, BackupReport, BackupStatus, DrillReport};
use beam_wire::message::log::{EpochStart, shared_up_to};
use beam_wire::message::ownership::{BackupDetails, Ownership, WriterActivity};
use beam_wire::{CallError, Code, Timestamp, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A report with less progress than the known one is ignored, because it comes from a slower agent.
/// Once the known report is this old, the slower report replaces it.
const OUTDATED_AFTER: Duration = Duration::from_secs(30);
/// The most agents that are remembered for each backup: one in each datacenter, over many restarts.
const WRITERS_MAX: usize = 32;

#[derive(Clone, Default)]
pub struct Table {
    /// The report that counts for each backup, by the backup's URL.
    pub reports: BTreeMap<String, ReceivedReport>,
    pub ownerships: Ownerships,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedReport {
    pub report: BackupReport,
    received: Timestamp,
    /// When the report was received, as [`Now::uptime`]; none if the report was read from the file.
    #[serde(skip)]
    uptime: Option<Duration>,
    drill: Option<DrillReport>,
    /// The start of the restorable period that was reported when a drill failed. That period is
    /// hidden from the status. The agent reports another period once it has a new base.
    #[serde(skip)]
    disproved_from: Option<Timestamp>,
    #[serde(skip)]
    activity: WriterActivity,
    /// The agents that have reported to this process, the newest first.
    #[serde(skip)]
    writers: Vec<u64>,
}

/// The current time, by the wall clock and by the monotonic clock.
#[derive(Clone, Copy)]
pub struct Now {
    pub time: Timestamp,
    /// The monotonic time since this process read the file `backups`.
    pub uptime: Duration,
}

/// When a change must be on the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Save {
    Now,
    Later,
}

impl Table {
    pub fn report(
        &mut self,
        report: BackupReport,
        activity: WriterActivity,
        now: Now,
    ) -> Result<Save, CallError> {
        let is_new = !self.reports.contains_key(&report.url);
        if is_new && self.reports.len() >= BACKUPS_MAX {
            let message = format!(
                "the cluster has {BACKUPS_MAX} backups: end one with `beam backup forget URL`"
            );
            return Err(CallError::never(Code::TooLarge, message));
        }
        let known = self.get_or_insert(&report.url, now);
        known.writers.retain(|writer| *writer != report.writer);
        known.writers.insert(0, report.writer);
        known.writers.truncate(WRITERS_MAX);

        let is_outdated = known.age(now) >= OUTDATED_AFTER;
        if report.archived >= known.report.archived || (is_outdated && report.archived.is_some()) {
            known.report = report;
            known.activity = activity;
            known.received = now.time;
            known.uptime = Some(now.uptime);
        } else if report.writer == known.report.writer && report.archived.is_some() {
            // The bucket has lost entries that this agent had reported.
            known.report.restorable = None;
            known.report.problem = report.problem;
        } else if is_outdated {
            // An agent that cannot read the bucket knows nothing of its content.
            known.report.problem = report.problem;
        }
        Ok(if is_new { Save::Now } else { Save::Later })
    }

    /// Takes an ownership if it is newer than the known one.
    pub fn adopt(&mut self, url: String, ownership: Ownership, now: Now) -> Save {
        if self
            .ownerships
            .get(&url)
            .is_some_and(|known| known.epoch == ownership.epoch && *known >= ownership)
        {
            return Save::Later;
        }
        if !ownership.is_clear() {
            self.get_or_insert(&url, now);
        }
        self.ownerships.insert(url, ownership);
        Save::Now
    }

    /// Forgets a backup's report. Its ownership is cleared and not removed, or a peer would bring
    /// the old ownership back.
    pub fn forget(&mut self, url: &str) {
        self.reports.remove(url);
        if let Some(ownership) = self.ownerships.get_mut(url) {
            *ownership = ownership.cleared();
        }
    }

    /// Returns the record of the backup at a URL. A new record has no progress, and ages from now
    /// on.
    fn get_or_insert(&mut self, url: &str, now: Now) -> &mut ReceivedReport {
        self.reports.entry(url.to_owned()).or_insert_with(|| ReceivedReport {
            report: BackupReport {
                url: url.to_owned(),
                writer: 0,
                archived: None,
                lag: Duration::ZERO,
                restorable: None,
                problem: None,
            },
            received: now.time,
            uptime: Some(now.uptime),
            drill: None,
            disproved_from: None,
            activity: WriterActivity::default(),
            writers: Vec::new(),
        })
    }
}

impl ReceivedReport {
    pub fn note_drill(&mut self, drill: DrillReport) {
        self.disproved_from = match drill.outcome {
            Ok(_) => None,
            Err(_) => self.report.restorable.map(|period| period.from),
        };
        self.drill = Some(drill);
    }

    /// Returns the backup's details. A refusal is also copied into the report, for callers that
    /// read only the report.
    pub fn details(&self, ownership: Option<&Ownership>, now: Now) -> BackupDetails {
        let refusal = ownership.and_then(|ownership| ownership.refusal.clone());
        let mut report = self.report.clone();
        report.restorable.take_if(|period| Some(period.from) == self.disproved_from);
        if let Some(refusal) = &refusal {
            report.restorable = None;
            report.problem = Some(refusal.why.clone());
        }
        BackupDetails {
            status: BackupStatus { report, age: self.age(now), drill: self.drill.clone() },
            activity: self.activity,
            awaits_writer: ownership.is_some_and(|ownership| ownership.restored_at.is_some()),
            refusal,
            writers: self.writers.clone(),
        }
    }

    /// The time since the report was received. The age also grows when the wall clock is set back,
    /// or a dead agent would seem to be at work.
    fn age(&self, now: Now) -> Duration {
        self.uptime.map_or_else(
            || now.time.since(self.received).max(now.uptime),
            |then| now.uptime.saturating_sub(then),
        )
    }
}

/// Whether a backup can be restored to a version of this log, or to a later one.
pub fn can_restore(report: &BackupReport, version: Version, epochs: &[EpochStart]) -> bool {
    if report.restorable.is_none() {
        return false;
    }
    let Some(archived) = report.archived else { return false };
    shared_up_to(epochs, archived.epoch)
        .is_some_and(|kept| version.index <= archived.index.min(kept))
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::backup::Period;
    use beam_wire::{Epoch, LogIndex};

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
        let mut table = Table::default();
        table.report(report(Some(1)), WriterActivity::default(), at(5000, 10)).unwrap();
        let known = &table.reports["s3://b"];
        assert_eq!([at(100, 70), at(9000, 70)].map(|now| known.age(now).as_secs()), [60, 60]);
        let from_file = ReceivedReport { uptime: None, ..known.clone() };
        assert_eq!([at(100, 70), at(9000, 70)].map(|now| from_file.age(now).as_secs()), [70, 4000]);
    }

    #[test]
    fn progress_goes_back_only_when_the_last_report_is_outdated() {
        let mut table = Table::default();
        // The second, the reported index, and the index that is known afterwards.
        for (second, reported, known) in [
            (0, Some(5), 5),
            (1, Some(9), 9),
            (2, Some(7), 9),
            (3, None, 9),
            (40, None, 9),
            (41, Some(7), 7),
        ] {
            table.report(report(reported), WriterActivity::default(), at(second, second)).unwrap();
            assert_eq!(
                table.reports["s3://b"].report.archived,
                Some(version(1, known)),
                "second {second}"
            );
        }
    }

    #[test]
    fn entries_that_a_recovery_has_lost_do_not_archive_those_in_their_place() {
        let epochs = [EpochStart { epoch: Epoch(9), kept: LogIndex(50) }];
        assert!(can_restore(&report(Some(70)), version(1, 50), &epochs));
        assert!(!can_restore(&report(Some(70)), version(9, 60), &epochs));
        assert!(!can_restore(
            &BackupReport { restorable: None, ..report(Some(70)) },
            version(1, 50),
            &epochs
        ));
    }
}
