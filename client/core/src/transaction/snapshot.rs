//! Which version an attempt of a transaction reads, and whether that was the latest one.
//!
//! Learning the latest version takes a round trip between datacenters, and so does the commit. So
//! an attempt does not wait for it, and reads the newest version that its api node knows. If it
//! commits, nothing that it has read was changed in between. If it ends in any other way, its
//! outcome rests on the snapshot alone. For that case, the latest version is asked for beside the
//! first query.

use crate::client::Client;
use beam_wire::env::Task;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Position, Version};
use futures::FutureExt;
use futures::future::{OptionFuture, Shared};
use tokio::sync::oneshot;

/// The latest version, unless the call for it fails.
type Answer = Shared<oneshot::Receiver<Version>>;

/// The snapshot of one attempt.
#[derive(Default)]
pub(super) struct Snapshot {
    /// The version of the snapshot; none until the first query has returned.
    pub version: Option<Version>,
    /// A position that has all writes which were acknowledged before the transaction began. Without
    /// one, the attempt guesses.
    certain: Option<Position>,
    /// The call for the latest version, and its answer.
    latest: Option<(Task, Answer)>,
}

impl Snapshot {
    /// The snapshot of an attempt that does not guess.
    pub fn at(position: Position) -> Snapshot {
        Snapshot { certain: Some(position), ..Snapshot::default() }
    }

    /// The position of the first query.
    pub fn position(&mut self, client: &Client) -> Position {
        if let Some(position) = self.certain {
            return position;
        }
        self.latest.get_or_insert_with(|| ask_for_latest(client));
        client.recent_version().map_or(Position::Recent, Position::AtLeast)
    }

    /// Whether it is known by now that the attempt has missed no write.
    pub fn is_confirmed(&self) -> bool {
        if is_planted(Bug::SnapshotUnconfirmed) {
            return true;
        }
        let (Some(read), Some((_, answer))) = (self.version, &self.latest) else { return true };
        let latest = answer.clone().now_or_never().and_then(Result::ok);
        latest.is_some_and(|latest| latest.epoch == read.epoch && latest <= read)
    }

    /// Waits for the latest version, and returns the snapshot for an attempt that misses no write.
    pub async fn successor(&self) -> Snapshot {
        let latest =
            OptionFuture::from(self.latest.as_ref().map(|(_, answer)| answer.clone())).await;
        // If the call has failed and its cause lasts, the first query of that attempt reports it.
        Snapshot::at(latest.and_then(Result::ok).map_or(Position::Latest, Position::AtLeast))
    }
}

/// The call has a task of its own, so that it goes on while the program's code runs.
fn ask_for_latest(client: &Client) -> (Task, Answer) {
    let (sender, answer) = oneshot::channel();
    let caller = client.clone();
    let asking = async move {
        if let Ok(place) = caller.version_of(Position::Latest).await {
            // An attempt that has committed waits for no answer.
            _ = sender.send(place.version);
        }
    };
    (client.env().tasks().serve("client.latest", asking), answer.shared())
}
