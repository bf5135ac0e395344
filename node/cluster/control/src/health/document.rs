//! The state of a cluster as one JSON document. Its keys never change.

use super::{Health, backups};
use crate::coverage::RangeReplicas;
use crate::partitions::{describe, range_name};
use beam_wire::Name;
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply};
use beam_wire::message::view::ViewLoadReply;
use serde_json::json;
use std::collections::BTreeSet;

/// Removes the numbers of facts from a [`document`], for a reader who may not see those of all
/// databases.
pub fn hide_facts(document: &mut serde_json::Value) {
    let views = document["views"].as_array_mut().into_iter().flatten();
    views
        .filter_map(|view| view.get_mut("facts"))
        .for_each(|facts| *facts = serde_json::Value::Null);
}

/// What `beam status --output json` prints.
pub fn document(
    status: &ApiStatusReply,
    load: Option<(&Name, &ApiLoadReply)>,
    health: &Health,
) -> serde_json::Value {
    let log = status.log.iter().map(|n| match &n.status {
        Ok(i) => json!({
            "node": n.node.as_str(),
            "datacenter": n.datacenter.as_str(),
            "epoch": i.epoch.map(|e| e.0),
            "term": i.term,
            "leader": i.leader.as_ref().map(Name::as_str),
            "first": i.first.0,
            "last": i.last.map(|x| x.0),
            "committed": i.committed.map(|x| x.0),
            "bytes": i.bytes,
        }),
        Err(error) => json!({
            "node": n.node.as_str(),
            "datacenter": n.datacenter.as_str(),
            "error": error.message,
        }),
    });
    let views = status.views.iter().map(|n| match &n.status {
        Ok(v) => json!({
            "node": n.node.as_str(),
            "datacenter": n.datacenter.as_str(),
            "state": format!("{:?}", v.state).to_lowercase(),
            "serves": v
                .serves
                .iter()
                .map(|s| json!({ "space": s.space.as_str(), "range": s.range.to_string() }))
                .collect::<Vec<_>>(),
            "oldest": v.oldest.0,
            "applied": v.applied.0,
            "durable": v.durable.0,
            "checkpoint": v.checkpoint.0,
            "committed": v.committed.0,
            "behind": health.newest.lag(v),
            "facts": v.facts,
            "calls": v.calls,
        }),
        Err(error) => json!({
            "node": n.node.as_str(),
            "datacenter": n.datacenter.as_str(),
            "error": error.message,
        }),
    });
    // `weaknesses`, `log_kept_for`, `left_out`, `behind` and `booting` are the names of the first
    // release.
    let weaknesses = health.findings.iter().map(|finding| {
        json!({
            "lost": finding.is_outage(),
            "what": finding.cause.to_string(),
            "remedy": finding.remedy.as_ref().map(ToString::to_string),
        })
    });
    let datacenters = health.datacenters.iter().map(|name| {
        json!({
            "datacenter": name.as_str(),
            "down": health.is_down(name),
            "may_be_lost": health.survives_loss_of(name),
            "witness": health.witnesses.contains(name),
            "read_region": health.read_regions.contains(name),
        })
    });
    let spares = health.spares.iter().map(|spare| {
        json!({
            "node": spare.node.as_str(),
            "datacenter": spare.datacenter.as_str(),
            "free": spare.holds.is_empty(),
            "partitions": describe(&spare.holds),
            "needed": spare.is_needed,
        })
    });
    let truncation = health.truncation.as_ref();
    json!({
        "version": 1,
        "health": health.severity().map_or("healthy".to_owned(), |severity| severity.to_string()),
        "findings": health.findings.iter().map(|finding| finding.document()).collect::<Vec<_>>(),
        "datacenters": datacenters.collect::<Vec<_>>(),
        "spares": spares.collect::<Vec<_>>(),
        "replaced": health.replaced,
        "repairs": crate::repairs::document(&health.repairs),
        "single_node": health.is_single_node,
        "standby": health.standby.as_ref().map(|standby| standby.document()),
        "sound_voters": health.sound_voters,
        "answered_by": status.node.as_str(),
        "datacenter": status.datacenter.as_str(),
        "recent": status.recent.map(|v| json!({ "epoch": v.epoch.0, "index": v.index.0 })),
        "history": health.past.map(|past| json!({
            "oldest": past.oldest.to_string(),
            "earliest": past.earliest.map(|time| time.to_string()),
        })),
        "backups": health.backups.iter().map(backups::document).collect::<Vec<_>>(),
        "log": log.collect::<Vec<_>>(),
        "views": views.collect::<Vec<_>>(),
        "requests": status.requests,
        "hedges": status.hedges,
        "load": load.map(|(node, load)| load_document(node, load)),
        "coverage": health
            .replicas
            .iter()
            .map(|(datacenter, ranges)| {
                json!({
                    "datacenter": datacenter.as_str(),
                    "pieces": ranges.iter().map(range_document).collect::<Vec<_>>(),
                })
            })
            .collect::<Vec<_>>(),
        "log_retention": truncation.map(|(truncation, options)| truncation.document(options)),
        "log_kept_for": truncation.map(|(truncation, options)| truncation.sentence(options)),
        "weaknesses": weaknesses.collect::<Vec<_>>(),
    })
}

/// The load of an api node, as a part of it.
pub fn load_document(node: &Name, load: &ApiLoadReply) -> serde_json::Value {
    let ApiLoadReply { requests, hedges, probes, out, running, waiting, refused, views } = load;
    let views = views.iter().map(|view| match &view.status {
        Ok(ViewLoadReply { calls, answered, cancelled, refused }) => json!({
            "node": view.node.as_str(),
            "calls": calls,
            "answered": answered,
            "cancelled": cancelled,
            "refused": refused,
        }),
        Err(error) => json!({ "node": view.node.as_str(), "error": error.message }),
    });
    let ejected = out.iter().map(Name::as_str).collect::<Vec<_>>();
    json!({
        "answered_by": node.as_str(),
        "requests": requests,
        "hedges": hedges,
        "probes": probes,
        "ejected": ejected,
        "running": running,
        "waiting": waiting,
        "refused": refused,
        "views": views.collect::<Vec<_>>(),
    })
}

fn range_document(range: &RangeReplicas) -> serde_json::Value {
    let names = |nodes: &BTreeSet<Name>| {
        nodes.iter().map(Name::as_str).map(str::to_owned).collect::<Vec<_>>()
    };
    json!({
        "space": range.space.as_str(),
        "range": range_name(&range.range),
        "serving": names(&range.serving),
        "draining": names(&range.draining),
        "bootstrapping": names(&range.bootstrapping),
    })
}
