//! Finds the index at which a proposal was first committed.
//!
//! A log node proposes again what a leader has left undecided, under the same origin. If both
//! copies commit, its client must learn the index of the first: a transaction takes effect there.
//! So each node remembers the origins of the newest entries.

use beam_wire::ids::{LogIndex, Origin};
use std::collections::{BTreeMap, VecDeque};

/// The number of entries for which an origin is remembered, which takes 4 MiB. A proposal is given
/// up after 5 s, and a log commits fewer entries than this in that time.
const ENTRIES_REMEMBERED: u64 = 1 << 18;

/// The origins of the newest committed entries, each with the index of its first copy.
#[derive(Debug, Default)]
pub struct FirstCopies {
    /// Sequence numbers with their indexes, sorted by sequence number. The key is the random number
    /// that the proposing log node drew at its start.
    by_boot: BTreeMap<u64, VecDeque<(u64, LogIndex)>>,
}

impl FirstCopies {
    /// Notes a committed entry, and returns the index of the first one with its origin.
    pub fn note(&mut self, origin: &Origin, at: LogIndex) -> LogIndex {
        let is_old = |(_, index): &(u64, LogIndex)| index.0 + ENTRIES_REMEMBERED < at.0;
        if !self.by_boot.contains_key(&origin.boot) {
            self.by_boot.retain(|_, copies| !copies.iter().all(is_old));
        }
        let copies = self.by_boot.entry(origin.boot).or_default();
        while copies.front().is_some_and(is_old) {
            copies.pop_front();
        }
        match copies.binary_search_by_key(&origin.sequence, |(sequence, _)| *sequence) {
            Ok(found) => copies[found].1,
            Err(slot) => {
                copies.insert(slot, (origin.sequence, at));
                at
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_copy_has_the_index_of_the_first() {
        let mut copies = FirstCopies::default();
        let later = ENTRIES_REMEMBERED + 100;
        // Boot, sequence number, index, and the index of the first copy.
        let table = [
            (1, 5, 10, 10),
            (2, 5, 11, 11),
            (1, 3, 12, 12),
            (1, 5, 13, 10),
            (1, 3, 14, 12),
            (3, 5, later, later),
        ];
        for (boot, sequence, at, first) in table {
            let origin = Origin { node: "a".parse().unwrap(), boot, sequence };
            assert_eq!(copies.note(&origin, LogIndex(at)), LogIndex(first), "at {at}");
        }
        assert_eq!(copies.by_boot.len(), 1, "old origins are forgotten");
    }
}
