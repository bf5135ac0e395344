//! Bounds the time of planning.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The estimates of steps for one decision, which take a few milliseconds. A join of the greatest
/// size needs half of them.
const ESTIMATES_MAX: usize = 50_000;

/// An estimate of a nested pattern plans that pattern, several times, so a decision could take
/// exponential time in the depth of a query. When the effort is used up, nested patterns are no
/// longer looked into, and nothing is planned ahead.
#[derive(Default)]
pub struct Effort(AtomicUsize);

impl Effort {
    /// Returns the estimates that were made, each about the work of a row, and allows as many
    /// again.
    pub fn renew(&self) -> usize {
        let spent = self.0.load(Relaxed);
        self.0.store(0, Relaxed);
        spent
    }

    pub fn spend(&self, estimates: usize) {
        self.0.store(self.0.load(Relaxed) + estimates, Relaxed);
    }

    pub fn is_used_up(&self) -> bool {
        self.0.load(Relaxed) > ESTIMATES_MAX
    }
}
