//! Whether the continuous backups would save the database, and how the status says that.

use super::finding::{Cause, Finding, Remedy};
use beam_wire::message::backup::{BackupStatus, DrillReport, Period};
use beam_wire::time::display_duration;
use serde_json::{Value, json};
use std::fmt::Display;
use std::time::Duration;

/// A backup that lags more is a finding. Another writer takes over, or systemd restarts one, well within this time.
const LAG_MAX: Duration = Duration::from_secs(60);

/// What is wrong with a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupFault {
    /// It lacks the writes of this long.
    Behind {
        /// That time.
        lag: Duration,
        /// What its writer reports.
        problem: Option<String>,
    },
    /// No base leads to its newest entries.
    NoBase {
        /// What its writer reports.
        problem: Option<String>,
    },
    /// Its last drill has failed, for this reason.
    DrillFailed(String),
}

pub(super) fn findings(backups: &[BackupStatus]) -> impl Iterator<Item = Finding> {
    backups.iter().filter_map(|status| {
        let (url, problem) = (status.report.url.clone(), status.report.problem.clone());
        let failure = status.drill.clone().and_then(|drill| drill.outcome.err());
        let (fault, remedy) = match failure {
            _ if status.lag() > LAG_MAX => {
                (BackupFault::Behind { lag: status.lag(), problem }, Remedy::ResumeBackup(url.clone()))
            }
            _ if status.report.restorable.is_none() => (BackupFault::NoBase { problem }, Remedy::AwaitBase),
            Some(why) => (BackupFault::DrillFailed(why), Remedy::DrillBackup(url.clone())),
            None => return None,
        };
        Some(Finding::degraded(Cause::Backup { url, fault }, Some(remedy)))
    })
}

impl BackupFault {
    pub(super) fn sentence(&self, url: &str) -> String {
        let reason = |problem: &Option<String>| problem.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        match self {
            BackupFault::Behind { lag, problem: None } => {
                format!("the backup in {url} is {} behind: its writer has stopped, or is too slow", seconds(*lag))
            }
            BackupFault::Behind { lag, problem } => {
                format!("the backup in {url} is {} behind{}", seconds(*lag), reason(problem))
            }
            BackupFault::NoBase { problem } => {
                format!("the newest data cannot be restored from {url} yet, because it needs a base{}", reason(problem))
            }
            BackupFault::DrillFailed(why) => format!("the last drill of the backup in {url} has failed: {why}"),
        }
    }

    pub(super) fn document(&self, url: &str) -> Value {
        match self {
            BackupFault::Behind { lag, problem } => {
                json!({ "kind": "backup_behind", "url": url, "lag_seconds": lag.as_secs(), "error": problem })
            }
            BackupFault::NoBase { problem } => json!({ "kind": "backup_without_base", "url": url, "error": problem }),
            BackupFault::DrillFailed(why) => json!({ "kind": "backup_drill_failed", "url": url, "error": why }),
        }
    }
}

/// The line of `beam status` about a backup.
pub fn backup_sentence(status: &BackupStatus) -> String {
    let restorable = match status.report.restorable {
        Some(Period { from, to }) => format!("restorable from {from} to {to}"),
        None => "not restorable yet".to_owned(),
    };
    let drill = match &status.drill {
        Some(DrillReport { time, outcome: Ok(took) }) => {
            format!("the drill at {time} restored it in {:.1} s", took.as_secs_f64())
        }
        Some(DrillReport { time, outcome: Err(_) }) => format!("the drill at {time} failed"),
        None => "no drill yet".to_owned(),
    };
    let problem =
        status.report.problem.as_ref().map(|why| format!("\n  its writer reports: {why}")).unwrap_or_default();
    format!("backup in {}: {restorable}, lag {}; {drill}{problem}", status.report.url, seconds(status.lag()))
}

pub(super) fn document(status: &BackupStatus) -> Value {
    let report = &status.report;
    json!({
        "url": report.url,
        "archived": report.archived.map(|version| version.to_string()),
        "restorable_from": report.restorable.map(|period| period.from.to_string()),
        "restorable_to": report.restorable.map(|period| period.to.to_string()),
        "lag_seconds": status.lag().as_secs_f64(),
        "error": report.problem,
        "drill": status.drill.as_ref().map(|drill| json!({
            "time": drill.time.to_string(),
            "restore_seconds": drill.outcome.as_ref().ok().map(Duration::as_secs_f64),
            "error": drill.outcome.as_ref().err(),
        })),
    })
}

fn seconds(duration: Duration) -> impl Display {
    display_duration(Duration::from_secs(duration.as_secs()))
}
