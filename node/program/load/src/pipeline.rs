//! Writes batches of facts through the SDK, many transactions in flight.

use beam_client::{Client, ClientError, LoadError, LoadEvent, LoadOptions, LoadProgress};
use beam_client_core::NamedLoad;
use beam_rdf::batch::{Batch, BatchError, Batches, FactPosition};
use futures::TryStreamExt;

/// What happens during [`load_with`].
pub enum Event<'a> {
    /// A transaction was committed.
    Committed {
        /// The progress.
        loaded: LoadProgress,
        /// The further batches that are now committed with all before them.
        complete: &'a [WrittenBatch],
    },
    /// The cluster can't commit now. The load waits.
    Waiting(&'a ClientError),
}

/// A batch without its facts.
pub struct WrittenBatch {
    /// See [`Batch::files`].
    pub files: Vec<(usize, u64)>,
    /// Where it ends.
    pub end: FactPosition,
}

/// Makes a load one row of the history.
#[derive(Clone, Copy)]
pub struct History<'a> {
    /// The row.
    pub load: &'a NamedLoad,
    /// The names of the files, by their numbers in the batches.
    pub names: &'a [String],
}

/// Writes each batch as one transaction. `progress` is called after each acknowledged one. If a
/// batch can't be read, those before it are still written.
#[expect(clippy::result_large_err, reason = "a load returns once")]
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

/// As [`load`], and reports how far the load is.
#[expect(clippy::result_large_err, reason = "a load returns once")]
pub async fn load_with(
    client: &Client,
    history: Option<History<'_>>,
    batches: Batches,
    options: LoadOptions,
    mut report: impl FnMut(Event<'_>),
) -> Result<LoadProgress, LoadError<BatchError>> {
    let (sender, in_flight) = std::sync::mpsc::channel();
    let stream =
        batches.in_parallel(client.env()).map_ok(move |Batch { builder, files, end, .. }| {
            let named = history.map(|history| {
                Vec::from_iter(
                    files.iter().map(|(file, facts)| (history.names[*file].clone(), *facts)),
                )
            });
            sender
                .send(WrittenBatch { files, end })
                .expect("the receiver lives as long as the load");
            (builder, named.unwrap_or_default())
        });
    let mut before = 0;
    let report = move |event: LoadEvent<'_>| match event {
        LoadEvent::Committed { loaded, complete } => {
            let further = complete - std::mem::replace(&mut before, complete);
            report(Event::Committed {
                loaded,
                complete: &Vec::from_iter(in_flight.try_iter().take(further as usize)),
            });
        }
        LoadEvent::Waiting { error } => report(Event::Waiting(error)),
        _ => {}
    };
    match history {
        Some(History { load, .. }) => client.load_files(load, stream, options, report).await,
        None => client.load_with(stream.map_ok(|(builder, _)| builder), options, report).await,
    }
}
