//! Follows what each view reports of itself.

use super::table::Shared;
use beam_wire::env::Task;
use beam_wire::message::contain::NodeRequest;
use beam_wire::message::node::NodeKinds;
use beam_wire::message::query::ViewNext;
use beam_wire::message::view::{ViewInstances, ViewInstancesReply, ViewStatus, ViewStatusReply};
use beam_wire::message::{Call, Kind};
use beam_wire::quic::{CallOptions, Lane, NodeAddress, Peer};
use beam_wire::resilience::Backoff;
use beam_wire::{CallError, Code, Name, Role};
use futures::future::try_join3;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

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
        let named = shared.directory.nodes_everywhere(Role::View).into_iter().map(|n| (n.node.clone(), n)).collect();
        let (new, kept) = shared.update_nodes(named);
        followers.retain(|node, _| kept.contains(node));
        for address in new {
            let node = address.node.clone();
            followers.insert(node, shared.env.tasks().serve("views.follow", follow(shared.clone(), address)));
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
    match listen_to(shared, address, heard, ViewInstances { watch: true }, views_of).await {
        // A node of an older version holds one view.
        Err(error) if error.code == Code::UnknownKind => {
            listen_to(shared, address, heard, ViewStatus { watch: true }, |status| vec![Arc::new(status)]).await
        }
        ended => ended,
    }
}

fn views_of(reply: ViewInstancesReply) -> Vec<Arc<ViewStatusReply>> {
    reply.instances.into_iter().map(|instance| Arc::new(instance.status)).collect()
}

async fn listen_to<C: Call>(
    shared: &Shared,
    address: &NodeAddress,
    heard: &mut bool,
    watch: C,
    views: impl Fn(C::Reply) -> Vec<Arc<ViewStatusReply>>,
) -> Result<(), CallError> {
    let peer = shared.peers.peer(&address.target(), Lane::Calls).await?;
    let mut reports = pin!(peer.call(&watch, CallOptions { deadline: None }).await?);
    if let Some(record) = shared.record(&address.node).filter(|_| shared.for_queries) {
        let deadline = shared.env.now() + SILENCE_MAX;
        let runs_queries = knows(&peer, ViewNext { cursor: 0, close: true }, deadline);
        // That call came in the same release as pieces that name their query.
        let names_queries = knows(&peer, NodeRequest { trace: 0 }, deadline);
        let (runs_queries, names_queries, kinds) =
            try_join3(runs_queries, names_queries, kinds_of(&peer, deadline)).await?;
        let has = |kind: Kind| kinds.contains(&(kind as u16));
        // The node may have restarted with other data.
        record.set_log(None);
        record.set_runs_queries(runs_queries);
        record.set_names_queries(names_queries);
        // That call came with the union.
        record.set_knows_union(has(Kind::NodeKinds));
        record.set_lists_changes(has(Kind::ViewDifference));
        record.set_runs_fragments(has(Kind::ViewIndexes));
    }
    let mut round_trip = Duration::MAX;
    loop {
        let message = || format!("no status report for {} s", SILENCE_MAX.as_secs());
        let silent = |_| CallError::elsewhere(Code::Deadline, message());
        match shared.env.timeout(SILENCE_MAX, reports.next()).await.map_err(silent)?? {
            Some(reply) => shared.update(&address.node, Ok(views(reply))),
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

/// Whether a node knows the kind of a call that has no effect.
async fn knows<C: Call>(peer: &Peer, request: C, deadline: Instant) -> Result<bool, CallError> {
    match peer.call(&request, CallOptions { deadline: Some(deadline) }).await?.next().await {
        Err(error) if error.code == Code::UnknownKind => Ok(false),
        answer => answer.map(|_| true),
    }
}

/// The calls that a node lists. An older version lists none.
async fn kinds_of(peer: &Peer, deadline: Instant) -> Result<Vec<u16>, CallError> {
    match peer.call(&NodeKinds, CallOptions { deadline: Some(deadline) }).await?.next().await {
        Err(error) if error.code == Code::UnknownKind => Ok(Vec::new()),
        answer => Ok(answer?.map_or_else(Vec::new, |reply| reply.kinds)),
    }
}
