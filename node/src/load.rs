//! Loads files of facts through the SDK, many transactions in flight.
//!
//! `load/files.rs` finds the files; `record.rs` remembers how far a load is, so that it can go on after an interruption; `skipped.rs` lists what
//! was invalid; `replace.rs` makes a graph what files say, in one transaction.

pub mod files;
pub mod record;
pub mod replace;
pub mod skipped;

use beam_client::{Client, ClientError, LoadError, LoadEvent, LoadOptions, LoadProgress, NamedLoad};
use beam_rdf::batch::{BatchError, Batches, Mark};
use futures::TryStreamExt;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

/// What happens during [`load_with`].
pub enum Event<'a> {
    /// A transaction was committed.
    Committed {
        /// The progress.
        loaded: LoadProgress,
        /// All facts before this place are committed.
        reached: Option<&'a Mark>,
    },
    /// The cluster can't commit now. The load waits.
    Waiting(&'a ClientError),
}

/// Writes each batch as one transaction. `progress` is called after each acknowledged one. If a batch can't be read, those before it are
/// still written.
pub async fn load(
    client: &Client,
    batches: Batches,
    in_flight: usize,
    mut progress: impl FnMut(&LoadProgress),
) -> Result<LoadProgress, LoadError<BatchError>> {
    let report = |event: Event<'_>| {
        if let Event::Committed { loaded, .. } = event {
            progress(&loaded);
        }
    };
    load_with(client, None, batches, LoadOptions::default().in_flight(in_flight), report).await
}

/// As [`load`], and reports how far the load is. With a named load and the name of a file, the history lists it as a part of that load.
pub async fn load_with(
    client: &Client,
    file: Option<(&NamedLoad, &str)>,
    batches: Batches,
    options: LoadOptions,
    mut report: impl FnMut(Event<'_>),
) -> Result<LoadProgress, LoadError<BatchError>> {
    let ends = Ends::default();
    let (mut before, mut reached) = (0, None);
    let stream = batches.in_parallel(client.env()).map_ok(|batch| {
        ends.push(batch.end);
        batch.builder
    });
    let report = |event: LoadEvent<'_>| match event {
        LoadEvent::Committed { loaded, complete } => {
            reached = ends.take(complete - before).or(reached.take());
            before = complete;
            report(Event::Committed { loaded, reached: reached.as_ref() });
        }
        LoadEvent::Waiting { error } => report(Event::Waiting(error)),
        _ => {}
    };
    match file {
        Some((load, name)) => client.load_file(load, name, stream, options, report).await,
        None => client.load_with(stream, options, report).await,
    }
}

/// Where the batches end that were read, from the first one on that is not known to be committed.
#[derive(Default)]
struct Ends(Mutex<VecDeque<Mark>>);

impl Ends {
    fn push(&self, end: Mark) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push_back(end);
    }

    /// Removes the first ones, and returns the last of them.
    fn take(&self, count: u64) -> Option<Mark> {
        let mut ends = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = ends.len().min(count as usize);
        ends.drain(..count).next_back()
    }
}
