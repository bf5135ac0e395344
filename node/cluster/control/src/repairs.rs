//! The record of automatic repairs, as sentences and as JSON.

use crate::health::one_line;
use crate::partitions::describe;
use beam_wire::message::repairs::{Action, Outcome, Record, Repairs};
use serde_json::{Value, json};

/// What was done or given up, and why.
pub fn sentence(Record { node, action, reason, outcome, .. }: &Record) -> String {
    let reason = one_line(reason);
    let what = match action {
        Action::RebuildLog => format!("rebuild the log of {node}"),
        Action::RebuildView => format!("rebuild the view of {node}"),
        Action::ReplaceVoter { spare } => format!("replace voter {node} by spare {spare}"),
        Action::ReplaceView { spare, serves } => {
            format!("replace view {node} by spare {spare}, for partition {}", describe(serves))
        }
        Action::BecomeSpare => format!("make {node} a spare"),
        Action::MoveLeader { to } => format!("move the leader from {node} to {to}"),
    };
    let (times, within) = action.limit();
    match outcome {
        Outcome::Begun => format!("{what}: {reason}"),
        Outcome::GivenUp => {
            format!(
                "Beam does not {what} again, after {times} times within {} h: {reason}",
                within.as_secs() / 3600
            )
        }
    }
}

/// The pause, if there is one, and all records, the oldest first.
pub fn document(repairs: &Repairs) -> Value {
    json!({
        "paused_until": repairs.switch.paused_until.map(|until| until.to_string()),
        "records": Vec::from_iter(repairs.records.iter().map(record_document)),
    })
}

/// One of those records.
pub fn record_document(record: &Record) -> Value {
    let (action, other) = match &record.action {
        Action::RebuildLog => ("rebuild_log", None),
        Action::RebuildView => ("rebuild_view", None),
        Action::ReplaceVoter { spare } => ("replace_voter", Some(spare)),
        Action::ReplaceView { spare, .. } => ("replace_view", Some(spare)),
        Action::BecomeSpare => ("become_spare", None),
        Action::MoveLeader { to } => ("move_leader", Some(to)),
    };
    json!({
        "time": record.time.to_string(),
        "action": action,
        "node": record.node,
        "successor": other,
        "reason": record.reason,
        "given_up": record.outcome == Outcome::GivenUp,
        "message": sentence(record),
    })
}
