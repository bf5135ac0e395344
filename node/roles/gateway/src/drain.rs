//! How a server stops without failing requests: first its health check fails, then its port closes,
//! then its requests end. Change feeds have no end, so they are ended with the first step.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// HAProxy takes a server out after three failed checks, 2 s apart.
const DELAY: Duration = Duration::from_secs(7);
/// A server whose health was checked this recently is taken to be behind a load balancer.
const CHECKED_WITHIN: Duration = Duration::from_secs(60);

/// The times of a stop.
#[derive(Clone, Copy, Debug)]
pub struct DrainOptions {
    /// How long new requests are still served while `/health` fails. By default 7 s, or none if
    /// nothing checks `/health`.
    pub delay: Option<Duration>,
    /// How long running requests may take after that. The default, 60 s, ends before systemd kills
    /// a service.
    pub timeout: Duration,
}

impl Default for DrainOptions {
    fn default() -> DrainOptions {
        DrainOptions { delay: None, timeout: Duration::from_secs(60) }
    }
}

/// What a server and its health check know of each other.
#[derive(Default)]
pub(super) struct Drain {
    pub options: DrainOptions,
    has_begun: watch::Sender<bool>,
    checked_at: Mutex<Option<Instant>>,
}

impl Drain {
    pub fn new(options: DrainOptions) -> Drain {
        Drain { options, ..Drain::default() }
    }

    /// Notes a health check. Returns false if it must fail.
    pub fn check(&self, now: Instant) -> bool {
        *self.checked_at() = Some(now);
        !*self.has_begun.borrow()
    }

    /// Fails all further health checks, and returns how long the port stays open.
    pub fn begin(&self, now: Instant) -> Duration {
        self.has_begun.send_replace(true);
        let is_balanced = self.checked_at().is_some_and(|checked| now - checked < CHECKED_WITHIN);
        self.options.delay.unwrap_or(if is_balanced { DELAY } else { Duration::ZERO })
    }

    /// Waits until the server begins to stop.
    pub async fn begun(&self) {
        self.has_begun
            .subscribe()
            .wait_for(|has_begun| *has_begun)
            .await
            .expect("this has the sender");
    }

    fn checked_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.checked_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn only_a_server_whose_health_is_checked_waits_for_its_load_balancer() {
        SimWorld::run(1, |world| async move {
            let now = world.env("gateway").now();
            assert_eq!(Drain::default().begin(now), Duration::ZERO);
            let drain = Drain::default();
            assert!(drain.check(now));
            assert_eq!(drain.begin(now + CHECKED_WITHIN), Duration::ZERO);
            assert_eq!(drain.begin(now + CHECKED_WITHIN / 2), DELAY);
            assert!(!drain.check(now));
        });
    }
}
