//! Busy polling: a thread that expects a packet within microseconds looks for it instead of sleeping.
//!
//! Waking a thread, and filling the caches of its processor again, can take longer than a small call itself.

use super::Env;
use super::runtime::has_one_worker;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// When polling ends; none while nothing polls.
#[derive(Default)]
pub(super) struct Polling(Mutex<Option<Instant>>);

impl Polling {
    fn until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().expect("no holder panics")
    }
}

impl Env {
    /// Keeps the worker thread awake for this long from now on. Other tasks, and other threads that want its processor, run first.
    ///
    /// It does nothing in a simulation, or with several workers: the one that waits for packets would sleep anyway.
    pub fn busy_poll(&self, duration: Duration) {
        if !has_one_worker() || self.inner.polling.until().replace(self.now() + duration).is_some() {
            return;
        }
        let env = self.clone();
        let polling = async move {
            while env.inner.polling.until().take_if(|until| *until <= env.now()).is_none() {
                tokio::task::yield_now().await;
                std::thread::yield_now();
            }
        };
        self.tasks().serve("env.poll", polling).detach();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::dns::Resolver;
    use std::sync::Arc;

    #[test]
    fn polling_lets_others_run_and_ends_by_itself() {
        for workers in [1, 2] {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build().unwrap();
            runtime.block_on(async {
                let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
                env.busy_poll(Duration::from_secs(3600));
                env.tasks().spawn_raw(async { Env::current().sleep(Duration::from_millis(1)).await }).await.unwrap();
                assert_eq!(env.inner.polling.until().is_some(), workers == 1);
                env.busy_poll(Duration::ZERO);
                env.timeout(Duration::from_secs(60), env.tasks().join()).await.expect("the last call counts");
                assert!(env.inner.polling.until().is_none());
            });
        }
    }
}
