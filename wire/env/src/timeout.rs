//! A future with a time limit.
//!
//! A request passes a dozen of these, and most of their futures are ready at once. So the timer is
//! made only when one has to wait.

use crate::now;
use std::future::{Pending, pending};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::task::coop::{Unconstrained, unconstrained};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

#[derive(Clone, Copy)]
pub(crate) enum Limit {
    /// A duration that counts from the first poll.
    After(Duration),
    At(Instant),
}

pin_project_lite::pin_project! {
    pub(crate) struct Timeout<F> {
        #[pin]
        future: F,
        limit: Limit,
        // It fires also if the future uses up the budget of its task in each poll.
        #[pin]
        timer: Option<Unconstrained<tokio::time::Timeout<Pending<()>>>>,
    }
}

impl<F> Timeout<F> {
    pub fn new(limit: Limit, future: F) -> Timeout<F> {
        Timeout { future, limit, timer: None }
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut this = self.project();
        let end = match *this.limit {
            Limit::After(duration) => now() + duration,
            Limit::At(end) => end,
        };
        *this.limit = Limit::At(end);
        if let Poll::Ready(output) = this.future.poll(cx) {
            return Poll::Ready(Ok(output));
        }

        if this.timer.is_none() {
            this.timer.set(Some(unconstrained(timeout_at(end, pending()))));
        }
        let timer = this.timer.as_pin_mut().expect("it is set");
        timer.poll(cx).map(|elapsed| Err(elapsed.expect_err("a pending future never ends")))
    }
}

#[cfg(all(test, feature = "sim"))]
mod tests {
    use crate::sim::SimWorld;
    use std::time::Duration;

    #[test]
    fn a_limit_counts_from_the_first_poll_and_a_ready_future_passes_a_late_one() {
        SimWorld::run(1, |world| async move {
            let (env, second) = (world.env("node"), Duration::from_secs(1));
            let (began, limited) = (env.now(), env.timeout(second, std::future::pending::<()>()));
            env.sleep(second).await;
            assert!(limited.await.is_err());
            assert_eq!((env.now() - began).as_secs(), 2);
            assert_eq!(env.timeout_at(began, async { 7 }).await, Ok(7));
        });
    }
}
