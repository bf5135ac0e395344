//! What a file has cached by a key: a hash table in shards, each with a lock.

use super::{Cache, Charge, Hand, lock};
use crate::blocks::Prefix;
use crate::excerpt::Stretch;
use foldhash::fast::FixedState;
use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

/// The memory of an entry, without its content.
pub(super) const ENTRY_BYTES: usize = 128;
/// A file gets one shard for so many bytes of its index, up to a bound.
const INDEX_BYTES_PER_SHARD: u64 = 1 << 10;
const SHARDS_MAX: u64 = 128;
/// Entries of rows are tiny, and a query may wait while a shard is swept or grows, and while all
/// are dropped.
const SHARD_ROWS_MAX: usize = 2048;

/// What an entry has.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    /// The few rows with a prefix.
    Rows(Prefix),
    /// The page of tombstones with this number.
    Tombstones(usize),
    /// How many pages of the dictionary were read for a stretch.
    Misses(Stretch),
    Excerpt(Stretch),
    /// What a reader has made, by its type and a key.
    Derived(TypeId, [u8; 16]),
}

impl Key {
    fn is_rows(&self) -> bool {
        matches!(self, Key::Rows(_))
    }
}

type Value = Arc<dyn Any + Send + Sync>;

pub(super) struct Keyed {
    shards: Box<[Mutex<Shard>]>,
    /// The shard that is swept next.
    hand: AtomicUsize,
}

struct Shard {
    entries: HashMap<Key, Entry, FixedState>,
    /// How many of them are of rows.
    rows: usize,
    charge: Charge,
}

struct Entry {
    value: Value,
    bytes: usize,
    is_used: bool,
}

impl Keyed {
    pub fn new(index_bytes: u64, charge: impl Fn() -> Charge) -> Keyed {
        let shard =
            |_| Mutex::new(Shard { entries: HashMap::default(), rows: 0, charge: charge() });
        let shards =
            (0..(index_bytes / INDEX_BYTES_PER_SHARD).clamp(1, SHARDS_MAX)).map(shard).collect();
        Keyed { shards, hand: AtomicUsize::new(0) }
    }

    pub fn get(&self, key: &Key) -> Option<Value> {
        let mut shard = self.shard(key);
        let entry = shard.entries.get_mut(key)?;
        entry.is_used = true;
        Some(entry.value.clone())
    }

    pub fn insert(&self, key: Key, value: Value, bytes: usize) {
        let mut shard = self.shard(&key);
        shard.remove(&key);
        while key.is_rows() && shard.rows >= SHARD_ROWS_MAX {
            shard.sweep(Key::is_rows);
        }
        shard.rows += usize::from(key.is_rows());
        shard.charge.add(ENTRY_BYTES + bytes);
        // Most rows are never asked for again, so they go first.
        shard
            .entries
            .insert(key, Entry { value, bytes: ENTRY_BYTES + bytes, is_used: !key.is_rows() });
    }

    pub fn remove(&self, key: &Key) {
        self.shard(key).remove(key);
    }

    fn shard(&self, key: &Key) -> MutexGuard<'_, Shard> {
        // The table within a shard goes by the lowest and the highest bits.
        let middle = (FixedState::default().hash_one(key) >> 24) as u32;
        lock(&self.shards[middle as usize % self.shards.len()])
    }
}

impl Cache for Keyed {
    fn sweep(&self) -> Hand {
        let number = self.hand.fetch_add(1, Relaxed) % self.shards.len();
        lock(&self.shards[number]).sweep(|_| true);
        if number + 1 == self.shards.len() { Hand::AtEnd } else { Hand::Within }
    }
}

impl Shard {
    fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.entries.remove(key) {
            self.rows -= usize::from(key.is_rows());
            self.charge.remove(entry.bytes);
        }
    }

    fn sweep(&mut self, is_swept: fn(&Key) -> bool) {
        for (key, entry) in self
            .entries
            .extract_if(|key, entry| is_swept(key) && !std::mem::take(&mut entry.is_used))
        {
            self.rows -= usize::from(key.is_rows());
            self.charge.remove(entry.bytes);
        }
        self.entries.shrink_to(2 * self.entries.len());
    }
}
