//! A node that was removed from the members gets no message about it: the leader sends it nothing
//! any more. It finds out by itself, so that readers do not stay with a log that has stopped
//! growing.

use crate::consensus::group::Group;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::runtime;
use crate::runtime::Sender;
use crate::storage::store::LogStore;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::Name;
use beam_wire::message::log::{LogInfo, LogInfoReply};
use futures::future::join_all;
use openraft::async_runtime::watch::Watch as _;
use openraft::async_runtime::{WatchReceiver, WatchSender};
use std::sync::Arc;
use std::time::Duration;

/// When no leader was heard for this long, a node asks whether it is still a member. Elections are
/// over sooner.
const SILENT_FOR: Duration = Duration::from_secs(5);
/// How often a node without a leader asks whether it is still a member.
const ASK_EVERY: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Whether this node was removed from the members.
pub(crate) struct Removed(Sender<bool>);

impl Removed {
    pub fn new() -> Self {
        Self(runtime::Watch::channel(false).0)
    }

    pub fn is_removed(&self) -> bool {
        *self.0.borrow_watched()
    }

    /// Waits until this node is removed, and returns the error for its readers.
    pub async fn refusal(&self, me: &Name) -> CallError {
        // This fails only if the sender is dropped, which `self` holds.
        let _ = self.0.subscribe().wait_until(|removed| *removed).await;
        CallError::elsewhere(Code::Unavailable, format!("{me} is no longer a member of the log"))
    }
}

/// Keeps [`Removed`] up to date.
pub(crate) async fn watch(
    group: Group,
    network: Network,
    store: LogStore,
    leadership: Arc<Leadership>,
    removed: Arc<Removed>,
) {
    loop {
        group.env.sleep(ASK_EVERY).await;
        let is_removed = leadership.silence() >= SILENT_FOR
            && is_unknown_to_leader(&group, &network, &store).await;
        if removed.0.send_if_different(is_removed) && is_removed {
            tracing::warn!("this node was removed from the members of the log");
        }
    }
}

/// Whether a leader of this log responds, and this node is not among its members. (A node that
/// leads itself, or was never a member, was not removed.)
async fn is_unknown_to_leader(group: &Group, network: &Network, store: &LogStore) -> bool {
    let (me, term, was_member) = {
        let metrics = group.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        (
            metrics.id,
            metrics.vote.leader_id.term,
            metrics.membership_config.nodes().next().is_some(),
        )
    };
    if !was_member {
        return false;
    }
    let asked = group
        .others()
        .into_iter()
        .map(|node| async move { network.ask(&node, &LogInfo, ANSWER_WITHIN).await.ok() });
    let answers = join_all(asked).await;
    let leads = |info: &&LogInfoReply| {
        info.leader.as_ref() == Some(&info.node) && info.epoch == store.epoch() && info.term >= term
    };
    answers
        .iter()
        .flatten()
        .find(leads)
        .is_some_and(|info| info.members.iter().all(|member| member.raft_id != me))
}
