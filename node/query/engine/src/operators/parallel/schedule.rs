//! A queue of tasks whose outputs are consumed in order, and the threads that work on it.
//!
//! The thread that polls the result is the *leader*. It makes the tasks, consumes their outputs,
//! and works on tasks while it lacks outputs. Alone, it runs one task after the other, and makes
//! each only when it is needed.
//!
//! Tasks borrow from their query, so other threads can help only while the leader is being polled.
//! For that it stays in a *shift*, in which it makes tasks ahead and puts its own results aside. A
//! shift is short, so that the query can be parked, dropped or given a lower priority in between.

use super::Outputs;
use crate::Result;
use crate::context::Cx;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::rows::batch::Batch;
use beam_cores::Work;
use beam_wire::probe::{Bug, is_planted};
use futures::stream::{self, Stream, StreamExt};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

/// At the end of a shift, the threads wait about a millisecond for each other's pauses.
const SHIFT: Duration = Duration::from_millis(20);
/// The tasks in the queue for each core. With fewer, threads would wait for a slow task at its
/// front.
const TASKS_PER_CORE: usize = 4;
/// The outputs that a task may have before it is their turn, and those that a shift puts aside for
/// each core.
const OUTPUT_BYTES_MAX: usize = 2 << 20;
/// The outputs of all tasks take at most this fraction of the query's memory, and so do those that
/// a shift puts aside.
const OUTPUT_ONE_IN: usize = 8;
/// The morsels that have begun are expected to hold at most this fraction of it.
const MORSELS_ONE_IN: usize = 4;
/// What an output takes beside its content.
const ITEM_BYTES: usize = 64;

/// What a task returns.
pub trait Output: Send + 'static {
    /// The memory that it takes while it waits.
    fn bytes(&self) -> usize;

    /// The number of its rows.
    fn rows(&self) -> usize;
}

impl Output for () {
    fn bytes(&self) -> usize {
        0
    }

    fn rows(&self) -> usize {
        0
    }
}

impl Output for Batch {
    fn bytes(&self) -> usize {
        Batch::bytes(self)
    }

    fn rows(&self) -> usize {
        self.len
    }
}

fn bytes_of<T: Output>(item: &Result<T>) -> usize {
    ITEM_BYTES + item.as_ref().map_or(0, T::bytes)
}

/// What the source of tasks returns.
pub enum Next<'a, T> {
    Task(Task<'a, T>),
    /// The source goes on once all but so many of its morsels are consumed.
    WaitForMorsels(usize),
    /// The source goes on once the reader of the result is done with all that has come so far.
    Barrier,
}

pub struct Task<'a, T> {
    pub outputs: Outputs<'a, T>,
    pub size: Size,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// Only the leader runs it, so it may use the leader's context.
    Small,
    Large,
    /// A large task of a join, which is expected to hold so much memory.
    Morsel {
        bytes: usize,
    },
}

/// Runs the tasks of a source, and hands `consume` their outputs.
pub fn schedule<'a, T: Output, U: Output>(
    cx: Cx<'a>,
    source: Outputs<'a, Next<'a, T>>,
    consume: impl FnOnce(Outputs<'a, T>) -> Outputs<'a, U>,
) -> Outputs<'a, U> {
    let state = State {
        slots: VecDeque::new(),
        consumed: 0,
        is_complete: false,
        is_starved: false,
        shift: Shift::None,
    };
    let queue = Arc::new(Queue { cx, state: Mutex::new(state), changed: Condvar::new() });
    let input = queue.clone();
    let consumer = consume(stream::poll_fn(move |_| input.next_output()).boxed());
    Box::pin(Leader {
        queue,
        source: Some(source),
        source_waits: Waiting::No,
        has_large_tasks: false,
        consumer: Some(consumer),
        aside: VecDeque::new(),
        aside_bytes: 0,
        aside_items_max: 1,
        held: None,
    })
}

struct Queue<'a, T> {
    cx: Cx<'a>,
    state: Mutex<State<'a, T>>,
    /// A helper has returned a task.
    changed: Condvar,
}

struct State<'a, T> {
    slots: VecDeque<Slot<'a, T>>,
    /// The tasks that came before these.
    consumed: usize,
    /// The source has ended.
    is_complete: bool,
    /// The consumer has found no output.
    is_starved: bool,
    shift: Shift,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shift {
    None,
    Running,
    /// The leader waits for the first task, which a helper has.
    Waiting,
}

struct Slot<'a, T> {
    /// The task; none while a thread polls it, and after its end.
    task: Option<Outputs<'a, T>>,
    size: Size,
    progress: Progress,
    outputs: VecDeque<Result<T>>,
    output_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    New,
    Begun,
    Done,
}

type Guard<'s, 'a, T> = MutexGuard<'s, State<'a, T>>;

/// Ends the shift when it is dropped. A helper holds one while it polls, so that its panic does not
/// leave the leader waiting.
struct EndOfShift<'s, 'a, T>(&'s Queue<'a, T>);

impl<T> Drop for EndOfShift<'_, '_, T> {
    fn drop(&mut self) {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner).shift = Shift::None;
        self.0.changed.notify_one();
    }
}

impl<'a, T: Output> Queue<'a, T> {
    /// The next output in order. If that is pending, the leader works, and then asks again.
    fn next_output(&self) -> Poll<Option<Result<T>>> {
        let mut state = lock(&self.state);
        if is_planted(Bug::MorselOvertakes)
            && let Some(slot) = state.slots.iter_mut().rfind(|slot| !slot.outputs.is_empty())
            && let Some(output) = slot.outputs.pop_front()
        {
            slot.output_bytes -= bytes_of(&output);
            return Poll::Ready(Some(output));
        }
        while let Some(first) = state.slots.front_mut() {
            if let Some(output) = first.outputs.pop_front() {
                first.output_bytes -= bytes_of(&output);
                return Poll::Ready(Some(output));
            }
            if first.progress != Progress::Done {
                break;
            }
            state.slots.pop_front();
            state.consumed += 1;
        }
        if state.slots.is_empty() && state.is_complete {
            return Poll::Ready(None);
        }
        state.is_starved = true;
        Poll::Pending
    }

    /// The positions of the tasks that can go on. All but the first one stand still while memory is
    /// short.
    fn runnable<'s>(
        &self,
        state: &'s State<'a, T>,
    ) -> impl Iterator<Item = usize> + use<'s, 'a, T> {
        let memory = &self.cx.resources.memory;
        let output_bytes: usize = state.slots.iter().map(|slot| slot.output_bytes).sum();
        let has_room = memory.can_spare(0) && output_bytes < memory.max / OUTPUT_ONE_IN;
        let mut morsel_bytes_left = memory.max / MORSELS_ONE_IN;

        let can_go_on = move |(position, slot): &(usize, &Slot<'a, T>)| {
            let mut fits = true;
            if let (Size::Morsel { bytes }, Progress::New | Progress::Begun) =
                (slot.size, slot.progress)
            {
                fits = slot.progress == Progress::Begun || bytes <= morsel_bytes_left;
                morsel_bytes_left = morsel_bytes_left.saturating_sub(bytes);
            }
            slot.task.is_some()
                && slot.output_bytes < OUTPUT_BYTES_MAX
                && (*position == 0 || has_room && fits)
        };
        state.slots.iter().enumerate().filter(can_go_on).map(|(position, _)| position)
    }

    fn for_helpers<'s>(
        &self,
        state: &'s State<'a, T>,
    ) -> impl Iterator<Item = usize> + use<'s, 'a, T> {
        self.runnable(state).filter(|position| state.slots[*position].size != Size::Small)
    }

    /// One step of a helper. Returns false if there is none.
    fn help(&self) -> bool {
        let state = lock(&self.state);
        let Some(position) = self.for_helpers(&state).next() else { return false };
        if state.shift == Shift::None {
            return false;
        }
        let on_panic = EndOfShift(self);
        // Nothing in a view waits for an event, so a pause needs no waker.
        let _paused = self.poll_task(state, position, &mut Context::from_waker(Waker::noop()));
        std::mem::forget(on_panic);
        true
    }

    /// Polls a task up to its next output or pause.
    fn poll_task(
        &self,
        mut state: Guard<'_, 'a, T>,
        position: usize,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let number = state.consumed + position;
        let slot = &mut state.slots[position];
        let mut task = slot.task.take().expect("it can go on");
        slot.progress = Progress::Begun;
        let is_large = slot.size != Size::Small;
        drop(state);

        let polled = match is_large {
            true => self.cx.options.cores.run_as(Work::Parallel, || task.poll_next_unpin(context)),
            false => task.poll_next_unpin(context),
        };
        let is_done = matches!(polled, Poll::Ready(None | Some(Err(_))));
        let task = (!is_done).then_some(task);

        let mut state = lock(&self.state);
        let is_awaited = number == state.consumed && state.shift == Shift::Waiting;
        let position = number - state.consumed;
        let slot = &mut state.slots[position];
        slot.task = task;
        slot.progress = if is_done { Progress::Done } else { Progress::Begun };
        let polled = polled.map(|output| {
            slot.output_bytes += output.as_ref().map_or(0, bytes_of);
            slot.outputs.extend(output);
        });
        drop(state);
        if is_awaited {
            self.changed.notify_one();
        }
        polled
    }
}

struct Leader<'a, T, U> {
    queue: Arc<Queue<'a, T>>,
    /// The source; none after its end.
    source: Option<Outputs<'a, Next<'a, T>>>,
    source_waits: Waiting,
    has_large_tasks: bool,
    /// The consumer; none after its end.
    consumer: Option<Outputs<'a, U>>,
    /// The results that have not been returned yet.
    aside: VecDeque<Result<U>>,
    aside_bytes: usize,
    /// A shift ends with so many of them. The number grows, because a reader of the first few may
    /// need no more.
    aside_items_max: usize,
    /// The memory of all outputs, as of the last shift.
    held: Option<Held>,
}

/// What the source waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    No,
    ForMorsels(usize),
    AtBarrier,
}

impl<T, U> Unpin for Leader<'_, T, U> {}

impl<T: Output, U: Output> Stream for Leader<'_, T, U> {
    type Item = Result<U>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<U>>> {
        loop {
            if let Some(result) = self.aside.pop_front() {
                self.aside_bytes -= bytes_of(&result);
                return Poll::Ready(Some(result));
            }
            if self.consumer.is_none() {
                return Poll::Ready(None);
            }

            let cx = self.queue.cx;
            let must_pause = if self.has_large_tasks && cx.can_get_helpers() {
                self.run_shift(context);
                self.aside.is_empty() && self.consumer.is_some()
            } else {
                ready!(self.step_alone(context));
                self.has_large_tasks && self.aside.is_empty() && (cx.take_pause() || cx.has_trial())
            };
            if must_pause {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
    }
}

impl<'a, T: Output, U: Output> Leader<'a, T, U> {
    /// Polls the consumer, or else the first task, or else the source.
    fn step_alone(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(polled) = self.poll_consumer(context) {
            return polled;
        }
        let state = lock(&self.queue.state);
        if !state.slots.is_empty() {
            return self.queue.poll_task(state, 0, context);
        }
        drop(state);
        self.poll_source(context)
    }

    /// Works with helpers until the shift ends.
    fn run_shift(&mut self, context: &mut Context<'_>) {
        let queue = self.queue.clone();
        let options = &queue.cx.options;
        let end = options.env.now() + SHIFT;
        let bytes_max = (options.cores.count() * OUTPUT_BYTES_MAX)
            .min(queue.cx.resources.memory.max / OUTPUT_ONE_IN);

        lock(&queue.state).shift = Shift::Running;
        options.cores.lead(&|| queue.help(), |recruit| {
            let _end = EndOfShift(&queue);
            while self.step_in_shift(context, recruit)
                && self.consumer.is_some()
                && self.aside.len() < self.aside_items_max
                && self.aside_bytes < bytes_max
                && options.env.now() < end
                && !options.limits.resources.control.is_stopped()
                && !queue.cx.has_trial()
            {}
        });

        if self.aside.len() >= self.aside_items_max {
            self.aside_items_max = self.aside_items_max.saturating_mul(4);
        }
        let waiting_bytes: usize =
            lock(&queue.state).slots.iter().map(|slot| slot.output_bytes).sum();
        let held = self.held.get_or_insert_with(|| {
            queue.cx.resources.memory.for_buffer().hold("its partial results")
        });
        if let Err(error) = held.resize(waiting_bytes + self.aside_bytes) {
            self.put_aside(Err(error));
        }
    }

    /// Makes a task, and consumes an output. Without either to do, it works on a task. Returns
    /// whether the shift can go on.
    fn step_in_shift(&mut self, context: &mut Context<'_>, recruit: &dyn Fn(usize)) -> bool {
        let makes_task = self.may_make_task();
        if makes_task {
            let _paused = self.poll_source(context);
        }
        let has_consumed = self.poll_consumer(context).is_some();
        let is_busy = makes_task || has_consumed;

        let state = lock(&self.queue.state);
        let runnable = self.queue.for_helpers(&state).count();
        let is_running = state.shift != Shift::None;
        drop(state);
        // The leader takes one task itself.
        recruit(runnable.saturating_sub(1));
        if is_busy || !is_running || self.may_make_task() {
            return is_running;
        }

        let mut state = lock(&self.queue.state);
        let Some(first) = state.slots.front() else {
            // The source is at a barrier, and the reader has not had all results.
            return false;
        };
        if !first.outputs.is_empty() || first.progress == Progress::Done {
            return true;
        }
        let next = self.queue.runnable(&state).next();
        if let Some(position) = next {
            let _paused = self.queue.poll_task(state, position, context);
        } else if state.shift == Shift::Running {
            state.shift = Shift::Waiting;
            let mut state = self.queue.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
            if state.shift == Shift::Waiting {
                state.shift = Shift::Running;
            }
        }
        true
    }

    /// Whether the source may run ahead now.
    fn may_make_task(&self) -> bool {
        let cx = self.queue.cx;
        let state = lock(&self.queue.state);
        let is_free = match self.source_waits {
            Waiting::No => true,
            Waiting::ForMorsels(later) => {
                state.slots.iter().filter(|slot| matches!(slot.size, Size::Morsel { .. })).count()
                    <= later
            }
            Waiting::AtBarrier => {
                state.slots.is_empty() && state.is_starved && self.aside.is_empty()
            }
        };
        let tasks_max = if cx.resources.memory.can_spare(0) {
            TASKS_PER_CORE * cx.options.cores.count()
        } else {
            1
        };
        self.source.is_some() && is_free && state.slots.len() < tasks_max
    }

    fn poll_source(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.source_waits = Waiting::No;
        let source = self.source.as_mut().expect("the consumer ends after the last task");
        match ready!(source.poll_next_unpin(context)) {
            Some(Ok(Next::Task(task))) => self.enqueue(task),
            Some(Ok(Next::WaitForMorsels(later))) => self.source_waits = Waiting::ForMorsels(later),
            Some(Ok(Next::Barrier)) => self.source_waits = Waiting::AtBarrier,
            end => {
                // An error comes after the outputs of all earlier tasks.
                if let Some(Err(error)) = end {
                    self.enqueue(Task {
                        outputs: stream::iter([Err(error)]).boxed(),
                        size: Size::Small,
                    });
                }
                self.source = None;
                lock(&self.queue.state).is_complete = true;
            }
        }
        Poll::Ready(())
    }

    fn enqueue(&mut self, Task { outputs, size }: Task<'a, T>) {
        self.has_large_tasks |= size != Size::Small;
        let slot = Slot {
            task: Some(outputs),
            size,
            progress: Progress::New,
            outputs: VecDeque::new(),
            output_bytes: 0,
        };
        lock(&self.queue.state).slots.push_back(slot);
    }

    /// Polls the consumer. Returns none if it waits for an output.
    fn poll_consumer(&mut self, context: &mut Context<'_>) -> Option<Poll<()>> {
        lock(&self.queue.state).is_starved = false;
        let consumer = self.consumer.as_mut().expect("it has not ended");
        match consumer.poll_next_unpin(context) {
            Poll::Ready(Some(result)) => self.put_aside(result),
            Poll::Ready(None) => self.consumer = None,
            Poll::Pending if lock(&self.queue.state).is_starved => return None,
            Poll::Pending => return Some(Poll::Pending),
        }
        Some(Poll::Ready(()))
    }

    fn put_aside(&mut self, result: Result<U>) {
        if result.is_err() {
            self.consumer = None;
        }
        self.aside_bytes += bytes_of(&result);
        self.aside.push_back(result);
    }
}
