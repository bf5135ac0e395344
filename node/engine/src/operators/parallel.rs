//! Morsel-driven parallelism (Leis and others, SIGMOD 2014): a large join runs on the idle cores of its view, too.
//!
//! The join runs until it has a large batch. That batch and its pending steps are a *morsel*, which any thread may take on. The rows of
//! the morsels are consumed in their order, by the thread of the query. It holds a few morsels for each core, each with a few batches.
//!
//! Other threads exist only within a *shift* of a few milliseconds. Each shift takes only the cores that no query occupies, and no query
//! ever waits for a core. So a small query begins at once, and has its core to itself when the shift ends.

use super::join::{Routed, Routing};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::limits::STACK_BYTES;
use crate::limits::cores::THREADS_MAX;
use crate::limits::lock;
use crate::plan::Join;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use beam_wire::message::query::Wanted;
use futures::stream::{self, BoxStream, StreamExt};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Starting a thread takes about a hundredth of this.
const SHIFT: Duration = Duration::from_millis(4);
const MORSELS_PER_THREAD: usize = 4;
/// The batches of a morsel that may wait for the consumer.
const OUTPUT_MAX: usize = 4;

/// Runs a join into what consumes its rows.
pub fn run<'a>(
    cx: Cx<'a>,
    join: &'a Join,
    bindings: Batch,
    needed: &Bits,
    consume: impl FnOnce(Rows<'a>) -> Rows<'a>,
) -> Rows<'a> {
    // An analysis charges all time to one operator at a time, and the labels of new blank nodes follow the order of their making.
    let is_possible = cx.options.cores.count > 1
        && cx.setup.site.is_local()
        && cx.options.wanted == Wanted::Result
        && !cx.options.repeatable
        && cx.setup.batch_rows == cx.full_rows();
    if !is_possible || !cx.optimizes(Optimization::IdleCores) {
        return consume(join.run(cx, bindings, needed));
    }
    let source = Some(join.route(cx, bindings, join.all(), needed, Routing::Dividing));
    let state = Mutex::new(State { source, ..State::default() });
    let shared = Arc::new(Shared { cx, join, needed: needed.clone(), state, changed: Condvar::new() });
    let input = shared.clone();
    let mut output = consume(stream::poll_fn(move |task| input.poll_next(task)).boxed());
    stream::poll_fn(move |task| shared.shift(|| output.poll_next_unpin(task))).boxed()
}

struct Shared<'a> {
    cx: Cx<'a>,
    join: &'a Join,
    needed: Bits,
    state: Mutex<State<'a>>,
    changed: Condvar,
}

#[derive(Default)]
struct State<'a> {
    /// It makes the morsels. None while a thread polls it, and after its end.
    source: Option<BoxStream<'a, Result<Routed>>>,
    is_exhausted: bool,
    /// The source waits until the consumer is done with all rows so far.
    is_at_barrier: bool,
    morsels: VecDeque<Morsel<'a>>,
    /// The morsels that came before these.
    consumed: usize,
    /// The rows of all morsels so far.
    rows: usize,
    is_in_shift: bool,
    /// The threads that wait for a change.
    waiting: usize,
}

#[derive(Default)]
struct Morsel<'a> {
    /// None while a thread polls them, and after their end.
    rows: Option<Rows<'a>>,
    is_done: bool,
    output: VecDeque<Result<Batch>>,
}

type Guard<'s, 'a> = MutexGuard<'s, State<'a>>;

/// Ends the shift when a thread leaves it, also by a panic.
struct Leaving<'s, 'a>(&'s Shared<'a>);

impl Drop for Leaving<'_, '_> {
    fn drop(&mut self) {
        lock(&self.0.state).is_in_shift = false;
        self.0.changed.notify_all();
    }
}

impl<'a> Shared<'a> {
    /// Polls the consumer: once, or for a shift with other threads.
    fn shift<T>(&self, mut poll: impl FnMut() -> Poll<T>) -> Poll<T> {
        let options = &self.cx.options;
        let state = lock(&self.state);
        let is_large = state.rows >= self.cx.full_rows() && !(state.is_exhausted && state.morsels.len() <= 1);
        drop(state);
        let cores =
            (is_large && !options.limits.resources.control.is_on_network()).then(|| options.cores.occupy_idle());
        let Some(threads @ 1..) = cores.as_ref().map(|cores| cores.1) else { return poll() };
        lock(&self.state).is_in_shift = true;
        let end = options.env.now() + SHIFT;
        options.env.fork_join(threads, STACK_BYTES, &|| self.help(), || {
            let _leaving = Leaving(self);
            loop {
                let polled = poll();
                if polled.is_ready() || options.env.now() >= end {
                    return polled;
                }
            }
        })
    }

    fn help(&self) {
        let _leaving = Leaving(self);
        loop {
            let state = lock(&self.state);
            if !state.is_in_shift {
                return;
            }
            // Nothing in a view waits for an event, so a pause needs no waker.
            let _paused = self.work(state, &mut Context::from_waker(Waker::noop()));
        }
    }

    /// The next batch for the consumer. Until that is there, its thread works like the others.
    fn poll_next(&self, task: &mut Context<'_>) -> Poll<Option<Result<Batch>>> {
        loop {
            let mut state = lock(&self.state);
            while state.morsels.front().is_some_and(|first| first.is_done && first.output.is_empty()) {
                state.morsels.pop_front();
                state.consumed += 1;
            }
            if let Some(batch) = state.morsels.front_mut().and_then(|first| first.output.pop_front()) {
                self.notify(state);
                return Poll::Ready(Some(batch));
            }
            if state.morsels.is_empty() && state.is_exhausted {
                return Poll::Ready(None);
            }
            state.is_at_barrier &= !state.morsels.is_empty();
            std::task::ready!(self.work(state, task));
        }
    }

    /// Polls the first morsel that can go on, or else the source, or else waits for another thread.
    fn work(&self, mut state: Guard<'_, 'a>, task: &mut Context<'_>) -> Poll<()> {
        let mut with_room =
            (state.consumed..).zip(&mut state.morsels).filter(|(_, morsel)| morsel.output.len() < OUTPUT_MAX);
        if let Some((number, rows)) = with_room.find_map(|(number, morsel)| Some((number, morsel.rows.take()?))) {
            drop(state);
            return self.poll_morsel(number, rows, task);
        }
        let morsels_max = if self.cx.resources.memory.can_spare(0) {
            MORSELS_PER_THREAD * self.cx.options.cores.count.min(THREADS_MAX)
        } else {
            1
        };
        if state.morsels.len() < morsels_max
            && !state.is_at_barrier
            && let Some(source) = state.source.take()
        {
            drop(state);
            return self.poll_source(source, task);
        }
        if state.is_in_shift {
            state.waiting += 1;
            self.changed.wait(state).expect("no holder panics").waiting -= 1;
        }
        task.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_morsel(&self, number: usize, mut rows: Rows<'a>, task: &mut Context<'_>) -> Poll<()> {
        let polled = rows.poll_next_unpin(task);
        let is_done = matches!(polled, Poll::Ready(None | Some(Err(_))));
        let mut state = lock(&self.state);
        let position = number - state.consumed;
        let morsel = &mut state.morsels[position];
        morsel.is_done = is_done;
        morsel.rows = (!is_done).then_some(rows);
        let polled = polled.map(|batch| morsel.output.extend(batch));
        self.notify(state);
        polled
    }

    fn poll_source(&self, mut source: BoxStream<'a, Result<Routed>>, task: &mut Context<'_>) -> Poll<()> {
        let polled = source.poll_next_unpin(task);
        let mut state = lock(&self.state);
        state.is_exhausted = matches!(polled, Poll::Ready(None | Some(Err(_))));
        state.source = (!state.is_exhausted).then_some(source);
        let finished = |batch| Morsel { rows: None, is_done: true, output: [batch].into() };
        let polled = polled.map(|routed| match routed {
            None => {}
            Some(Ok(Routed::Barrier)) => state.is_at_barrier = true,
            Some(Err(error)) => state.morsels.push_back(finished(Err(error))),
            Some(Ok(Routed::Rows(batch, pending))) => {
                state.rows += batch.len * self.join.row_weight(&pending);
                state.morsels.push_back(match pending.is_empty() {
                    true => finished(Ok(batch)),
                    false => Morsel {
                        rows: Some(self.join.run_steps(self.cx, batch, pending, &self.needed, Routing::Morsel)),
                        ..Morsel::default()
                    },
                });
            }
        });
        self.notify(state);
        polled
    }

    fn notify(&self, state: Guard<'_, 'a>) {
        let is_awaited = state.waiting > 0;
        drop(state);
        if is_awaited {
            self.changed.notify_all();
        }
    }
}
