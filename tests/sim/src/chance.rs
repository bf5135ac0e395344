//! Random choices that follow from a seed and a name.
//!
//! Each event and each client has its own. So leaving one event out does not change what the others
//! draw.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub struct Chance(RefCell<ChaCha8Rng>);

impl Chance {
    pub fn new(seed: u64, name: &str) -> Chance {
        Chance(RefCell::new(ChaCha8Rng::seed_from_u64(xxh3_64_with_seed(name.as_bytes(), seed))))
    }

    pub fn below(&self, end: usize) -> usize {
        self.0.borrow_mut().random_range(0..end)
    }

    pub fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// A number of which each magnitude is equally likely.
    pub fn scaled(&self, range: RangeInclusive<u64>) -> u64 {
        let (low, high) = (*range.start() as f64, *range.end() as f64 + 1.0);
        let drawn = low * (high / low).powf(self.0.borrow_mut().random());
        (drawn as u64).clamp(*range.start(), *range.end())
    }

    /// As [`Chance::scaled`], in milliseconds.
    pub fn ms(&self, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.scaled(range))
    }

    /// One of the choices, of which there must be some. Repeat a choice to make it more likely.
    pub fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}
