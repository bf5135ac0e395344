//! Tells whether a connection fills a queue in the network: decided here, without I/O and without a clock.
//!
//! A sender that slows down only at a loss keeps the buffer of the slowest router full. That delays all other packets on the link, by a
//! second on some, and drops keepalives. So a connection also slows down while its round trip is much longer than usual. If that does not
//! shorten it, the cause is other traffic or a longer route, and the longer round trip becomes the usual one.

use std::time::{Duration, Instant};

/// The queue that a connection tolerates. A quarter of the usual round trip counts if that is more.
const TOLERATED: Duration = Duration::from_millis(40);
/// Its own queue drains within this time, and within [`DRAINING_ROUND_TRIPS`].
const DRAINING: Duration = Duration::from_secs(1);
const DRAINING_ROUND_TRIPS: u32 = 6;

/// See the top of this file.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnQueue {
    usual: Duration,
    /// Since when all round trips have been too long, and the shortest of them.
    delayed: Option<(Instant, Duration)>,
}

impl OwnQueue {
    pub fn new() -> OwnQueue {
        OwnQueue { usual: Duration::MAX, delayed: None }
    }

    /// Takes the round trip of a packet, and returns whether the connection should slow down. The `smoothed` one excuses single late
    /// packets.
    pub fn is_too_long(&mut self, round_trip: Duration, smoothed: Duration, now: Instant) -> bool {
        self.usual = self.usual.min(round_trip);
        static T: std::sync::LazyLock<Duration> = std::sync::LazyLock::new(|| {
            std::env::var("Q").map_or(TOLERATED, |q| Duration::from_millis(q.parse().unwrap()))
        });
        if round_trip.min(smoothed) <= self.usual + T.max(self.usual / 4) {
            self.delayed = None;
            return false;
        }

        let (since, shortest) = self.delayed.get_or_insert((now, round_trip));
        *shortest = round_trip.min(*shortest);
        if now > *since + DRAINING.max(*shortest * DRAINING_ROUND_TRIPS) {
            *self = OwnQueue { usual: *shortest, delayed: None };
        }
        self.delayed.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_counts_until_slowing_down_has_failed_to_end_it() {
        #[allow(clippy::disallowed_methods, reason = "the test needs any instant")]
        let (start, ms, mut queue) = (Instant::now(), Duration::from_millis, OwnQueue::new());
        let mut is_too_long = |at, round_trip| queue.is_too_long(ms(round_trip), ms(round_trip), start + ms(at));
        assert!(!is_too_long(0, 60) && !is_too_long(100, 100));
        assert!(is_too_long(200, 101) && !is_too_long(1100, 90) && is_too_long(1300, 150), "its own queue");
        assert!(is_too_long(2300, 160) && !is_too_long(2301, 170) && !is_too_long(2400, 190), "a longer route");
        assert!(!is_too_long(2500, 60) && is_too_long(2600, 150), "the old route again");
    }
}
