//! How many bytes may wait for an answer, so that the queue in front of a slow link stays short.
//!
//! An answer that took 400 ms, with 1 MB on its way up to and including its request, shows that 1
//! MB passes in 400 ms (Little's law). With a *horizon* of 200 ms, the window is then 0.5 MB. On a
//! fast link, answers take less than the horizon, so the window grows with each round trip until
//! the sender no longer fills it.

use std::time::Duration;

/// A window never shrinks below this, so that one late answer to a few bytes does not hold up many
/// small requests.
const BYTES_MIN: usize = 64 << 10;
/// One answer lets the window grow to at most this multiple of the bytes that were on their way.
const GROWTH_MAX: f64 = 8.0;
/// A large window is forgotten unless answers confirm it within this time: the link may have
/// changed.
const CONFIRMED_FOR: Duration = Duration::from_secs(2);

/// The bytes that may wait for an answer on one link. A sender sends while fewer than
/// [`Window::bytes`] are on their way, so always at least one request.
#[derive(Clone, Debug)]
pub struct Window {
    initial_bytes: usize,
    bytes: usize,
    confirmed_at: Duration,
}

impl Window {
    /// A window of this size until the first answer, and again after each pause.
    pub fn new(initial_bytes: usize) -> Window {
        Window { initial_bytes, bytes: initial_bytes, confirmed_at: Duration::ZERO }
    }

    /// Returns the size of the window.
    pub fn bytes(&self, now: Duration) -> usize {
        let is_outdated = now > self.confirmed_at + CONFIRMED_FOR;
        if is_outdated { self.bytes.min(self.initial_bytes) } else { self.bytes }
    }

    /// A request was answered after `took`. When it was sent, `ahead_bytes` were on their way,
    /// including its own.
    pub fn answered(
        &mut self,
        ahead_bytes: usize,
        took: Duration,
        horizon: Duration,
        now: Duration,
    ) {
        let factor = (horizon.as_secs_f64() / took.as_secs_f64()).min(GROWTH_MAX);
        let fitting = ((ahead_bytes as f64 * factor) as usize).max(BYTES_MIN);

        // A quick answer to few bytes shows no limit, and a late answer to many bytes shows no
        // room.
        let is_late = took > horizon;
        let current = self.bytes(now);
        if is_late || fitting >= current {
            self.bytes = if is_late { fitting.min(current) } else { fitting };
            self.confirmed_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1_000_000;

    #[test]
    fn a_window_has_the_bytes_that_pass_within_its_horizon() {
        let ms = Duration::from_millis;
        let mut window = Window::new(MB);
        let mut answer = |ahead_bytes, took, now| {
            window.answered(ahead_bytes, ms(took), ms(250), ms(now));
            window.bytes(ms(now))
        };
        assert_eq!(answer(MB, 125, 0), 2 * MB);
        assert_eq!(answer(2 * MB, 0, 100), 16 * MB, "the growth of one answer is bounded");
        assert_eq!(answer(100, 125, 200), 16 * MB, "a quick answer to a few bytes changes nothing");
        assert_eq!(answer(100, 125, 2101), MB, "nor does it confirm the window");
        assert_eq!(answer(MB, 500, 2200), MB / 2);
        assert_eq!(answer(8 * MB, 1000, 2300), MB / 2, "a late answer never opens it");
        assert_eq!(answer(100, 125, 9000), MB / 2, "a small window is not forgotten");
        assert_eq!(answer(100, 1000, 9100), BYTES_MIN);
    }
}
