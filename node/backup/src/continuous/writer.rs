//! Keeps a backup up to date: [`follow`] for as long as it runs, and [`update`] once.

use super::archive::Archiver;
use super::base::BaseWriter;
use super::catalog::{Catalog, EpochRecord, Run};
use super::combine::combine;
use super::drill::{self, Scratch};
use super::image::Manifest;
use super::names::BASES;
use super::progress::{Progress, State};
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use crate::database::Source;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::resilience::Backoff;
use beam_wire::{LogIndex, Name, Timestamp, Version};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

pub use super::base::Written;

/// The pause after a failure.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// How often a writer looks whether a base, a combination or a drill is due.
const UPKEEP_EVERY: Duration = Duration::from_secs(5);
/// It lists the bucket, to learn what was pruned or lost. The pause grows with the list, which takes a request for 1,000 objects.
const LIST_PAUSE_PER_CHUNK: Duration = Duration::from_millis(7);
const LIST_PAUSE_MIN: Duration = Duration::from_secs(15);
const LIST_PAUSE_MAX: Duration = Duration::from_secs(600);
/// Attempts of [`update`] at a base.
const BASE_ATTEMPTS: u32 = 5;

/// When a writer does more than add entries.
#[derive(Clone, Debug)]
pub struct WriterOptions {
    /// The age at which a base is followed by the next, if there are new entries.
    pub base_every: Duration,
    /// A base is also due when the chunks since the last one have this size, and half the size of its files. Applying entries takes
    /// many times as long as fetching files.
    pub base_after_bytes: u64,
    /// How often small chunks are combined.
    pub combine_every: Duration,
    /// How often a drill is run, and where.
    pub drill: Option<(Duration, Scratch)>,
}

impl Default for WriterOptions {
    fn default() -> WriterOptions {
        let hour = Duration::from_secs(3600);
        WriterOptions { base_every: 24 * hour, base_after_bytes: 16 << 20, combine_every: hour, drill: None }
    }
}

/// What [`update`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Updated {
    /// The number of entries that were added.
    pub entries: u64,
    /// Their size in the bucket.
    pub bytes: u64,
    /// The base, if one was due.
    pub base: Option<Written>,
}

/// Adds the committed entries, and a base if one is due. The cluster does not learn of the backup.
pub async fn update(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    options: &WriterOptions,
) -> Result<Updated> {
    let mut updated = Updated::default();
    let (record, catalog) = add_entries(env, source, bucket, &mut updated).await?;
    let run = catalog.timeline(&record.epochs).runs.pop();
    let run = run.ok_or_else(|| ContinuousError::Interrupted("the log has no entries yet".into()))?;
    if !is_base_due(env, bucket, options, &run).await? {
        return Ok(updated);
    }
    let (views, log, epoch, first) = (&source.views, record.log, record.epoch(), run.first());
    let (writer, mut avoided) = (BaseWriter { env, bucket, views, log, epoch, first }, BTreeSet::new());
    let (mut pause, mut attempt) = (PAUSE, 0);
    loop {
        attempt += 1;
        let added = &mut updated;
        let archived = |version: Version| async move {
            let until = env.now() + source.idle;
            // The log node that is read may not know yet what the views have applied.
            while env.now() < until {
                let (record, catalog) = add_entries(env, source, bucket, added).await?;
                if catalog.timeline(&record.epochs).last() >= Some(version.index) {
                    return Ok(());
                }
                env.sleep(UPKEEP_EVERY / 20).await;
            }
            Err(ContinuousError::Interrupted(format!("no log node has version {version} of the views")))
        };
        match Box::pin(writer.write(&mut avoided, archived)).await {
            Err(error) if error.is_transient() && attempt < BASE_ATTEMPTS => env.sleep(pause.pause()).await,
            written => return Ok(Updated { base: Some(written?), ..updated }),
        }
    }
}

async fn add_entries(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    updated: &mut Updated,
) -> Result<(EpochRecord, Catalog)> {
    let mut catalog = Catalog::load(env, bucket).await?;
    let mut archiver = Archiver::start(env, source, bucket, &catalog, false).await?;
    while let Some((chunk, bytes)) = archiver.next().await? {
        updated.entries += chunk.last.0 - chunk.first.0 + 1;
        updated.bytes += bytes;
        catalog.chunks.insert(chunk, bytes);
    }
    Ok((archiver.record, catalog))
}

/// Keeps the backup up to date, or stands by while another writer does. Failures are reported and retried. It returns only if the bucket
/// is that of another database.
pub async fn follow(
    env: &Env,
    source: &Source<impl Views>,
    bucket: &Bucket,
    options: &WriterOptions,
) -> ContinuousError {
    let writer = env.random_u64();
    loop {
        let progress = Progress::take_over(env, &source.log, bucket.url(), writer).await;
        tracing::info!("this writer keeps {} up to date", bucket.url());
        let active = Active { env, source, bucket, options, progress: &progress };
        tokio::select! { biased;
            () = progress.report_until_replaced() => {}
            error = Box::pin(active.run()) => return error,
        }
    }
}

/// The writer that does the work.
struct Active<'a, V> {
    env: &'a Env,
    source: &'a Source<V>,
    bucket: &'a Bucket,
    options: &'a WriterOptions,
    progress: &'a Progress,
}

impl<V: Views> Active<'_, V> {
    async fn run(&self) -> ContinuousError {
        let mut pause = PAUSE;
        loop {
            let before = self.progress.state.read(|state| state.archived);
            let Err(error) = self.archive().await;
            if matches!(error, ContinuousError::OtherLog { .. } | ContinuousError::OtherCluster { .. }) {
                return error;
            }
            if self.progress.state.read(|state| state.archived) > before {
                pause.reset();
            }
            self.note_problem(|state| &mut state.log_problem, Some(&error));
            self.env.sleep(pause.jittered(|n| self.env.random_below(n))).await;
        }
    }

    /// Archives one run of one epoch, and keeps it restorable.
    async fn archive(&self) -> Result<Infallible> {
        let Active { env, source, bucket, progress, .. } = *self;
        let catalog = Catalog::load(env, bucket).await?;
        let mut archiver = Archiver::start(env, source, bucket, &catalog, true).await?;
        let (record, first) = (archiver.record.clone(), archiver.run_first);
        progress.state.update(|state| {
            let last = archiver.resumed_after.or(catalog.timeline(&record.epochs).last());
            state.archived = last.map(|index| Version { epoch: record.epoch(), index });
            state.catalog = catalog;
            state.restorable_from = restorable_from(state, &record, first);
        });
        let adding = async {
            loop {
                let next = archiver.next().await?;
                let (chunk, bytes) = next.ok_or_else(|| ContinuousError::Interrupted("the log has ended".into()))?;
                progress.state.update(|state| {
                    state.catalog.chunks.insert(chunk, bytes);
                    state.archived = Some(Version { epoch: chunk.epoch, index: chunk.last });
                });
                self.note_problem(|state| &mut state.log_problem, None);
            }
        };
        let idle = async {
            // An idle log writes no chunk that would show that the last problem is over.
            env.sleep(source.idle).await;
            self.note_problem(|state| &mut state.log_problem, None);
            std::future::pending().await
        };
        tokio::select! { biased;
            failed = adding => failed,
            error = Box::pin(self.upkeep(&record, first)) => Err(error),
            never = idle => never,
        }
    }

    /// Writes bases, combines chunks and runs drills, when they are due. `first` is the first entry of the current run.
    /// It returns if the bucket has lost what the archiver builds on.
    async fn upkeep(&self, record: &EpochRecord, first: LogIndex) -> ContinuousError {
        let Active { env, bucket, options, progress, .. } = *self;
        let (mut listed_at, mut combined_at) = (env.now(), env.now());
        let mut avoided = BTreeSet::new();
        loop {
            let round = async {
                let chunks = progress.state.read(|state| state.catalog.chunks.len());
                let pause = LIST_PAUSE_PER_CHUNK.mul_f64(chunks as f64).clamp(LIST_PAUSE_MIN, LIST_PAUSE_MAX);
                if env.now() >= listed_at + pause {
                    self.list(record, first).await?;
                    listed_at = env.now();
                }
                if env.now() >= combined_at + options.combine_every {
                    combined_at = env.now();
                    let catalog = progress.state.read(|state| state.catalog.clone());
                    let combined = combine(env, bucket, record, &catalog).await?;
                    progress.state.update_silently(|state| state.catalog.chunks.extend(combined));
                }
                let run = progress.state.wait_for(|state| current_run(state, record, first)).await;
                if is_base_due(env, bucket, options, &run).await? {
                    self.write_base(record, run.first(), &mut avoided).await?;
                    self.list(record, first).await?;
                }
                self.drill_if_due().await
            };
            let failure = match round.await {
                Err(error @ ContinuousError::Deleted { .. }) => return error,
                outcome => outcome.err(),
            };
            self.note_problem(|state| &mut state.upkeep_problem, failure.as_ref());
            env.sleep(UPKEEP_EVERY).await;
        }
    }

    async fn list(&self, record: &EpochRecord, first: LogIndex) -> Result<()> {
        let (before, had_base) = self.progress.state.read(|state| (state.archived, state.restorable_from.is_some()));
        let mut catalog = Catalog::load(self.env, self.bucket).await?;
        let is_intact = |archived: Version| {
            let runs = catalog.timeline(&record.epochs).runs;
            let run = runs.iter().find(|run| run.last() >= archived.index);
            !catalog.epochs.is_empty() && run.is_some_and(|run| !had_base || !run.bases.is_empty())
        };
        if !before.is_none_or(is_intact) {
            return Err(ContinuousError::Deleted { url: self.bucket.url().to_owned() });
        }
        self.progress.state.update(|state| {
            // The list may lack the chunks that were written while it was made.
            let newer = state
                .catalog
                .chunks
                .iter()
                .filter(|(chunk, _)| Some(Version { epoch: chunk.epoch, index: chunk.last }) > before);
            catalog.chunks.extend(newer);
            state.catalog = catalog;
            state.restorable_from = restorable_from(state, record, first);
        });
        Ok(())
    }

    async fn write_base(&self, record: &EpochRecord, first: LogIndex, avoided: &mut BTreeSet<Name>) -> Result<()> {
        let Active { env, source, bucket, progress, .. } = *self;
        let writer = BaseWriter { env, bucket, views: &source.views, log: record.log, epoch: record.epoch(), first };
        let archived =
            |version| progress.state.wait_for(move |state| (state.archived >= Some(version)).then_some(Ok(())));
        let Written { name, bytes, uploaded_bytes } = writer.write(avoided, archived).await?;
        tracing::info!("wrote a base of version {}: {bytes} bytes, of which {uploaded_bytes} are new", name.version);
        Ok(())
    }

    async fn drill_if_due(&self) -> Result<()> {
        let Active { env, source, bucket, options, progress } = *self;
        let Some((every, scratch)) = &options.drill else { return Ok(()) };
        let last = progress.state.read(|state| state.drill.as_ref().map(|drill| drill.time));
        if last.is_some_and(|last| Timestamp::from_unix(env.unix_time()).since(last) < *every) {
            return Ok(());
        }
        let outcome = Box::pin(drill::drill(env, source, bucket, scratch)).await;
        let Some(report) = drill::report(env, &source.log, bucket, &outcome).await else { return outcome.map(drop) };
        progress.state.update_silently(|state| state.drill = Some(report));
        match outcome {
            Ok(drilled) => {
                tracing::info!("the drill has restored version {}, and it equals the live data", drilled.version)
            }
            Err(error) => tracing::error!("the drill has failed: {error}"),
        }
        Ok(())
    }

    /// Sets or clears a problem, and logs that once.
    fn note_problem(&self, field: fn(&mut State) -> &mut Option<String>, error: Option<&ContinuousError>) {
        let problem = error.map(ToString::to_string);
        let before = self.progress.state.update_silently(|state| std::mem::replace(field(state), problem.clone()));
        match problem {
            Some(problem) if before.as_ref() != Some(&problem) => tracing::warn!("{problem}. The writer tries again"),
            None if before.is_some() => tracing::info!("the backup goes on"),
            _ => {}
        }
    }
}

/// The run that the archiver writes, once it has a chunk.
fn current_run(state: &State, record: &EpochRecord, first: LogIndex) -> Option<Run> {
    state.catalog.timeline(&record.epochs).runs.pop().filter(|run| run.last() >= first)
}

fn restorable_from(state: &State, record: &EpochRecord, first: LogIndex) -> Option<Timestamp> {
    Some(current_run(state, record, first)?.bases.first()?.time)
}

async fn is_base_due(env: &Env, bucket: &Bucket, options: &WriterOptions, run: &Run) -> Result<bool> {
    let Some(base) = run.bases.last() else { return Ok(true) };
    let since = || run.spans.iter().filter(|span| span.last > base.version.index);
    let is_old = Timestamp::from_unix(env.unix_time()).since(base.time) >= options.base_every;
    let has_first_times = !base.has_times && since().any(|span| span.chunk.time.is_some());
    if (is_old && since().next().is_some()) || has_first_times {
        return Ok(true);
    }
    let bytes: u64 = since().filter(|span| span.first > base.version.index).map(|span| span.bytes).sum();
    if bytes < options.base_after_bytes {
        return Ok(false);
    }
    match Manifest::read(env, bucket, base, BASES).await {
        Ok(manifest) => Ok(bytes >= manifest.files().map(|file| file.hashes.bytes).sum::<u64>() / 2),
        Err(error) if error.is_transient() => Err(error),
        // A base that cannot be read needs a successor all the more.
        Err(_) => Ok(true),
    }
}
