//! The memory that the files of one view share.
//!
//! All that is cached counts against one limit, and is evicted page by page with the CLOCK
//! algorithm: a hand passes over all entries, and drops those that were not used since it last
//! came. Pages are found [by their number](Slots) without a lock, and all else [by a key](Keyed).
//!
//! A scan of more than fits would evict each page just before it is needed again. So once memory is
//! nearly full, a page is kept only now and then. One that is read often soon gets its turn, and
//! the others are read from the page cache of the system.

mod keyed;
mod slots;

pub(crate) use keyed::Key;
pub(crate) use slots::Slots;

use crate::error::Result;
use keyed::Keyed;
use std::any::Any;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

/// Memory is nearly full if less than this fraction of it is free.
const FREE_ONE_IN: u64 = 16;
/// One in so many pages that are read while memory is nearly full is kept.
const KEPT_ONE_IN: u64 = 8;
/// Nothing is kept that takes more than this fraction of the limit.
const LARGEST_ONE_IN: u64 = 4;

/// A limit on the memory of open files. Clones share it.
#[derive(Clone)]
pub struct Memory(Arc<Budget>);

struct Budget {
    limit: u64,
    index_bytes: AtomicU64,
    cached_bytes: AtomicU64,
    /// The pages that were read while memory was nearly full.
    candidates: AtomicU64,
    /// The hand is in the first cache.
    caches: Mutex<VecDeque<Weak<dyn Cache>>>,
}

/// Entries that the hand passes over.
trait Cache: Send + Sync {
    /// Moves the hand over a few hundred entries. It evicts those that are not marked as used, and
    /// removes the marks of the others.
    fn sweep(&self) -> Hand;
}

/// Where the hand is after a sweep.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hand {
    Within,
    AtEnd,
}

impl Memory {
    /// Files keep at most this many bytes. Their indexes, 2 % of their size on disk, exceed it if
    /// they need more than half.
    pub fn new(limit: u64) -> Memory {
        let (index_bytes, cached_bytes, candidates, caches) = Default::default();
        Memory(Arc::new(Budget { limit, index_bytes, cached_bytes, candidates, caches }))
    }

    /// The bytes in use.
    pub fn used(&self) -> u64 {
        self.0.index_bytes.load(Relaxed) + self.0.cached_bytes.load(Relaxed)
    }
}

impl Budget {
    /// What the indexes leave.
    fn room(&self) -> u64 {
        self.limit - self.index_bytes.load(Relaxed).min(self.limit / 2)
    }

    fn is_nearly_full(&self) -> bool {
        let room = self.room();
        self.cached_bytes.load(Relaxed) >= room - room / FREE_ONE_IN
    }

    fn is_exceeded(&self) -> bool {
        self.cached_bytes.load(Relaxed) > self.room()
    }

    fn can_hold(&self, bytes: usize) -> bool {
        bytes as u64 <= self.limit / LARGEST_ONE_IN
    }

    fn add(&self, cache: Weak<dyn Cache>) {
        let mut caches = lock(&self.caches);
        // Most files are short-lived, and the hand may never move.
        if caches.len() == caches.capacity() {
            caches.retain(|cache| cache.strong_count() > 0);
            let open = caches.len();
            caches.reserve(open);
        }
        caches.push_back(cache);
    }

    /// Evicts until the limit holds. The caller must hold the lock of no cache.
    fn evict(&self) {
        if !self.is_exceeded() {
            return;
        }
        let mut caches = lock(&self.caches);
        // The round in progress is finished, the next removes all marks, and the third evicts
        // whatever is not read all the time.
        let mut turns_left = 3 * caches.len();
        while turns_left > 0 && self.is_exceeded() {
            match caches.front().and_then(Weak::upgrade).map(|cache| cache.sweep()) {
                Some(Hand::Within) => continue,
                Some(Hand::AtEnd) => caches.rotate_left(1),
                None => drop(caches.pop_front()),
            }
            turns_left -= 1;
        }
    }
}

/// The bytes of one cache. They are returned when this is dropped.
struct Charge {
    budget: Arc<Budget>,
    bytes: u64,
}

impl Charge {
    fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.budget.cached_bytes.fetch_add(bytes as u64, Relaxed);
    }

    fn remove(&mut self, bytes: usize) {
        self.bytes -= bytes as u64;
        self.budget.cached_bytes.fetch_sub(bytes as u64, Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.cached_bytes.fetch_sub(self.bytes, Relaxed);
    }
}

/// The memory of one file. It is returned when this is dropped.
pub(crate) struct Account {
    budget: Arc<Budget>,
    index_bytes: u64,
    keyed: OnceLock<Arc<Keyed>>,
}

impl Account {
    pub fn open(Memory(budget): &Memory, index_bytes: u64) -> Account {
        budget.index_bytes.fetch_add(index_bytes, Relaxed);
        budget.evict();
        Account { budget: budget.clone(), index_bytes, keyed: OnceLock::new() }
    }

    /// The limit that it shares with the other files, in bytes.
    pub fn limit(&self) -> u64 {
        self.budget.limit
    }

    /// Whether a page can be kept without evicting another soon.
    pub fn has_room(&self) -> bool {
        !self.budget.is_nearly_full()
    }

    /// Whether a page of about this size that is about to be read should be kept. Each call draws
    /// anew.
    pub fn admits(&self, bytes: usize) -> bool {
        // A count would always pick the same step of a reader that repeats some.
        let draw =
            || self.budget.candidates.fetch_add(1, Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.budget.can_hold(bytes) && (self.has_room() || draw() <= u64::MAX / KEPT_ONE_IN)
    }

    /// What was kept for a key, unless it was evicted. Each kind of key has one type.
    pub fn get<T: Any + Send + Sync>(&self, key: &Key) -> Option<Arc<T>> {
        Some(self.keyed.get()?.get(key)?.downcast().expect("each kind of key has one type"))
    }

    /// Caches something of so many bytes, whether or not memory is full.
    pub fn keep<T: Any + Send + Sync>(&self, key: Key, value: Arc<T>, bytes: usize) {
        if self.budget.can_hold(bytes + keyed::ENTRY_BYTES) {
            let keyed =
                self.keyed.get_or_init(|| self.add(Keyed::new(self.index_bytes, || self.charge())));
            keyed.insert(key, value, bytes);
            self.budget.evict();
        }
    }

    /// As [`Account::get`], but what is missing is made and kept.
    pub fn get_or_keep<T: Any + Send + Sync>(
        &self,
        key: Key,
        bytes: usize,
        make: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        if let Some(kept) = self.get(&key) {
            return Ok(kept);
        }
        let made = Arc::new(make()?);
        self.keep(key, made.clone(), bytes);
        Ok(made)
    }

    pub fn remove(&self, key: &Key) {
        if let Some(keyed) = self.keyed.get() {
            keyed.remove(key);
        }
    }

    fn charge(&self) -> Charge {
        Charge { budget: self.budget.clone(), bytes: 0 }
    }

    /// Lets the hand pass over a cache for as long as it lives.
    fn add<C: Cache + 'static>(&self, cache: C) -> Arc<C> {
        let cache = Arc::new(cache);
        self.budget.add(Arc::<C>::downgrade(&cache));
        cache
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.budget.index_bytes.fetch_sub(self.index_bytes, Relaxed);
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
