//! The newest entries in memory: replication and up-to-date readers read nothing from disk. Entries
//! that are in no segment yet are always here.

use crate::storage::read_budget::{ReadBudget, entry_bytes};
use crate::types::{Entry, LogCommand, LogId};
use beam_wire::ids::{LogIndex, Origin};
use openraft::EntryPayload;
use std::collections::VecDeque;

/// Consecutive entries that end with the newest one.
#[derive(Debug)]
pub struct EntryCache {
    entries: VecDeque<Entry>,
    /// The index that the next entry must have. None if the log was never written to.
    next: Option<u64>,
    bytes: usize,
    bytes_max: usize,
}

impl EntryCache {
    /// An empty cache. The next entry must have the index `next`, if given.
    pub fn new(next: Option<u64>, bytes_max: usize) -> Self {
        Self { entries: VecDeque::new(), next, bytes: 0, bytes_max }
    }

    /// The lowest cached index, or the next one if the cache is empty.
    pub fn first(&self) -> Option<u64> {
        self.entries.front().map(|e| e.log_id.index).or(self.next)
    }

    /// The index that the next entry must have. None if the log was never written to.
    pub fn next(&self) -> Option<u64> {
        self.next
    }

    pub fn push(&mut self, entry: Entry) {
        let index = entry.log_id.index;
        assert!(
            self.next.is_none_or(|next| next == index),
            "entry {index} would follow {:?}",
            self.next
        );
        self.next = Some(index + 1);
        self.bytes += entry_bytes(&entry);
        self.entries.push_back(entry);
    }

    /// Removes the entries from an index on. The next entry will have that index.
    pub fn remove_from(&mut self, from: u64) {
        while self.entries.back().is_some_and(|e| e.log_id.index >= from) {
            let entry = self.entries.pop_back();
            self.bytes -= entry.as_ref().map_or(0, entry_bytes);
        }
        self.next = Some(from);
    }

    /// Removes the entries up to an index.
    pub fn remove_up_to(&mut self, upto: u64) {
        self.drop_front(|entry, _| entry.log_id.index <= upto);
        self.next = self.next.max(Some(upto + 1));
    }

    /// Removes the oldest entries up to `in_segments`, until the rest fits into the cache.
    pub fn evict(&mut self, in_segments: u64) {
        let bytes_max = self.bytes_max;
        self.drop_front(|entry, bytes| bytes > bytes_max && entry.log_id.index <= in_segments);
    }

    fn drop_front(&mut self, drop: impl Fn(&Entry, usize) -> bool) {
        while self.entries.front().is_some_and(|e| drop(e, self.bytes)) {
            let entry = self.entries.pop_front();
            self.bytes -= entry.as_ref().map_or(0, entry_bytes);
        }
    }

    /// The cached entries within `from..=to`, as far as the budget allows.
    pub fn entries(&self, from: u64, to: u64, budget: &mut ReadBudget) -> Vec<Entry> {
        self.range(from, to).take_while(|entry| budget.take(entry)).cloned().collect()
    }

    fn range(&self, from: u64, to: u64) -> impl Iterator<Item = &Entry> {
        let skip =
            usize::try_from(from.saturating_sub(self.first().unwrap_or(0))).unwrap_or(usize::MAX);
        self.entries
            .range(skip.min(self.entries.len())..)
            .take_while(move |entry| entry.log_id.index <= to)
    }

    /// The size of the cached entries within `from..=to`.
    pub fn bytes_within(&self, from: u64, to: u64) -> u64 {
        self.range(from, to).map(|entry| entry_bytes(entry) as u64).sum()
    }

    /// The id of a cached entry.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        self.range(index, index).next().map(|entry| entry.log_id)
    }

    /// Calls `each` with the index and origin of each client's entry within `from..=to`. Returns
    /// false without any call if `from` is no longer cached.
    pub fn for_each_origin(
        &self,
        from: u64,
        to: u64,
        mut each: impl FnMut(LogIndex, &Origin),
    ) -> bool {
        if self.first() > Some(from) {
            return false;
        }
        for entry in self.range(from, to) {
            if let EntryPayload::Normal(LogCommand::Data { origin, .. }) = &entry.payload {
                each(LogIndex(entry.log_id.index), origin);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LogCommand, LogId};
    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;

    fn entry(index: u64, bytes: usize) -> Entry {
        let origin = beam_wire::Origin { node: "a".parse().unwrap(), boot: 0, sequence: index };
        let payload =
            EntryPayload::Normal(LogCommand::Data { origin, body: vec![0; bytes].into() });
        Entry { log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, index), payload }
    }

    fn read(cache: &EntryCache, from: u64, to: u64, bytes: usize) -> Vec<u64> {
        cache
            .entries(from, to, &mut ReadBudget::new(bytes))
            .iter()
            .map(|e| e.log_id.index)
            .collect()
    }

    /// Prevents a gap between the disk and the cache.
    #[test]
    fn only_flushed_entries_are_evicted() {
        let mut cache = EntryCache::new(None, 500);
        (5..15).for_each(|i| cache.push(entry(i, 100)));
        cache.evict(4);
        assert_eq!(cache.first(), Some(5));
        cache.evict(8);
        assert_eq!(cache.first(), Some(9));
        cache.evict(14);
        assert_eq!(read(&cache, 0, 99, usize::MAX), [13, 14]);
    }

    #[test]
    fn reads_are_limited_but_return_at_least_one_entry() {
        let mut cache = EntryCache::new(Some(0), usize::MAX);
        (0..10).for_each(|i| cache.push(entry(i, 872)));
        assert_eq!(read(&cache, 2, 8, 3000), [2, 3, 4]);
        assert_eq!(read(&cache, 2, 3, 3000), [2, 3]);
        assert_eq!(read(&cache, 9, 99, 1), [9]);
        assert_eq!(read(&cache, 10, 99, 3000), [0; 0]);
    }

    #[test]
    fn entries_are_removed_at_both_ends() {
        let mut cache = EntryCache::new(Some(3), usize::MAX);
        (3..10).for_each(|i| cache.push(entry(i, 1)));
        cache.remove_from(7);
        cache.remove_up_to(4);
        assert_eq!(read(&cache, 0, 99, usize::MAX), [5, 6]);
        assert_eq!(cache.next(), Some(7));
        cache.remove_up_to(20);
        assert_eq!((cache.first(), cache.next()), (Some(21), Some(21)));
        cache.push(entry(21, 1));
        assert_eq!(read(&cache, 0, 99, usize::MAX), [21]);
    }

    #[test]
    #[should_panic(expected = "would follow")]
    fn a_gap_is_a_bug() {
        let mut cache = EntryCache::new(Some(3), usize::MAX);
        cache.push(entry(4, 1));
    }
}
