//! Keeps a backup up to date: [`follow`] for as long as it runs, and [`update`] once.

use super::archive::Archiver;
use super::base::BaseWriter;
use super::catalog::{Catalog, EpochRecord, Run};
use super::chunks::Author;
use super::combine::{Combined, rewrite};
use super::drill::Scratch;
use super::due::{Due, Inspection};
use super::owner::Claimant;
use super::progress::{Progress, Work};
use super::upkeep::Upkeep;
use super::{ContinuousError, Result, now};
use crate::Source;
use crate::bucket::Bucket;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::resilience::Backoff;
use beam_wire::{LogIndex, Timestamp, Version};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

pub use super::base::StoredBase;
pub use super::uploads::Uploads;

/// The pause after a failure. It stays short, because writes wait for the backup, and claims for
/// their answer.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// A problem that lasts is tried again after this share of its age, up to [`LASTING_PAUSE_MAX`].
const LASTING_PAUSE_SHARE: u32 = 20;
const LASTING_PAUSE_MAX: Duration = Duration::from_secs(60);
/// A claim that has held for this long without a chunk is that of an idle log.
const IDLE_AFTER: Duration = Duration::from_secs(10);
/// Attempts of [`update`] at its entries, and at a base.
const ATTEMPTS: u32 = 6;

/// How a writer works.
#[derive(Clone, Debug)]
pub struct WriterOptions {
    /// The shortest time between two chunks that are not full. It bounds the requests that a bucket
    /// is billed for.
    pub upload_every: Duration,
    /// The age at which a base is followed by the next, if there are new entries.
    pub base_every: Duration,
    /// A base is also due when the chunks since the last one have this size, and half the size of
    /// its files. Applying entries takes many times as long as fetching files.
    pub base_after_bytes: u64,
    /// How often small chunks are combined.
    pub combine_every: Duration,
    /// How often a drill is run, and where.
    pub drill: Option<(Duration, Scratch)>,
    /// The age at which the objects of the newest base are uploaded again, so that a lock or an
    /// expiry by age spares them.
    pub reupload_after: Option<Duration>,
    /// Claim the backup although its owner is alive, or has archived entries that this cluster
    /// lacks.
    pub take_over: bool,
    /// Go on although the last writer had keys that this one lacks.
    pub drop_keys: bool,
    /// Where the writer counts its uploads.
    pub uploads: Uploads,
}

impl Default for WriterOptions {
    fn default() -> WriterOptions {
        let hour = Duration::from_secs(3600);
        WriterOptions {
            upload_every: Duration::from_secs(1),
            base_every: 24 * hour,
            base_after_bytes: 16 << 20,
            combine_every: hour,
            drill: None,
            reupload_after: None,
            take_over: false,
            drop_keys: false,
            uploads: Uploads::default(),
        }
    }
}

/// What [`update`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Updated {
    /// The number of entries that were added.
    pub entries: u64,
    /// The size of the added entries in the bucket.
    pub bytes: u64,
    /// The base, if one was due.
    pub base: Option<StoredBase>,
}

/// Adds the committed entries, and a base if one is due. The cluster does not learn of the backup.
pub async fn update(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    options: &WriterOptions,
) -> Result<Updated> {
    let options = &WriterOptions { upload_every: Duration::ZERO, ..options.clone() };
    let writer = Writer { env, source, bucket, options };
    let claimant = writer.claimant(None);
    let mut once = Once {
        writer: &writer,
        claimant,
        catalog: Catalog::default(),
        archiver: None,
        updated: Updated::default(),
    };

    // Without a quorum, the entries that one node has are still worth saving.
    let end = source.log.tail(source.log.has_leader().await, env.now() + source.idle).await?;
    let line = once.catch_up(end).await?;
    let run = line
        .run_in(&once.catalog)
        .ok_or_else(|| ContinuousError::Interrupted("the log has no entries yet".into()))?;
    let Some(due) = Inspection::of(env, bucket, &run.bases).await?.due(env, bucket, options, &run)
    else {
        return Ok(once.updated);
    };

    let base_writer = writer.base_writer(&line, &run, None);
    let mut avoided = BTreeSet::new();
    let mut attempts = Attempts::new();
    let written = loop {
        let once = &mut once;
        let archived = |version| async move { once.catch_up(version).await.map(drop) };
        match Box::pin(base_writer.write(&mut avoided, archived)).await {
            Ok(written) => break written,
            Err(error) => attempts.pause_after(env, error).await?,
        }
    };
    writer.renew_entries(due, &line, &run, &written).await?;
    Ok(Updated { base: Some(written), ..once.updated })
}

/// Keeps the backup up to date, or stands by while another writer does. Failures are reported and
/// retried. It returns only if the cluster may not extend the backup, and once the cluster knows
/// that.
pub async fn follow(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    options: &WriterOptions,
) -> ContinuousError {
    let writer = Writer { env, source, bucket, options };
    let number = env.random_u64().max(1);
    let mut claimant = writer.claimant(Some(number));
    loop {
        let progress = Progress::await_turn(env, &source.log, bucket.url(), number, options).await;
        tokio::select! { biased;
            () = progress.report_until_replaced() => {}
            error = Box::pin(writer.work(&mut claimant, &progress)) => return error,
        }
    }
}

/// What all parts of a writer use.
pub(super) struct Writer<'a, V> {
    pub env: &'a Env,
    pub source: &'a Source<V>,
    pub bucket: &'a Bucket,
    pub options: &'a WriterOptions,
}

/// The run that a writer extends under one claim.
pub(super) struct Line {
    pub record: EpochRecord,
    pub author: Author,
    /// The first entry of the run.
    pub first: LogIndex,
}

impl Line {
    fn of(archiver: &Archiver) -> Line {
        Line {
            record: archiver.claim.cluster.record.clone(),
            author: archiver.claim.author(),
            first: archiver.run_first,
        }
    }

    /// The run, once it has a chunk.
    pub fn run_in(&self, catalog: &Catalog) -> Option<Run> {
        catalog.timeline(&self.record.epochs).runs.into_iter().find(|run| run.last() >= self.first)
    }
}

impl<V: Views> Writer<'_, V> {
    /// Works as the active writer, with one claim after the other.
    async fn work(&self, claimant: &mut Claimant, progress: &Progress) -> ContinuousError {
        let mut upkeep = Upkeep::new(self, progress);
        let mut pause = PAUSE;
        loop {
            let began = self.env.now();
            let Err(error) = Box::pin(self.archive(claimant, progress, &mut upkeep)).await;
            match error {
                ContinuousError::Refused { .. } | ContinuousError::DroppedKey(_) => return error,
                ContinuousError::Deleted { .. } => progress.state.update(|state| {
                    state.catalog = Catalog::default();
                    state.restorable_from = None;
                }),
                _ => {}
            }

            let failing_for = progress.note_problem(Work::Entries, Some(&error));
            if failing_for < self.env.now() - began {
                pause.reset();
            }
            pause.at_least((failing_for / LASTING_PAUSE_SHARE).min(LASTING_PAUSE_MAX));
            self.env.sleep(pause.jittered(|n| self.env.random_below(n))).await;
        }
    }

    /// Archives one run under one claim, and keeps it restorable.
    async fn archive(
        &self,
        claimant: &mut Claimant,
        progress: &Progress,
        upkeep: &mut Upkeep<'_, V>,
    ) -> Result<Infallible> {
        let mut catalog =
            progress.state.update_silently(|state| std::mem::take(&mut state.catalog));
        let started = self.start(claimant, &mut catalog).await;
        progress.state.update_silently(|state| state.catalog = catalog);
        let mut archiver = started?;
        let line = Line::of(&archiver);
        let ownership = archiver.claim.cluster.ownership.clone();
        upkeep.begin(&line, archiver.archived).await?;

        let adding = async {
            loop {
                let (chunk, bytes) = archiver.next(None).await?;
                progress.state.update(|state| {
                    state.catalog.chunks.insert(chunk, bytes);
                    state.place = archiver.archived;
                    state.erasure = archiver.erasure.or(state.erasure);
                });
                progress.note_problem(Work::Entries, None);
            }
        };
        let idle = async {
            // An idle log writes no chunk that would show that the last problem is over.
            self.env.sleep(IDLE_AFTER).await;
            progress.note_problem(Work::Entries, None);
            progress.until_disputed_after(&ownership).await;
            ContinuousError::Interrupted("the cluster does not know that it owns the backup".into())
        };
        tokio::select! { biased;
            failed = adding => failed,
            error = Box::pin(upkeep.run(&line)) => Err(error),
            error = idle => Err(error),
        }
    }

    fn claimant(&self, follower: Option<u64>) -> Claimant {
        Claimant {
            env: self.env.clone(),
            bucket: self.bucket.clone(),
            log: self.source.log.clone(),
            cluster: self.source.cluster.clone(),
            patience: self.source.idle,
            follower,
            takes_over: self.options.take_over,
            drops_keys: self.options.drop_keys,
            silent: None,
        }
    }

    async fn start(&self, claimant: &mut Claimant, catalog: &mut Catalog) -> Result<Archiver> {
        let claim = Box::pin(claimant.claim(catalog)).await?;
        Box::pin(Archiver::start(self.env, self.source, self.bucket, self.options, catalog, claim))
            .await
    }

    /// With `damaged_before`, the base shares no older part.
    pub fn base_writer(
        &self,
        line: &Line,
        run: &Run,
        damaged_before: Option<Timestamp>,
    ) -> BaseWriter<'_, V> {
        let Writer { env, source, bucket, options } = *self;
        let Author { log, epoch, .. } = line.author;
        let shares_since =
            options.reupload_after.map(|age| now(env).before(age)).max(damaged_before);
        BaseWriter {
            env,
            bucket,
            views: &source.views,
            log,
            epoch,
            first: run.first(),
            shares_since,
            uploads: &options.uploads,
        }
    }

    /// Uploads the entries again that a renewed base needs. In an idle database, they are as old as
    /// its parts were.
    pub async fn renew_entries(
        &self,
        due: Due,
        line: &Line,
        run: &Run,
        base: &StoredBase,
    ) -> Result<()> {
        if due != Due::Reupload {
            return Ok(());
        }
        let needed = &run.spans[run.spans.partition_point(|span| span.last < base.name.after)..];
        rewrite(self.env, self.bucket, line.author, needed, &mut Combined::default()).await
    }
}

/// The state of [`update`].
struct Once<'a, V> {
    writer: &'a Writer<'a, V>,
    claimant: Claimant,
    catalog: Catalog,
    archiver: Option<Archiver>,
    updated: Updated,
}

impl<V: Views> Once<'_, V> {
    /// Adds the entries up to a version. A writer that follows the log may outbid this one
    /// meanwhile.
    async fn catch_up(&mut self, goal: Version) -> Result<Line> {
        let mut attempts = Attempts::new();
        loop {
            match Box::pin(self.attempt(goal)).await {
                Err(error @ ContinuousError::Interrupted(_)) => {
                    attempts.pause_after(self.writer.env, error).await?
                }
                outcome => return outcome,
            }
        }
    }

    async fn attempt(&mut self, goal: Version) -> Result<Line> {
        let mut archiver = match self.archiver.take() {
            Some(archiver) => archiver,
            None => self.writer.start(&mut self.claimant, &mut self.catalog).await?,
        };
        while archiver.archived.is_none_or(|place| place.version < goal) {
            let (chunk, bytes) = archiver.next(Some(self.writer.source.idle)).await?;
            self.updated.entries += chunk.last.0 - chunk.first.0 + 1;
            self.updated.bytes += bytes;
            self.catalog.chunks.insert(chunk, bytes);
        }
        // If the disks were put back meanwhile, the images of the views are of another history.
        if let Some(place) = archiver.archived {
            self.writer.source.log.complete(place).await?;
        }
        Ok(Line::of(self.archiver.insert(archiver)))
    }
}

/// The attempts that [`update`] has left at one step.
struct Attempts {
    left: u32,
    pause: Backoff,
}

impl Attempts {
    fn new() -> Attempts {
        Attempts { left: ATTEMPTS, pause: PAUSE }
    }

    /// Waits for the next attempt, or returns the error if there is none.
    async fn pause_after(&mut self, env: &Env, error: ContinuousError) -> Result<()> {
        self.left -= 1;
        if self.left == 0 || !error.is_transient() {
            return Err(error);
        }
        env.sleep(self.pause.jittered(|n| env.random_below(n))).await;
        Ok(())
    }
}
