//! Whether the continuous backups would save the database, and how the status says that.

use super::finding::{Cause, Finding, Remedy, Severity};
use beam_wire::message::backup::{DrillReport, Period};
use beam_wire::message::ownership::{BackupDetails, BackupRefusal, RefusalKind, Upload};
use beam_wire::time::display_duration;
use serde_json::{Value, json};
use std::fmt::Display;
use std::time::Duration;

/// A backup that lags more is a finding. Another writer takes over, or systemd restarts one, well
/// within this time.
const LAG_MAX: Duration = Duration::from_secs(60);
/// A problem of a writer is a finding after this time, in which it has tried several times.
const FAILING_MAX: Duration = Duration::from_secs(30);
/// A report that is older says nothing about what its writer is doing now.
const CURRENT_FOR: Duration = Duration::from_secs(10);

/// What is wrong with a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupFault {
    /// The backup lacks the writes of some length of time.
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
    /// The last drill of the backup has failed, for this reason.
    DrillFailed(String),
    /// The writer keeps failing at a base, a drill or a list, for this reason.
    Failing(String),
    /// The cluster was restored from the backup, and no writer has continued it.
    NotContinued,
    /// The cluster may not extend the backup.
    Refused(BackupRefusal),
}

pub(super) fn findings(backups: &[BackupDetails]) -> impl Iterator<Item = Finding> {
    backups.iter().filter_map(|backup| {
        let url = backup.status.report.url.clone();
        let fault = fault_of(backup)?;
        let remedy = match &fault {
            BackupFault::Behind { .. } | BackupFault::Failing(_) | BackupFault::NotContinued => {
                Remedy::ResumeBackup(url.clone())
            }
            BackupFault::NoBase { .. } => Remedy::AwaitBase,
            BackupFault::DrillFailed(_) => Remedy::DrillBackup(url.clone()),
            BackupFault::Refused(refusal) => Remedy::DecideBackup(url.clone(), refusal.kind),
        };
        let severity = if is_fenced(backup) { Severity::Unavailable } else { Severity::Degraded };
        Some(Finding { severity, cause: Cause::Backup { url, fault }, remedy: Some(remedy) })
    })
}

/// The worst fault of a backup.
fn fault_of(backup: &BackupDetails) -> Option<BackupFault> {
    let status = &backup.status;
    let problem = status.report.problem.clone();
    let is_behind = status.lag() > LAG_MAX;

    if let Some(refusal) = &backup.refusal {
        return Some(BackupFault::Refused(refusal.clone()));
    }
    if backup.awaits_writer && problem.is_none() {
        return is_behind.then_some(BackupFault::NotContinued);
    }
    if !is_behind && let Some(why) = status.drill.clone().and_then(|drill| drill.outcome.err()) {
        return Some(BackupFault::DrillFailed(why));
    }
    let is_abandoned = status.report.restorable.is_none() && status.age > CURRENT_FOR;
    if is_behind || is_abandoned {
        return Some(BackupFault::Behind { lag: status.lag(), problem });
    }
    if status.report.restorable.is_none() {
        return Some(BackupFault::NoBase { problem });
    }
    problem.filter(|_| backup.activity.failing_for > FAILING_MAX).map(BackupFault::Failing)
}

/// Whether the cluster refuses writes, because a successor has taken this backup over.
pub(crate) fn is_fenced(backup: &BackupDetails) -> bool {
    backup.refusal.as_ref().is_some_and(|refusal| refusal.kind == RefusalKind::Fenced)
}

/// What the writer is uploading now.
pub(crate) fn upload_of(backup: &BackupDetails) -> Option<Upload> {
    backup.activity.upload.filter(|_| backup.status.age < CURRENT_FOR)
}

/// What an admin can do about a refusal, with a line for each choice.
pub fn refusal_choices(url: &str, kind: RefusalKind) -> String {
    let leave =
        format!("stop its writers, back it up to another URL, and run: beam backup forget {url}");
    match kind {
        RefusalKind::OtherOwner => format!(
            "if this cluster is a test copy, {leave}\nif it is to replace the owner, whose later \
             writes a restore then skips: beam backup {url} --take-over"
        ),
        RefusalKind::OtherHistory => format!(
            "to keep the data of this cluster, {leave}\nto get the data of the backup instead, \
             start all nodes in empty directories with --restore-from {url}, and for a test with \
             --copy"
        ),
        RefusalKind::Fenced => format!(
            "save the writes that only this cluster has (docs/recover/restore.md): beam backup \
             diverged {url} --into DIR\nif the successor is a mistake: beam backup {url} \
             --take-over\nif this cluster is to go on as a separate database, {leave} --lift-fence"
        ),
    }
}

impl BackupFault {
    pub(super) fn sentence(&self, url: &str) -> String {
        let reason = |problem: &Option<String>| {
            problem.as_ref().map(|why| format!(": {why}")).unwrap_or_default()
        };
        match self {
            BackupFault::Behind { lag, problem: None } => {
                format!(
                    "the backup in {url} is {} behind: its writer has stopped, or is too slow",
                    seconds(*lag)
                )
            }
            BackupFault::Behind { lag, problem } => {
                format!("the backup in {url} is {} behind{}", seconds(*lag), reason(problem))
            }
            BackupFault::NoBase { problem } => {
                format!(
                    "the newest data cannot be restored from {url} yet, because it needs a base{}",
                    reason(problem)
                )
            }
            BackupFault::DrillFailed(why) => {
                format!("the last drill of the backup in {url} has failed: {why}")
            }
            BackupFault::Failing(why) => {
                format!("the writer of the backup in {url} keeps failing: {why}")
            }
            BackupFault::NotContinued => {
                format!(
                    "this cluster was restored from {url}, and no writer has continued that backup"
                )
            }
            BackupFault::Refused(BackupRefusal { kind: RefusalKind::Fenced, why }) => {
                format!(
                    "this cluster is fenced, and refuses writes, because it has lost its backup \
                     in {url}: {why}"
                )
            }
            BackupFault::Refused(BackupRefusal { why, .. }) => {
                format!(
                    "nothing is archived, because this cluster does not own the backup in {url}: \
                     {why}"
                )
            }
        }
    }

    pub(super) fn document(&self, url: &str) -> Value {
        match self {
            BackupFault::Behind { lag, problem } => {
                json!({
                    "kind": "backup_behind",
                    "url": url,
                    "lag_seconds": lag.as_secs(),
                    "error": problem,
                })
            }
            BackupFault::NoBase { problem } => {
                json!({ "kind": "backup_without_base", "url": url, "error": problem })
            }
            BackupFault::DrillFailed(why) => {
                json!({ "kind": "backup_drill_failed", "url": url, "error": why })
            }
            BackupFault::Failing(why) => {
                json!({ "kind": "backup_failing", "url": url, "error": why })
            }
            BackupFault::NotContinued => json!({ "kind": "backup_not_continued", "url": url }),
            BackupFault::Refused(BackupRefusal { kind, why }) => {
                let kind = if *kind == RefusalKind::Fenced { "fenced" } else { "backup_refused" };
                json!({ "kind": kind, "url": url, "error": why })
            }
        }
    }
}

/// The line of `beam status` about a backup.
pub fn backup_sentence(backup: &BackupDetails) -> String {
    let status = &backup.status;
    let url = &status.report.url;
    if backup.refusal.is_some() {
        return format!("backup in {url}: this cluster does not own it");
    }

    let restorable = match status.report.restorable {
        Some(Period { from, to }) => format!("restorable from {from} to {to}"),
        None if backup.awaits_writer => "no writer has continued it since the restore".to_owned(),
        None => "not restorable yet".to_owned(),
    };
    let drill = match &status.drill {
        Some(DrillReport { time, outcome: Ok(took) }) => {
            format!("the drill at {time} restored it in {:.1} s", took.as_secs_f64())
        }
        Some(DrillReport { time, outcome: Err(_) }) => format!("the drill at {time} failed"),
        None => "no drill yet".to_owned(),
    };
    let problem = status
        .report
        .problem
        .as_ref()
        .map(|why| format!("\n  its writer reports: {why}"))
        .unwrap_or_default();
    let upload = upload_of(backup)
        .map(|upload| format!("\n  {}", upload_sentence(upload)))
        .unwrap_or_default();
    format!(
        "backup in {url}: {restorable}, lag {}; {drill}{upload}{problem}",
        seconds(status.lag())
    )
}

/// How far an upload is.
pub fn upload_sentence(Upload { sent_bytes, total_bytes }: Upload) -> String {
    let mebibytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    format!("uploading, {:.1} of at most {:.1} MiB", mebibytes(sent_bytes), mebibytes(total_bytes))
}

pub(super) fn document(backup: &BackupDetails) -> Value {
    let status = &backup.status;
    let report = &status.report;
    json!({
        "url": report.url,
        "archived": report.archived.map(|version| version.to_string()),
        "restorable_from": report.restorable.map(|period| period.from.to_string()),
        "restorable_to": report.restorable.map(|period| period.to.to_string()),
        "lag_seconds": status.lag().as_secs_f64(),
        "error": report.problem,
        "refused": backup.refusal.is_some(),
        "fenced": is_fenced(backup),
        "upload": upload_of(backup).map(|upload| json!({
            "sent_bytes": upload.sent_bytes,
            "total_bytes": upload.total_bytes,
        })),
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
