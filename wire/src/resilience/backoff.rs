//! Exponential backoff: the pause doubles with each attempt, up to a maximum.

use std::time::Duration;

/// Pauses between attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Pauses from `first` to `max`.
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff { first, max, next: first }
    }

    /// The next pause.
    pub fn pause(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.max);
        pause
    }

    /// The next pause, multiplied by a random factor from 0.5 to 1.5, so that callers that lost the
    /// same peer do not all return at once.
    pub fn jittered(&mut self, random_below: impl FnOnce(usize) -> usize) -> Duration {
        self.pause().mul_f64(0.5 + random_below(1000) as f64 / 1000.0)
    }

    /// The next pause, multiplied by a random factor from 0 to 1: for writers that had a conflict
    /// with each other, so that they do not have another one.
    pub fn scattered(&mut self, random_below: impl FnOnce(usize) -> usize) -> Duration {
        self.pause().mul_f64(random_below(1000) as f64 / 1000.0)
    }

    /// Makes the next pause at least this long, even above the maximum: for a peer that has
    /// requested a pause.
    pub fn at_least(&mut self, pause: Duration) {
        self.next = self.next.max(pause);
    }

    /// Resets to the first pause, after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}
