//! Adds the entries of the log to a bucket, under a claim.
//!
//! The archiver reads the log as a view does. If the log no longer has the entry after the bucket's
//! last one, the archiver leaves a gap, and goes on where a new base can begin.

use super::catalog::Catalog;
use super::chunks::{self, CHUNK_BYTES, Stretch};
use super::names::{ChunkName, EntryHash};
use super::owner::{Claim, Continuation};
use super::uploads::Uploads;
use super::writer::WriterOptions;
use super::{ContinuousError, Result};
use crate::Source;
use crate::bucket::Bucket;
use beam_log::is_setback;
use beam_remote::copy::replicas::usable;
use beam_remote::log::Reader;
use beam_remote::view::Views;
use beam_wire::database::Erasure;
use beam_wire::env::Env;
use beam_wire::message::log::{Entries, Entry, Place};
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, Epoch, LogIndex, Version};
use futures::future::OptionFuture;
use std::time::Duration;
use tokio::time::Instant;

/// How often a new backup looks whether views have reported their state.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Over a slow link, the entries that have arrived wait this long for the rest.
const COLLECT_WITHIN: Duration = Duration::from_secs(1);

/// Reads the log of one epoch, and writes its chunks.
pub(super) struct Archiver {
    bucket: Bucket,
    uploads: Uploads,
    pub claim: Claim,
    collector: Collector,
    /// The first entry of the run that it extends or begins.
    pub run_first: LogIndex,
    /// The newest confirmed entry.
    pub archived: Option<Place>,
    /// The last erasure in the newest chunk.
    pub erasure: Option<LogIndex>,
}

/// Reads the entries of the next chunk.
struct Collector {
    env: Env,
    epoch: Epoch,
    reader: Reader,
    /// The entries that were read, and are not in the bucket yet.
    waiting: Stretch,
    /// When the next chunk may begin.
    due: Instant,
    every: Duration,
}

impl Archiver {
    /// Finds out where the backup continues.
    pub async fn start(
        env: &Env,
        source: &Source<impl Views>,
        bucket: &Bucket,
        options: &WriterOptions,
        catalog: &Catalog,
        claim: Claim,
    ) -> Result<Archiver> {
        let cluster = &claim.cluster;
        let epoch = cluster.record.epoch();
        let Continuation { index: end, mark: end_mark, is_doubtful } = claim.continuation;
        let timeline = catalog.timeline(&cluster.record.epochs);
        // If deleted chunks have cut the newest entries off from their base, the log may still fill
        // the gap.
        let runs = [timeline.restorable(), timeline.runs.last()];
        let resumed = runs
            .into_iter()
            .flatten()
            .find(|run| run.last().next() >= cluster.first && !is_doubtful);

        let last = resumed.map_or(end, |run| run.last());
        let place = cluster.place(last).await?.unwrap_or(Place::of(Version { epoch, index: last }));
        let (first, before) = match resumed {
            Some(_) if last == end => (last.next(), end_mark),
            Some(_) => (last.next(), place.proposed.map_or(EntryHash::UNKNOWN, EntryHash::of)),
            None => {
                if let Some(last) = timeline.last() {
                    tracing::warn!(
                        "the log no longer has entry {}: the backup has a gap, and needs a new \
                         base",
                        last.next()
                    );
                }
                // A gap keeps a history that may be another one apart.
                let earliest =
                    if is_doubtful { cluster.first.max(end.next().next()) } else { cluster.first };
                (beginning(env, source, epoch, earliest).await, EntryHash::UNKNOWN)
            }
        };
        let reader = match resumed {
            Some(_) => source.log.resume(place, first, true),
            None => source.log.read(Some(epoch), first, true),
        };

        let waiting = Stretch { first, before, entries: Vec::new() };
        Ok(Archiver {
            bucket: bucket.clone(),
            uploads: options.uploads.clone(),
            collector: Collector {
                env: env.clone(),
                epoch,
                reader,
                waiting,
                due: env.now(),
                every: options.upload_every,
            },
            run_first: resumed.map_or(first, |run| run.first()),
            archived: (last < first && !timeline.runs.is_empty()).then_some(place),
            erasure: None,
            claim,
        })
    }

    /// Waits for entries, at most for `patience`, and writes and confirms their chunk. Returns its
    /// name and size.
    pub async fn next(&mut self, patience: Option<Duration>) -> Result<(ChunkName, u64)> {
        let env = self.collector.env.clone();
        let stretch = tokio::select! { biased;
            stretch = self.collector.next() => stretch?,
            Err(lost) = self.claim.keep() => return Err(lost),
            Some(()) = OptionFuture::from(patience.map(|patience| env.sleep(patience))) => {
                return Err(CallError::never(
                    Code::Deadline,
                    "no log node sends its entries: see `beam status`",
                )
                .into());
            }
        };
        let author = self.claim.author();
        let proposed = chunks::last_proposed(stretch.first, &stretch.entries);
        let is_erasure = |entry: &Entry| {
            matches!(
                entry,
                Entry::Data { body, .. }
                    if Erasure::of(body).is_some()
            )
        };
        self.erasure = stretch
            .entries
            .iter()
            .rposition(is_erasure)
            .map(|at| LogIndex(stretch.first.0 + at as u64));

        let bucket = self.uploads.begin(
            &self.bucket,
            stretch.entries.iter().map(chunks::bytes_of).sum::<usize>() as u64,
        );
        // A long upload must not keep the owner from answering. It goes on without the claim, since
        // the next claim can use it.
        let (chunk, bytes) = tokio::select! { biased;
            written = chunks::write(&env, &bucket, author, stretch) => written?,
            never = self.claim.keep_answering() => match never {},
        };
        self.claim.confirm(&chunk).await?;

        let proposed = proposed.or(self.archived.and_then(|place| place.proposed));
        let version = Version { epoch: chunk.epoch, index: chunk.last };
        self.archived = Some(Place { log: Some(author.log), proposed, ..Place::of(version) });
        Ok((chunk, bytes))
    }
}

impl Collector {
    async fn next(&mut self) -> Result<Stretch> {
        if self.waiting.entries.is_empty() {
            self.collect().await?;
        }
        let stretch = self.waiting.take(before_setback(&self.waiting.entries));
        // The next chunk is about as large. A list that grows would touch twice the memory.
        self.waiting.entries.reserve(stretch.entries.len() * 5 / 4);
        Ok(stretch)
    }

    /// Waits until a chunk is due, and reads the entries that are committed by then, or else the
    /// next one.
    ///
    /// Between two chunks it reads nothing. A frame for each commit would cost the log node and the
    /// writer more than the entries do.
    async fn collect(&mut self) -> Result<()> {
        self.env.sleep_until(self.due).await;
        let mut frame = self.read().await?;
        while frame.entries.is_empty() {
            frame = self.read().await?;
        }

        let goal = frame.committed;
        let began = self.env.now();
        let mut bytes = 0;
        loop {
            bytes += frame.entries.iter().map(chunks::bytes_of).sum::<usize>();
            self.waiting.entries.extend(frame.entries);
            if bytes >= CHUNK_BYTES {
                return Ok(());
            }
            if self.reader.position() > goal {
                self.reader.suspend();
                self.due = began + self.every;
                return Ok(());
            }
            let Ok(next) = self.env.clone().timeout_at(began + COLLECT_WITHIN, self.read()).await
            else {
                return Ok(());
            };
            frame = next?;
        }
    }

    /// The next frame of this epoch. If the log does not go on as it was, the next claim decides
    /// what follows.
    async fn read(&mut self) -> Result<Entries> {
        let why = match self.reader.next().await {
            Ok(Some(frame)) if frame.epoch == self.epoch => return Ok(frame),
            Ok(Some(frame)) => format!("the log has begun epoch {}", frame.epoch),
            Ok(None) => "the log has ended".to_owned(),
            Err(error) if matches!(error.code, Code::Discarded | Code::WrongEpoch) => {
                error.to_string()
            }
            Err(error) => return Err(error.into()),
        };
        Err(ContinuousError::Interrupted(why))
    }
}

/// The number of entries before the first whose stamp shows that a clock was set back.
fn before_setback(entries: &[Entry]) -> usize {
    let mut previous = None;
    let goes_back = |entry: &Entry| {
        chunks::time_of(entry).is_some_and(|time| {
            previous.replace(time).is_some_and(|earlier| is_setback(earlier, time))
        })
    };
    entries.iter().position(goes_back).unwrap_or(entries.len())
}

/// Where a new run begins: at the oldest verdict checkpoint, since a base of any view needs the
/// entries after that.
async fn beginning(
    env: &Env,
    source: &Source<impl Views>,
    epoch: Epoch,
    first: LogIndex,
) -> LogIndex {
    let until = env.now() + source.idle;
    loop {
        let mut views = usable(&source.views.table(), first);
        views.retain(|view| view.status.epoch == Some(epoch));
        if Served::are_everything(views.iter().flat_map(|view| &view.status.serves)) {
            return views
                .iter()
                .map(|view| view.status.checkpoint)
                .min()
                .unwrap_or(first)
                .max(first);
        }
        // Without views, the log is saved from its first entry, for the base that comes when they
        // return.
        if env.now() >= until {
            return first;
        }
        env.sleep(LOOK_EVERY).await;
    }
}
