//! Collects the metrics and the vitals of all nodes, for clients that may only reach api nodes.

use super::Status;
use beam_wire::message::Call;
use beam_wire::message::api::NodeStatus;
use beam_wire::message::metrics::{ApiMetricsReply, NodeMetrics};
use beam_wire::message::vitals::{NodeVitals, Vitals};
use beam_wire::quic::{Lane, NodeAddress};
use beam_wire::{Complaint, Name, Role};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

/// A node that takes longer to answer is reported as down. The time is enough for a connection
/// around the world and one call.
const TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for a connection to a node that did not answer last time. Connecting goes on
/// afterwards.
const RECONNECT_TIMEOUT: Duration = Duration::from_millis(100);

impl Status {
    pub(crate) async fn metrics(&self) -> ApiMetricsReply {
        let began = self.env.now();
        let nodes = self.ask_all(&NodeMetrics).await;
        *self.silent() = nodes
            .iter()
            .filter(|node| node.status.is_err())
            .map(|node| node.node.clone())
            .collect();
        ApiMetricsReply { nodes, age: self.env.now() - began }
    }

    /// The vitals of every node that responds.
    pub(crate) async fn vitals(&self) -> Vec<Vitals> {
        self.ask_all(&NodeVitals).await.into_iter().filter_map(|node| node.status.ok()).collect()
    }

    /// Asks every node that DNS names. A node that stays down does not delay the answers of the
    /// others.
    async fn ask_all<C: Call>(&self, call: &C) -> Vec<NodeStatus<C::Reply>> {
        let Status { env, peers, directory, .. } = self;
        let began = env.now();
        let nodes = [Role::Log, Role::View, Role::Api]
            .into_iter()
            .flat_map(|role| directory.nodes_everywhere(role));
        let nodes: BTreeMap<Name, NodeAddress> =
            nodes.map(|address| (address.node.clone(), address)).collect();
        let asked = nodes.into_values().map(|address| async move {
            let within =
                if self.silent().contains(&address.node) { RECONNECT_TIMEOUT } else { TIMEOUT };
            let status = match env.timeout(within, peers.peer(&address.target(), Lane::Calls)).await
            {
                Ok(Ok(peer)) => peer.ask(call, began + TIMEOUT).await.map_err(Complaint::from),
                Ok(Err(error)) => Err(error.into()),
                Err(_) => Err(Complaint::plain("connecting timed out")),
            };
            NodeStatus { node: address.node, datacenter: address.datacenter, status }
        });
        join_all(asked).await
    }

    fn silent(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.silent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
