//! The status of a standby, whose one log node reads a backup.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Severity};
use beam_wire::message::log::LogStatusReply;

/// The log node of a standby. It takes part in no consensus, so it alone has no interval of heartbeats.
pub(super) fn log_node<'a>(reports: &Reports<'a>) -> Option<&'a LogStatusReply> {
    reports.checks.map_or(reports.log, |checks| &checks.log).iter().find(|node| node.heartbeat_ms == 0)
}

/// Why a standby has no version yet. Its views start only then, so all other findings would mislead.
pub(super) fn not_begun(log_node: &LogStatusReply) -> Option<Finding> {
    let warning = log_node.warnings.first().map_or("this standby is still listing its backup", String::as_str);
    let cause = Cause::LogNodeWarning { node: log_node.info.node.clone(), warning: warning.to_owned() };
    log_node.info.epoch.is_none().then_some(Finding { severity: Severity::Unavailable, cause, remedy: None })
}
