//! The status of a standby, whose one log node reads a backup.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Severity};
use beam_wire::message::log::LogStatusReply;
use beam_wire::time::display_duration;
use beam_wire::{Timestamp, Version};
use serde_json::{Value, json};
use std::fmt;
use std::time::Duration;

/// What the views of a standby have of the backup that it follows. It is displayed as a line of
/// `beam status`.
#[derive(Clone, Debug)]
pub struct StandbyData {
    /// The URL of the backup.
    pub url: String,
    /// The version that queries see; none while the views do not serve.
    pub version: Option<Version>,
    /// The time up to which that version has all writes; none until the views have caught up for
    /// the first time.
    pub complete_at: Option<Timestamp>,
    /// The time since then, by the clock of the standby.
    pub age: Option<Duration>,
    /// Why the standby does not advance.
    pub problem: Option<String>,
}

impl StandbyData {
    /// A standby has no backup of its own, and reports the one that it follows in that place.
    pub(super) fn of(reports: &Reports<'_>) -> Option<StandbyData> {
        log_node(reports)?;
        let report = &reports.backups.ok()?.first()?.status.report;
        Some(StandbyData {
            url: report.url.clone(),
            version: report.archived,
            complete_at: report.restorable.map(|period| period.to),
            age: report.restorable.map(|_| report.lag),
            problem: report.problem.clone(),
        })
    }

    pub(super) fn document(&self) -> Value {
        json!({
            "url": self.url,
            "version": self.version.map(|version| version.to_string()),
            "complete_at": self.complete_at.map(|time| time.to_string()),
            "age_seconds": self.age.map(|age| age.as_secs_f64()),
            "error": self.problem,
        })
    }
}

impl fmt::Display for StandbyData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "standby of {}: ", self.url)?;
        match (self.version, self.complete_at.zip(self.age)) {
            (Some(version), Some((time, age))) => {
                let age = display_duration(Duration::from_secs(age.as_secs()));
                write!(f, "its data is {age} old; version {version} has all writes up to {time}")
            }
            (Some(version), None) => {
                write!(f, "version {version} is of unknown age, until the views have caught up")
            }
            (None, _) => write!(f, "its views do not serve yet"),
        }
    }
}

/// The log node of a standby. It takes part in no consensus, so it alone has no interval of
/// heartbeats.
pub(super) fn log_node<'a>(reports: &Reports<'a>) -> Option<&'a LogStatusReply> {
    reports.checks.log.iter().find(|node| node.heartbeat_ms == 0)
}

/// Why a standby has no version yet. Its views start only then, so all other findings would
/// mislead.
pub(super) fn not_begun(log_node: &LogStatusReply) -> Option<Finding> {
    let warning = log_node
        .warnings
        .first()
        .map_or("this standby is still listing its backup", |warning| &warning.message);
    let cause =
        Cause::LogNodeWarning { node: log_node.info.node.clone(), warning: warning.to_owned() };
    log_node.info.epoch.is_none().then_some(Finding {
        severity: Severity::Unavailable,
        cause,
        remedy: None,
    })
}
