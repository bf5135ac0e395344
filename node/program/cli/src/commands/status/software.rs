//! Which version of Beam each node runs, for `beam status`.

use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::quic::{Directory, Lane, Peers};
use futures::future::join_all;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a node may take to connect. The findings report it if it does not respond.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A node and its program.
pub struct NodeSoftware {
    node: Name,
    datacenter: Name,
    /// The version is unknown if the node does not respond.
    version: Option<String>,
}

/// Reads the versions from the handshakes, in which every release states its own.
pub async fn survey(env: &Env, peers: &Peers, directory: &Directory) -> Vec<NodeSoftware> {
    let asking = directory.all_nodes().into_iter().map(|node| async move {
        let connected = env.timeout(CONNECT_TIMEOUT, peers.peer(&node.target(), Lane::Calls)).await;
        let version = match connected {
            Ok(Ok(peer)) => Some(peer.info().hello.software.clone()),
            _ => None,
        };
        NodeSoftware { node: node.node, datacenter: node.datacenter, version }
    });
    join_all(asking).await
}

/// Returns a line for each version. The lines name the nodes unless all have the same version.
pub fn lines(nodes: &[NodeSoftware]) -> Vec<String> {
    let mut by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in nodes {
        let version = node.version.as_deref().unwrap_or("unknown");
        by_version.entry(version).or_default().push(node.node.as_str());
    }

    let mut lines = Vec::new();
    for (version, names) in by_version {
        let place =
            if names.len() == nodes.len() { "every node".to_owned() } else { names.join(", ") };
        lines.push(format!("software {version} on {place}"));
    }
    lines
}

/// Returns the value of `nodes` in the JSON of `beam status`.
pub fn document(nodes: &[NodeSoftware]) -> Value {
    let entries = nodes.iter().map(|NodeSoftware { node, datacenter, version }| {
        json!({ "node": node.as_str(), "datacenter": datacenter.as_str(), "software": version })
    });
    Value::Array(entries.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, version: Option<&str>) -> NodeSoftware {
        let datacenter = Name::new("va").unwrap();
        NodeSoftware {
            node: Name::new(name).unwrap(),
            datacenter,
            version: version.map(str::to_owned),
        }
    }

    #[test]
    fn nodes_are_named_while_their_versions_differ() {
        let nodes = [
            node("a", Some("0.2.0")),
            node("b", Some("0.2.0")),
            node("c", None),
            node("d", Some("0.1.0")),
        ];
        assert_eq!(
            lines(&nodes),
            ["software 0.1.0 on d", "software 0.2.0 on a, b", "software unknown on c"]
        );
        assert_eq!(lines(&nodes[..2]), ["software 0.2.0 on every node"]);
        assert!(lines(&[]).is_empty());
        assert_eq!(
            document(&nodes)[2],
            json!({ "node": "c", "datacenter": "va", "software": null })
        );
    }
}
