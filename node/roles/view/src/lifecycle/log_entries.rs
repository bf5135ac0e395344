//! The stream of entries that a view follows.

use beam_remote::log::{Reader, RemoteLog};
use beam_store::Store;
use beam_wire::env::Env;
use beam_wire::message::log::{Entries, Place};
use beam_wire::{CallError, LogIndex, Name};
use futures::{Stream, stream};
use std::time::Duration;

/// If only one log node still has the entries that the view needs, they are read from that one. It
/// is given up when it sends nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// The view that reads.
pub struct Follower {
    /// The store, which learns the place of each entry, to store it with the entry's changes.
    pub store: Store,
    /// The place that the log must have; none if the view has no data.
    pub place: Option<Place>,
}

/// Reads the log from an index on. If a node is given, reads from that node first, then from any.
pub fn log_entries(
    env: Env,
    log: RemoteLog,
    Follower { store, place }: Follower,
    from: LogIndex,
    node: Option<Name>,
) -> impl Stream<Item = Result<Entries, CallError>> + Send + Unpin {
    let pinned = node.is_some();
    let reader = match node {
        Some(node) => read(&log.at(node), place, from, false),
        None => read(&log, place, from, true),
    };
    let saved = place.and_then(|place| place.log);
    Box::pin(stream::try_unfold(
        (reader, pinned, saved),
        move |(mut reader, mut pinned, mut saved)| {
            let (env, log, store) = (env.clone(), log.clone(), store.clone());
            async move {
                let mut sent = None;
                if pinned {
                    sent = env.timeout(SILENCE_MAX, reader.next()).await.unwrap_or(Ok(None))?;
                    if sent.is_none() {
                        (reader, pinned) =
                            (read(&log, reader.place(), reader.position(), true), false);
                    }
                }
                if !pinned {
                    sent = reader.next().await?;
                }
                let Some(entries) = sent else { return Ok(None) };
                store.note_received(reader.places(&entries));
                if let Some(identity) = reader.log().filter(|identity| Some(*identity) != saved) {
                    env.blocking(move || store.note_log(identity)).await;
                    saved = Some(identity);
                }
                Ok(Some((entries, (reader, pinned, saved))))
            }
        },
    ))
}

fn read(log: &RemoteLog, place: Option<Place>, from: LogIndex, follow: bool) -> Reader {
    match place {
        Some(place) => log.resume(place, from, follow),
        None => log.read(None, from, follow),
    }
}
