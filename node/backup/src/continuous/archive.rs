//! Adds the entries of the log to a bucket.
//!
//! The archiver reads the log as a view does, and proves that the log has the bucket's last entry. If the log no longer has the next
//! one, it leaves a gap, and goes on where a new base can begin.

use super::catalog::{Catalog, EpochRecord, Run, Span};
use super::chunks::{self, CHUNK_BYTES};
use super::names::{ChunkName, epoch_object};
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use crate::database::Source;
use crate::write::{self, BackupError};
use beam_remote::copy::replicas::usable;
use beam_remote::log::Reader;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::message::log::{Entries, Entry, Place, Proposed};
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, Epoch, LogIndex, Timestamp, Version};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest time between two chunks that are not full. It bounds the requests that a bucket is billed for.
const CHUNK_EVERY: Duration = Duration::from_secs(1);
/// How often a new backup looks whether views have reported their state.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Reads the log of one epoch, and writes its chunks.
pub struct Archiver {
    env: Env,
    bucket: Bucket,
    /// The epoch of the log.
    pub record: EpochRecord,
    /// Whether the bucket has `record`.
    is_recorded: bool,
    reader: Reader,
    /// The first entry of the run that it extends or begins.
    pub run_first: LogIndex,
    /// The last entry of the run that it extends.
    pub resumed_after: Option<LogIndex>,
    /// The entries that were read, and are not in the bucket yet.
    waiting: Vec<Entry>,
    /// When the next chunk may begin.
    due: Instant,
    follow: bool,
}

impl Archiver {
    /// Finds out where the backup continues. With `follow`, the archiver waits for new entries.
    pub async fn start(
        env: &Env,
        source: &Source<impl Views>,
        bucket: &Bucket,
        catalog: &Catalog,
        follow: bool,
    ) -> Result<Archiver> {
        catalog.check_cluster(bucket, &source.cluster)?;
        let record = current_epoch(env, source).await?;
        check_log(bucket, catalog, &record)?;
        let epoch = record.epoch();
        let first = write::first(env, &source.log, source.idle).await.map_err(|error| match error {
            BackupError::Log(error) => error.into(),
            error => ContinuousError::Interrupted(error.to_string()),
        })?;
        let is_recorded = catalog.epochs.contains_key(&epoch);
        // Chunks of an epoch without its record were added after the bucket was emptied. They are written again, with the record.
        let is_orphan = |run: &Run| !is_recorded && run.spans.iter().any(|span| span.chunk.epoch == epoch);
        let runs = catalog.timeline(&record.epochs).runs;
        // If deleted chunks have cut the newest entries off from their base, the log may still fill the gap.
        let with_base = runs.iter().rfind(|run| !run.bases.is_empty()).filter(|run| run.last().next() >= first);
        let run = with_base.or(runs.last()).filter(|run| !is_orphan(run));
        let resumed_after = run.map(Run::last).filter(|last| last.next() >= first);
        let (reader, run_first) = match run {
            Some(run) if resumed_after.is_some() => {
                let place = place_of(env, bucket, &record, &run.spans[run.spans.len() - 1]).await?;
                (source.log.resume(place, run.last().next(), follow), run.first())
            }
            _ => {
                let from = beginning(env, source, epoch, first).await?;
                if let Some(run) = run {
                    tracing::warn!(
                        "the log no longer has entry {}: the backup has a gap, and needs a new base",
                        run.last().next()
                    );
                }
                (source.log.read(Some(epoch), from, follow), from)
            }
        };
        let (env, bucket) = (env.clone(), bucket.clone());
        Ok(Archiver {
            due: env.now(),
            follow,
            env,
            bucket,
            record,
            is_recorded,
            reader,
            run_first,
            resumed_after,
            waiting: Vec::new(),
        })
    }

    /// Writes the next chunk, and returns its name and size. None at the end of the log, unless it follows.
    pub async fn next(&mut self) -> Result<Option<(ChunkName, u64)>> {
        self.collect().await?;
        if self.waiting.is_empty() {
            return Ok(None);
        }
        // The next chunk is about as large. A list that grows would touch twice the memory.
        let room = Vec::with_capacity(self.waiting.len() * 5 / 4);
        let entries = std::mem::replace(&mut self.waiting, room);
        let first = LogIndex(self.reader.position().0 - entries.len() as u64);
        if !self.is_recorded {
            self.write_record(first, &entries).await?;
        }
        let of = (self.record.log, self.record.epoch());
        chunks::write(&self.env, &self.bucket, of, first, entries).await.map(Some)
    }

    /// Waits until a chunk is due, and reads the entries that are committed by then, or else the next one.
    ///
    /// Between two chunks it reads nothing. A frame for each commit would cost the log node and the writer more than the entries do.
    async fn collect(&mut self) -> Result<()> {
        self.env.sleep_until(self.due).await;
        let mut frame = self.read().await?;
        while frame.as_ref().is_some_and(|frame| frame.entries.is_empty()) {
            frame = self.read().await?;
        }
        let Some(goal) = frame.as_ref().map(|frame| frame.committed) else { return Ok(()) };
        let next_due = self.env.now() + CHUNK_EVERY;
        let mut bytes = 0;
        while let Some(Entries { entries, .. }) = frame {
            bytes += entries.iter().map(chunks::bytes_of).sum::<usize>();
            self.waiting.extend(entries);
            if bytes >= CHUNK_BYTES {
                break;
            }
            if self.follow && self.reader.position() > goal {
                self.reader.suspend();
                self.due = next_due;
                break;
            }
            // Over a slow link, the entries that have arrived do not wait for the rest.
            frame = self.env.clone().timeout_at(next_due, self.read()).await.unwrap_or(Ok(None))?;
        }
        Ok(())
    }

    /// The next frame of this epoch.
    async fn read(&mut self) -> Result<Option<Entries>> {
        match self.reader.next().await.map_err(|error| self.refusal(error))? {
            Some(frame) if frame.epoch != self.record.epoch() => {
                Err(ContinuousError::Interrupted(format!("the log has begun epoch {}", frame.epoch)))
            }
            frame => Ok(frame),
        }
    }

    /// After a truncation or a recovery, the next start finds the way on. If the log has other entries in this epoch, nothing does.
    fn refusal(&self, error: CallError) -> ContinuousError {
        match error.code {
            Code::WrongEpoch if error.message.contains("another log") => {
                let why = format!("{error}. Keep this backup, and begin another at a new URL");
                ContinuousError::OtherLog { url: self.bucket.url().to_owned(), why }
            }
            Code::Discarded | Code::WrongEpoch => ContinuousError::Interrupted(error.to_string()),
            _ => error.into(),
        }
    }

    async fn write_record(&mut self, first: LogIndex, entries: &[Entry]) -> Result<()> {
        // The epoch may be older than this writer.
        let kept = self.record.epochs.last().map_or(0, |start| start.kept.0);
        let own = (first.0..).zip(entries).filter(|(index, _)| *index > kept);
        let began = own.filter_map(|(_, entry)| chunks::time_of(entry)).fold(self.record.began, Timestamp::min);
        self.record.began = began;
        let name = epoch_object(self.record.epoch(), began, self.env.random_u64());
        self.bucket.put_value(&self.env, &name, &self.record).await?;
        self.is_recorded = true;
        Ok(())
    }
}

/// The epoch that the log is in, as of now.
async fn current_epoch(env: &Env, source: &Source<impl Views>) -> Result<EpochRecord> {
    let (log, deadline) = (&source.log, env.now() + source.idle);
    let (epoch, epochs) = log.epochs(deadline).await?;
    let nodes = log.nodes();
    let proofs =
        join_all(nodes.iter().map(|at| log.prove(&at.node, Vec::new(), env.now() + source.idle.min(CHUNK_EVERY * 2))))
            .await;
    if proofs.iter().all(|proof| proof.as_ref().is_err_and(|error| error.code == Code::UnknownKind)) {
        let message = "the log nodes are of a release without continuous backups: upgrade them first";
        return Err(CallError::never(Code::Unsupported, message).into());
    }
    let lineage =
        proofs.into_iter().flatten().filter(|proof| proof.epoch == Some(epoch)).find_map(|proof| proof.lineage);
    let lineage =
        lineage.ok_or_else(|| ContinuousError::Interrupted("no log node knows the log's identity yet".into()))?;
    let began = Timestamp::from_unix(env.unix_time());
    Ok(EpochRecord { cluster: source.cluster.clone(), log: lineage.log, epochs, began })
}

/// Refuses a bucket of another log, and one that a restored cluster has continued.
fn check_log(bucket: &Bucket, catalog: &Catalog, current: &EpochRecord) -> Result<()> {
    let Some(newest) = catalog.epochs.values().next_back() else { return Ok(()) };
    let why = if newest.log != current.log {
        format!("that has log {}, and this cluster log {}. Choose another URL", newest.log, current.log)
    } else if newest.epoch() > current.epoch() {
        format!(
            "a cluster that was restored from it has continued it in epoch {}, and this cluster is in epoch {}. Stop one of the \
             two, or choose another URL",
            newest.epoch(),
            current.epoch()
        )
    } else {
        return Ok(());
    };
    Err(ContinuousError::OtherLog { url: bucket.url().to_owned(), why })
}

/// The place of the last entry of a span.
async fn place_of(env: &Env, bucket: &Bucket, record: &EpochRecord, span: &Span) -> Result<Place> {
    let entries = chunks::read(env, bucket, record.log, span).await?;
    let indexes = (span.first.0..).map(LogIndex);
    let proposed = indexes.zip(&entries).filter_map(|(index, entry)| Proposed::of(index, entry)).last();
    Ok(Place { log: Some(record.log), proposed, ..Place::of(Version { epoch: span.chunk.epoch, index: span.last }) })
}

/// Where a new run begins: at the oldest verdict checkpoint, since a base of any view needs the entries after that.
async fn beginning(env: &Env, source: &Source<impl Views>, epoch: Epoch, first: LogIndex) -> Result<LogIndex> {
    let until = env.now() + source.idle;
    loop {
        let mut views = usable(&source.views.table(), first);
        views.retain(|view| view.status.epoch == Some(epoch));
        if Served::are_everything(views.iter().flat_map(|view| &view.status.serves)) {
            return Ok(views.iter().map(|view| view.status.checkpoint).min().unwrap_or(first).max(first));
        }
        // Without views, the log is saved from its first entry, for the base that comes when they return.
        if env.now() >= until {
            return Ok(first);
        }
        env.sleep(LOOK_EVERY).await;
    }
}
