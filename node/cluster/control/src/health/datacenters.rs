//! Datacenters of which no node responds. Each is one finding, in place of those about its nodes
//! and replicas.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Remedy, Severity};
use super::log::is_disk_fault;
use super::restoring;
use super::survival::Loss;
use crate::truncation::Retention;
use beam_wire::Name;
use beam_wire::message::api::NodeStatus;
use std::collections::{BTreeMap, BTreeSet};

/// Replaces the findings that follow from the loss of a datacenter by one that says so.
pub(super) fn merge_findings(
    findings: &mut Vec<Finding>,
    reports: &Reports<'_>,
    queries_work: bool,
    losses: &[Loss],
) {
    let down = down(reports);
    findings.retain(|finding| {
        datacenter_of(&finding.cause).is_none_or(|datacenter| !down.contains_key(datacenter))
    });
    // A write needs a view for its verdict.
    let writes_work =
        queries_work && findings.iter().all(|finding| finding.severity != Severity::Unavailable);
    let merged = down.iter().map(|(datacenter, nodes)| {
        let nodes: Vec<Name> = nodes.iter().map(|node| (*node).clone()).collect();
        let others =
            losses.iter().map(|loss| &loss.datacenter).filter(|other| !down.contains_key(other));
        let cause = Cause::DatacenterDown {
            datacenter: (*datacenter).clone(),
            nodes: nodes.clone(),
            writes_work,
            queries_work,
            needed: others.cloned().collect(),
        };
        let severity = if writes_work { Severity::Degraded } else { Severity::Unavailable };
        Finding { severity, cause, remedy: Some(Remedy::StartDatacenter(nodes)) }
    });
    findings.splice(..0, merged);
}

/// The datacenters in which no node responds, with their nodes.
fn down<'a>(reports: &Reports<'a>) -> BTreeMap<&'a Name, BTreeSet<&'a Name>> {
    fn state<T>(node: &NodeStatus<T>) -> (&Name, &Name, bool) {
        (&node.datacenter, &node.node, node.status.is_ok())
    }
    let Reports { status, checks, .. } = *reports;
    // A log node that refuses calls because of its disk is up.
    let log = status.log.iter().map(|node| {
        (&node.datacenter, &node.node, node.status.as_ref().err().is_none_or(is_disk_fault))
    });
    let api = checks.api.iter().map(state);
    let restoring = restoring::nodes(reports)
        .into_iter()
        .map(|(node, (datacenter, _))| (datacenter, node, true));
    let nodes: Vec<_> =
        log.chain(status.views.iter().map(state)).chain(api).chain(restoring).collect();
    let is_up = |name: &Name| {
        *name == status.datacenter
            || nodes.iter().any(|(datacenter, _, responds)| *datacenter == name && *responds)
    };
    let mut down: BTreeMap<&Name, BTreeSet<&Name>> = BTreeMap::new();
    for &(datacenter, node, _) in nodes.iter().filter(|(datacenter, ..)| !is_up(datacenter)) {
        down.entry(datacenter).or_default().insert(node);
    }
    down
}

/// The datacenter whose loss would explain a finding.
fn datacenter_of(cause: &Cause) -> Option<&Name> {
    match cause {
        Cause::LogNodeUnreachable { datacenter, .. }
        | Cause::ViewUnreachable { datacenter, .. }
        | Cause::ApiNodeUnreachable { datacenter, .. } => Some(datacenter),
        Cause::MissingReplica(gap) => Some(&gap.datacenter),
        Cause::LogRetention { truncation, .. } if truncation.despite.is_empty() => {
            match &truncation.retained_for {
                Retention::MissingReplica { datacenter, .. } => Some(datacenter),
                _ => None,
            }
        }
        _ => None,
    }
}
