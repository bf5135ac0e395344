//! A node whose log was rebuilt asks to replace its old Raft id among the members, until it is a voter again.

use crate::disk::Disk;
use crate::log::consensus::group::Group;
use crate::log::consensus::network::Network;
use crate::log::storage::rejoin_marker;
use beam_wire::error::CallError;
use beam_wire::ids::Name;
use beam_wire::message::log::{Apply, Change, LogChange, LogChangeReply};
use std::sync::Arc;
use std::time::Duration;

/// The pause after asking all nodes. Their answers do not wait until this node has caught up, which takes long if it needs
/// the whole log.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// A change of members takes several commits.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// Asks one log node after the other. Any of them forwards the request to the leader.
pub(in crate::log) async fn run(group: Group, network: Network, disk: Arc<dyn Disk>) {
    let nodes: Vec<Name> = group.options.members.iter().map(|member| member.node.clone()).collect();
    for node in nodes.iter().cycle() {
        if group.is_voter() {
            break;
        }
        if *node == group.options.node {
            group.env.sleep(ASK_EVERY).await;
        } else if let Err(e) = replace(&group.options.node, &network, node).await {
            tracing::info!("{node}: this node cannot rejoin the members yet: {e}");
        }
    }
    // If this fails, the next start requests a replacement that changes nothing.
    match group.env.blocking(move || rejoin_marker::remove(&*disk)).await {
        Ok(()) => tracing::info!("this node is a voter again, under a new Raft id, and its log is complete"),
        Err(e) => tracing::warn!("this node is a voter again, but cannot note that on its disk: {e}"),
    }
}

/// Requests a plan, and then the change as planned, if nothing forbids it.
async fn replace(me: &Name, network: &Network, node: &Name) -> Result<(), CallError> {
    let change = Change::Replace { node: me.clone() };
    let plan = call(network, node, change.clone(), None).await?.plan;
    if plan.nothing_to_do {
        return Ok(());
    }
    let apply = Apply { seen: plan.at, force: false };
    call(network, node, change, Some(apply)).await.map(|_| ())
}

async fn call(
    network: &Network,
    node: &Name,
    change: Change,
    apply: Option<Apply>,
) -> Result<LogChangeReply, CallError> {
    network.ask(node, &LogChange { epoch: None, change, apply, forwarded: false }, ANSWER_WITHIN).await
}
