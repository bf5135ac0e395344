//! Detects that the log continues without this node.
//!
//! A recovery begins a new epoch without the nodes that did not respond. If they return, they may
//! be a majority of the old epoch, and would accept writes that no other node has. So every log
//! node asks the others for their epoch. Once another node reports an epoch that continues its own,
//! the node refuses all calls except those that inspect it. Its log stays until `beam log recover`
//! archives it.

use crate::consensus::group::Group;
use crate::consensus::network::Network;
use crate::runtime;
use crate::runtime::Sender;
use crate::storage::store::LogStore;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{LogStatus, LogStatusReply, shared_up_to};
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::watch::Watch as _;
use openraft::async_runtime::{WatchReceiver, WatchSender};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const ASK_EVERY: Duration = Duration::from_secs(2);
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the log continues without this node.
pub(crate) struct Superseded(Sender<Option<NewerEpoch>>);

/// A newer epoch that continues this node's.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NewerEpoch {
    /// A node that is in the newer epoch.
    node: Name,
    epoch: Epoch,
    /// The last entry that both epochs have.
    kept: LogIndex,
}

impl Superseded {
    pub fn new() -> Self {
        Self(runtime::Watch::channel(None).0)
    }

    /// Fails if the log continues without this node: it must then neither be read nor written.
    pub fn check(&self) -> Result<(), CallError> {
        match &*self.0.borrow_watched() {
            None => Ok(()),
            Some(NewerEpoch { node, epoch, kept }) => Err(CallError::elsewhere(
                Code::WrongEpoch,
                format!(
                    "this log node is superseded: the log was recovered or restored, and {node} \
                     is in epoch {epoch}, which kept the entries up to {kept}. Run `beam log \
                     recover` to archive this node's log and make it a voter again"
                ),
            )),
        }
    }

    /// Waits until the log continues without this node.
    pub async fn wait(&self) {
        // This fails only if the sender is dropped, which `self` holds.
        let _ = self.0.subscribe().wait_until(Option::is_some).await;
    }
}

/// Asks the other log nodes for their epoch until this node is superseded.
pub(crate) async fn watch(
    group: Group,
    network: Network,
    store: LogStore,
    superseded: Arc<Superseded>,
) {
    loop {
        // The first relevant reply counts, without waiting for the others: they may elect this node
        // meanwhile.
        let replies = group
            .others()
            .into_iter()
            .map(|node| ask(&network, node))
            .collect::<FuturesUnordered<_>>();
        let newer = replies.filter_map(async |reply| {
            let (node, status) = reply?;
            newer_epoch(store.epoch()?, node, &status)
        });
        if let Some(newer) = pin!(newer).next().await {
            tracing::error!(
                "this log node is superseded: it is in epoch {}, {} is in epoch {}. Run `beam log \
                 recover` to archive its log",
                store.epoch().map_or(0, |epoch| epoch.0),
                newer.node,
                newer.epoch
            );
            group.raft.runtime_config().elect(false);
            superseded.0.send_if_modified(|superseded| {
                *superseded = Some(newer);
                true
            });
            return;
        }
        group.env.sleep(ASK_EVERY).await;
    }
}

async fn ask(network: &Network, node: Name) -> Option<(Name, LogStatusReply)> {
    match network.ask(&node, &LogStatus, REPLY_TIMEOUT).await {
        Ok(status) => Some((node, status)),
        Err(e) => {
            tracing::debug!("cannot get the epoch of {node}: {e}");
            None
        }
    }
}

/// The node's epoch, if it is newer than `own` and continues it.
fn newer_epoch(own: Epoch, node: Name, status: &LogStatusReply) -> Option<NewerEpoch> {
    let epoch = status.info.epoch.filter(|epoch| *epoch > own)?;
    // A node that does not know the start of its epoch yet reports it later.
    status.epochs.last().filter(|last| last.epoch == epoch)?;
    Some(NewerEpoch { node, epoch, kept: shared_up_to(&status.epochs, own)? })
}
