//! How long a connection lasts: no longer than the certificates that it was made with. It is
//! replaced before that, once either side has a newer one, so that all new calls have moved when it
//! ends.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The pause between attempts to replace a connection, unless it ends soon.
const ATTEMPT_INTERVAL_SECONDS: u64 = 60 * 60;

/// All times are Unix times.
#[derive(Debug)]
pub(in crate::quic) struct Lifetime {
    ends: Duration,
    /// In seconds.
    next_attempt: AtomicU64,
}

impl Lifetime {
    /// A connection that was opened now. The first attempt is due when a third of the time is left.
    pub fn new(now: Duration, ends: Duration) -> Lifetime {
        let left = ends.saturating_sub(now);
        Lifetime { ends, next_attempt: AtomicU64::new((ends - left / 3).as_secs()) }
    }

    pub fn ends(&self) -> Duration {
        self.ends
    }

    /// Whether to try to replace the connection now. The next attempt is due later.
    pub fn take_attempt(&self, now: Duration) -> bool {
        let due = self.next_attempt.load(Ordering::Relaxed);
        if now.as_secs() < due {
            return false;
        }
        let left = self.ends.saturating_sub(now).as_secs();
        let next = now.as_secs() + (left / 10).clamp(1, ATTEMPT_INTERVAL_SECONDS);
        self.next_attempt.compare_exchange(due, next, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// Makes an attempt due, because our own certificate is new.
    pub fn renewed(&self, now: Duration) {
        self.next_attempt.store(now.as_secs(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 60 * 60;

    fn days(days: u64) -> Duration {
        Duration::from_secs(days * DAY)
    }

    #[test]
    fn a_connection_is_replaced_in_the_last_third_of_its_time() {
        let lifetime = Lifetime::new(days(100), days(190));
        assert!(!lifetime.take_attempt(days(159)));
        assert!(lifetime.take_attempt(days(160)));
        // The peer had no newer certificate.
        assert!(!lifetime.take_attempt(days(160) + Duration::from_secs(3599)));
        assert!(lifetime.take_attempt(days(160) + Duration::from_secs(3600)));
        // Sooner and sooner, but not all the time.
        let last_minute = days(190) - Duration::from_secs(60);
        assert!(lifetime.take_attempt(last_minute));
        assert!(!lifetime.take_attempt(last_minute + Duration::from_secs(5)));
        assert!(lifetime.take_attempt(last_minute + Duration::from_secs(6)));
    }

    #[test]
    fn a_new_certificate_of_our_own_is_used_at_once() {
        let lifetime = Lifetime::new(days(100), days(190));
        lifetime.renewed(days(101));
        assert!(lifetime.take_attempt(days(101)));
        assert!(!lifetime.take_attempt(days(101)));
    }
}
