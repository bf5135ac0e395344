//! A spare view node waits for a dead replica, and takes over from it.

use beam_control::repartition::Nodes;
use beam_remote::log::RemoteLog;
use beam_view::ViewRole;
use beam_wire::Name;
use beam_wire::topology::LiveTopology;
use std::sync::Arc;

/// Runs until the node holds a view.
pub async fn take_over(view: Arc<ViewRole>, name: Name, topology: LiveTopology, nodes: Nodes, log: RemoteLog) {
    while view.is_free() {
        let serves = nodes.stand_by(&name, &topology, &log).await;
        if let Err(error) = view.hold(serves).await {
            tracing::error!("spare {name} cannot take over, and tries again later: {error}");
        }
    }
}
