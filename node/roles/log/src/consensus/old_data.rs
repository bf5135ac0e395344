//! Whether views have data of an existing log, while all log nodes are empty.
//!
//! If they do, the log's disks are lost or not mounted, and a new log would begin a second database
//! under the name of the first. Views that cannot be reached are not waited for long, because a new
//! cluster may start its log nodes first. If such a view has data, it refuses the new log when it
//! returns.

use super::bootstrap::Blocker;
use super::group::Group;
use super::network::Network;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::view::{ViewPlace, ViewPlaces, ViewState};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::quic::CallOptions;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How long views that cannot be reached are waited for: enough for nodes that were started
/// together.
const UNREACHABLE_MAX: Duration = Duration::from_secs(3);
/// How long a view may take to answer: a handshake and a call across the world.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The answers of the views, kept between the attempts to bootstrap.
#[derive(Default)]
pub(super) struct OldData {
    /// Nodes whose last answer was that they have data. Stopping them does not make that data go
    /// away.
    with_data: BTreeSet<Name>,
    first_asked: Option<Instant>,
}

/// What a view node answers.
enum Answer {
    HasData,
    IsEmpty,
    /// The node runs, and is opening its views.
    Starting,
    /// The node cannot be reached.
    Unreachable,
}

impl OldData {
    /// Asks all views. Fails if a view has data, or if the answer of a view is still awaited.
    pub async fn check(&mut self, group: &Group, network: &Network) -> Result<(), Blocker> {
        let first_asked = *self.first_asked.get_or_insert(group.env.now());
        let waits_for_unreachable = group.env.now() < first_asked + UNREACHABLE_MAX;
        let views = group.options.layout().views;
        let answers = join_all(views.iter().map(|node| ask(group, network, node))).await;
        let mut awaited = Vec::new();
        for (node, answer) in views.iter().zip(answers) {
            match answer {
                Answer::HasData => drop(self.with_data.insert(node.clone())),
                Answer::IsEmpty => drop(self.with_data.remove(node)),
                Answer::Unreachable if !waits_for_unreachable => {}
                Answer::Starting | Answer::Unreachable => awaited.push(node.clone()),
            }
        }
        if !self.with_data.is_empty() && !is_planted(Bug::NewLogUnderOldViews) {
            return Err(Blocker::ViewsHaveData(self.with_data.iter().cloned().collect()));
        }
        if awaited.is_empty() { Ok(()) } else { Err(Blocker::WaitingForViews(awaited)) }
    }
}

async fn ask(group: &Group, network: &Network, node: &Name) -> Answer {
    let asking = async {
        let Some(peer) = network.view_peer(node).await else { return Ok(Answer::Unreachable) };
        let mut views = peer.call(&ViewPlaces, CallOptions::default()).await?;
        while let Some(view) = views.next().await? {
            if has_data(&view) {
                return Ok(Answer::HasData);
            }
        }
        Ok::<_, CallError>(Answer::IsEmpty)
    };
    match group.env.timeout(ANSWER_WITHIN, asking).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(e)) if e.code == Code::Unavailable => Answer::Starting,
        Ok(Err(_)) | Err(_) => Answer::Unreachable,
    }
}

/// Whether a view has data. A view that is damaged, or still computes its checksums, has data
/// although it reports no place in the log.
fn has_data(view: &ViewPlace) -> bool {
    view.place.is_some()
        || view.status.checkpoint > LogIndex(0)
        || view.status.state == ViewState::Damaged
}
