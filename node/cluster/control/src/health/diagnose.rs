//! From reports to findings.

use super::config::{self, Expiries};
use super::finding::{Cause, Finding, Remedy, Severity};
use super::log::Log;
use super::survival::{Loss, Nodes};
use super::views::Views;
use super::{ailments, backups, datacenters, restoring, standby, survival};
use crate::coverage::{Newest, RangeReplicas, Spare};
use crate::expiry::Expiring;
use crate::truncation::{self, TruncateOptions, Truncation};
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply};
use beam_wire::message::config::ConfigReport;
use beam_wire::message::contain::Suspect;
use beam_wire::message::health::ApiHealthReply;
use beam_wire::message::history::Past;
use beam_wire::message::ownership::BackupDetails;
use beam_wire::message::repairs::Repairs;
use beam_wire::message::vitals::Vitals;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::topology::{Node, Topology};
use beam_wire::{Name, Role};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::error::Error;

/// What the nodes of a cluster report.
#[derive(Clone, Copy, Debug)]
pub struct Reports<'a> {
    /// What an api node sees.
    pub status: &'a ApiStatusReply,
    /// An api node and its load.
    pub load: Option<(&'a Name, &'a ApiLoadReply)>,
    /// What log nodes report of themselves, and which nodes do not follow the log.
    pub checks: &'a ApiHealthReply,
    /// Nodes whose certificates expire before long.
    pub expiring: &'a [Expiring],
    /// What nodes know of their topology files and of other certificates.
    pub configs: &'a [ConfigReport],
    /// What nodes have observed of their disks, links and processes.
    pub vitals: &'a [Vitals],
    /// What the cluster has done by itself.
    pub repairs: &'a Repairs,
    /// The queries that nodes refuse.
    pub quarantined: &'a [Suspect],
    /// How far back the database can be read, if an api node knows that.
    pub past: Option<Past>,
    /// The continuous backups, or why they are unknown.
    pub backups: Result<&'a [BackupDetails], &'a (dyn Error + Sync)>,
    /// What the cluster should be.
    pub topology: &'a Topology,
}

/// The state of a cluster.
#[derive(Clone, Debug)]
pub struct Health {
    /// What is wrong, the worst first.
    pub findings: Vec<Finding>,
    /// The datacenters that have nodes.
    pub datacenters: BTreeSet<Name>,
    /// The witnesses of the topology.
    pub witnesses: BTreeSet<Name>,
    /// The read regions of the topology.
    pub read_regions: BTreeSet<Name>,
    /// The spares of the topology that respond.
    pub spares: Vec<Spare>,
    /// The nodes that do not respond, and whose work a spare has taken over. They are no finding.
    pub replaced: BTreeSet<Name>,
    /// What the cluster has done by itself.
    pub repairs: Repairs,
    /// When the certificates of the authority and of connected clients expire.
    pub expiries: Expiries,
    /// The datacenters whose loss would stop writes or queries now.
    pub losses: Vec<Loss>,
    /// The voters that a quorum can count on now.
    pub sound_voters: usize,
    /// The replicas of every range, by datacenter.
    pub replicas: Vec<(Name, Vec<RangeReplicas>)>,
    /// Every range has two replicas that count in each datacenter.
    pub is_fully_replicated: bool,
    /// The topology has a single node, and no other was found. It is healthy without redundancy.
    pub is_single_node: bool,
    /// The cluster follows a backup, and refuses writes.
    pub is_standby: bool,
    /// What a standby has of its backup.
    pub standby: Option<standby::StandbyData>,
    /// What the lag of views is measured against.
    pub newest: Newest,
    /// How far back the database can be read, if that is known.
    pub past: Option<Past>,
    /// The continuous backups.
    pub backups: Vec<BackupDetails>,
    /// What the log is retained for, and the limits; none if no log node responds.
    pub truncation: Option<(Truncation, TruncateOptions)>,
}

impl Health {
    /// The highest severity of all findings; none if the cluster is healthy.
    pub fn severity(&self) -> Option<Severity> {
        let highest = self.findings.iter().map(|finding| finding.severity).max();
        highest.filter(|severity| *severity > Severity::Notice)
    }

    /// Whether no node of a datacenter responds.
    pub fn is_down(&self, name: &Name) -> bool {
        let mut causes = self.findings.iter().map(|finding| &finding.cause);
        causes.any(
            |cause| matches!(cause, Cause::DatacenterDown { datacenter, .. } if datacenter == name),
        )
    }

    /// Whether writes and queries work, and would go on without a datacenter.
    pub fn survives_loss_of(&self, datacenter: &Name) -> bool {
        self.losses.iter().all(|loss| loss.datacenter != *datacenter)
    }
}

/// Finds what is wrong, what may fail next, and what helps.
pub fn diagnose(reports: &Reports<'_>) -> Health {
    let file = reports.topology;
    let reports = &Reports { topology: &reports.repairs.applied_to(reports.topology), ..*reports };
    let Reports { status, expiring, quarantined, past, topology, repairs, .. } = *reports;
    let undiscovered = undiscovered(reports);
    let (log, views) = (Log::of(reports), Views::of(reports));
    let options =
        TruncateOptions::of(topology).with(status.views.iter().map(|view| &view.datacenter));
    let options =
        TruncateOptions { keep_from: past.and_then(|past| past.log_kept_from), ..options };
    let known_backups =
        reports.backups.ok().filter(|_| standby::log_node(reports).is_none()).unwrap_or_default();
    let options = options.with_backups(known_backups.iter().map(|backup| &backup.status));
    let log_infos = status.log.iter().filter_map(|node| node.status.as_ref().ok());
    let truncation = truncation::decide(&options, &views.responding, log_infos);

    let mut findings = log.findings();
    findings.extend(
        views.findings(truncation.as_ref().map(|truncation| truncation.first), &undiscovered),
    );
    let replaced = take_replaced(&mut findings, reports);
    findings.extend(repairs.given_up().map(|record| {
        Finding::degraded(Cause::RepairGivenUp(record.clone()), Some(Remedy::ResumeRepairs))
    }));
    findings.extend(unreachable_api_nodes(reports, file, &replaced));
    if !undiscovered.is_empty() {
        let cause =
            Cause::NodesUndiscovered { nodes: undiscovered.clone(), by: status.node.clone() };
        findings.push(Finding::degraded(cause, Some(Remedy::PublishNodes(undiscovered))));
    }
    findings.extend(certificates(expiring));
    findings.extend(config::findings(reports.configs));
    findings.extend(quarantined.iter().map(quarantined_query));
    if let Some(truncation) =
        truncation.as_ref().filter(|truncation| truncation.needs_attention(&options))
    {
        let cause =
            Cause::LogRetention { truncation: truncation.clone(), options: options.clone() };
        findings.push(Finding::degraded(cause, None));
    }

    let (all_api, responding_api) = api_datacenters(reports);
    let planned = Nodes {
        voters: log.voters(),
        quorum: log.quorum_size(),
        views: views.planned(),
        api: all_api,
    };
    let sound = Nodes {
        voters: log.sound_voters(reports.configs),
        quorum: planned.quorum,
        views: views.sound(),
        api: responding_api,
    };
    let names = planned.datacenters();
    let losses = sound.losses(&names);
    // If only the sound nodes are too few, other findings say what is wrong with the rest.
    let by_design = planned.single_points_of_failure();
    let unexplained =
        if by_design.is_empty() && findings.is_empty() { losses.clone() } else { by_design };
    let single_node = single_node(reports);
    match single_node {
        Some(node) => survival::accept_single_node(&mut findings, node),
        None if is_planted(Bug::StatusIgnoresVoters) => {}
        None => survival::add_finding(&mut findings, unexplained, &log),
    }
    datacenters::merge_findings(&mut findings, reports, views.serve_everything(), &losses);
    findings.extend(ailments::findings(reports.vitals, &findings));
    findings.extend(backups::findings(known_backups));
    // Only log nodes know the backups. If none responds, another finding says so.
    if let Some(error) =
        reports.backups.err().filter(|_| status.log.iter().any(|node| node.status.is_ok()))
    {
        findings.push(Finding::degraded(Cause::BackupsUnknown(error.to_string()), None));
    }
    restoring::merge_findings(&mut findings, reports);
    let standby = standby::log_node(reports);
    if let Some(only) = standby.and_then(standby::not_begun) {
        findings = vec![only];
    }
    findings.sort_by_key(|finding| Reverse((finding.severity, finding.is_outage())));

    Health {
        findings,
        datacenters: names,
        witnesses: topology.witnesses.clone(),
        read_regions: topology.read_regions.clone(),
        spares: views.spares(),
        replaced,
        repairs: repairs.clone(),
        expiries: Expiries::of(reports.configs),
        losses,
        sound_voters: sound.voters.len(),
        replicas: views.replicas(),
        is_fully_replicated: views.is_fully_replicated(),
        is_single_node: single_node.is_some(),
        is_standby: standby.is_some(),
        standby: standby::StandbyData::of(reports),
        newest: views.newest,
        past,
        backups: known_backups.to_vec(),
        truncation: truncation.map(|truncation| (truncation, options)),
    }
}

/// Removes the findings about nodes that do not respond, and that spares have replaced. Returns
/// these nodes.
fn take_replaced(
    findings: &mut Vec<Finding>,
    Reports { repairs, topology, .. }: &Reports<'_>,
) -> BTreeSet<Name> {
    let replaced = |finding: &Finding| match &finding.cause {
        Cause::LogNodeUnreachable { node, quorum: None, .. }
            if repairs.is_replaced(node, Role::Log) =>
        {
            Some(node.clone())
        }
        Cause::ViewUnreachable { node, .. }
            if topology.is_spare(node) && repairs.is_replaced(node, Role::View) =>
        {
            Some(node.clone())
        }
        _ => None,
    };
    let nodes = findings.iter().filter_map(replaced).collect();
    findings.retain(|finding| replaced(finding).is_none());
    nodes
}

/// The single node of the topology, unless the cluster has another log node or view: the file may
/// be older than these.
fn single_node<'a>(reports: &Reports<'a>) -> Option<&'a Name> {
    let Reports { status, topology, .. } = *reports;
    let members = status.log.iter().flat_map(|log| &log.status).flat_map(|info| &info.members);
    let log_nodes =
        status.log.iter().map(|log| &log.node).chain(members.map(|member| &member.node));
    let mut nodes = log_nodes.chain(status.views.iter().map(|view| &view.node));
    let single = &topology.single_node()?.name;
    nodes.all(|node| node == single).then_some(single)
}

/// The log nodes and views of the topology of which the api node has no address.
fn undiscovered(reports: &Reports<'_>) -> Vec<Name> {
    let Reports { status, load, topology, .. } = reports;
    // A free spare has no view to report, and neither has a node that a spare has replaced. Only
    // the load says whether the api node knows these.
    let is_known = |node: &Node| match load {
        Some((_, load)) => load.views.iter().any(|known| known.node == node.name),
        None => node.is_spare(),
    };
    let is_missing = |node: &&Node| {
        let as_log =
            node.has_role(Role::Log) && status.log.iter().all(|known| known.node != node.name);
        let as_view =
            node.has_role(Role::View) && status.views.iter().all(|known| known.node != node.name);
        as_log || (as_view && !is_known(node))
    };
    topology.nodes.iter().filter(is_missing).map(|node| node.name.clone()).collect()
}

/// The datacenter of each api node, and of each that responds.
fn api_datacenters<'a>(reports: &Reports<'a>) -> (Vec<&'a Name>, Vec<&'a Name>) {
    let nodes = reports.checks.api.iter().map(|node| (&node.datacenter, node.status.is_ok()));
    let nodes = || nodes.clone().chain([(&reports.status.datacenter, true)]);
    let responding = nodes().filter(|(_, responds)| *responds);
    (
        nodes().map(|(datacenter, _)| datacenter).collect(),
        responding.map(|(datacenter, _)| datacenter).collect(),
    )
}

/// A view node that a spare has replaced is not missed as an api node either, if the spare is one.
fn unreachable_api_nodes(
    reports: &Reports<'_>,
    file: &Topology,
    replaced: &BTreeSet<Name>,
) -> Vec<Finding> {
    let at_work = |topology: &Topology, datacenter| {
        topology
            .nodes_in(datacenter)
            .filter(|node| node.has_role(Role::Api) && !node.is_spare())
            .count()
    };
    let has_successor = |node, datacenter| {
        let is_replaced = replaced.contains(node) && reports.topology.is_spare(node);
        is_replaced && at_work(reports.topology, datacenter) >= at_work(file, datacenter)
    };
    let nodes = reports.checks.api.iter();
    let nodes = nodes.filter(|api| !has_successor(&api.node, &api.datacenter));
    let findings = nodes.filter_map(|n| {
        let (node, datacenter, error) =
            (n.node.clone(), n.datacenter.clone(), n.status.as_ref().err()?.clone());
        let remedy = Remedy::StartNodes(vec![node.clone()]);
        Some(Finding::degraded(Cause::ApiNodeUnreachable { node, datacenter, error }, Some(remedy)))
    });
    findings.collect()
}

fn certificates(expiring: &[Expiring]) -> Option<Finding> {
    let days = expiring.iter().map(|expiring| expiring.days).min()?;
    let nodes = expiring.iter().map(|expiring| expiring.node.clone()).collect();
    Some(Finding::degraded(
        Cause::CertificatesExpire { nodes, days },
        Some(Remedy::RenewCertificates),
    ))
}

fn quarantined_query(suspect: &Suspect) -> Finding {
    Finding::degraded(
        Cause::QueryQuarantined(suspect.clone()),
        Some(Remedy::AllowQuery(suspect.query.fingerprint)),
    )
}
