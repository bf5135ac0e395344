//! A leader that has lost its quorum steps down from time to time. Otherwise members that still
//! hear it would never elect one that has a quorum (openraft, issue 2080).

use super::group::Group;
use super::leadership::Leadership;
use openraft::async_runtime::WatchReceiver;
use std::sync::Arc;

/// The quorum counts as lost after this many leases without an answer from a majority. That time
/// spans several heartbeats.
const LOST_AFTER_LEASES: u32 = 4;
/// A leader that steps down is silent for this many leases: enough for the others' leases to end,
/// and for an election.
const SILENT_LEASES: u32 = 4;

pub(crate) async fn run(group: Group, leadership: Arc<Leadership>) {
    let mut leads_since = None;
    loop {
        let lease = group.timers().election_max;
        group.env.sleep(lease).await;
        // A single voter is its own quorum.
        if !group.is_leader() || group.other_voters().is_empty() {
            leads_since = None;
            continue;
        }
        let since = *leads_since.get_or_insert(group.env.now());
        let acked = group.raft.data_metrics().borrow_watched().last_quorum_acked.map(|at| at.real);
        if group.env.now() - acked.unwrap_or(since).max(since) < lease * LOST_AFTER_LEASES {
            continue;
        }
        tracing::warn!("quorum lost: this leader steps down, so that another can be elected");
        leadership.set_quorum_lost(true);
        group.raft.runtime_config().heartbeat(false);
        group.env.sleep(lease * SILENT_LEASES).await;
        group.raft.runtime_config().heartbeat(true);
        leadership.set_quorum_lost(false);
        group.env.sleep(lease * LOST_AFTER_LEASES).await;
    }
}
