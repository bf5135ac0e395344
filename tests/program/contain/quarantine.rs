//! Starts the nodes that faulty queries meet, and reads what they say about the quarantine.

use crate::inputs::numbers;
use crate::processes::{Nodes, succeeds};
use beam_testbed::{TopologyBuilder, eventually};
use beam_wire::Role;
use serde_json::Value;

/// A node: its name, its roles, and its partition, as `i` of `n`, if it holds only one.
pub type Node = (&'static str, &'static [Role], Option<(u32, u32)>);

pub const VIEW: &[Role] = &[Role::View];
pub const API: &[Role] = &[Role::Api];
pub const BOTH: &[Role] = &[Role::View, Role::Api];

/// Starts a log node and these nodes, and loads 200 facts with numbers.
pub fn start(nodes: &[Node]) -> Nodes {
    let mut builder = TopologyBuilder::new(&["va"]).node("log", "va", &[Role::Log]);
    for (node, roles, partition) in nodes {
        builder = builder.node(node, "va", roles);
        if let Some((i, n)) = *partition {
            builder = builder.partition(i, n);
        }
    }
    let nodes = Nodes::start(builder, "--hung-after 1");
    await_views(&nodes);
    succeeds(&nodes.home.run(&["update", &format!("INSERT DATA {{ {} }}", numbers(200))]));
    nodes
}

/// Waits until every view serves.
pub fn await_views(nodes: &Nodes) {
    let views = || nodes.home.status()["views"].take();
    let all_serve = |views: &Value| {
        views.as_array().is_some_and(|all| all.iter().all(|view| view["state"] == "serving"))
    };
    eventually("all views serve").sees_blocking(views, all_serve).unwrap();
}

/// Whether the file in which a node keeps suspected queries has a text.
pub fn has_stored(nodes: &Nodes, node: &str, text: &str) -> bool {
    let bytes = std::fs::read(nodes.processes.home.data_of(node).join("quarantine")).unwrap();
    String::from_utf8_lossy(&bytes).contains(text)
}

/// The causes of the findings about quarantined queries.
pub fn quarantined(nodes: &Nodes) -> Vec<Value> {
    let status = nodes.home.status();
    let findings = status["findings"].as_array().expect("an api node answers");
    let causes = findings.iter().map(|finding| &finding["cause"]);
    causes.filter(|cause| cause["kind"] == "query_quarantined").cloned().collect()
}
