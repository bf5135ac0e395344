//! What the active writer does besides adding entries: it checks the bucket, writes bases, combines
//! chunks and runs drills.

use super::catalog::{Catalog, Run};
use super::combine::combine;
use super::due::{Due, Inspection, is_from_future};
use super::names::BaseName;
use super::progress::{Progress, Work};
use super::writer::{Line, StoredBase, Writer};
use super::{CLOCK_SKEW_MAX, ContinuousError, Result, drill, now};
use beam_remote::view::Views;
use beam_wire::message::backup::DrillReport;
use beam_wire::message::log::Place;
use beam_wire::resilience::Backoff;
use beam_wire::{Epoch, LogIndex, Name, Timestamp};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two rounds. It grows while rounds fail, or keep repairing.
const ROUND_PAUSE: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(60));
/// The pause after a drill that has not passed. Each may download all data, and each repair upload
/// it.
const DRILL_PAUSE: Backoff = Backoff::new(Duration::from_secs(30), Duration::from_secs(6 * 3600));
/// The pause between two lists of the bucket grows with the list, which takes a request for 1,000
/// objects.
const LIST_PAUSE_PER_OBJECT: Duration = Duration::from_millis(7);
const LIST_PAUSE_MIN: Duration = Duration::from_secs(15);
const LIST_PAUSE_MAX: Duration = Duration::from_secs(600);

/// The state of the upkeep, which outlasts claims.
pub(super) struct Upkeep<'a, V> {
    writer: &'a Writer<'a, V>,
    progress: &'a Progress,
    /// The epoch and the first entry of the run that was inspected.
    inspected: Option<(Epoch, LogIndex)>,
    inspection: Inspection,
    /// The last drill, if it has failed.
    failure: Option<DrillFailure>,
    /// A chunk that ends here is damaged, so the bases before it lead nowhere.
    damaged_up_to: Option<LogIndex>,
    /// The views that have failed to send their files.
    avoided: BTreeSet<Name>,
    listed_at: Instant,
    combined_at: Instant,
    drill_pause: Backoff,
    /// No drill begins before this time.
    drill_at: Instant,
}

/// A drill does not say reliably which object is wrong. So no base from before it counts, and the
/// next one shares no part.
struct DrillFailure {
    report: DrillReport,
    /// When it failed, by this writer's clock.
    time: Timestamp,
}

impl<'a, V: Views> Upkeep<'a, V> {
    pub fn new(writer: &'a Writer<'a, V>, progress: &'a Progress) -> Self {
        let env = writer.env;
        Upkeep {
            writer,
            progress,
            inspected: None,
            inspection: Inspection::default(),
            failure: failed_drill(progress)
                .map(|report| DrillFailure { time: report.time.min(now(env)), report }),
            damaged_up_to: None,
            avoided: BTreeSet::new(),
            listed_at: env.now(),
            combined_at: env.now(),
            drill_pause: DRILL_PAUSE,
            drill_at: env.now(),
        }
    }

    /// Publishes the entry that a new claim has confirmed, together with whether a complete base
    /// leads there.
    pub async fn begin(&mut self, line: &Line, archived: Option<Place>) -> Result<()> {
        let run = Some((line.author.epoch, line.first));
        if self.inspected != run {
            tracing::info!("this writer keeps {} up to date", self.writer.bucket.url());
            self.damaged_up_to = None;
        }
        if self.inspected != run
            || self.progress.state.read(|state| state.restorable_from.is_none())
        {
            self.inspect(line).await?;
            self.inspected = run;
        }
        self.progress.state.update(|state| {
            state.place = archived;
            state.restorable_from = self.restorable_from();
        });
        Ok(())
    }

    /// Returns if the bucket has lost what the archiver builds on.
    pub async fn run(&mut self, line: &Line) -> ContinuousError {
        let mut pause = ROUND_PAUSE;
        loop {
            let outcome = match Box::pin(self.round(line)).await {
                Err(error @ ContinuousError::Deleted { .. }) => return error,
                outcome => outcome,
            };
            self.progress.note_problem(Work::Bases, outcome.as_ref().err());
            if matches!(outcome, Ok(None | Some(Due::Routine))) {
                pause.reset();
            }
            if outcome.is_ok() {
                Box::pin(self.drill_if_due()).await;
            }
            self.writer.env.sleep(pause.pause()).await;
        }
    }

    /// Returns why it has written a base, if it has.
    async fn round(&mut self, line: &Line) -> Result<Option<Due>> {
        let Writer { env, bucket, options, .. } = *self.writer;
        let objects =
            self.inspection.parts + self.progress.state.read(|state| state.catalog.chunks.len());
        let list_pause =
            LIST_PAUSE_PER_OBJECT.mul_f64(objects as f64).clamp(LIST_PAUSE_MIN, LIST_PAUSE_MAX);
        if self.learn_of_drills() || env.now() >= self.listed_at + list_pause {
            self.list(line).await?;
        }
        if env.now() >= self.combined_at + options.combine_every {
            self.combined_at = env.now();
            self.combine(line).await?;
        }

        let run = self.progress.state.wait_for(|state| line.run_in(&state.catalog)).await;
        let erasure = self.finished_erasure().await;
        let due = self.inspection.due(env, bucket, options, &run).or(erasure.map(|_| Due::Routine));
        let Some(due) = due else { return Ok(None) };
        self.write_base(line, &run, due).await?;
        self.progress
            .state
            .update_silently(|state| state.erasure.take_if(|index| Some(*index) == erasure));
        self.list(line).await?;
        Ok(Some(due))
    }

    /// The erasure that needs a base, so that a restore reads no erased data. `beam erase`
    /// truncates the log once the views are clean.
    async fn finished_erasure(&self) -> Option<LogIndex> {
        let Writer { env, source, .. } = *self.writer;
        let erasure = self.progress.state.read(|state| state.erasure)?;
        crate::directory::write::first(env, &source.log, source.idle)
            .await
            .is_ok_and(|first| first > erasure)
            .then_some(erasure)
    }

    /// Returns whether a drill has failed, or passed again, since the last call.
    fn learn_of_drills(&mut self) -> bool {
        let failed = failed_drill(self.progress);
        let is_new = failed.as_ref() != self.failure.as_ref().map(|failure| &failure.report);
        if is_new {
            self.failure = failed.map(|report| DrillFailure { report, time: now(self.writer.env) });
        }
        is_new
    }

    /// Lists the bucket, to learn what was pruned or lost.
    async fn list(&mut self, line: &Line) -> Result<()> {
        let Writer { env, bucket, .. } = *self.writer;
        let state = &self.progress.state;
        let before = state.read(|state| state.archived()).map(|version| version.index);
        let mut catalog = Catalog::load(env, bucket).await?;

        let has_record = catalog.recorded.contains(&(line.author.epoch, bucket.keys().ids()));
        let has_entries =
            before < Some(line.first) || line.run_in(&catalog).map(|run| run.last()) >= before;
        if !has_record || !has_entries {
            return Err(ContinuousError::Deleted { url: bucket.url().to_owned() });
        }
        state.update_silently(|state| {
            // The list may lack the chunks that were written while it was made.
            let own =
                state.catalog.chunks.iter().filter(|(chunk, _)| chunk.claim() == line.author.claim);
            catalog.chunks.extend(own.filter(|(chunk, _)| Some(chunk.last) > before));
            state.catalog = catalog;
        });

        self.inspect(line).await?;
        state.update(|state| state.restorable_from = self.restorable_from());
        self.listed_at = env.now();
        Ok(())
    }

    async fn inspect(&mut self, line: &Line) -> Result<()> {
        let Writer { env, bucket, .. } = *self.writer;
        let precedes_failure = |base: &BaseName| {
            self.failure
                .as_ref()
                .is_some_and(|failure| base.time < failure.time || is_from_future(env, base))
        };
        let run = self.progress.state.read(|state| line.run_in(&state.catalog));
        let mut bases = run.map(|run| run.bases).unwrap_or_default();
        bases.retain(|base| !precedes_failure(base) && Some(base.after) >= self.damaged_up_to);

        let inspection = Inspection::of(env, bucket, &bases).await?;
        if let Some(fault) =
            inspection.fault.as_ref().filter(|_| inspection.fault != self.inspection.fault)
        {
            tracing::warn!("the backup needs a new base, because {fault}");
        }
        self.inspection = inspection;
        Ok(())
    }

    fn restorable_from(&self) -> Option<Timestamp> {
        self.inspection.oldest.map(|base| base.time.min(now(self.writer.env)))
    }

    /// Only confirmed entries are combined, since the new chunks have this writer's claim.
    async fn combine(&mut self, line: &Line) -> Result<()> {
        let state = &self.progress.state;
        let mut catalog = state.read(|state| state.catalog.clone());
        let confirmed = state.read(|state| state.archived()).map(|version| version.index);
        catalog.chunks.retain(|chunk, _| Some(chunk.last) <= confirmed);

        let timeline = catalog.timeline(&line.record.epochs);
        let combined = combine(self.writer.env, self.writer.bucket, line.author, &timeline).await?;
        state.update_silently(|state| state.catalog.chunks.extend(combined.written));
        if combined.damaged.is_empty() {
            return Ok(());
        }

        // A chunk that was pruned meanwhile is no damage.
        self.list(line).await?;
        let is_listed = |chunk: &&_| state.read(|state| state.catalog.chunks.contains_key(*chunk));
        self.damaged_up_to = combined
            .damaged
            .iter()
            .filter(is_listed)
            .map(|chunk| chunk.last)
            .max()
            .max(self.damaged_up_to);
        self.list(line).await
    }

    async fn write_base(&mut self, line: &Line, run: &Run, due: Due) -> Result<()> {
        let state = &self.progress.state;
        let archived = |version| {
            state.wait_for(move |state| (state.archived() >= Some(version)).then_some(Ok(())))
        };
        let damaged_before = self.failure.as_ref().map(|failure| failure.time);
        let written = self
            .writer
            .base_writer(line, run, damaged_before)
            .write(&mut self.avoided, archived)
            .await?;

        let StoredBase { name, bytes, uploaded_bytes } = written;
        tracing::info!(
            "wrote a base of version {}: {bytes} bytes, of which {uploaded_bytes} are new",
            name.version
        );
        self.writer.renew_entries(due, line, run, &written).await
    }

    async fn drill_if_due(&mut self) {
        let Writer { env, source, bucket, options } = *self.writer;
        let Some((every, scratch)) = &options.drill else { return };
        let recent = now(env).before(*every)..now(env).after(CLOCK_SKEW_MAX);
        let last = self.progress.state.read(|state| state.drill.clone());
        if last.is_some_and(|last| last.outcome.is_ok() && recent.contains(&last.time)) {
            self.progress.note_problem(Work::Drills, None);
            return;
        }
        if env.now() < self.drill_at {
            return;
        }

        // A drill that is cancelled backs off, too.
        let pause = self.drill_pause.pause().min(*every);
        self.drill_at = env.now() + pause;
        let outcome = Box::pin(drill::drill(env, source, bucket, scratch)).await;
        let report = drill::report(env, &source.log, bucket, &outcome).await;
        self.progress
            .note_problem(Work::Drills, outcome.as_ref().err().filter(|_| report.is_none()));
        match outcome {
            Ok(drilled) => {
                tracing::info!(
                    "the drill has restored version {}, and it equals the live data",
                    drilled.version
                );
                self.drill_pause.reset();
            }
            Err(error) => {
                report.as_ref().inspect(|_| tracing::error!("the drill has failed: {error}"));
                self.drill_at = env.now() + pause;
            }
        }
        self.progress.state.update_silently(|state| state.drill = report.or(state.drill.take()));
    }
}

fn failed_drill(progress: &Progress) -> Option<DrillReport> {
    progress.state.read(|state| state.drill.clone()).filter(|drill| drill.outcome.is_err())
}
