//! Collects the metrics of all nodes, for clients that may only reach api nodes.

use beam_wire::env::Env;
use beam_wire::message::api::NodeStatus;
use beam_wire::message::metrics::{ApiMetricsReply, NodeMetrics};
use beam_wire::quic::{Directory, Lane, NodeAddress, Peers};
use beam_wire::{Name, Role};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// A node that takes longer is reported as down. A connection around the world and a call fit into it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Asks every node that DNS names.
pub(super) async fn collect(env: &Env, peers: &Peers, directory: &Directory) -> ApiMetricsReply {
    let deadline = env.now() + TIMEOUT;
    let nodes = [Role::Log, Role::View, Role::Api].into_iter().flat_map(|role| directory.nodes_everywhere(role));
    let nodes: BTreeMap<Name, NodeAddress> = nodes.map(|address| (address.node.clone(), address)).collect();
    let asked = nodes.into_values().map(|address| async move {
        let asking = async { peers.peer(&address.target(), Lane::Calls).await?.ask(&NodeMetrics, deadline).await };
        let status = match env.timeout_at(deadline, asking).await {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no answer within {} s", TIMEOUT.as_secs())),
        };
        NodeStatus { node: address.node, datacenter: address.datacenter, status }
    });
    ApiMetricsReply { nodes: join_all(asked).await }
}
