//! Findings as JSON documents. `kind` names the variant, the other keys are its fields.

use super::ailments;
use super::finding::{Cause, Finding, Quorum, Remedy};
use super::survival::Loss;
use crate::coverage::{self, Gap};
use crate::partitions::{describe, range_name};
use beam_wire::Name;
use beam_wire::message::contain::{Incident, Suspect};
use beam_wire::message::view::ViewProblem;
use beam_wire::message::vitals::Ailment;
use serde_json::{Value, json};

impl Finding {
    /// Severity, cause and remedy as data, and as the sentences of `beam status`.
    pub fn document(&self) -> Value {
        let remedy = self.remedy.as_ref().map(|remedy| {
            let mut document = remedy_fields(remedy);
            document["message"] = json!(remedy.to_string());
            document["commands"] = json!(remedy.commands());
            document
        });
        json!({
            "severity": self.severity.to_string(),
            "outage": self.is_outage(),
            "message": self.cause.to_string(),
            "cause": cause_fields(&self.cause),
            "remedy": remedy,
        })
    }
}

pub(super) fn names(names: &[Name]) -> Vec<&str> {
    names.iter().map(Name::as_str).collect()
}

fn quorum_fields(quorum: &Option<Quorum>) -> Value {
    json!(
        quorum.map(
            |Quorum { voters, responding }| json!({ "voters": voters, "responding": responding })
        )
    )
}

fn cause_fields(cause: &Cause) -> Value {
    match cause {
        Cause::DatacenterDown { datacenter, nodes, writes_work, queries_work, needed } => json!({
            "kind": "datacenter_down",
            "datacenter": datacenter.as_str(),
            "nodes": names(nodes),
            "writes_work": writes_work,
            "queries_work": queries_work,
            "needed": names(needed),
        }),
        Cause::SinglePointOfFailure { losses, voters } => json!({
            "kind": "single_point_of_failure",
            "datacenters": losses.iter().map(loss_fields).collect::<Vec<_>>(),
            "voters": names(voters),
        }),
        Cause::LogNodeSuperseded { node } => {
            json!({ "kind": "log_node_superseded", "node": node.as_str() })
        }
        Cause::VoterLostDisk { node, has_older_disk } => {
            json!({
                "kind": "voter_lost_disk",
                "node": node.as_str(),
                "older_disk": has_older_disk,
            })
        }
        Cause::VoterLagging { node, entries, lag, is_advancing } => {
            json!({
                "kind": "voter_lagging",
                "node": node.as_str(),
                "entries": entries,
                "bytes": lag.map(|lag| lag.bytes),
                "seconds": lag.map(|lag| lag.age.as_secs_f64()),
                "advancing": is_advancing,
            })
        }
        Cause::ApiNodeUnreachable { node, datacenter, error } => json!({
            "kind": "api_node_unreachable",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "error": error.message,
        }),
        Cause::NodesUndiscovered { nodes, by } => {
            json!({ "kind": "nodes_undiscovered", "nodes": names(nodes), "by": by.as_str() })
        }
        Cause::ViewsStopped { nodes, problem } => {
            let mut document = problem_fields(problem);
            document["nodes"] = json!(names(nodes));
            document
        }
        Cause::ViewStalled { node, datacenter, entries } => json!({
            "kind": "view_stalled",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "entries": entries,
        }),
        Cause::NoLeader { quorum, silent } => {
            json!({
                "kind": "no_leader",
                "quorum": quorum_fields(quorum),
                "not_responding": names(silent),
            })
        }
        Cause::LogNodeUnreachable { node, datacenter, error, quorum } => json!({
            "kind": "log_node_unreachable",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "error": error.message,
            "quorum": quorum_fields(quorum),
        }),
        Cause::ViewUnreachable { node, datacenter, error } => json!({
            "kind": "view_unreachable",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "error": error.message,
        }),
        Cause::Restoring { node, datacenter, state } => {
            super::restoring::document(state, node, datacenter)
        }
        Cause::ViewLagging { node, datacenter, entries, is_receiving } => json!({
            "kind": "view_lagging",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "entries": entries,
            "receiving": is_receiving,
        }),
        Cause::ViewEjected { node, by } => {
            json!({ "kind": "view_ejected", "node": node.as_str(), "by": by.as_str() })
        }
        Cause::MissingReplica(Gap {
            datacenter,
            spaces,
            range,
            only,
            elsewhere,
            last_copy,
            ..
        }) => json!({
            "kind": "missing_replica",
            "datacenter": datacenter.as_str(),
            "spaces": spaces.iter().map(|space| space.as_str()).collect::<Vec<_>>(),
            "range": range_name(range),
            "only": only.as_ref().map(Name::as_str),
            "elsewhere": names(elsewhere),
            "last_copy": last_copy,
        }),
        Cause::TopologyOutdated { node, holds, topology } => json!({
            "kind": "topology_outdated",
            "node": node.as_str(),
            "holds": describe(holds),
            "topology": describe(topology),
        }),
        Cause::LogDiskFull { node, free_bytes, stops_writes } => json!({
            "kind": "log_disk_full",
            "node": node.as_str(),
            "free_bytes": free_bytes,
            "stops_writes": stops_writes,
        }),
        Cause::LeaderStalled { node, report } => {
            json!({ "kind": "leader_stalled", "node": node.as_str(), "report": report })
        }
        Cause::Ailing { nodes, datacenter, ailment } => {
            let mut cause = json!({
                "kind": ailments::kind_of(ailment),
                "nodes": names(nodes),
                "datacenter": datacenter.as_str(),
            });
            match ailment {
                Ailment::LossyLink { to, .. } => cause["to"] = to.as_str().into(),
                Ailment::SlowDisk { role, .. }
                | Ailment::StallingDisk { role, .. }
                | Ailment::NearlyFull { role, .. } => {
                    cause["role"] = role.to_string().into();
                }
                _ => {}
            }
            cause
        }
        Cause::LogNodeWarning { node, warning } => {
            json!({ "kind": "log_node_warning", "node": node.as_str(), "warning": warning })
        }
        Cause::DatacenterDrained { datacenter } => {
            json!({ "kind": "datacenter_drained", "datacenter": datacenter.as_str() })
        }
        Cause::Config(fault) => fault.document(),
        Cause::CertificatesExpire { nodes, days } => {
            json!({ "kind": "certificates_expire", "nodes": names(nodes), "days": days })
        }
        Cause::RepairGivenUp(record) => {
            json!({
                "kind": "repair_given_up",
                "node": record.node,
                "repair": crate::repairs::record_document(record),
            })
        }
        Cause::BackupsUnknown(why) => json!({ "kind": "backups_unknown", "error": why }),
        Cause::Backup { url, fault } => fault.document(url),
        Cause::QueryQuarantined(Suspect { query, incidents, .. }) => json!({
            "kind": "query_quarantined", "id": format!("{:016x}", query.fingerprint),
            "query": Some(&query.beginning).filter(|text| !text.is_empty()),
            "incidents": incidents.iter().map(incident_fields).collect::<Vec<_>>(),
        }),
        Cause::LogRetention { truncation, options } => {
            let mut document = truncation.document(options);
            document["kind"] = json!("log_retention");
            document
        }
    }
}

fn loss_fields(Loss { datacenter, has_no_quorum, has_no_views, has_no_api }: &Loss) -> Value {
    json!({
        "datacenter": datacenter.as_str(),
        "no_quorum": has_no_quorum,
        "no_views": has_no_views,
        "no_api": has_no_api,
    })
}

fn problem_fields(problem: &ViewProblem) -> Value {
    match problem {
        ViewProblem::CannotApply { index, why } => {
            json!({ "kind": "view_cannot_apply", "index": index.0, "error": why })
        }
        ViewProblem::DiskFull => json!({ "kind": "view_disk_full" }),
        ViewProblem::DiskFailed { why } => json!({ "kind": "view_disk_failed", "error": why }),
        ViewProblem::OtherLog { why } => json!({ "kind": "view_of_other_log", "error": why }),
        ViewProblem::Diverged { why } => json!({ "kind": "view_diverged", "error": why }),
    }
}

fn incident_fields(Incident { node, at, is_hang, .. }: &Incident) -> Value {
    json!({
        "node": node.as_str(),
        "unix_time": at.as_secs(),
        "kind": if *is_hang { "hang" } else { "crash" },
    })
}

fn remedy_fields(remedy: &Remedy) -> Value {
    match remedy {
        Remedy::Replicas(coverage::Remedy::Wait(views)) => {
            json!({ "kind": "wait", "nodes": names(views) })
        }
        Remedy::Replicas(coverage::Remedy::Start(nodes))
        | Remedy::StartLogNodes { nodes, .. }
        | Remedy::StartNodes(nodes)
        | Remedy::StartDatacenter(nodes) => {
            json!({ "kind": "start_nodes", "nodes": names(nodes) })
        }
        Remedy::PublishNodes(nodes) => json!({ "kind": "publish_nodes", "nodes": names(nodes) }),
        Remedy::SpreadNodes => json!({ "kind": "spread_nodes" }),
        Remedy::AddMembers { add, promote } => {
            json!({ "kind": "add_members", "add": names(add), "promote": names(promote) })
        }
        Remedy::RemoveVoters(nodes) => json!({ "kind": "remove_voters", "nodes": names(nodes) }),
        Remedy::ReplaceVoter(node) => json!({ "kind": "replace_voter", "node": node.as_str() }),
        Remedy::RebuildLog(node) => json!({ "kind": "rebuild_log", "node": node.as_str() }),
        Remedy::RebuildDamagedLog { node } => {
            json!({ "kind": "rebuild_damaged_log", "node": node.as_str() })
        }
        Remedy::RebuildAndRecoverLog(nodes) => {
            json!({ "kind": "rebuild_and_recover_log", "nodes": names(nodes) })
        }
        Remedy::CheckVoter(node) => json!({ "kind": "check_voter", "node": node.as_str() }),
        Remedy::RecoverLog => json!({ "kind": "recover_log" }),
        Remedy::RepairDisks(nodes) => json!({ "kind": "repair_disks", "nodes": names(nodes) }),
        Remedy::RepairLogDisk(node) => json!({ "kind": "repair_log_disk", "node": node.as_str() }),
        Remedy::PassEntry { nodes, index } => {
            json!({ "kind": "pass_entry", "nodes": names(nodes), "index": index.0 })
        }
        Remedy::Replicas(coverage::Remedy::Repartition(partitions))
        | Remedy::FinishRepartition(partitions) => {
            json!({
                "kind": "repartition",
                "partitions": partitions.count(),
                "partitioning": partitions.to_string(),
            })
        }
        Remedy::Replicas(coverage::Remedy::Add(view)) => json!({
            "kind": "add_view", "node": view.node.as_str(), "datacenter": view.datacenter.as_str(),
            "topology": view.topology_lines(),
        }),
        Remedy::Replicas(coverage::Remedy::Restore) => json!({ "kind": "restore_backup" }),
        Remedy::Treat { nodes, .. } => json!({ "kind": "check_nodes", "nodes": names(nodes) }),
        Remedy::AwaitElection => json!({ "kind": "wait_for_election" }),
        Remedy::AwaitNode(node) => json!({ "kind": "wait", "nodes": [node.as_str()] }),
        Remedy::CheckLogConnection(node) => {
            json!({ "kind": "check_log_connection", "node": node.as_str() })
        }
        Remedy::CheckLoad(node) => json!({ "kind": "check_load", "node": node.as_str() }),
        Remedy::UpdateTopology { node, lines } => {
            json!({
                "kind": "update_topology",
                "node": node.as_str(),
                "topology": lines.lines().collect::<Vec<_>>(),
            })
        }
        Remedy::Config(remedy) => remedy.document(),
        Remedy::RenewCertificates => json!({ "kind": "renew_certificates" }),
        Remedy::ResumeBackup(url) => json!({ "kind": "resume_backup", "url": url }),
        Remedy::DecideBackup(url, _) => json!({ "kind": "decide_backup", "url": url }),
        Remedy::AwaitBase => json!({ "kind": "wait_for_base" }),
        Remedy::DrillBackup(url) => json!({ "kind": "drill_backup", "url": url }),
        Remedy::ResumeRepairs => json!({ "kind": "resume_repairs" }),
        Remedy::AllowQuery(id) => json!({ "kind": "allow_query", "id": format!("{id:016x}") }),
        Remedy::FreeDisk(node) => json!({ "kind": "free_disk", "node": node.as_str() }),
        Remedy::ReturnDatacenter(datacenter) => {
            json!({ "kind": "return_datacenter", "datacenter": datacenter.as_str() })
        }
    }
}
