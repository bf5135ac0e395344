//! Adds the terms of committed transactions to the term dictionary.

use crate::storage::checksums::{ChecksumChanges, ChecksumRanges, hash_term};
use crate::storage::{Batch, StorageError, Store};
use crate::verdicts::WrittenFacts;
use beam_wire::{LogIndex, Space, TermId, codec};
use bytes::BytesMut;

/// Ids in the cache of stored terms.
const KNOWN_MAX: usize = 65_536;

/// Writes each term once.
pub(super) struct TermWriter {
    store: Store,
    ranges: ChecksumRanges,
    /// Terms that are known to be stored: most entries use the same predicates and classes as the previous ones. Each has
    /// one place, by its point.
    known: Vec<TermId>,
}

impl TermWriter {
    pub fn new(store: Store, ranges: ChecksumRanges) -> TermWriter {
        TermWriter { store, ranges, known: vec![TermId::DEFAULT_GRAPH; KNOWN_MAX] }
    }

    /// Adds the terms that the view holds and that are not stored yet.
    pub fn write(
        &mut self,
        batch: &mut Batch<'_>,
        transactions: &[(LogIndex, Box<WrittenFacts>)],
        checksums: &mut ChecksumChanges,
    ) -> Result<(), StorageError> {
        let mut unknown = Vec::new();
        for (index, transaction) in transactions {
            for ((id, point), term) in transaction.ids.iter().zip(&transaction.points).zip(&transaction.terms) {
                if let Some(range) = self.ranges.find(Space::Term, *point)
                    && !id.is_inline()
                    && std::mem::replace(&mut self.known[point.0 as usize % KNOWN_MAX], *id) != *id
                {
                    unknown.push((*id, *index, range, term));
                }
            }
        }
        // A term can be listed twice if the cache dropped it in between. Its first entry is the one that inserts it.
        unknown.sort_unstable_by_key(|(id, index, ..)| (*id, *index));
        unknown.dedup_by_key(|(id, ..)| *id);
        let snapshot = self.store.snapshot();
        let (folded, mut encoded) = (snapshot.holders(unknown.iter().map(|(id, ..)| *id))?, BytesMut::new());
        for ((id, index, range, term), folded) in unknown.into_iter().zip(folded) {
            if !snapshot.has_term(&id, folded)? {
                encoded.clear();
                codec::append(term, &mut encoded);
                batch.put_term(&id, &encoded, index);
                checksums.add(index, range, hash_term(&id, &encoded));
            }
        }
        Ok(())
    }
}
