//! What the cluster page draws: nodes, round trips, and the counters from which it computes rates
//! and latencies.

use super::calls::{CANCELLED, OK};
use beam_wire::message::api::NodeStatus;
use beam_wire::message::metrics::{BOUNDS_US, Histogram, NodeMetricsReply};
use beam_wire::topology::Topology;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The document for reports of this Unix time.
pub fn document(
    topology: &Topology,
    nodes: &[NodeStatus<NodeMetricsReply>],
    time: Duration,
) -> Value {
    json!({
        "time_ms": time.as_millis() as u64,
        "datacenters": topology.datacenters,
        "links": links(nodes),
        "bounds_s": BOUNDS_US.map(|us| us as f64 / 1e6),
        "nodes": nodes.iter().map(|node| of_node(topology, node)).collect::<Vec<_>>(),
    })
}

/// The shortest round trip between each two datacenters that respond.
fn links(nodes: &[NodeStatus<NodeMetricsReply>]) -> Vec<Value> {
    let reports =
        || nodes.iter().filter_map(|node| Some((&node.datacenter, node.status.as_ref().ok()?)));
    let responding: BTreeSet<_> = reports().map(|(datacenter, _)| datacenter).collect();
    let mut shortest = BTreeMap::new();
    for (from, report) in reports() {
        for (to, round_trip) in
            report.round_trips.iter().filter(|(to, _)| to != from && responding.contains(to))
        {
            let known = shortest.entry([from.min(to), from.max(to)]).or_insert(round_trip);
            *known = round_trip.min(known);
        }
    }
    shortest
        .iter()
        .map(|(between, time)| {
            json!({
                "between": between,
                "round_trip_ms": time.as_secs_f64() * 1e3,
            })
        })
        .collect()
}

fn of_node(
    topology: &Topology,
    NodeStatus { node, datacenter, status }: &NodeStatus<NodeMetricsReply>,
) -> Value {
    let planned =
        || topology.node(node).map(|node| topology.identity(node).role_names()).unwrap_or_default();
    let roles = status.as_ref().map_or_else(|_| planned(), |report| report.roles.clone());
    let mut document =
        json!({ "node": node, "datacenter": datacenter, "roles": roles, "up": status.is_ok() });
    if let Some(report) = status.as_ref().ok().filter(|report| report.api.is_some()) {
        document["reads"] = counters(report, &["query", "graph"]);
        document["writes"] = counters(report, &["update", "transact"]);
    }
    document
}

fn counters(report: &NodeMetricsReply, names: &[&str]) -> Value {
    let (mut buckets, mut failed) = (Histogram::default().buckets, 0);
    for calls in report.calls.iter().filter(|calls| names.contains(&calls.call.as_str())) {
        buckets.iter_mut().zip(calls.durations.buckets).for_each(|(sum, count)| *sum += count);
        failed += calls
            .outcomes
            .iter()
            .filter(|(outcome, _)| outcome != OK && outcome != CANCELLED)
            .map(|(_, count)| count)
            .sum::<u64>();
    }
    json!({ "count": buckets.iter().sum::<u64>() + failed, "failed": failed, "buckets": buckets })
}
