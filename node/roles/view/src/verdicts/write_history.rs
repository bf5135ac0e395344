//! The write history: when something was last written.

use super::WrittenFacts;
use beam_engine::Clears;
use beam_wire::command::GRAPH_READS_FORMAT;
use beam_wire::{DatabaseId, LogIndex, SetHash};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};

/// For each hash of an access path, modulo the number of slots, the index of the last committed
/// write.
///
/// Hashes that share a slot can cause false conflicts, never missed ones. It is a flat array
/// because a write to that takes 11 ns, and to a hash map forty times as long. The writes of one
/// entry are noted before those of the next. Readers may ask at any time whether something was
/// written after the version that they read.
///
/// A cleared graph may have had facts with any access path, so a clear counts as a write to every
/// plain hash.
///
/// This is the handle for one database. All databases share the slots, and each arranges them in
/// its own way. No write counts as later than the last one to its database, so a quiet database has
/// no conflicts, however much is written to the others.
#[derive(Clone)]
pub struct WriteHistory {
    slots: Arc<[AtomicU64]>,
    database: DatabaseId,
    marks: Arc<SharedMarks>,
    /// The marks of all databases.
    all_marks: Arc<RwLock<BTreeMap<DatabaseId, Arc<SharedMarks>>>>,
}

/// The last commits of some kinds to one database; 0 if there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// The last one of any kind, or [`Marks::UNKNOWN`].
    pub written: LogIndex,
    /// The last one that cleared a graph.
    pub cleared: LogIndex,
    /// The last one with a marked [`Fence`](beam_wire::command::Fence).
    pub marked: LogIndex,
}

impl Marks {
    /// The mark for an unknown commit, which is later than any index.
    pub const UNKNOWN: LogIndex = LogIndex(u64::MAX);
}

#[derive(Default)]
struct SharedMarks {
    written: AtomicU64,
    cleared: AtomicU64,
    marked: AtomicU64,
}

const POISONED: &str = "no holder of this lock panics";

/// Slots in a chunk, the unit in which checkpoints write them: 64 KiB.
pub const SLOTS_PER_CHUNK: usize = 8192;

impl WriteHistory {
    /// The write history of `default`, to which nothing is written yet. `slots` is a power of two,
    /// or 0 before the genesis.
    pub fn new(slots: usize) -> WriteHistory {
        let (database, slots) =
            (DatabaseId::DEFAULT, (0..slots).map(|_| AtomicU64::new(0)).collect());
        let marks =
            Arc::new(SharedMarks { written: Marks::UNKNOWN.0.into(), ..SharedMarks::default() });
        let all_marks = Arc::new(RwLock::new([(database, marks.clone())].into()));
        WriteHistory { slots, database, marks, all_marks }
    }

    /// The write history of a database; none unless the catalog has it.
    pub fn of(&self, database: DatabaseId) -> Option<WriteHistory> {
        let marks = self.all_marks.read().expect(POISONED).get(&database)?.clone();
        Some(WriteHistory {
            slots: self.slots.clone(),
            database,
            marks,
            all_marks: self.all_marks.clone(),
        })
    }

    /// The last commits to its database.
    pub fn marks(&self) -> Marks {
        let SharedMarks { written, cleared, marked } = &*self.marks;
        let [written, cleared, marked] =
            [written, cleared, marked].map(|mark| LogIndex(mark.load(Ordering::Acquire)));
        Marks { written, cleared, marked }
    }

    /// Sets those of any database, and adds it if it is new.
    pub(super) fn set_marks(
        &self,
        database: DatabaseId,
        Marks { written, cleared, marked }: Marks,
    ) {
        let mut all = self.all_marks.write().expect(POISONED);
        let marks = all.entry(database).or_default();
        marks.written.store(written.0, Ordering::Release);
        marks.cleared.store(cleared.0, Ordering::Release);
        marks.marked.store(marked.0, Ordering::Release);
    }

    /// Removes a database that the catalog has forgotten.
    pub(super) fn forget(&self, database: DatabaseId) {
        self.all_marks.write().expect(POISONED).remove(&database);
    }

    #[inline]
    fn slot(&self, hash: u64) -> usize {
        ((hash ^ self.database.0) & (self.slots.len() as u64 - 1)) as usize
    }

    /// The number of slots.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// The last committed entry that cleared a graph; 0 if there is none.
    pub fn cleared(&self) -> LogIndex {
        LogIndex(self.marks.cleared.load(Ordering::Acquire))
    }

    /// Reads slots into the processor's cache. In such a short loop, it waits for many of them at
    /// once.
    pub(super) fn prefetch(&self, hashes: &[u64]) {
        let read = |hash: &u64| self.slots[self.slot(*hash)].load(Ordering::Relaxed);
        std::hint::black_box(hashes.iter().map(read).max());
    }

    /// Returns the slot, and its index before this write. None if the entry has written that slot
    /// already, also on another thread.
    #[inline]
    pub(super) fn write(&self, hash: u64, index: LogIndex) -> Option<(usize, LogIndex)> {
        let slot = self.slot(hash);
        // All facts of an entry share some slots. Threads that only read those do not take them out
        // of each other's caches.
        if self.slots[slot].load(Ordering::Relaxed) == index.0 {
            return None;
        }
        let before = LogIndex(self.slots[slot].swap(index.0, Ordering::Release));
        (before != index).then_some((slot, before))
    }

    /// The last committed write of something with this hash, or with another hash of the same slot.
    pub fn last_write(&self, hash: u64) -> LogIndex {
        self.last_single_write(hash).max(self.cleared())
    }

    /// As [`WriteHistory::last_write`], without clears.
    pub(super) fn last_single_write(&self, hash: u64) -> LogIndex {
        let in_slot = self.slots[self.slot(hash)].load(Ordering::Acquire);
        LogIndex(in_slot.min(self.marks.written.load(Ordering::Acquire)))
    }

    /// The last write of any of some hashes; none without one.
    pub fn last_write_of(&self, hashes: &[u64], clears: Clears) -> Option<LogIndex> {
        let last = hashes.iter().map(|hash| self.last_single_write(*hash)).max()?;
        Some(if clears == Clears::Count { last.max(self.cleared()) } else { last })
    }

    /// The number of chunks.
    pub fn chunks(&self) -> usize {
        self.slots.len().div_ceil(SLOTS_PER_CHUNK)
    }

    /// A chunk as a checkpoint stores it: little-endian indexes.
    pub fn chunk(&self, i: usize) -> Vec<u8> {
        let slots =
            &self.slots[i * SLOTS_PER_CHUNK..self.slots.len().min((i + 1) * SLOTS_PER_CHUNK)];
        slots
            .iter()
            .map(|slot| slot.load(Ordering::Relaxed).to_le_bytes())
            .collect::<Vec<_>>()
            .into_flattened()
    }

    /// Restores a stored chunk. Returns false if its number or length is wrong.
    #[must_use]
    pub fn restore_chunk(&self, i: usize, bytes: &[u8]) -> bool {
        let end = self.slots.len().min((i + 1) * SLOTS_PER_CHUNK);
        let Some(slots) = self.slots.get(i * SLOTS_PER_CHUNK..end) else { return false };
        let (indexes, rest) = bytes.as_chunks::<8>();
        if indexes.len() != slots.len() || !rest.is_empty() {
            return false;
        }
        for (slot, index) in slots.iter().zip(indexes) {
            slot.store(u64::from_le_bytes(*index), Ordering::Release);
        }
        true
    }
}

/// The two kinds of hashes of [access paths](beam_wire::command::AccessPath).
#[derive(Clone, Copy)]
pub enum Hashes {
    Plain,
    InGraph,
}

impl Hashes {
    /// The kinds under which writes are noted in a command format.
    pub(super) fn of_format(format: u16) -> &'static [Hashes] {
        if format >= GRAPH_READS_FORMAT {
            &[Hashes::Plain, Hashes::InGraph]
        } else {
            &[Hashes::Plain]
        }
    }
}

/// Some slots of a history, with one bit for each.
pub struct SlotSet {
    /// The kinds of hashes are apart, because the format may rise before the slots are written.
    words: [Vec<u64>; 2],
    /// The bits of a hash that choose its slot.
    mask: u64,
}

impl SlotSet {
    /// Returns an empty set of the slots of a history.
    pub fn new(history: &WriteHistory) -> SlotSet {
        let none = vec![0; history.len().div_ceil(64)];
        SlotSet { words: [none.clone(), none], mask: history.len() as u64 - 1 }
    }

    /// Adds the slots of some facts.
    pub fn add(&mut self, written: &WrittenFacts) {
        for kind in [Hashes::Plain, Hashes::InGraph] {
            let words = &mut self.words[kind as usize];
            let mut add = |hashes: &[u64]| {
                for slot in hashes.iter().map(|hash| hash & self.mask) {
                    words[slot as usize / 64] |= 1 << (slot % 64);
                }
            };
            written
                .chunks(usize::MAX)
                .for_each(|facts| written.for_access_paths(facts, kind, &mut add));
        }
    }

    /// For each of its slots of a kind, a hash that has it.
    pub(super) fn iter(&self, kind: Hashes) -> impl Iterator<Item = u64> {
        (0u64..).zip(&self.words[kind as usize]).flat_map(|(number, word)| {
            let without_lowest =
                std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
            without_lowest
                .take_while(|rest| *rest != 0)
                .map(move |rest| 64 * number + u64::from(rest.trailing_zeros()))
        })
    }
}

/// The hash of a slot. Slots that were never written do not count.
pub(super) fn hash_slot(slot: usize, index: LogIndex) -> SetHash {
    if index == LogIndex(0) { SetHash::default() } else { SetHash::of_pair(slot as u64, index.0) }
}

/// The hash of the last clear.
pub(super) fn hash_clear(index: LogIndex) -> SetHash {
    if index == LogIndex(0) {
        SetHash::default()
    } else {
        SetHash::of(&[&[6], &index.0.to_be_bytes()[..]].concat())
    }
}

/// The hash of all slots in a stored chunk.
pub(super) fn hash_chunk(number: usize, chunk: &[u8]) -> SetHash {
    let mut hash = SetHash::default();
    for (i, index) in chunk.as_chunks::<8>().0.iter().enumerate() {
        hash += hash_slot(number * SLOTS_PER_CHUNK + i, LogIndex(u64::from_le_bytes(*index)));
    }
    hash
}
