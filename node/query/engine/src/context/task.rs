//! What one task of a query has for itself. A query begins as one task, and makes further ones for
//! work that any thread may do.
//!
//! Tasks share nothing on which the order of their rows depends. Each one decides by its own
//! [experience](super::experience), so it returns the same rows in the same order, whatever runs
//! beside it.

use super::effort::Effort;
use super::experience::Experience;
use super::join_cache::{TableKey, TableState};
use super::{Context, Cx};
use crate::algebra::rewrite::Optimization;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::rows::batch::Batch;
use crate::{QueryError, Result};
use beam_cores::Work;
use beam_wire::env::Size;
use beam_wire::message::query::Wanted;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

/// A query lets other tasks of its node run after it has handled this many rows.
const PAUSE_ROWS: usize = 32_768;
/// Any call of [`Context::work`] counts as so many more rows, so that a loop over empty batches
/// pauses, too.
const CALL_ROWS: usize = 32;
/// The nanoseconds that count as one row.
const ROW_STEPS: usize = 64;

/// The batches that are on their way through the steps of a task count against its query's memory
/// beyond this size, which only queries of hundreds of steps or variables reach.
const BATCHES_FREE_BYTES: usize = 16 << 20;

/// The state that one task of a query shares with no other.
#[derive(Default)]
pub struct Task {
    experience: Mutex<Experience>,
    /// What planning may still do for the current decision.
    pub effort: Effort,
    /// Whether this task is one of many, and so makes no further tasks.
    is_leaf: AtomicBool,
    /// The tables beside its own into which an operator has divided its rows by their hashes.
    other_partitions: usize,
    /// All its work, and that since its last pause, in rows.
    work: AtomicUsize,
    unpaused_work: AtomicUsize,
    facts: AtomicUsize,
    /// The size of the batches that its joins hold, and what of it counts.
    batches: Mutex<(usize, Option<Held>)>,
}

impl Task {
    /// A context is used by one thread at a time, so its counters need no atomic addition.
    fn add(counter: &AtomicUsize, more: usize) -> usize {
        let sum = counter.load(Relaxed).saturating_add(more);
        counter.store(sum, Relaxed);
        sum
    }
}

impl<'a> Context<'a> {
    /// What this task has learnt.
    pub(crate) fn experience(&self) -> MutexGuard<'_, Experience> {
        lock(&self.task.experience)
    }

    /// What this task knows of a hash table.
    pub(crate) fn table_state(&self, key: &TableKey) -> TableState {
        self.experience().table_state(key)
    }

    /// Whether large work is divided into tasks here. That does not depend on the number of cores,
    /// because the order of rows does on it.
    pub(crate) fn divides(&self) -> bool {
        // An analysis charges all time to one operator at a time.
        !self.task.is_leaf.load(Relaxed)
            && self.setup.site.is_local()
            && self.options.wanted == Wanted::Result
            && self.setup.batch_rows == self.full_rows()
            && self.optimizes(Optimization::Morsels)
    }

    /// Whether the tasks that this one makes may get other threads. A query that ends before its
    /// first pause is not worth waking one.
    pub(crate) fn can_get_helpers(&self) -> bool {
        self.state.has_paused.load(Relaxed)
            && self.options.cores.can_help()
            && !self.options.limits.resources.control.is_on_network()
            && self.divides()
    }

    /// The context for a task that makes morsels. It may run ahead of this one, which therefore
    /// learns nothing from it.
    pub(crate) fn for_source(&self) -> Context<'a> {
        self.with_task(self.experience().copy(), false)
    }

    /// The context for a morsel. `scale` is the ratio of all rows so far to those that this task
    /// has learnt from.
    pub(crate) fn for_morsel(&self, scale: f64) -> Context<'a> {
        self.state.has_morsels.store(true, Relaxed);
        self.with_task(self.experience().for_morsel(scale), true)
    }

    /// The context for a task that runs no pattern.
    pub(crate) fn for_leaf(&self) -> Context<'a> {
        self.with_task(Experience::default(), true)
    }

    /// The same for a task that fills one of so many tables.
    pub(crate) fn for_partition(&self, partitions: usize) -> Context<'a> {
        let mut cx = self.for_leaf();
        cx.task.other_partitions = partitions - 1;
        cx
    }

    fn with_task(&self, experience: Experience, is_leaf: bool) -> Context<'a> {
        let task =
            Task { experience: Mutex::new(experience), is_leaf: is_leaf.into(), ..Task::default() };
        Context { shared: self.shared.clone(), task }
    }

    /// The number of tables that share the memory of the operator which this task runs.
    pub(crate) fn partitions(&self) -> usize {
        1 + self.task.other_partitions
    }

    /// Builds something that all tasks will use. Which task comes first must not matter, so it runs
    /// without this one's experience.
    pub(crate) async fn for_all_tasks<T>(&self, building: impl Future<Output = T>) -> T {
        if !self.setup.site.is_local() {
            return building.await;
        }
        let Task { is_leaf, work, facts, .. } = &self.task;
        let experience = std::mem::take(&mut *self.experience());
        let was_leaf = is_leaf.swap(false, Relaxed);
        let counted = [work, facts].map(|counter| counter.load(Relaxed));

        let mut building = pin!(building);
        let built = poll_fn(|task| {
            self.options.cores.run_as(Work::Serial, || building.as_mut().poll(task))
        })
        .await;

        *self.experience() = experience;
        is_leaf.store(was_leaf, Relaxed);
        [work, facts]
            .into_iter()
            .zip(counted)
            .for_each(|(counter, before)| counter.store(before, Relaxed));
        built
    }

    /// Whether other threads may be running tasks of the query now.
    pub(crate) fn may_have_other_threads(&self) -> bool {
        self.state.has_morsels.load(Relaxed)
            && self.options.cores.count() > 1
            && !self.options.limits.resources.control.is_on_network()
    }

    /// Runs work of a view to its end, for which other threads may be waiting. Its pauses only look
    /// at the limits of the query.
    pub(crate) fn without_pauses<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            if let Poll::Ready(outcome) =
                work.as_mut().poll(&mut std::task::Context::from_waker(Waker::noop()))
            {
                return outcome;
            }
            self.check_time()?;
        }
    }

    /// Fails if the query has been stopped, or has passed its deadline.
    pub(crate) fn check_time(&self) -> Result<()> {
        let limits = &self.options.limits;
        if limits.deadline.is_some_and(|deadline| self.options.env.now() >= deadline) {
            return Err(QueryError::Deadline);
        }
        if limits.resources.control.is_stopped() { Err(QueryError::Stopped) } else { Ok(()) }
    }

    /// Counts work, and pauses if that is due.
    pub async fn work(&self, rows: usize) {
        self.expect_work(rows + CALL_ROWS);
        if Task::add(&self.task.unpaused_work, rows + CALL_ROWS) >= PAUSE_ROWS {
            self.task.unpaused_work.store(0, Relaxed);
            self.state.has_paused.store(true, Relaxed);
            let control = &self.options.limits.resources.control;
            let facts = self.state.facts.load(Relaxed) as usize;
            if control.is_on_network() && self.sizes().is_exceeded(Size::NetworkFacts, facts) {
                control.leave_network().await;
            }
            tokio::task::yield_now().await;
        }
    }

    /// As [`Context::work`], for work that a [`Meter`](crate::limits::meter::Meter) has counted.
    pub async fn work_steps(&self, steps: usize) {
        self.work(steps / ROW_STEPS).await
    }

    /// Counts work that this task has caused, and that another one will do.
    pub(crate) fn expect_work(&self, rows: usize) {
        Task::add(&self.task.work, rows);
    }

    /// The work of this task so far, in rows.
    pub(crate) fn work_so_far(&self) -> usize {
        self.task.work.load(Relaxed)
    }

    /// Whether the query must pause, because many short tasks have ended without doing so. It then
    /// counts as paused.
    pub(crate) fn take_pause(&self) -> bool {
        // With tiny batches, a test would otherwise never get this far.
        let is_due =
            self.state.unpaused_work.load(Relaxed) >= PAUSE_ROWS.min(16 * self.full_rows());
        if is_due {
            self.state.unpaused_work.store(0, Relaxed);
            self.state.has_paused.store(true, Relaxed);
        }
        is_due
    }

    /// Counts facts that were read, or rows that views have sent.
    pub fn count_facts(&self, facts: usize) {
        Task::add(&self.task.facts, facts);
        self.state.facts.fetch_add(facts as u64, Relaxed);
    }

    /// The facts that this task has read.
    pub(crate) fn facts_so_far(&self) -> usize {
        self.task.facts.load(Relaxed)
    }

    /// Counts a batch that a step holds, until the result is dropped.
    pub fn hold_batch(&'a self, batch: &Batch) -> Result<HeldBatch<'a>> {
        let held = HeldBatch { cx: self, bytes: batch.bytes() };
        let resized = self.resize_batches(|bytes| bytes + held.bytes);
        resized.map(|()| held)
    }

    fn resize_batches(&self, change: impl FnOnce(usize) -> usize) -> Result<()> {
        let (bytes, held) = &mut *lock(&self.task.batches);
        *bytes = change(*bytes);
        if *bytes <= BATCHES_FREE_BYTES {
            *held = None;
            return Ok(());
        }
        let held =
            held.get_or_insert_with(|| self.resources.memory.hold("the rows between its steps"));
        held.resize(*bytes - BATCHES_FREE_BYTES)
    }

    /// Ends a task, and returns what it has learnt.
    pub(crate) fn end_task(self) -> Experience {
        self.state.unpaused_work.fetch_add(self.task.unpaused_work.load(Relaxed), Relaxed);
        std::mem::take(&mut *self.experience())
    }
}

/// A batch that counts against the memory of its query.
pub struct HeldBatch<'a> {
    cx: Cx<'a>,
    bytes: usize,
}

impl Drop for HeldBatch<'_> {
    fn drop(&mut self) {
        self.cx.resize_batches(|bytes| bytes - self.bytes).expect("less memory is always granted");
    }
}
