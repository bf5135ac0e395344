//! Nodes that are restoring a backup. Their roles start only afterwards, and must not be taken for
//! lost ones.
//!
//! Such a node refuses the calls of those roles with [`Restoring::refusal`]. Api nodes of all
//! releases pass the text of a refusal on as the state of the node, and [`Restoring::parse`] reads
//! it back.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Remedy, Severity};
use crate::coverage::{self, Gap};
use beam_wire::message::api::NodeStatus;
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, Name, Role};
use indicatif::HumanBytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;

const PREFIX: &str = "the node is restoring its ";
const WAITS: &str = "; it waits: ";

/// How far a node is with a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restoring {
    /// The role whose data it restores now. A node with both restores its log first, and then its
    /// view.
    pub role: Role,
    /// The bytes that it has read for that role.
    pub done_bytes: u64,
    /// All bytes that the role needs; 0 until that is known.
    pub total_bytes: u64,
    /// Why it does not advance.
    pub obstacle: Option<String>,
}

impl Restoring {
    /// The answer to calls of a role that has not started yet. Its text is part of the wire
    /// protocol.
    pub fn refusal(&self) -> CallError {
        let Restoring { role, done_bytes, total_bytes, obstacle } = self;
        let obstacle = obstacle.as_ref().map(|why| format!("{WAITS}{why}")).unwrap_or_default();
        CallError::elsewhere(
            Code::Unavailable,
            format!("{PREFIX}{role}, {done_bytes} of {total_bytes} bytes{obstacle}"),
        )
    }

    /// Reads the state of a restore back from an error. Returns none unless the error is the
    /// refusal of a restoring node.
    pub fn parse(error: &str) -> Option<Restoring> {
        let (role, rest) = error.strip_prefix(PREFIX)?.split_once(", ")?;
        let (done_bytes, rest) = rest.split_once(" of ")?;
        let (total_bytes, rest) = rest.split_once(" bytes")?;
        Some(Restoring {
            role: Role::ALL.into_iter().find(|known| known.as_str() == role)?,
            done_bytes: done_bytes.parse().ok()?,
            total_bytes: total_bytes.parse().ok()?,
            obstacle: rest.strip_prefix(WAITS).map(str::to_owned),
        })
    }

    pub(super) fn document(&self, node: &Name, datacenter: &Name) -> Value {
        json!({
            "kind": "restoring",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "role": self.role.as_str(),
            "done_bytes": self.done_bytes,
            "total_bytes": self.total_bytes,
            "obstacle": self.obstacle,
        })
    }
}

/// The rest of a sentence that begins with "the node is".
impl fmt::Display for Restoring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "restoring its {}", self.role)?;
        if self.total_bytes > 0 {
            write!(f, ", {} of {}", HumanBytes(self.done_bytes), HumanBytes(self.total_bytes))?;
        }
        self.obstacle.iter().try_for_each(|why| write!(f, "{WAITS}{why}"))
    }
}

/// The nodes that are restoring, each with its datacenter.
pub(super) fn nodes<'a>(reports: &Reports<'a>) -> BTreeMap<&'a Name, (&'a Name, Restoring)> {
    fn state<T>(node: &NodeStatus<T>) -> Option<(&Name, (&Name, Restoring))> {
        Some((&node.node, (&node.datacenter, Restoring::parse(node.status.as_ref().err()?)?)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_refusal_is_fixed_and_is_read_back() {
        let mut state =
            Restoring { role: Role::View, done_bytes: 5, total_bytes: 2048, obstacle: None };
        assert_eq!(state.refusal().message, "the node is restoring its view, 5 of 2048 bytes");
        assert_eq!(state.to_string(), "restoring its view, 5 B of 2.00 KiB");

        state.obstacle = Some(format!("log node a: {}", state.refusal()));
        assert_eq!(Restoring::parse(state.obstacle.as_ref().unwrap()), None);
        assert_eq!(Restoring::parse(&state.refusal().message), Some(state));
    }
}
