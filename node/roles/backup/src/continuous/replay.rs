//! Brings a view in a scratch directory to a version, with the entries of a backup. Drills and
//! extracts share this.

use super::catalog::{Point, Timeline};
use super::chunks::ChunkReader;
use super::restore::ViewTarget;
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use beam_store::Store;
use beam_view::ViewOptions;
use beam_view::restore::Replay;
use beam_view::verdicts::checkpoint;
use beam_wire::env::Env;
use beam_wire::message::log::{Entries, Entry};
use beam_wire::{LogIndex, Version};
use futures::stream::{self, BoxStream, StreamExt};
use tokio::sync::mpsc;

/// Consecutive entries, in stretches that each come with the index of their first entry.
pub(crate) type Stretches = BoxStream<'static, Result<(LogIndex, Vec<Entry>)>>;

/// A running view, and the way to give it entries.
pub(super) struct Feed {
    pub view: Replay,
    frames: mpsc::Sender<Entries>,
}

impl Feed {
    /// Opens a restored view. Its store must be closed.
    pub async fn start(env: &Env, target: &ViewTarget) -> Result<Feed> {
        let ViewTarget { cluster, serves, directory, store } = target.clone();
        let options =
            ViewOptions { store, scan_every: None, ..ViewOptions::new(cluster, serves, directory) };
        let (frames, mut receiver) = mpsc::channel(1);
        let view = Replay::start(
            env,
            options,
            stream::poll_fn(move |context| receiver.poll_recv(context)),
        )
        .await?;
        Ok(Feed { view, frames })
    }

    /// Gives the view the entries from an index up to a version. It returns only if they cannot be
    /// read.
    pub async fn send(&self, at: Version, from: LogIndex, entries: Stretches) -> ContinuousError {
        let mut entries = stream::iter([Ok((from, Vec::new()))]).chain(entries);
        while let Some(stretch) = entries.next().await {
            let frame = match stretch {
                Ok((first, entries)) => {
                    Entries { epoch: at.epoch, committed: at.index, first, entries }
                }
                Err(error) => return error,
            };
            // A view that has stopped says why.
            if self.frames.send(frame).await.is_err() {
                break;
            }
        }
        std::future::pending().await
    }
}

/// The entry after the verdict checkpoint of a store.
pub(super) fn first_needed(store: &Store) -> Result<LogIndex> {
    Ok(checkpoint::version(&store.snapshot())?.map_or(LogIndex(0), |at| at.index).next())
}

/// The entries of a bucket from an index up to a point.
pub(super) fn stretches_of(env: &Env, bucket: &Bucket, point: &Point, from: LogIndex) -> Stretches {
    let reader = ChunkReader::new(
        env,
        bucket,
        &point.record,
        Timeline { runs: vec![point.run.clone()] },
        from,
    );
    let last = point.index;
    let next = move |mut reader: ChunkReader| async move {
        Ok(reader.next(last).await?.map(|stretch| (stretch, reader)))
    };
    stream::try_unfold(reader, next).boxed()
}
