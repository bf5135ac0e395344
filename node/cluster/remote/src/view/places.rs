//! Asks view nodes where their views stand in the log.

use beam_wire::env::Env;
use beam_wire::message::view::{ViewPlace, ViewPlaces};
use beam_wire::quic::{CallOptions, Directory, Lane, NodeAddress, Peers};
use beam_wire::{CallError, Code, Name, Role};
use futures::future::join_all;
use tokio::time::Instant;

/// The views of each view node that DNS names, or why it does not answer.
pub async fn places(
    env: &Env,
    peers: &Peers,
    directory: &Directory,
    deadline: Instant,
) -> Vec<(Name, Result<Vec<ViewPlace>, CallError>)> {
    let ask = |node: NodeAddress| async move {
        let timed_out = |_| Err(CallError::elsewhere(Code::Deadline, "no answer in time"));
        let views = env
            .timeout_at(deadline, of_node(peers, &node, deadline))
            .await
            .unwrap_or_else(timed_out);
        (node.node, views)
    };
    join_all(directory.nodes_everywhere(Role::View).into_iter().map(ask)).await
}

async fn of_node(
    peers: &Peers,
    node: &NodeAddress,
    deadline: Instant,
) -> Result<Vec<ViewPlace>, CallError> {
    let peer = peers.peer(&node.target(), Lane::Calls).await?;
    let mut replies = peer.call(&ViewPlaces, CallOptions { deadline: Some(deadline) }).await?;
    let mut views = Vec::new();
    while let Some(view) = replies.next().await? {
        views.push(view);
    }
    Ok(views)
}
