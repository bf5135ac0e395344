//! Decides whether the first slice of a small request is read by the task that serves it.
//!
//! Handing it to a thread that may block, and back, takes longer than reading it from memory. But
//! while a task reads, others wait. So threads take over when more than a fifth of these slices are
//! slow, as with a cold cache, a failing disk or expensive queries.

use std::sync::atomic::{AtomicI32, Ordering::Relaxed};
use std::time::Duration;

/// The keys and the text of a small request.
pub const KEYS_MAX: usize = 256;
pub const TEXT_BYTES_MAX: usize = 4096;

const SLOW: Duration = Duration::from_millis(2);

/// A fast slice earns one credit, and a slow one costs this many.
const PENALTY: i32 = 4;
const CREDIT_MAX: i32 = 2 * PENALTY;

/// The credit; none if slices are never read inline.
pub struct Inline(Option<AtomicI32>);

impl Inline {
    pub fn new(is_allowed: bool) -> Inline {
        Inline(is_allowed.then(|| AtomicI32::new(0)))
    }

    pub fn is_on(&self) -> bool {
        self.0.as_ref().is_some_and(|credit| credit.load(Relaxed) >= PENALTY)
    }

    /// Wherever the slice was read. Concurrent updates may be lost, which only delays a change.
    pub fn record(&self, took: Duration) {
        if let Some(credit) = &self.0 {
            let change = if took < SLOW { 1 } else { -PENALTY };
            credit.store((credit.load(Relaxed) + change).clamp(0, CREDIT_MAX), Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_take_over_while_slices_are_slow() {
        let is_on_after = |is_allowed, slices: &str| {
            let inline = Inline::new(is_allowed);
            slices
                .chars()
                .for_each(|slice| inline.record(if slice == 'S' { SLOW } else { SLOW / 20 }));
            inline.is_on()
        };
        assert!(["....", "..........S", "SSSS...."].iter().all(|slices| is_on_after(true, slices)));
        assert!(!["", "..........SS", "S..S..S.."].iter().any(|slices| is_on_after(true, slices)));
        assert!(!is_on_after(false, ".........."));
    }
}
