//! Follows what each view reports of itself.

use super::table::Shared;
use beam_wire::env::Task;
use beam_wire::message::view::{ViewInstances, ViewInstancesReply, ViewStatusReply};
use beam_wire::quic::{CallOptions, Lane, NodeAddress};
use beam_wire::resilience::Backoff;
use beam_wire::{CallError, Code, Name, Role};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// A view that reports nothing for this long is considered lost: it should report every second.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// The pause before the next connection after one has failed.
const RECONNECT: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Keeps one follower for each view node that DNS names.
pub(super) async fn follow_all(shared: Arc<Shared>) {
    // Dropping the map ends the tasks.
    let mut followers: BTreeMap<Name, Task> = BTreeMap::new();
    let mut seen = None;
    loop {
        seen = match seen {
            None => Some(shared.directory.version()),
            Some(seen) => Some(shared.directory.changed(seen).await),
        };
        let named = shared
            .directory
            .nodes_everywhere(Role::View)
            .into_iter()
            .map(|n| (n.node.clone(), n))
            .collect();
        let (new, kept) = shared.update_nodes(named);
        followers.retain(|node, _| kept.contains(node));
        for address in new {
            let node = address.node.clone();
            followers.insert(
                node,
                shared.env.tasks().serve("views.follow", follow(shared.clone(), address)),
            );
        }
    }
}

/// Stays connected with one view node, and keeps what it reports.
async fn follow(shared: Arc<Shared>, address: NodeAddress) {
    let mut pause = RECONNECT;
    loop {
        let mut heard = false;
        let error = match listen(&shared, &address, &mut heard).await {
            Ok(()) => CallError::elsewhere(Code::Disconnected, "the view ended its status stream"),
            Err(error) => error,
        };
        shared.update(&address.node, Err(error));
        if heard {
            pause.reset();
        }
        shared.env.sleep(pause.jittered(|n| shared.env.random_below(n))).await;
    }
}

async fn listen(shared: &Shared, address: &NodeAddress, heard: &mut bool) -> Result<(), CallError> {
    let peer = shared.peers.peer(&address.target(), Lane::Calls).await?;
    let mut reports =
        pin!(peer.call(&ViewInstances { watch: true }, CallOptions { deadline: None }).await?);
    if let Some(record) = shared.record(&address.node) {
        // The node may have restarted with other data.
        record.set_log(None);
    }
    let mut round_trip = Duration::MAX;
    loop {
        let message = || format!("no status report for {} s", SILENCE_MAX.as_secs());
        let silent = |_| CallError::elsewhere(Code::Deadline, message());
        match shared.env.timeout(SILENCE_MAX, reports.next()).await.map_err(silent)?? {
            Some(reply) => shared.update(&address.node, Ok(views_of(reply))),
            None => return Ok(()),
        }
        *heard = true;
        if peer.rtt() < round_trip
            && let Some(record) = shared.record(&address.node)
        {
            round_trip = peer.rtt();
            record.set_round_trip(round_trip);
        }
    }
}

fn views_of(reply: ViewInstancesReply) -> Vec<Arc<ViewStatusReply>> {
    reply.instances.into_iter().map(|instance| Arc::new(instance.status)).collect()
}
