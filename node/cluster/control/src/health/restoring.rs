//! Nodes that are restoring a backup. Their roles start only afterwards, and must not be taken for
//! lost ones.
//!
//! Such a node refuses the calls of those roles with its state, which api nodes pass on.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Remedy, Severity};
use crate::coverage::{self, Gap};
use beam_wire::message::api::NodeStatus;
use beam_wire::message::view::Served;
use beam_wire::problem::Restoring;
use beam_wire::{Name, Role};
use indicatif::HumanBytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) fn document(state: &Restoring, node: &Name, datacenter: &Name) -> Value {
    json!({
        "kind": "restoring",
        "node": node.as_str(),
        "datacenter": datacenter.as_str(),
        "role": state.role.as_str(),
        "done_bytes": state.done_bytes,
        "total_bytes": state.total_bytes,
        "obstacle": state.obstacle,
    })
}

/// The rest of a sentence that begins with "the node is".
pub fn restore_progress(state: &Restoring) -> String {
    let Restoring { role, done_bytes, total_bytes, obstacle } = state;
    let mut text = format!("restoring its {role}");
    if *total_bytes > 0 {
        text += &format!(", {} of {}", HumanBytes(*done_bytes), HumanBytes(*total_bytes));
    }
    if let Some(why) = obstacle {
        text += &format!("; it waits: {why}");
    }
    text
}

/// The nodes that are restoring, each with its datacenter.
pub(super) fn nodes<'a>(reports: &Reports<'a>) -> BTreeMap<&'a Name, (&'a Name, Restoring)> {
    fn state<T>(node: &NodeStatus<T>) -> Option<(&Name, (&Name, Restoring))> {
        Some((&node.node, (&node.datacenter, node.status.as_ref().err()?.restoring()?.clone())))
    }

    // The state of a view may be some seconds old, so the answers that were just given replace it.
    let views = reports.status.views.iter().filter_map(state);
    let loads = reports.load.into_iter().flat_map(|(_, load)| &load.views).filter_map(state);
    let mut nodes = BTreeMap::new();
    nodes.extend(views.chain(loads).chain(reports.status.log.iter().filter_map(state)));
    nodes
}

/// Replaces the findings that follow from a running restore by one for each node that is restoring.
pub(super) fn merge_findings(findings: &mut Vec<Finding>, reports: &Reports<'_>) {
    let nodes = nodes(reports);
    if nodes.is_empty() {
        return;
    }

    let has_log =
        reports.status.log.iter().flat_map(|node| &node.status).any(|info| info.last.is_some());
    let awaits_log = !has_log && nodes.values().any(|(_, state)| state.role == Role::Log);
    let will_be_filled = |gap: &Gap| {
        let overlaps = |served: &Served| {
            gap.spaces.contains(&served.space) && served.range.intersect(&gap.range).is_some()
        };
        let mut holders = nodes.keys().filter_map(|name| reports.topology.node(name));
        holders.any(|node| {
            let helps =
                node.datacenter == gap.datacenter || gap.remedy == coverage::Remedy::Restore;
            helps && node.serves.iter().any(overlaps)
        })
    };
    let is_explained = |finding: &mut Finding| match &finding.cause {
        Cause::ViewUnreachable { node, .. } | Cause::LogNodeUnreachable { node, .. } => {
            nodes.contains_key(node)
        }
        Cause::MissingReplica(gap) => will_be_filled(gap),
        Cause::LogNodeWarning { node, .. } => {
            awaits_log || nodes.get(node).is_some_and(|(_, at)| at.role == Role::Log)
        }
        Cause::NoLeader { .. } | Cause::SinglePointOfFailure { .. } | Cause::BackupsUnknown(_) => {
            awaits_log
        }
        _ => awaits_log && finding.remedy == Some(Remedy::RecoverLog),
    };
    let severity = findings.extract_if(.., is_explained).map(|finding| finding.severity).max();

    let restoring = nodes.into_iter().map(|(node, (datacenter, state))| Finding {
        severity: severity.unwrap_or(Severity::Degraded),
        cause: Cause::Restoring { node: node.clone(), datacenter: datacenter.clone(), state },
        remedy: None,
    });
    findings.splice(..0, restoring);
}
