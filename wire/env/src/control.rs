//! Connects a running query with the task that serves its call: the task stops the query, and the
//! query asks for a thread.
//!
//! A query pauses every millisecond or so, and ends when it is dropped at a pause. But parsing,
//! compiling and a single function cannot pause, and may take seconds. They report their work to a
//! meter, which reads these flags. On a thread that serves the network, the meter gives up after a
//! few milliseconds; the query then moves to a thread of its own and repeats that step.

use super::Env;
use crate::TraceContext;
use futures::future::BoxFuture;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;
use tracing::Instrument;

/// The flags of one query. Clones share them. By default, the query may keep its thread for as long
/// as it likes.
#[derive(Clone, Debug, Default)]
pub struct Control(Arc<Flags>);

#[derive(Debug, Default)]
struct Flags {
    is_stopped: AtomicBool,
    is_on_network: AtomicBool,
    wants_thread: AtomicBool,
}

/// Stops a query when it is dropped, as it is with a call whose caller has left.
struct StopOnDrop<'a>(&'a Control);

impl Control {
    /// Makes the step that is running fail within a few milliseconds.
    pub fn stop(&self) {
        self.0.is_stopped.store(true, Relaxed);
    }

    /// Says whether the thread that runs the query next also serves the network.
    pub fn set_on_network(&self, is_on_network: bool) {
        self.0.is_on_network.store(is_on_network, Relaxed);
    }

    /// Runs a call on this task until its query asks for a thread, and from then on in a thread of
    /// its own.
    pub async fn supervise<T: Send + 'static>(
        &self,
        env: &Env,
        mut call: BoxFuture<'static, T>,
    ) -> T {
        self.set_on_network(true);
        let here = poll_fn(|cx| match call.as_mut().poll(cx) {
            Poll::Pending if self.0.wants_thread.load(Relaxed) => Poll::Ready(None),
            polled => polled.map(Some),
        });
        if let Some(outcome) = here.await {
            return outcome;
        }
        self.set_on_network(false);
        let _guard = StopOnDrop(self);
        let call = call.in_current_span();
        match TraceContext::current() {
            Some(trace) => env.on_thread(trace.scope(call)).await,
            None => env.on_thread(call).await,
        }
    }

    /// Whether its steps should have ended.
    pub fn is_stopped(&self) -> bool {
        self.0.is_stopped.load(Relaxed)
    }

    /// Whether its steps must be short.
    pub fn is_on_network(&self) -> bool {
        self.0.is_on_network.load(Relaxed)
    }

    /// Pauses until the query runs on a thread that may block.
    pub async fn leave_network(&self) {
        self.0.wants_thread.store(true, Relaxed);
        while self.is_on_network() {
            tokio::task::yield_now().await;
        }
    }
}

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}
