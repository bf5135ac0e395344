//! A cache of short results: the facts whose keys begin with some terms, as of one index.
//!
//! Nothing is invalidated when facts change. Instead, the reader of an entry asks the write history
//! whether anything that matches was written after the entry's index or the version to read,
//! whichever is older. If not, the facts are the same at both, and the entry is the result.
//!
//! The cache only changes how long a look-up takes, never what it finds. Its size is limited, and
//! so is that of an entry.
//!
//! It serves look-ups, in term ids. Queries inside a view read local ids, which segments cache by
//! themselves.

use beam_segments::keys::Order;
use beam_wire::{DatabaseId, Fact, LogIndex, TermId};
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};
use smallvec::SmallVec;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// The size of the whole cache.
const BYTES_MAX: u64 = 16 << 20;

/// The size of an entry without its facts: its key, its slots in the cache, and the overhead of
/// allocations.
const ENTRY_BYTES: usize = 192;

/// Shards, each with its own lock: more than there are cores that could contend for them.
const SHARDS: usize = 16;

/// An order, and the terms that keys begin with.
pub type Prefix = (Order, SmallVec<TermId, 3>);

/// The facts whose keys have some prefix.
pub struct CachedFacts {
    /// The index as of which these are all.
    pub at: LogIndex,
    /// Ordered by the bytes of their keys.
    pub facts: Box<[Fact]>,
}

/// Short results by database, order and prefix. Cheap to clone.
#[derive(Clone)]
pub struct RowCache(Arc<Entries>);

/// The hasher has no random state, so that a simulation repeats itself.
type Entries =
    Cache<(DatabaseId, Prefix), Arc<CachedFacts>, ByBytes, BuildHasherDefault<DefaultHasher>>;

impl RowCache {
    /// An empty cache.
    pub fn new() -> RowCache {
        let entries = BYTES_MAX as usize / ENTRY_BYTES;
        let options = OptionsBuilder::new()
            .estimated_items_capacity(entries / 4)
            .weight_capacity(BYTES_MAX)
            .shards(SHARDS)
            .build()
            .expect("all required options are set");
        RowCache(Arc::new(Entries::with_options(
            options,
            ByBytes,
            Default::default(),
            DefaultLifecycle::default(),
        )))
    }

    /// The entry for a prefix.
    pub fn get(&self, database: DatabaseId, prefix: &Prefix) -> Option<Arc<CachedFacts>> {
        self.0.get(&(database, prefix.clone()))
    }

    /// Replaces the entry for a prefix. It has at most [`beam_wire::env::Size::CachedFacts`] facts.
    pub fn put(&self, database: DatabaseId, prefix: Prefix, entry: CachedFacts) {
        self.0.insert((database, prefix), Arc::new(entry));
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<(DatabaseId, Prefix), Arc<CachedFacts>> for ByBytes {
    fn weight(&self, _: &(DatabaseId, Prefix), entry: &Arc<CachedFacts>) -> u64 {
        (ENTRY_BYTES + size_of_val(&*entry.facts)) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_size_is_limited() {
        let (cache, id) = (RowCache::new(), TermId([1; 17]));
        let fact = Fact { subject: id, predicate: id, object: id, graph: id };
        let prefix = |number: u32| {
            let mut id = TermId([0; 17]);
            id.0[..4].copy_from_slice(&number.to_be_bytes());
            SmallVec::from([id])
        };
        for number in 0..100_000 {
            cache.put(
                DatabaseId::DEFAULT,
                (Order::Spog, prefix(number)),
                CachedFacts { at: LogIndex(1), facts: [fact; 4].into() },
            );
        }
        assert!(cache.0.weight() <= BYTES_MAX);
        let found = |order| {
            (0..100_000)
                .filter(|number| {
                    cache.get(DatabaseId::DEFAULT, &(order, prefix(*number))).is_some()
                })
                .count()
        };
        assert!(found(Order::Spog) > 1_000);
        assert_eq!(found(Order::Opsg), 0);
    }
}
