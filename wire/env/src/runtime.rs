//! The tasks and timers of quinn, in an environment.

use super::Env;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::coop::unconstrained;

/// A small query yields three times. Tasks that need more turns or more time are not waited for.
const BRIEF_TURNS: usize = 4;
const BRIEF: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Runtime(Env);

impl Env {
    /// For endpoints of quinn.
    pub fn quinn_runtime(&self) -> Arc<dyn quinn::Runtime> {
        Arc::new(Runtime(self.clone()))
    }
}

/// The wall clock of an environment, for quinn.
pub fn time_source(env: &Env) -> Arc<dyn quinn::TimeSource> {
    Arc::new(env.clock())
}

/// Gives the tasks that are ready a few turns, if all of them share one worker.
pub async fn let_brief_tasks_end(env: &Env) {
    let until = env.now() + BRIEF;
    for _ in (0..BRIEF_TURNS).take_while(|_| has_one_worker() && env.now() < until) {
        tokio::task::yield_now().await;
    }
}

impl quinn::Runtime for Runtime {
    fn new_timer(&self, at: std::time::Instant) -> Pin<Box<dyn quinn::AsyncTimer>> {
        quinn::TokioRuntime.new_timer(at)
    }

    fn spawn(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let task = if has_one_worker() { Box::pin(after_others(task)) } else { task };
        // tokio's budget would let a connection take only 128 packets in a turn. On a busy worker
        // the others would wait for seconds, and the connection would time out, because a packet
        // counts from its arrival. Flow control bounds a turn instead.
        let task = unconstrained(task);
        // quinn supervises its tasks itself.
        drop(self.0.tasks().spawn_raw(task));
    }

    fn wrap_udp_socket(
        &self,
        _: std::net::UdpSocket,
    ) -> io::Result<Arc<dyn quinn::AsyncUdpSocket>> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "sockets must be opened by Env::bind"))
    }

    fn now(&self) -> std::time::Instant {
        self.0.now().into_std()
    }
}

fn has_one_worker() -> bool {
    let runtime = Handle::current();
    runtime.runtime_flavor() == RuntimeFlavor::MultiThread && runtime.metrics().num_workers() == 1
}

/// Lets the tasks that are ready run first, whenever `task` is woken.
///
/// A worker of tokio runs the task that was woken last next. So a connection would send a packet
/// for each call that writes to it, instead of one for all that are ready. With several workers,
/// stepping back would wake another one each time.
fn after_others(mut task: impl Future<Output = ()> + Unpin) -> impl Future<Output = ()> {
    let mut is_due = true;
    poll_fn(move |cx| {
        is_due = !is_due;
        if is_due {
            return Pin::new(&mut task).poll(cx);
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::SimDns;
    use tokio::sync::{mpsc, oneshot};

    #[test]
    fn a_connection_finds_what_all_ready_calls_have_written() {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let _entered = runtime.enter();
        let env = Env::real(Arc::new(SimDns::default()));
        let ((writer, mut written), (started, has_started)) =
            (mpsc::unbounded_channel(), oneshot::channel());
        let (report, first_packet) = oneshot::channel();
        env.quinn_runtime().spawn(Box::pin(async move {
            started.send(()).unwrap();
            report.send(written.recv_many(&mut Vec::new(), 100).await).unwrap();
        }));
        drop(env.tasks().spawn_raw(async move {
            has_started.await.unwrap();
            for writer in vec![writer; 8] {
                Env::current()
                    .tasks()
                    .serve("call", async move { writer.send(()).unwrap() })
                    .detach();
            }
        }));
        assert_eq!(runtime.block_on(first_packet), Ok(8));
    }

    #[tokio::test]
    async fn a_connection_takes_all_waiting_packets_in_one_turn() {
        let (endpoint, mut packets) = mpsc::unbounded_channel();
        (0..1000).for_each(|packet| endpoint.send(packet).unwrap());
        let (report, taken) = oneshot::channel();
        Env::real(Arc::new(SimDns::default())).quinn_runtime().spawn(Box::pin(async move {
            let turn = poll_fn(|cx| {
                Poll::Ready((0..).take_while(|_| packets.poll_recv(cx).is_ready()).count())
            });
            report.send(turn.await).unwrap();
        }));
        assert_eq!(taken.await, Ok(1000));
    }
}
