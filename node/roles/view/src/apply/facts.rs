//! Writes the facts of committed transactions.

use super::shards::Shard;
use super::writes::{Transactions, Write, Writes};
use beam_store::checksums::{Checksum, ChecksumChanges, ChecksumRanges, hash_fact};
use beam_store::{Batch, Clear, Progress, Snapshot, StorageError, Store};
use beam_wire::{Fact, LogIndex, TermId};
use std::collections::BTreeMap;

/// The change of the number of live facts per predicate, in the default graph (false) and in named
/// graphs (true).
pub(super) type CountChanges = BTreeMap<(TermId, bool), i64>;

/// The counter that a fact belongs to.
pub(crate) fn counter_of(fact: &Fact) -> (TermId, bool) {
    (fact.predicate, fact.graph != TermId::DEFAULT_GRAPH)
}

/// Adds some changes to others.
pub(super) fn add_counts(counts: &mut CountChanges, others: CountChanges) {
    others.into_iter().for_each(|(counter, change)| *counts.entry(counter).or_default() += change);
}

/// Writes the facts of some transactions to one batch.
pub(super) struct FactWriter<'a> {
    pub store: &'a Store,
    /// The store before the batch.
    pub snapshot: &'a Snapshot,
    pub ranges: &'a ChecksumRanges,
    /// What the batch clears before anything else.
    pub clears: &'a [Clear],
    /// The entry whose inserts are added to the checksums later, all together.
    pub unhashed: Option<LogIndex>,
}

/// Writes the facts of one shard.
struct ShardWriter<'a> {
    of: &'a FactWriter<'a>,
    batch: Batch<'a>,
    checksums: ChecksumChanges,
}

impl FactWriter<'_> {
    /// Writes the facts that the view holds, and their counters.
    pub fn write(
        &self,
        transactions: &Transactions,
        batch: &mut Batch<'_>,
        checksums: &mut ChecksumChanges,
        progress: &mut Progress,
    ) -> Result<(), StorageError> {
        let shards = self.store.cores().try_map(Shard::all(self.store, transactions), |shard| {
            let [by_subject, by_object] =
                Writes::of(self.ranges, &progress.frequent, transactions, shard);
            let mut writer = ShardWriter {
                of: self,
                batch: self.store.batch(),
                checksums: ChecksumChanges::default(),
            };
            writer.batch.reserve_ids(by_subject.terms());
            let counts = writer.write_all(&by_subject)?;
            writer.write_all(&by_object)?;
            Ok::<_, StorageError>((writer, counts))
        })?;

        let mut counts = CountChanges::new();
        for (shard, its_counts) in shards {
            batch.absorb(shard.batch);
            checksums.absorb(shard.checksums);
            add_counts(&mut counts, its_counts);
        }
        write_counts(batch, self.snapshot, &counts, progress)
    }
}

impl ShardWriter<'_> {
    /// Looks up each fact once, and applies all its writes.
    fn write_all(&mut self, all: &Writes) -> Result<CountChanges, StorageError> {
        let mut counts = CountChanges::new();
        for ((fact, writes), stored) in all.by_fact().zip(all.find_in(self.of.snapshot)?) {
            let is_cleared = |inserted: &LogIndex| {
                self.of.clears.iter().any(|clear| clear.deletes(&fact.graph, *inserted))
            };
            let stored = stored.filter(|inserted| !is_cleared(inserted));
            let change =
                i64::from(self.write_fact(fact, writes, stored)) - i64::from(stored.is_some());
            if change != 0 {
                *counts.entry(counter_of(&fact)).or_default() += change;
            }
        }
        Ok(counts)
    }

    /// Applies the writes of one fact, which is live if it has a `stored` index of insertion.
    /// Returns whether it is live afterwards.
    fn write_fact(&mut self, fact: Fact, writes: &[Write], stored: Option<LogIndex>) -> bool {
        let (ranges, orders) = (writes[0].ranges, writes[0].orders());
        let (ranges, mut live) = (ranges.into_iter().flatten().map(usize::from), stored);
        for of_entry in writes.chunk_by(|a, b| a.index == b.index) {
            // Within an entry, deletes come before inserts. So the last write decides.
            let Write { index, insert, .. } = of_entry[of_entry.len() - 1];
            match (live, insert) {
                (None, true) if self.of.unhashed == Some(index) => live = Some(index),
                (None, true) => {
                    let hash = hash_fact(self.of.snapshot.database(), &fact, index);
                    ranges.clone().for_each(|range| self.checksums.add(index, range, hash));
                    live = Some(index);
                }
                // A large transaction that was interrupted is applied again from its beginning,
                // first all deletes: what it had inserted already stays.
                (Some(inserted), false) if inserted < index => {
                    let removed = Checksum {
                        count: 1,
                        hash: hash_fact(self.of.snapshot.database(), &fact, inserted),
                    };
                    ranges.clone().for_each(|range| self.checksums.remove(index, range, removed));
                    match live == stored {
                        true => self.batch.delete(orders, &fact, inserted, index),
                        false => self.batch.put_version(orders, &(fact, inserted, Some(index))),
                    }
                    live = None;
                }
                // Inserting a live fact, or deleting an absent one, changes nothing.
                (Some(_), _) | (None, false) => {}
            }
        }
        if let Some(inserted) = live.filter(|_| live != stored) {
            self.batch.put_version(orders, &(fact, inserted, None));
        }
        live.is_some()
    }
}

/// Changes the counters of a snapshot, and `progress.facts`.
pub(super) fn write_counts(
    batch: &mut Batch<'_>,
    snapshot: &Snapshot,
    changes: &CountChanges,
    progress: &mut Progress,
) -> Result<(), StorageError> {
    for ((predicate, named), change) in changes {
        let count = snapshot.count(predicate, *named).checked_add_signed(*change);
        let facts = progress.facts.checked_add_signed(*change);
        let (Some(count), Some(facts)) = (count, facts) else {
            return Err(StorageError::Damaged(
                "more facts were deleted than its counters contain".into(),
            ));
        };
        batch.put_count(predicate, *named, count);
        progress.facts = facts;
    }
    Ok(())
}
