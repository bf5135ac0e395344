//! Findings as JSON documents. `kind` names the variant, the other keys are its fields.

use super::finding::{Cause, Finding, Quorum, Remedy};
use crate::coverage::{self, Gap};
use crate::partitions::{describe, range_name};
use beam_wire::Name;
use beam_wire::message::contain::{Incident, Suspect};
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
            "message": self.cause.to_string(),
            "cause": cause_fields(&self.cause),
            "remedy": remedy,
        })
    }
}

fn names(names: &[Name]) -> Vec<&str> {
    names.iter().map(Name::as_str).collect()
}

fn quorum_fields(quorum: &Option<Quorum>) -> Value {
    json!(quorum.map(|Quorum { voters, responding }| json!({ "voters": voters, "responding": responding })))
}

fn cause_fields(cause: &Cause) -> Value {
    match cause {
        Cause::NoLeader { quorum, silent } => {
            json!({ "kind": "no_leader", "quorum": quorum_fields(quorum), "not_responding": names(silent) })
        }
        Cause::LogNodeUnreachable { node, datacenter, error, quorum } => json!({
            "kind": "log_node_unreachable", "node": node.as_str(), "datacenter": datacenter.as_str(), "error": error,
            "quorum": quorum_fields(quorum),
        }),
        Cause::ViewUnreachable { node, datacenter, error } => json!({
            "kind": "view_unreachable", "node": node.as_str(), "datacenter": datacenter.as_str(), "error": error,
        }),
        Cause::ViewLagging { node, datacenter, entries, is_receiving } => json!({
            "kind": "view_lagging", "node": node.as_str(), "datacenter": datacenter.as_str(), "entries": entries,
            "receiving": is_receiving,
        }),
        Cause::ViewEjected { node, by } => json!({ "kind": "view_ejected", "node": node.as_str(), "by": by.as_str() }),
        Cause::MissingReplica(Gap { datacenter, spaces, range, only, elsewhere, last_copy, .. }) => json!({
            "kind": "missing_replica", "datacenter": datacenter.as_str(),
            "spaces": spaces.iter().map(|space| space.as_str()).collect::<Vec<_>>(), "range": range_name(range),
            "only": only.as_ref().map(Name::as_str), "elsewhere": names(elsewhere), "last_copy": last_copy,
        }),
        Cause::TopologyOutdated { node, holds, topology } => json!({
            "kind": "topology_outdated", "node": node.as_str(), "holds": describe(holds), "topology": describe(topology),
        }),
        Cause::LogDiskFull { node, free_bytes, stops_writes } => json!({
            "kind": "log_disk_full", "node": node.as_str(), "free_bytes": free_bytes, "stops_writes": stops_writes,
        }),
        Cause::LogNodeWarning { node, warning } => {
            json!({ "kind": "log_node_warning", "node": node.as_str(), "warning": warning })
        }
        Cause::DatacenterDrained { datacenter } => {
            json!({ "kind": "datacenter_drained", "datacenter": datacenter.as_str() })
        }
        Cause::CertificatesExpire { nodes, days } => {
            json!({ "kind": "certificates_expire", "nodes": names(nodes), "days": days })
        }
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

fn incident_fields(Incident { node, at, is_hang, .. }: &Incident) -> Value {
    json!({ "node": node.as_str(), "unix_time": at.as_secs(), "kind": if *is_hang { "hang" } else { "crash" } })
}

fn remedy_fields(remedy: &Remedy) -> Value {
    match remedy {
        Remedy::Replicas(coverage::Remedy::Wait(views)) => json!({ "kind": "wait", "nodes": names(views) }),
        Remedy::Replicas(coverage::Remedy::Start(nodes)) | Remedy::StartLogNodes { nodes, .. } => {
            json!({ "kind": "start_nodes", "nodes": names(nodes) })
        }
        Remedy::Replicas(coverage::Remedy::Repartition(partitions)) => {
            json!({ "kind": "repartition", "partitions": partitions })
        }
        Remedy::Replicas(coverage::Remedy::Add(view)) => json!({
            "kind": "add_view", "node": view.node.as_str(), "datacenter": view.datacenter.as_str(),
            "topology": view.topology_lines(),
        }),
        Remedy::Replicas(coverage::Remedy::Restore) => json!({ "kind": "restore_backup" }),
        Remedy::AwaitElection => json!({ "kind": "wait_for_election" }),
        Remedy::AwaitView(node) => json!({ "kind": "wait", "nodes": [node.as_str()] }),
        Remedy::CheckLogConnection(node) => json!({ "kind": "check_log_connection", "node": node.as_str() }),
        Remedy::CheckLoad(node) => json!({ "kind": "check_load", "node": node.as_str() }),
        Remedy::UpdateTopology { node, lines } => {
            json!({ "kind": "update_topology", "node": node.as_str(), "topology": lines.lines().collect::<Vec<_>>() })
        }
        Remedy::RenewCertificates => json!({ "kind": "renew_certificates" }),
        Remedy::AllowQuery(id) => json!({ "kind": "allow_query", "id": format!("{id:016x}") }),
        Remedy::FreeDisk(node) => json!({ "kind": "free_disk", "node": node.as_str() }),
        Remedy::ReturnDatacenter(datacenter) => {
            json!({ "kind": "return_datacenter", "datacenter": datacenter.as_str() })
        }
    }
}
