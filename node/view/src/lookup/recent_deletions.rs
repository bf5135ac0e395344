//! Recently deleted facts, ordered by index.
//!
//! A read at version T needs the facts that were deleted after T. If T is recent, they are all here in memory, and a
//! fact that changed 100,000 times costs no more than any other. For older versions, look-ups read the past versions on
//! disk.

use beam_wire::{Fact, LogIndex};
use std::collections::VecDeque;

/// Deletions kept: 6 MB per space. At full load a view takes about a minute to delete as many facts, and readers are
/// rarely further behind.
const DELETIONS_MAX: usize = 65_536;

/// Deletions that one look-up may copy: sorting them takes it about a millisecond.
const COPIED_MAX: usize = 8_192;

/// A past version of a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The fact.
    pub fact: Fact,
    /// The index at which it was deleted.
    pub deleted: LogIndex,
    /// The index at which it had been inserted.
    pub inserted: LogIndex,
}

/// The newest deletions of one space.
#[derive(Debug)]
pub struct RecentDeletions {
    /// All deletions after this index are here.
    complete_after: LogIndex,
    deletions: VecDeque<Deletion>,
}

impl RecentDeletions {
    /// Starts with no deletions after `applied`.
    pub fn new(applied: LogIndex) -> RecentDeletions {
        RecentDeletions { complete_after: applied, deletions: VecDeque::new() }
    }

    /// Forgets everything up to an index: its deletions are too many, or are written later.
    pub fn forget(&mut self, until: LogIndex) {
        self.deletions.retain(|deletion| deletion.deleted > until);
        self.complete_after = self.complete_after.max(until);
    }

    /// Adds deletions, ordered by index.
    pub fn add(&mut self, deletions: impl IntoIterator<Item = Deletion>) {
        let forgotten = self.complete_after;
        for deletion in deletions.into_iter().filter(|deletion| deletion.deleted > forgotten) {
            debug_assert!(self.deletions.back().is_none_or(|newest| newest.deleted <= deletion.deleted));
            self.deletions.push_back(deletion);
            if self.deletions.len() > DELETIONS_MAX {
                self.complete_after = self.deletions.pop_front().expect("it is not empty").deleted;
            }
        }
    }

    /// The deletions after `after`, up to and including `until`. None if some of them are not kept any more, or if they
    /// are more than a look-up should copy.
    pub fn between(&self, after: LogIndex, until: LogIndex) -> Option<Vec<Deletion>> {
        if after < self.complete_after {
            return None;
        }
        let bound = |index: LogIndex| self.deletions.partition_point(|d| d.deleted <= index);
        let (first, end) = (bound(after), bound(until));
        (end.saturating_sub(first) <= COPIED_MAX)
            .then(|| self.deletions.range(first..end.max(first)).copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::TermId;

    fn deletion(index: u64) -> Deletion {
        let id = TermId([1; 17]);
        let fact = Fact { subject: id, predicate: id, object: id, graph: id };
        Deletion { fact, deleted: LogIndex(index), inserted: LogIndex(index - 1) }
    }

    #[test]
    fn only_complete_intervals_are_returned() {
        let mut recent = RecentDeletions::new(LogIndex(5));
        recent.add([7, 7, 9].map(deletion));
        let count =
            |recent: &RecentDeletions, after, until| recent.between(LogIndex(after), LogIndex(until)).map(|d| d.len());
        assert_eq!(count(&recent, 4, 9), None);
        assert_eq!(count(&recent, 5, 9), Some(3));
        assert_eq!(count(&recent, 7, 9), Some(1));
        assert_eq!(count(&recent, 5, 8), Some(2));
        assert_eq!(count(&recent, 9, 9), Some(0));
        assert_eq!(count(&recent, 12, 9), Some(0));

        let mut forgetful = RecentDeletions::new(LogIndex(5));
        forgetful.add([7, 9].map(deletion));
        forgetful.forget(LogIndex(8));
        forgetful.add([8, 10].map(deletion));
        assert_eq!(count(&forgetful, 7, 10), None);
        assert_eq!(count(&forgetful, 8, 10), Some(2));

        recent.add((10..10 + DELETIONS_MAX as u64).map(deletion));
        assert_eq!(count(&recent, 8, 20), None, "index 9 was dropped");
        assert_eq!(count(&recent, 9, 20), Some(11));
        assert_eq!(count(&recent, 9, 100_000), None, "too many");
    }
}
