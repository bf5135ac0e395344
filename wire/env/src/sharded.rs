//! State that every request changes, in parts with a lock each.

use crossbeam_utils::CachePadded;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A value for each of some shards. Requests with different keys then seldom wait for one another,
/// or share a cache line.
#[derive(Default)]
pub struct Sharded<T>(Box<[CachePadded<Mutex<T>>; SHARDS]>);

/// The number of shards.
pub const SHARDS: usize = 16;

impl<T> Sharded<T> {
    /// Locks the shard of a key, which is random or counts up. Keys that differ by a multiple of
    /// [`SHARDS`] have the same one.
    pub fn of(&self, key: u64) -> MutexGuard<'_, T> {
        self.0[(key % SHARDS as u64) as usize].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks one shard after the other, from that of key 0 on.
    pub fn each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        (0..SHARDS as u64).map(|key| self.of(key))
    }
}
