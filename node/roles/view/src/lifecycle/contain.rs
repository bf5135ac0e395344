//! Keeps the failures of a view from ending its process, which may also be a voter and an api node.
//!
//! | what fails | what the view does |
//! | --- | --- |
//! | applying entries: a panic, data that looks damaged, an unknown format | applies them again one by one, and stops before the first that fails |
//! | the last process, while it applied entries ([`super::crashes`]) | the same |
//! | a write: the disk is full, or broken | waits, then opens its files again |
//! | opening its files, or anything else | the same |
//!
//! Meanwhile it answers from the last batch that was committed, and reports a [`ViewProblem`]. The
//! applier is never used after a failure, because its state in memory is ahead of the disk. A new
//! one continues from the verdict checkpoint, as after a restart.

use super::log_entries::Follower;
use super::run::{Data, Lifecycle};
use crate::apply::{ApplyError, Pace};
use crate::error::{FailedEntries, ViewError, caught};
use crate::maintenance::verify::look_for_damage;
use crate::verdicts::JudgeError;
use beam_store::Store;
use beam_wire::env::Task;
use beam_wire::message::log::Entries;
use beam_wire::message::view::{ViewProblem, ViewState};
use beam_wire::probe::{Branch, reached};
use beam_wire::{CallError, LogIndex, Name};
use futures::Stream;
use std::time::Duration;

/// How often a waiting view looks at its disk.
pub(super) const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long it waits if it sees no change. Each attempt interrupts its calls for as long as opening
/// its files takes.
const RETRY_AFTER: Duration = Duration::from_secs(15);
/// A waiting view tries again earlier when this much space was freed on a full disk.
const FREED_BYTES_MIN: u64 = 4 << 20;

impl Lifecycle {
    /// As [`Lifecycle::run`], and continues after every error and panic.
    pub(super) async fn run_contained<S>(
        self,
        mut opened: Result<Data, ViewError>,
        mut log: impl FnMut(Follower, LogIndex, Option<Name>) -> S,
    ) -> Result<(), ViewError>
    where
        S: Stream<Item = Result<Entries, CallError>> + Send + Unpin,
    {
        let mut _scanning: Option<Task> = None;
        loop {
            let error = match opened {
                Ok(data) => match caught(Box::pin(self.run(data, &mut log))).await {
                    Ok(()) => return Ok(()),
                    Err(error) => error,
                },
                Err(error) => error,
            };
            let looks_damaged =
                matches!(&error, ViewError::Entries(failed) if failed.looks_damaged());
            opened = self.or_damaged(caught(Box::pin(self.continue_after(error))).await);
            // A bug can look like damage, on all replicas at once. So the data is given up only if
            // a scan confirms it.
            if let Some(service) = self.service.get().filter(|_| looks_damaged) {
                _scanning = Some(self.env.tasks().serve("view.scan", look_for_damage(service)));
            }
        }
    }

    async fn continue_after(&self, error: ViewError) -> Result<Data, ViewError> {
        match error {
            ViewError::Entries(failed) => self.after_failed_entries(*failed).await,
            ViewError::PartsFillDisk => {
                self.evict_stored_parts().await?;
                let next = self.status.reply().applied.next();
                self.resume(Pace::Singly(next..=next)).await
            }
            error => {
                let problem = self.problem_of(&error);
                if self.status.problem().as_ref() != Some(&problem) {
                    tracing::error!(
                        "this view applies no entries, and will try again by itself: {error}"
                    );
                }
                self.report(problem);
                reached(Branch::ViewDiskFailed);
                let was_freed = self.wait_before_retry().await?;
                if !was_freed && self.status.problem() == Some(ViewProblem::DiskFull) {
                    self.evict_stored_parts().await?;
                }
                // Files that are open stay so while the disk is full: it may not be possible to
                // open them again.
                match self.options.has_room() {
                    true => self.reopen().await,
                    false => self.resume(Pace::Runs).await,
                }
            }
        }
    }

    async fn after_failed_entries(&self, failed: FailedEntries) -> Result<Data, ViewError> {
        let FailedEntries { entries, pace, why } = failed;
        let (first, last) = (*entries.start(), *entries.end());
        if let ApplyError::Judge(JudgeError::Evicted { parts }) = &why {
            // The entry that commits a large transaction ends its run.
            return self.fetch_parts(last, parts).await;
        }
        match pace.after_failure(entries) {
            Pace::Halted => {
                tracing::error!("this view writes nothing more until it is restarted: {why}");
                self.status.vitals().halted = Some(why.to_string());
                self.resume(Pace::Halted).await
            }
            Pace::StopBefore(index) => self.stop_before(index, why.to_string()).await,
            pace => {
                tracing::warn!(
                    "applying entries {first} to {last} failed, and is repeated one by one: {why}"
                );
                self.resume(pace).await
            }
        }
    }

    /// Gives up on an entry, and serves the version before it.
    pub(super) async fn stop_before(
        &self,
        index: LogIndex,
        why: String,
    ) -> Result<Data, ViewError> {
        let data = self.resume(Pace::StopBefore(index)).await?;
        // An entry that is only judged again after a restart is applied already.
        let applied = self.status.reply().applied;
        let index = index.max(applied.next());
        tracing::error!(
            "this view cannot apply entry {index}: {why}. It serves the database as of entry \
             {applied}. `beam status` says what to do"
        );
        self.report(ViewProblem::CannotApply { index, why });
        Ok(data)
    }

    /// Continues with a new applier.
    pub(super) async fn resume(&self, pace: Pace) -> Result<Data, ViewError> {
        let mut data = match self.usable_store() {
            Some(store) => self.serve_from(store).await?,
            None => self.reopen().await?,
        };
        if let Data::Ready(_, applier) = &mut data {
            applier.set_pace(pace);
        }
        Ok(data)
    }

    /// The open store, unless it must be opened again before anything is written.
    pub(super) fn usable_store(&self) -> Option<Store> {
        self.service.get().map(|service| service.store.clone()).filter(|store| !store.is_broken())
    }

    /// Closes the view's files, and opens them again. A store saves nothing after a sync has
    /// failed. Opening also removes the files that failed writes have left.
    async fn reopen(&self) -> Result<Data, ViewError> {
        // While the store can still be saved, the view keeps what it has applied since that last
        // succeeded.
        if let Some(store) = self.usable_store() {
            let saving = store.clone();
            if let Err(why) = self.env.blocking(move || saving.persist()).await
                && !store.is_broken()
            {
                return Err(why.into());
            }
        }
        let state = self.status.state();
        self.service.replace(None);
        self.status.set_state(ViewState::Booting);
        let data = self.read_directory().await?;
        // Calls that still read the old store may have reported errors.
        self.status.take_failure();
        if matches!(data, Data::Ready(..)) && state == ViewState::Serving {
            self.status.set_state(state);
        }
        Ok(data)
    }

    fn problem_of(&self, error: &ViewError) -> ViewProblem {
        let why = error.to_string();
        match error {
            ViewError::Apply(ApplyError::OtherCluster { .. }) => ViewProblem::OtherLog { why },
            _ if error.is_out_of_line() => ViewProblem::OtherLog { why },
            ViewError::Log { from: index, .. } | ViewError::Ended { at: index } => {
                ViewProblem::CannotApply { index: *index, why }
            }
            _ if error.is_disk_full() || !self.options.has_room() => ViewProblem::DiskFull,
            _ => ViewProblem::DiskFailed { why },
        }
    }

    /// Reports a problem. The view serves what it has, also if it has not caught up, unless that
    /// may not be in the log.
    pub(super) fn report(&self, problem: ViewProblem) {
        let is_in_log =
            !matches!(problem, ViewProblem::Diverged { .. } | ViewProblem::OtherLog { .. });
        let has_data = self.service.get().is_some() && self.status.epoch().is_some();
        self.status.set_problem(Some(problem));
        self.status.set_state(if is_in_log && has_data {
            ViewState::Serving
        } else {
            ViewState::Booting
        });
    }

    /// Waits until another attempt may succeed, and returns whether space was freed. Fails if a
    /// call finds damage meanwhile.
    async fn wait_before_retry(&self) -> Result<bool, ViewError> {
        let is_full = self.status.problem() == Some(ViewProblem::DiskFull);
        let enough =
            self.options.free_bytes().filter(|_| is_full).map(|free| free + FREED_BYTES_MIN);
        let retry_at = self.env.now() + RETRY_AFTER;
        loop {
            self.env.sleep(CHECK_EVERY).await;
            if let Some(damage) = self.status.take_failure().filter(|why| why.is_damage()) {
                return Err(ViewError::Reported(damage));
            }
            let was_freed = enough.is_some_and(|enough| self.options.free_bytes() >= Some(enough));
            let only_answers = self.service.get().is_some() && self.usable_store().is_none();
            let must_stay_open = only_answers && !self.options.has_room();
            if !must_stay_open && (was_freed || self.env.now() >= retry_at) {
                return Ok(was_freed);
            }
        }
    }
}
