//! Follows the log: collects entries as they arrive, and applies them in runs.
//!
//! While one run is applied, on a thread that may block, entries for the next one are collected. So
//! a view at the end of the log applies entry by entry, and one that is behind applies many at
//! once, at a fraction of the cost per entry. Entries wait while a large transaction before them is
//! applied. Counters and checksums are settled in between. About once a second, another thread
//! saves what is applied.

use super::crashes::Crashes;
use super::queue::Queue;
use crate::apply::{Applied, Applier, ApplyError, Pace, Run};
use crate::error::{FailedEntries, ViewError, panic_text};
use crate::status::SharedStatus;
use beam_cores::Stage;
use beam_store::{Reserve, StorageError, Store};
use beam_wire::env::Env;
use beam_wire::message::log::Entries;
use beam_wire::message::view::ViewState;
use beam_wire::{CallError, LogIndex};
use futures::{Stream, StreamExt};
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// How often what was applied is saved. A restart applies the entries since then again.
const PERSIST_EVERY: Duration = Duration::from_secs(1);
/// A store with many databases is saved less often, but at least after so many of these intervals.
const UNSAVED_TICKS_MAX: u32 = 10;

/// A view rests when no entry has arrived for this long.
const RESTING_AFTER: Duration = Duration::from_secs(2);

/// How long a view whose disk is full keeps parts that it has just evicted or fetched.
const EVICT_AFTER: Duration = Duration::from_secs(60);

/// What the applying thread does.
enum Work {
    Apply(Run),
    /// Apply the next part of a large transaction.
    Advance,
    /// Go on settling counters and checksums.
    Settle,
    Checkpoint,
}

/// Applies the entries of `log`, from [`Applier::next`] on, until something fails. No thread writes
/// to the store when this returns.
pub async fn follow(
    env: Env,
    mut applier: Applier,
    store: Store,
    mut log: impl Stream<Item = Result<Entries, CallError>> + Send + Unpin,
    status: Arc<SharedStatus>,
    crashes: Arc<Crashes>,
) -> Result<(), ViewError> {
    if let Some(failed) = crashes.take_failed() {
        // The applier has only just read its checkpoint, and need not do that again as after other
        // failures.
        let pace @ Pace::Singly(_) = failed.pace.after_failure(failed.entries.clone()) else {
            return Err(ViewError::Entries(Box::new(failed)));
        };
        let (first, last) = failed.entries.into_inner();
        tracing::warn!(
            "the last process ended while it applied entries {first} to {last}, so these are \
             applied one by one"
        );
        applier.set_pace(pace);
    }
    status.vitals().saving_since = None;
    let applied_at_start = applier.applied().progress.applied;
    let mut queue = Queue::new(applier.next(), &store, env.now());
    let pace = applier.pace().clone();
    let mut idle = Some(applier);
    let mut busy = None;
    let mut saving = None;
    let mut unsaved_ticks = 0u32;
    let mut tick_at = env.now() + PERSIST_EVERY;
    // The end of the log when this view first received entries. The view serves once it has applied
    // them up to there.
    let mut target = None;
    let mut is_full = false;
    let evict_at = env.now() + EVICT_AFTER;
    // Settling takes turns with applying, so that neither waits for the other to end.
    let mut settled = false;
    let mut is_checkpointing = false;
    let error = loop {
        if pace.entries_max(queue.next) == 0 {
            // The view goes on reading, to learn how far the log is, and whether it was recovered.
            queue.skip_all();
        }
        let run_at = queue.run_at(&status);
        let waits = idle.is_some() && !queue.fills_a_run() && env.now() < run_at;
        if let Some(applier) = idle.take() {
            let applied = applier.applied().progress.applied;
            let has_resumed =
                applied > applied_at_start || target.is_some_and(|target| applier.next() > target);
            if has_resumed && !is_full && !pace.stops() {
                status.set_resumed();
            }
            // While the disk is full, this is checked again with the next tick.
            let was_full = std::mem::replace(&mut is_full, !store.has_room(Reserve::Applying));
            if is_full != was_full && !pace.stops() {
                status.set_disk_full(is_full);
                log_disk_space(is_full, queue.next);
            }
            // It cannot catch up, so it serves what it has.
            serve_when(&status, is_full && target.is_some() && applied > LogIndex(0));
            serve_when(&status, pace.entries_max(applier.next()) == 0 && applied > LogIndex(0));
            let has_parts =
                applier.verdicts().staged().stored_bytes() > 0 && !applier.is_applying();
            let may_evict = !pace.has_single_entries_from(applier.next()) || env.now() >= evict_at;
            if is_full && has_parts && may_evict && !pace.stops() {
                break ViewError::PartsFillDisk;
            }
            let settle = applier.is_unsettled().then_some(Work::Settle);
            let work = match () {
                () if pace == Pace::Halted => None,
                () if is_full => None,
                () if applier.is_applying() => Some(Work::Advance),
                () if status.is_checkpoint_wanted() && applier.can_checkpoint() => {
                    Some(Work::Checkpoint)
                }
                () if applier.must_settle() => settle,
                () if waits => None,
                () if queue.is_empty()
                    && env.now() >= queue.arrived + RESTING_AFTER
                    && applier.wants_checkpoint() =>
                {
                    Some(Work::Checkpoint)
                }
                () if settled => queue.take_run(&pace, env.now()).map(Work::Apply).or(settle),
                () => settle.or_else(|| queue.take_run(&pace, env.now()).map(Work::Apply)),
            };
            settled = matches!(work, Some(Work::Settle));
            is_checkpointing = matches!(work, Some(Work::Checkpoint));
            match work {
                Some(work) => {
                    busy = Some(Box::pin(perform(env.clone(), applier, crashes.clone(), work)))
                }
                None => idle = Some(applier),
            }
        }
        tokio::select! {
            biased;
            why = status.failed() => break ViewError::Reported(why),
            (applier, outcome) = async { busy.as_mut().expect("guarded").await },
                if busy.is_some() =>
            {
                busy = None;
                status.set_applied(outcome?);
                if is_checkpointing && applier.can_checkpoint() {
                    status.set_checkpoint_wanted(false);
                }
                serve_when(&status, target.is_some_and(|target| applier.next() > target));
                idle = Some(applier);
            }
            saved = async { saving.as_mut().expect("guarded").await }, if saving.is_some() => {
                saving = None;
                match saved {
                    // What it has saved may be newer than what this task has reported as applied.
                    Ok(durable) => status.set_durable(status.reply().applied.min(durable)),
                    // The view reports that already, and tries again with the next tick.
                    Err(why) if is_full && StorageError::is_disk_full(&why) => {}
                    Err(why) => break why.into(),
                }
            }
            more = log.next(), if queue.has_room() => {
                let entries = match more {
                    Some(Ok(entries)) => entries,
                    ended => {
                        let needed = queue.end();
                        break match ended {
                            Some(Err(why)) => ViewError::Log { from: needed, why },
                            _ => ViewError::Ended { at: needed },
                        };
                    }
                };
                // A newer epoch is fine: the log node has checked that the log still contains what
                // this view has applied, and the entry that began the epoch follows.
                if let Some(ours) = status.epoch().filter(|ours| *ours > entries.epoch) {
                    break ViewError::OtherEpoch { found: entries.epoch, ours };
                }
                status.set_log_epoch(entries.epoch, LogIndex(queue.end().0 - 1));
                status.set_committed(entries.committed);
                let target = *target.get_or_insert(entries.committed);
                serve_when(&status, idle.as_ref().is_some_and(|applier| applier.next() > target));
                queue.add(entries, env.now());
                status.set_received(LogIndex(queue.end().0 - 1));
            }
            () = env.sleep_until(run_at), if waits => {}
            () = env.sleep_until(tick_at) => {
                tick_at = env.now() + PERSIST_EVERY;
                unsaved_ticks += 1;
                let is_due = unsaved_ticks >= store.saving_effort().min(UNSAVED_TICKS_MAX);
                if saving.is_none()
                    && is_due
                    && (store.has_unsaved() || status.reply().durable < store.durable())
                {
                    unsaved_ticks = 0;
                    saving = Some(Box::pin(save(env.clone(), store.clone(), status.clone())));
                }
            }
        }
    };
    // The caller may open the store again, so no other thread may still be writing to it.
    if let Some(saving) = saving
        && let Err(why) = saving.await
    {
        tracing::warn!("the last entries were not saved: {why}");
    }
    if let Some(busy) = busy
        && let Err(later) = busy.await.1
        && !error.is_damage()
    {
        return Err(later);
    }
    Err(error)
}

/// Saves what is applied, and notes how long that takes.
async fn save(env: Env, store: Store, status: Arc<SharedStatus>) -> Result<LogIndex, StorageError> {
    let began = env.now();
    status.vitals().saving_since = Some(began);
    let saving = store.clone();
    let saved = env.blocking(move || saving.persist()).await;
    let settled = store.settled().await;

    let mut vitals = status.vitals();
    vitals.saving_since = None;
    vitals.saves.record(env.now() - began);
    settled.and(saved)
}

fn log_disk_space(is_full: bool, next: LogIndex) {
    match is_full {
        true => tracing::error!(
            "the disk is full: this view still answers, but applies entries from {next} on only \
             once there is free space"
        ),
        false => tracing::info!(
            "the disk has free space again: this view applies entries from {next} on"
        ),
    }
}

fn serve_when(status: &SharedStatus, caught_up: bool) {
    if caught_up && status.state() == ViewState::Booting {
        status.set_state(ViewState::Serving);
        tracing::info!("this view serves, and has applied entry {}", status.reply().applied);
    }
}

/// Does one piece of work on a thread that may block. Returns what is applied afterwards.
async fn perform(
    env: Env,
    mut applier: Applier,
    crashes: Arc<Crashes>,
    work: Work,
) -> (Applier, Result<Applied, ViewError>) {
    env.blocking(move || {
        let entries = work.entries(&applier);
        let applies = matches!(work, Work::Apply(_) | Work::Advance);
        let run = || catch_unwind(AssertUnwindSafe(|| work.run(&mut applier)));
        let outcome = if applies { crashes.noted(&entries, run) } else { run() };
        let outcome = outcome.unwrap_or_else(|panic| Err(ApplyError::Panicked(panic_text(panic))));
        let outcome = outcome.map_err(|why| {
            ViewError::from(FailedEntries { entries, pace: applier.pace().clone(), why })
        });
        (applier, outcome)
    })
    .await
}

impl Work {
    fn run(self, applier: &mut Applier) -> Result<Applied, ApplyError> {
        Stage::Apply.run(|| match self {
            Work::Apply(run) => applier.begin(&run),
            Work::Advance => applier.advanced(),
            Work::Settle => applier.settle(),
            Work::Checkpoint => applier.write_checkpoint(),
        })
    }

    /// The entries that are not applied if this work fails.
    fn entries(&self, applier: &Applier) -> RangeInclusive<LogIndex> {
        let Applied { progress, judged, .. } = applier.applied();
        match self {
            Work::Apply(run) => run.first..=LogIndex(run.first.0 + run.entries.len() as u64 - 1),
            Work::Advance => judged..=judged,
            _ => progress.applied.next()..=progress.applied.next(),
        }
    }
}
