//! A stream in memory, for a call within one node. Each call has two, so a pipe is one small
//! allocation.

use bytes::Bytes;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use tokio::task::coop::poll_proceed;

/// The writes that wait for their reader.
const WRITES_MAX: usize = 8;

/// Dropping it ends the stream. A reset looks like that, too: the reader notices that the last
/// frame is missing.
pub(super) struct Writer(Arc<Pipe>);

/// Dropping it stops the writer.
pub(super) struct Reader(Arc<Pipe>);

/// The reader has stopped.
pub(super) struct Stopped;

#[derive(Default)]
struct Pipe(Mutex<State>);

#[derive(Default)]
struct State {
    writes: VecDeque<Bytes>,
    has_ended: bool,
    is_stopped: bool,
    /// The tasks that wait for a write, for room, and for the reader to stop.
    reader: Option<Waker>,
    writer: Option<Waker>,
    watcher: Option<Waker>,
}

pub(super) fn pipe() -> (Writer, Reader) {
    let pipe = Arc::new(Pipe::default());
    (Writer(pipe.clone()), Reader(pipe))
}

impl Pipe {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, and then wakes a task. A waker may run any code, so the lock is free by
    /// then.
    fn change(&self, change: impl FnOnce(&mut State) -> Option<Waker>) {
        let waiting = change(&mut self.state());
        waiting.into_iter().for_each(Waker::wake);
    }
}

fn wait<T>(waker: &mut Option<Waker>, cx: &Context<'_>) -> Poll<T> {
    if !waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
        *waker = Some(cx.waker().clone());
    }
    Poll::Pending
}

impl Writer {
    /// Takes the bytes, once there is room.
    pub fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &mut Bytes,
    ) -> Poll<Result<(), Stopped>> {
        let budget = ready!(poll_proceed(cx));
        let mut state = self.0.state();
        if state.is_stopped {
            return Poll::Ready(Err(Stopped));
        }
        if state.writes.len() >= WRITES_MAX {
            return wait(&mut state.writer, cx);
        }
        state.writes.push_back(std::mem::take(bytes));
        let reader = state.reader.take();
        drop(state);

        reader.into_iter().for_each(Waker::wake);
        budget.made_progress();
        Poll::Ready(Ok(()))
    }

    /// Resolves when the reader stops. Only one such future may be awaited.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let pipe = self.0.clone();
        poll_fn(move |cx| {
            let mut state = pipe.state();
            if state.is_stopped { Poll::Ready(()) } else { wait(&mut state.watcher, cx) }
        })
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.0.change(|state| {
            state.has_ended = true;
            state.reader.take()
        });
    }
}

impl Reader {
    /// A stream that has ended after some writes.
    pub fn of(writes: VecDeque<Bytes>) -> Reader {
        Reader(Arc::new(Pipe(Mutex::new(State { writes, has_ended: true, ..State::default() }))))
    }

    /// The next write; none after the last one.
    pub fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let budget = ready!(poll_proceed(cx));
        let mut state = self.0.state();
        let Some(bytes) = state.writes.pop_front() else {
            return if state.has_ended || state.is_stopped {
                Poll::Ready(None)
            } else {
                wait(&mut state.reader, cx)
            };
        };
        let writer = state.writer.take();
        drop(state);

        writer.into_iter().for_each(Waker::wake);
        budget.made_progress();
        Poll::Ready(Some(bytes))
    }

    /// Refuses further writes.
    pub fn stop(&mut self) {
        let mut state = self.0.state();
        state.is_stopped = true;
        let waiting = [state.writer.take(), state.watcher.take()];
        drop(state);
        waiting.into_iter().flatten().for_each(Waker::wake);
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::sim::SimWorld;
    use futures::FutureExt;

    async fn write(writer: &mut Writer, byte: u8) -> bool {
        let mut bytes = Bytes::from(vec![byte]);
        poll_fn(|cx| writer.poll_write(cx, &mut bytes)).await.is_ok()
    }

    #[test]
    fn a_writer_waits_for_room_and_all_its_writes_come_before_the_end() {
        SimWorld::run(1, |_| async {
            let (mut writer, mut reader) = pipe();
            for byte in 0..WRITES_MAX as u8 {
                assert!(write(&mut writer, byte).await);
            }
            assert_eq!(write(&mut writer, 99).now_or_never(), None);

            let writing = async move {
                for byte in WRITES_MAX as u8..50 {
                    assert!(write(&mut writer, byte).await);
                }
            };
            let reading = futures::stream::poll_fn(|cx| reader.poll_read(cx));
            let ((), read) = tokio::join!(writing, futures::StreamExt::collect::<Vec<_>>(reading));
            assert_eq!(read.concat(), Vec::from_iter(0..50));
        });
    }

    #[test]
    fn a_reader_that_leaves_wakes_the_writer_and_its_watcher() {
        SimWorld::run(1, |world| async move {
            let (mut writer, reader) = pipe();
            let stopped = writer.stopped();
            let writing = async { while write(&mut writer, 0).await {} };
            let leaving = async {
                world.env("reader").sleep(std::time::Duration::from_secs(1)).await;
                drop(reader);
            };
            let all = futures::stream::FuturesUnordered::from_iter([
                stopped.boxed_local(),
                writing.boxed_local(),
                leaving.boxed_local(),
            ]);
            assert_eq!(futures::StreamExt::count(all).await, 3);
        });
    }
}
