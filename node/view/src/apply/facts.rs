//! Writes the facts of committed transactions.

use crate::storage::checksums::{Checksum, ChecksumChanges, ChecksumRanges, hash_fact};
use crate::storage::{Batch, Clear, Progress, Snapshot, StorageError};
use crate::verdicts::WrittenFacts;
use beam_engine::id_prefix;
use beam_segments::keys::{Order, orders};
use beam_wire::{Fact, LogIndex, Space, TermId};
use std::collections::BTreeMap;

/// The change of the number of live facts per predicate, in the default graph (false) and in named graphs (true).
pub(super) type CountChanges = BTreeMap<(TermId, bool), i64>;

/// Writes the facts of some transactions to one batch.
pub(super) struct FactWriter<'a, 'b> {
    /// The store before the batch.
    pub snapshot: &'a Snapshot,
    pub ranges: &'a ChecksumRanges,
    /// What the batch clears before anything else.
    pub clears: &'a [Clear],
    pub batch: &'a mut Batch<'b>,
    pub checksums: &'a mut ChecksumChanges,
}

/// One write of a fact.
#[derive(Clone, Copy)]
struct Write {
    fact: Fact,
    /// The positions of its checksum ranges in the subject and in the object space, if the view holds the fact there.
    ranges: [Option<u32>; 2],
    index: LogIndex,
    insert: bool,
}

impl FactWriter<'_, '_> {
    /// Writes the facts that the view holds, and their counters.
    pub fn write(
        mut self,
        transactions: &[(LogIndex, Box<WrittenFacts>)],
        progress: &mut Progress,
    ) -> Result<(), StorageError> {
        let (mut by_subject, mut by_object) = (Vec::new(), Vec::new());
        for (index, transaction) in transactions {
            let deletes = transaction.deletes.iter().map(|fact| (fact, false));
            let inserts = transaction.inserts.iter().map(|fact| (fact, true));
            for (fact, insert) in deletes.chain(inserts) {
                let range = |space, term: u32| {
                    self.ranges.find(space, transaction.points[term as usize]).map(|range| range as u32)
                };
                let ranges = [range(Space::Subject, fact.subject), range(Space::Object, fact.object)];
                let write = Write { fact: fact.fact(&transaction.ids), ranges, index: *index, insert };
                // A fact that the view holds in both spaces is looked up in one of them.
                match ranges {
                    [Some(_), _] => by_subject.push(write),
                    [None, Some(_)] => by_object.push(write),
                    [None, None] => {}
                }
            }
        }
        self.batch.reserve_ids((by_subject.len() + by_object.len()) / 2);
        let counts = self.write_all(Order::Spog, &mut by_subject)?;
        self.write_all(Order::Opsg, &mut by_object)?;
        write_counts(self.batch, self.snapshot, &counts, progress)
    }

    /// Looks up each fact once, in an order, and applies all its writes.
    fn write_all(&mut self, order: Order, writes: &mut [Write]) -> Result<CountChanges, StorageError> {
        // Writes are large, so they are first sorted by small keys.
        let first_term = |write: &Write| order.arrange(&write.fact)[0];
        let start = |write: &Write| id_prefix(&first_term(write));
        writes.sort_by_cached_key(start);
        for writes in writes.chunk_by_mut(|a, b| start(a) == start(b)) {
            writes.sort_unstable_by_key(|write| (order.arrange(&write.fact), write.index, write.insert));
        }
        // In a load, most facts begin with a term that no segment has.
        let by_first_term = || writes.chunk_by(|a, b| first_term(a) == first_term(b));
        let holders = self.snapshot.holders(by_first_term().map(|writes| first_term(&writes[0])))?;
        let mut counts = CountChanges::new();
        for (writes, holders) in by_first_term().zip(holders) {
            for writes in writes.chunk_by(|a, b| a.fact == b.fact) {
                let fact = &writes[0].fact;
                let is_cleared =
                    |inserted: &LogIndex| self.clears.iter().any(|clear| clear.deletes(&fact.graph, *inserted));
                let stored = self.snapshot.find(order, fact, holders)?.filter(|inserted| !is_cleared(inserted));
                let change = i64::from(self.write_fact(writes, stored)) - i64::from(stored.is_some());
                if change != 0 {
                    *counts.entry((fact.predicate, fact.graph != TermId::DEFAULT_GRAPH)).or_default() += change;
                }
            }
        }
        Ok(counts)
    }

    /// Applies the writes of one fact, which is live if it has a `stored` index of insertion. Returns whether it is live afterwards.
    fn write_fact(&mut self, writes: &[Write], stored: Option<LogIndex>) -> bool {
        let Write { fact, ranges, .. } = writes[0];
        let orders = match ranges {
            [Some(_), Some(_)] => &Order::ALL,
            [Some(_), None] => orders(Space::Subject),
            [None, _] => orders(Space::Object),
        };
        let (ranges, mut live) = (ranges.into_iter().flatten().map(|range| range as usize), stored);
        for of_entry in writes.chunk_by(|a, b| a.index == b.index) {
            // Within an entry, deletes come before inserts. So the last write decides.
            let Write { index, insert, .. } = of_entry[of_entry.len() - 1];
            match (live, insert) {
                (None, true) => {
                    let hash = hash_fact(&fact, index);
                    ranges.clone().for_each(|range| self.checksums.add(index, range, hash));
                    live = Some(index);
                }
                // A large transaction that was interrupted is applied again from its beginning, first all deletes:
                // what it had inserted already stays.
                (Some(inserted), false) if inserted < index => {
                    let removed = Checksum { count: 1, hash: hash_fact(&fact, inserted) };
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
            return Err(StorageError::Damaged("more facts were deleted than its counters contain".into()));
        };
        batch.put_count(predicate, *named, count);
        progress.facts = facts;
    }
    Ok(())
}
