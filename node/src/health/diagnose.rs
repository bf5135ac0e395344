//! From reports to findings.

use super::finding::{Cause, Finding, Quorum, Remedy, Severity};
use crate::coverage::{self, Newest, PlannedView, RangeReplicas, ViewReport};
use crate::expiry::Expiring;
use crate::partitions::{differ, topology_lines};
use crate::truncation::{self, TruncateOptions, Truncation};
use beam_wire::Name;
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply};
use beam_wire::message::contain::Suspect;
use beam_wire::message::log::{LogInfoReply, LogStatusReply};
use beam_wire::message::view::{Served, ViewState, ViewStatusReply};
use beam_wire::topology::Topology;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// What the nodes of a cluster report.
#[derive(Clone, Copy, Debug)]
pub struct Reports<'a> {
    /// What an api node sees.
    pub status: &'a ApiStatusReply,
    /// An api node and its load, if it reports one.
    pub load: Option<(&'a Name, &'a ApiLoadReply)>,
    /// What log nodes report to administrators; empty for other callers.
    pub log: &'a [LogStatusReply],
    /// Nodes whose certificates expire before long.
    pub expiring: &'a [Expiring],
    /// The queries that nodes refuse.
    pub quarantined: &'a [Suspect],
    /// What the cluster should be.
    pub topology: &'a Topology,
}

/// The state of a cluster.
#[derive(Clone, Debug)]
pub struct Health {
    /// What is wrong, the worst first.
    pub findings: Vec<Finding>,
    /// The replicas of every range, by datacenter.
    pub replicas: Vec<(Name, Vec<RangeReplicas>)>,
    /// Every range has two replicas in each datacenter, none of which lags far behind.
    pub is_fully_replicated: bool,
    /// What the lag of views is measured against.
    pub newest: Newest,
    /// What the log is retained for, and the limits; none if no log node responds.
    pub truncation: Option<(Truncation, TruncateOptions)>,
}

impl Health {
    /// The highest severity of all findings; none if there is no finding.
    pub fn severity(&self) -> Option<Severity> {
        self.findings.iter().map(|finding| finding.severity).max()
    }
}

/// Finds what is wrong, what may fail next, and what helps.
pub fn diagnose(reports: &Reports<'_>) -> Health {
    let Reports { status, load, log, expiring, quarantined, topology } = *reports;
    let responding = status.views.iter().filter_map(|view| {
        let status = view.status.as_ref().ok()?;
        Some(ViewReport { node: &view.node, datacenter: &view.datacenter, status })
    });
    let views: Vec<ViewReport<'_>> = responding.collect();
    let unreachable = status.views.iter().filter(|view| view.status.is_err());
    let in_topology = coverage::planned(topology);
    let planned =
        coverage::with_unreachable(in_topology.clone(), unreachable.map(|view| (&view.node, &view.datacenter)));
    let log_infos = || status.log.iter().filter_map(|node| node.status.as_ref().ok());
    let newest = Newest::of(views.iter().map(|view| view.status)).or_log(log_infos());
    let options = TruncateOptions::of(topology).with(status.views.iter().map(|view| &view.datacenter));
    let truncation = truncation::decide(&options, &views, log_infos());
    let log_first = truncation.as_ref().map(|truncation| truncation.first);

    let mut findings = leader(status);
    findings.extend(unreachable_nodes(status));
    findings.extend(views.iter().filter_map(|view| lag(view, newest)));
    findings.extend(load.into_iter().flat_map(|(node, load)| ejected(node, load)));
    findings.extend(coverage::gaps(&planned, &views, log_first).into_iter().map(missing_replica));
    findings.extend(in_topology.iter().filter_map(|planned| outdated_topology(planned, &views)));
    findings.extend(log_nodes(log));
    findings.extend(certificates(expiring));
    findings.extend(quarantined.iter().map(quarantined_query));
    if let Some(truncation) = truncation.as_ref().filter(|truncation| truncation.needs_attention(&options)) {
        let cause = Cause::LogRetention { truncation: truncation.clone(), options: options.clone() };
        findings.push(degraded(cause, None));
    }
    findings.sort_by_key(|finding| Reverse(finding.severity));

    let datacenters = coverage::datacenters(&planned, &views);
    let current: Vec<ViewReport<'_>> = views.iter().filter(|view| !newest.lags_far(view.status)).copied().collect();
    let mut ranges = datacenters.iter().flat_map(|datacenter| coverage::replicas(&current, datacenter));
    let is_fully_replicated = ranges.all(|range| range.serving.len() >= 2);
    let replicas = datacenters.iter().map(|dc| ((*dc).clone(), coverage::replicas(&views, dc))).collect();
    let truncation = truncation.map(|truncation| (truncation, options));
    Health { findings, replicas, is_fully_replicated, newest, truncation }
}

fn degraded(cause: Cause, remedy: Option<Remedy>) -> Finding {
    Finding { severity: Severity::Degraded, cause, remedy }
}

/// The voters, each with whether it responds, as the most recent log node knows them; none if no log node responds, or the log is not
/// initialized.
fn voters(status: &ApiStatusReply) -> Option<(Quorum, BTreeMap<&Name, bool>)> {
    let infos = || status.log.iter().filter_map(|node| node.status.as_ref().ok());
    let newest: &LogInfoReply = infos().max_by_key(|info| (info.epoch, info.term, info.committed))?;
    let responds = |raft_id: u64| infos().any(|info| info.raft_id == raft_id);
    let voters = newest.members.iter().filter(|member| member.voter);
    let voters: BTreeMap<&Name, bool> = voters.map(|voter| (&voter.node, responds(voter.raft_id))).collect();
    let quorum = Quorum { voters: voters.len(), responding: voters.values().filter(|responds| **responds).count() };
    (quorum.voters > 0).then_some((quorum, voters))
}

/// A log without a leader. Api nodes name one only if a majority has confirmed it.
fn leader(status: &ApiStatusReply) -> Vec<Finding> {
    if status.log.iter().any(|node| node.status.as_ref().is_ok_and(|info| info.leader.is_some())) {
        return Vec::new();
    }
    let (quorum, voters) = voters(status).unzip();
    let silent = voters.into_iter().flatten().filter(|(_, responds)| !responds).map(|(node, _)| node.clone()).collect();
    let down: Vec<Name> = status.log.iter().filter(|node| node.status.is_err()).map(|n| n.node.clone()).collect();
    let remedy = match quorum.and_then(|quorum| quorum.spare()) {
        None if !down.is_empty() => Remedy::StartLogNodes { nodes: down, has_quorum: false },
        _ => Remedy::AwaitElection,
    };
    vec![Finding { severity: Severity::Unavailable, cause: Cause::NoLeader { quorum, silent }, remedy: Some(remedy) }]
}

fn unreachable_nodes(status: &ApiStatusReply) -> Vec<Finding> {
    let voters = voters(status);
    let log = status.log.iter().filter_map(|n| {
        let (node, datacenter, error) = (n.node.clone(), n.datacenter.clone(), n.status.as_ref().err()?.clone());
        let quorum = voters.as_ref().filter(|(_, voters)| voters.contains_key(&node)).map(|(quorum, _)| *quorum);
        // Without a majority, the finding about the leader says which nodes to start.
        let has_quorum = quorum.is_some_and(|quorum| quorum.spare().is_some());
        let remedy = has_quorum.then(|| Remedy::StartLogNodes { nodes: vec![node.clone()], has_quorum });
        Some(degraded(Cause::LogNodeUnreachable { node, datacenter, error, quorum }, remedy))
    });
    // The findings about missing replicas say which nodes to start.
    let views = status.views.iter().filter_map(|n| {
        let (node, datacenter, error) = (n.node.clone(), n.datacenter.clone(), n.status.as_ref().err()?.clone());
        Some(degraded(Cause::ViewUnreachable { node, datacenter, error }, None))
    });
    log.chain(views).collect()
}

fn lag(view: &ViewReport<'_>, newest: Newest) -> Option<Finding> {
    let ViewStatusReply { state, applied, committed, .. } = view.status;
    if *state != ViewState::Serving || !newest.lags_far(view.status) {
        return None;
    }
    let (node, datacenter) = (view.node.clone(), view.datacenter.clone());
    let is_receiving = committed > applied;
    let remedy = if is_receiving { Remedy::AwaitView(node.clone()) } else { Remedy::CheckLogConnection(node.clone()) };
    let cause = Cause::ViewLagging { node, datacenter, entries: newest.lag(view.status), is_receiving };
    Some(degraded(cause, Some(remedy)))
}

fn ejected<'a>(by: &'a Name, load: &'a ApiLoadReply) -> impl Iterator<Item = Finding> + 'a {
    load.out.iter().map(move |view| {
        let cause = Cause::ViewEjected { node: view.clone(), by: by.clone() };
        degraded(cause, Some(Remedy::CheckLoad(view.clone())))
    })
}

fn missing_replica(gap: coverage::Gap) -> Finding {
    let severity = if gap.is_unavailable() { Severity::Unavailable } else { Severity::Degraded };
    let remedy = Some(Remedy::Replicas(gap.remedy.clone()));
    Finding { severity, cause: Cause::MissingReplica(gap), remedy }
}

/// A node that a repartitioning has assigned other ranges than its topology says.
fn outdated_topology(planned: &PlannedView, views: &[ViewReport<'_>]) -> Option<Finding> {
    let node = planned.node.clone();
    let staying = views.iter().filter(|view| *view.node == node && view.status.state != ViewState::Draining);
    let holds: Vec<Served> = staying.flat_map(|view| view.status.serves.clone()).collect();
    if holds.is_empty() || !differ(&holds, &planned.serves) {
        return None;
    }
    let remedy = topology_lines(&holds).map(|lines| Remedy::UpdateTopology { node: node.clone(), lines });
    Some(degraded(Cause::TopologyOutdated { node, holds, topology: planned.serves.clone() }, remedy))
}

fn certificates(expiring: &[Expiring]) -> Option<Finding> {
    let days = expiring.iter().map(|expiring| expiring.days).min()?;
    let nodes = expiring.iter().map(|expiring| expiring.node.clone()).collect();
    Some(degraded(Cause::CertificatesExpire { nodes, days }, Some(Remedy::RenewCertificates)))
}

fn quarantined_query(suspect: &Suspect) -> Finding {
    degraded(Cause::QueryQuarantined(suspect.clone()), Some(Remedy::AllowQuery(suspect.query.fingerprint)))
}

fn log_nodes(log: &[LogStatusReply]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let members =
        log.iter().max_by_key(|status| (status.info.epoch, status.info.term)).map(|newest| &newest.info.members);
    let voters: BTreeSet<u64> = members.into_iter().flatten().filter(|m| m.voter).map(|m| m.raft_id).collect();
    let full = log.iter().filter(|status| status.full && voters.contains(&status.info.raft_id)).count();
    let stops_writes = full > voters.len() / 2;
    for status in log {
        let node = &status.info.node;
        let warning = |warning: &String| Cause::LogNodeWarning { node: node.clone(), warning: warning.clone() };
        findings.extend(status.warnings.iter().map(|text| degraded(warning(text), None)));
        if status.full {
            let cause = Cause::LogDiskFull { node: node.clone(), free_bytes: status.free_bytes, stops_writes };
            let severity = if stops_writes { Severity::Unavailable } else { Severity::Degraded };
            findings.push(Finding { severity, cause, remedy: Some(Remedy::FreeDisk(node.clone())) });
        }
    }
    let drained: BTreeSet<&Name> = log.iter().flat_map(|status| &status.drained).collect();
    findings.extend(drained.into_iter().map(|datacenter| {
        let cause = Cause::DatacenterDrained { datacenter: datacenter.clone() };
        degraded(cause, Some(Remedy::ReturnDatacenter(datacenter.clone())))
    }));
    findings
}
