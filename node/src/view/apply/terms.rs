//! Adds the terms of committed transactions to the term dictionary.

use crate::view::storage::checksums::{ChecksumChanges, ChecksumRanges, hash_term};
use crate::view::storage::{Batch, StorageError, Store};
use crate::view::verdicts::WrittenFacts;
use beam_wire::{LogIndex, Space, TermId, codec};
use foldhash::fast::FixedState;
use quick_cache::UnitWeighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};

/// Ids in the cache of stored terms.
const KNOWN_MAX: usize = 65_536;

/// Writes each term once.
pub(super) struct TermWriter {
    store: Store,
    ranges: ChecksumRanges,
    /// Terms that are known to be stored: most entries use the same predicates and classes as the previous ones. The
    /// hasher has no random state, so that a simulation repeats itself.
    known: Cache<TermId, (), UnitWeighter, FixedState>,
}

impl TermWriter {
    pub fn new(store: Store, ranges: ChecksumRanges) -> TermWriter {
        let known =
            Cache::with(KNOWN_MAX, KNOWN_MAX as u64, UnitWeighter, FixedState::default(), DefaultLifecycle::default());
        TermWriter { store, ranges, known }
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
                    && self.known.get(id).is_none()
                {
                    self.known.insert(*id, ());
                    unknown.push((id, *index, range, term));
                }
            }
        }
        // A term can be listed twice if the cache dropped it in between. Its first entry is the one that changes the
        // checksum.
        unknown.sort_unstable_by_key(|(id, index, ..)| (*id, *index));
        unknown.dedup_by_key(|(id, ..)| *id);
        let snapshot = self.store.snapshot();
        let folded = snapshot.may_be_folded(&unknown.iter().map(|(id, ..)| **id).collect::<Vec<_>>())?;
        for ((id, index, range, term), folded) in unknown.into_iter().zip(folded) {
            if !snapshot.has_term(id, folded)? {
                let term = codec::encode(term);
                batch.put_term(id, &term);
                checksums.add(index, range, hash_term(id, &term));
            }
        }
        Ok(())
    }
}
