//! Finds what the deletes of one large transaction change, before it is committed.
//!
//! The commit then only writes tombstones. Facts that are absent now, or whose rows are in small
//! layers, may be anywhere by then. They are *left*, and deleted after the commit as those of any
//! transaction are.

use super::facts::{CountChanges, counter_of};
use super::writes::{Transactions, Writes};
use beam_store::checksums::{Checksum, ChecksumRanges, hash_fact};
use beam_store::{
    DeleteOutcome, Frequent, LiveFact, PendingDeletes, Snapshot, StorageError, Store,
    WrittenTombstones,
};
use beam_wire::{DatabaseId, Fact, LogIndex};

/// The facts that may be left, 68 bytes each.
const LEFT_MAX: usize = 1 << 17;
/// The words of the bitmaps of rows, 30 bytes each. Ten million facts take at most so many.
const WORDS_MAX: usize = 1 << 25;

/// The deletes of some parts.
pub(super) struct DeleteDraft {
    rows: PendingDeletes,
    changes: DeleteChanges,
    /// The facts of these pairs had no rows by object, and are in no checksum of that space.
    frequent: Frequent,
}

/// What deleting the rows of a draft changes, and what is left to do.
pub(super) struct DeleteChanges {
    pub counts: CountChanges,
    /// What each range loses.
    pub checksums: Vec<Checksum>,
    pub left: Vec<Fact>,
}

impl DeleteDraft {
    pub fn new(store: &Store, ranges: &ChecksumRanges) -> DeleteDraft {
        let changes = DeleteChanges {
            counts: CountChanges::new(),
            checksums: ranges.empty(),
            left: Vec::new(),
        };
        DeleteDraft {
            rows: PendingDeletes::default(),
            changes,
            frequent: store.progress().frequent,
        }
    }

    /// Adds the deletes of some parts. Returns false if the draft must be dropped.
    pub fn add(
        &mut self,
        ranges: &ChecksumRanges,
        snapshot: &Snapshot,
        parts: &Transactions,
    ) -> Result<bool, StorageError> {
        for all in Writes::deletes_of(ranges, &self.frequent, parts) {
            let mut live = Vec::new();
            let mut ranges_of_live = Vec::new();
            for ((fact, writes), inserted) in all.by_fact().zip(all.find_in(snapshot)?) {
                let write = writes[0];
                match inserted {
                    Some(inserted) => {
                        live.push(LiveFact { fact, orders: write.orders(), inserted });
                        ranges_of_live.push(write.ranges);
                    }
                    None => self.changes.left.push(fact),
                }
            }

            let outcomes = self.rows.add(snapshot, &live)?;
            for ((fact, ranges), outcome) in live.iter().zip(ranges_of_live).zip(outcomes) {
                match outcome {
                    DeleteOutcome::Added => {
                        self.changes.subtract(snapshot.database(), fact, ranges)
                    }
                    DeleteOutcome::InSmallLayer => self.changes.left.push(fact.fact),
                    DeleteOutcome::Repeated => {}
                }
            }
        }
        Ok(self.changes.left.len() <= LEFT_MAX && self.rows.words() <= WORDS_MAX)
    }

    /// Writes the tombstones for the commit at an index; none if others have changed what the draft
    /// has found.
    pub fn finish(
        self,
        store: &Store,
        at: LogIndex,
    ) -> Result<Option<(WrittenTombstones, DeleteChanges)>, StorageError> {
        if store.progress().frequent != self.frequent {
            return Ok(None);
        }
        Ok(store.write_tombstones(&self.rows, at)?.map(|tombstones| (tombstones, self.changes)))
    }
}

impl DeleteChanges {
    /// `ranges` are those of the fact in the subject space and in the object space.
    fn subtract(
        &mut self,
        database: DatabaseId,
        LiveFact { fact, inserted, .. }: &LiveFact,
        ranges: [Option<u16>; 2],
    ) {
        let hash = hash_fact(database, fact, *inserted);
        ranges.into_iter().flatten().for_each(|range| self.checksums[usize::from(range)].add(hash));
        if let [Some(_in_subject_space), _] = ranges {
            *self.counts.entry(counter_of(fact)).or_default() -= 1;
        }
    }
}
