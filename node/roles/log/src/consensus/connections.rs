//! Keeps connections to all other log nodes open, so that a vote need not wait for a handshake.

use super::group::Group;
use super::network::{Network, QUICK};
use beam_wire::env::Task;
use beam_wire::ids::Name;
use beam_wire::quic::Lane;
use futures::future::OptionFuture;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) async fn run(group: Group, network: Network) {
    let mut changes = group.changes();
    let mut kept: BTreeMap<Name, [Task; 3]> = BTreeMap::new();
    loop {
        changes.current();
        let topology = group
            .options
            .topology
            .as_ref()
            .map(|topology| topology.changed_since(topology.version()));
        let others = group.others();
        kept.retain(|node, _| others.contains(node));
        for node in others {
            let keep = |lane| {
                let connected = keep_connected(group.clone(), network.clone(), node.clone(), lane);
                group.env.tasks().serve("log.connection", connected)
            };
            kept.entry(node.clone()).or_insert_with(|| [Lane::Raft, QUICK, Lane::Bulk].map(keep));
        }
        tokio::select! { biased;
            changed = changes.changed() => if changed.is_err() {
                return;
            },
            Some(()) = OptionFuture::from(topology) => {}
        }
    }
}

async fn keep_connected(group: Group, network: Network, node: Name, lane: Lane) {
    loop {
        match network.peer(&node, lane).await {
            Ok(peer) => peer.closed().await,
            Err(e) => tracing::debug!("cannot connect to log node {node}: {e}"),
        }
        // With jitter: nodes that lost the same peer would otherwise all dial it at once.
        let pause = 50 + group.env.random_below(50) as u64;
        group.env.sleep(Duration::from_millis(pause)).await;
    }
}
