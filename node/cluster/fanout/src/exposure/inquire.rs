//! Answers what a client asks about its request: what became of it on other nodes, and why it has
//! no answer yet.

use super::{RETRIES_MAX, Requests};
use beam_remote::view::Views;
use beam_wire::message::contain::{ApiRetryReply, Involvement, NODES_MAX, NodeRequest};
use beam_wire::quic::{Lane, NodeAddress};
use beam_wire::space::overlay;
use beam_wire::{CallError, Code, Name, Role, Space};
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// A node that does not answer within this time counts as lost: enough for a connection around the
/// world and a lost packet.
const SILENT_AFTER: Duration = Duration::from_millis(1500);

/// The most nodes that a client can have counted: those of each slot, and their api nodes.
const NAMED_MAX: usize = 4 * NODES_MAX;

impl Requests {
    /// Notes that the next request with this trace id is a retry, and finds out what became of it
    /// on these nodes.
    pub async fn retry(&self, trace: u128, nodes: &[Name]) -> Result<ApiRetryReply, CallError> {
        if nodes.len() > NAMED_MAX {
            return Err(CallError::never(
                Code::TooLarge,
                format!("a retry names {} nodes; the limit is {NAMED_MAX}", nodes.len()),
            ));
        }
        let deadline = self.env.now() + SILENT_AFTER;
        let neighbours = self.neighbours(nodes);
        let asked = nodes.iter().chain(neighbours.iter().map(|neighbour| &neighbour.node));
        let mut found = join_all(asked.map(|node| self.ask(node, trace, deadline))).await;
        let all_silent = found.iter().all(|involvement| *involvement == Involvement::Silent);
        found.truncate(nodes.len());

        let retries = &mut self.shard(trace).retries;
        if retries.len() == RETRIES_MAX {
            retries.pop_front();
        }
        retries.push_back(trace);
        Ok(ApiRetryReply { nodes: found, is_datacenter_lost: all_silent && !neighbours.is_empty() })
    }

    /// Whether a request is being evaluated, and the views that it needs respond.
    pub async fn is_evaluating(&self, views: &impl Views, trace: u128, deadline: Instant) -> bool {
        let exposure = self.shard(trace).under_way.get(&trace).and_then(Weak::upgrade);
        let Some(exposure) =
            exposure.filter(|exposure| exposure.is_evaluating.load(Ordering::Relaxed))
        else {
            return false;
        };
        let running = exposure.slots().running();
        let table = views.table();
        let asked = table
            .iter()
            .map(|view| async move { (view, self.ask(&view.node, trace, deadline).await) });
        let mut answers: FuturesUnordered<_> = asked.collect();
        let (mut served, mut one_runs) = (Vec::new(), running.is_empty());
        while let Some((view, involvement)) = answers.next().await {
            if involvement == Involvement::Silent {
                continue;
            }
            one_runs |= running.contains(&view.node);
            let subjects =
                view.status.serves.iter().filter(|served| served.space == Space::Subject);
            served.extend(subjects.map(|served| (served.range, ())));
            if one_runs && overlay(&served).iter().all(|(_, views)| !views.is_empty()) {
                return true;
            }
        }
        false
    }

    /// What a node has to do with a request. A node that cannot say so, but responds, is idle.
    pub(super) async fn ask(&self, node: &Name, trace: u128, deadline: Instant) -> Involvement {
        let Some(address) = self.directory.find(node) else { return Involvement::Silent };
        let asking = async {
            let peer = self.peers.peer(&address.target(), Lane::Calls).await.ok()?;
            match peer.ask(&NodeRequest { trace }, deadline).await {
                Ok(involvement) => Some(involvement),
                Err(error) if matches!(error.code, Code::Disconnected | Code::Deadline) => None,
                Err(_) => Some(Involvement::Idle),
            }
        };
        self.env.timeout_at(deadline, asking).await.ok().flatten().unwrap_or(Involvement::Silent)
    }

    /// The other nodes of the datacenter that all these nodes are in; none if they are not in one.
    /// The request has not run on them, so if they are silent, too, it is not the cause.
    fn neighbours(&self, nodes: &[Name]) -> Vec<NodeAddress> {
        let datacenters: BTreeSet<_> =
            nodes.iter().map(|node| self.directory.find(node).map(|at| at.datacenter)).collect();
        let (1, Some(Some(datacenter))) = (datacenters.len(), datacenters.first()) else {
            return Vec::new();
        };
        let all = [Role::Log, Role::View, Role::Api]
            .into_iter()
            .flat_map(|role| self.directory.nodes(role, datacenter));
        all.filter(|address| !nodes.contains(&address.node)).collect()
    }
}
