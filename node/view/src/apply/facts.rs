//! Writes the facts of committed transactions.

use crate::lookup::Deletion;
use crate::storage::checksums::{ChecksumChanges, ChecksumRanges, hash_fact};
use crate::storage::{Batch, DeletionCounter, Heat, Progress, StorageError, Store, StoredBytes, Unsettled, orders};
use crate::verdicts::WrittenFacts;
use beam_engine::id_prefix;
use beam_segments::keys::Order;
use beam_wire::command::AccessPath;
use beam_wire::env::Size;
use beam_wire::{Fact, LogIndex, Space, TermId};
use std::collections::BTreeMap;

/// Writes facts, and decides which of them are hot.
pub(super) struct FactWriter {
    store: Store,
    ranges: ChecksumRanges,
    deletions: DeletionCounter,
    /// The hot fact that is read next by [`FactWriter::cool`]; none for the first one.
    next_hot: Option<StoredBytes>,
    /// Writes since the last [`FactWriter::cool`]. One hot fact is checked per write, so facts do not become hot faster
    /// than they are checked.
    writes: usize,
    // Allocated once and used for every run.
    by_subject: Vec<Write>,
    by_object: Vec<Write>,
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

/// What the writes of a run change.
#[derive(Default)]
struct Changes {
    live: Vec<Live>,
    past: Vec<Past>,
    /// The change of the number of live facts per predicate, in the default graph (false) and in named graphs (true).
    counts: BTreeMap<(TermId, bool), i64>,
}

/// The live row of a fact.
#[derive(Clone, Copy)]
struct Live {
    fact: Fact,
    /// The index of its insertion; none if it is deleted.
    inserted: Option<LogIndex>,
    /// The last entry that changed it.
    since: LogIndex,
    heat: Heat,
    /// Whether the view holds it in the object space.
    by_object: bool,
}

/// A new past version.
#[derive(Clone, Copy)]
struct Past {
    version: Deletion,
    by_object: bool,
}

impl FactWriter {
    pub fn new(store: Store, ranges: ChecksumRanges) -> FactWriter {
        FactWriter {
            store,
            ranges,
            deletions: DeletionCounter::new(),
            next_hot: None,
            writes: 0,
            by_subject: Vec::new(),
            by_object: Vec::new(),
        }
    }

    /// Writes the facts that the view holds, and updates `progress.facts`. Returns the deletions in the subject and in
    /// the object space, ordered by index.
    pub fn write(
        &mut self,
        batch: &mut Batch<'_>,
        transactions: &[(LogIndex, Box<WrittenFacts>)],
        progress: &mut Progress,
        checksums: &mut ChecksumChanges,
    ) -> Result<[Vec<Deletion>; 2], StorageError> {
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
                    [Some(_), _] => self.by_subject.push(write),
                    [None, Some(_)] => self.by_object.push(write),
                    [None, None] => {}
                }
            }
        }
        self.write_all(batch, progress, checksums)
    }

    /// Makes past versions of facts that were deleted because their graph was cleared. The view holds them in the space
    /// of an order.
    pub fn settle(
        &mut self,
        batch: &mut Batch<'_>,
        facts: &[Fact],
        progress: &mut Progress,
        checksums: &mut ChecksumChanges,
    ) -> Result<(), StorageError> {
        for fact in facts {
            let range = |space| self.ranges.find(space, fact.point(space)).map(|range| range as u32);
            // Deleting a fact that is already deleted only brings its row up to date.
            let ranges = [range(Space::Subject), range(Space::Object)];
            let write = Write { fact: *fact, ranges, index: progress.applied, insert: false };
            if ranges[0].is_some() { &mut self.by_subject } else { &mut self.by_object }.push(write);
        }
        self.write_all(batch, progress, checksums).map(drop)
    }

    /// Writes what is in `by_subject` and `by_object`.
    fn write_all(
        &mut self,
        batch: &mut Batch<'_>,
        progress: &mut Progress,
        checksums: &mut ChecksumChanges,
    ) -> Result<[Vec<Deletion>; 2], StorageError> {
        let (mut by_subject, mut by_object) =
            (std::mem::take(&mut self.by_subject), std::mem::take(&mut self.by_object));
        self.writes += by_subject.len() + by_object.len();
        let mut of_subjects = self.fold(Order::Spog, &mut by_subject, &progress.unsettled, checksums)?;
        let mut of_objects = self.fold(Order::Opsg, &mut by_object, &progress.unsettled, checksums)?;
        by_subject.clear();
        by_object.clear();
        (self.by_subject, self.by_object) = (by_subject, by_object);

        batch.reserve(of_subjects.live.len() + of_objects.live.len());
        self.write_counts(batch, &of_subjects, progress)?;
        for row in of_subjects.live.iter().chain(&of_objects.live).filter(|row| row.heat != Heat::Cold) {
            batch.put_hot(&row.fact, row.inserted.is_some(), row.since);
        }
        for Live { fact, inserted, heat, by_object, .. } in &of_subjects.live {
            batch.put_fact(if *by_object { &Order::ALL } else { orders(Space::Subject) }, fact, *inserted, *heat);
        }
        for Live { fact, inserted, heat, .. } in &of_objects.live {
            batch.put_fact(orders(Space::Object), fact, *inserted, *heat);
        }
        of_objects.past.extend(of_subjects.past.iter().filter(|past| past.by_object));
        write_past(batch, Order::Spog, &mut of_subjects);
        write_past(batch, Order::Posg, &mut of_subjects);
        write_past(batch, Order::Opsg, &mut of_objects);
        Ok([of_subjects, of_objects].map(|changes| {
            let mut deletions: Vec<Deletion> = changes.past.into_iter().map(|past| past.version).collect();
            deletions.sort_by_key(|deletion| deletion.deleted);
            deletions
        }))
    }

    /// Applies all writes of each fact to its stored state.
    fn fold(
        &mut self,
        order: Order,
        writes: &mut [Write],
        unsettled: &Unsettled,
        checksums: &mut ChecksumChanges,
    ) -> Result<Changes, StorageError> {
        // Writes are large, so they are first sorted by small keys.
        let start = |write: &Write| id_prefix(&order.arrange(&write.fact)[0]);
        writes.sort_by_cached_key(start);
        for writes in writes.chunk_by_mut(|a, b| start(a) == start(b)) {
            writes.sort_unstable_by(|a, b| {
                compare(order, &a.fact, &b.fact).then(a.index.cmp(&b.index)).then(a.insert.cmp(&b.insert))
            });
        }
        let (mut changes, snapshot) = (Changes::default(), self.store.snapshot());
        changes.live.reserve(writes.len());
        // In a load, most facts begin with a term that no segment has.
        let mut firsts: Vec<TermId> = writes.iter().map(|write| order.arrange(&write.fact)[0]).collect();
        firsts.dedup();
        let (folded, mut first) = (snapshot.holders(firsts.iter().copied())?, 0);
        for writes in writes.chunk_by(|a, b| a.fact == b.fact) {
            let Write { fact, ranges, .. } = writes[0];
            let (ranges, by_object) = (ranges.into_iter().flatten().map(|range| range as usize), ranges[1].is_some());
            first += usize::from(firsts[first] != order.arrange(&fact)[0]);
            let found = snapshot.find_in(order, &fact, folded[first])?;
            let (mut live, mut since, mut rises) = (found.live, LogIndex(0), false);
            if let Some(inserted) = found.live
                && let Some(cleared) = unsettled.cleared_at(&fact.graph, inserted)
            {
                let hash = hash_fact(&fact, inserted);
                ranges.clone().for_each(|range| checksums.remove(cleared, range, hash));
                changes.past.push(Past { version: Deletion { fact, deleted: cleared, inserted }, by_object });
                (live, since) = (None, cleared);
            }
            for of_entry in writes.chunk_by(|a, b| a.index == b.index) {
                // Within an entry, deletes come before inserts. So the last write decides.
                let Write { index, insert, .. } = of_entry[of_entry.len() - 1];
                match (live, insert) {
                    (None, true) => {
                        let hash = hash_fact(&fact, index);
                        ranges.clone().for_each(|range| checksums.add(index, range, hash));
                        (live, since) = (Some(index), index);
                    }
                    // A large transaction that was interrupted is applied again from its beginning, first all deletes:
                    // what it had inserted already stays.
                    (Some(inserted), false) if inserted < index => {
                        let hash = hash_fact(&fact, inserted);
                        ranges.clone().for_each(|range| checksums.remove(index, range, hash));
                        changes.past.push(Past { version: Deletion { fact, deleted: index, inserted }, by_object });
                        rises |= self.deletions.count(hash_path(&fact), self.store.sizes());
                        (live, since) = (None, index);
                    }
                    // Inserting a live fact, or deleting an absent one, changes nothing.
                    (Some(_), _) | (None, false) => {}
                }
            }
            if live != found.live {
                let heat = match found.hot {
                    true => Heat::Hot,
                    false if rises => Heat::Rising,
                    false => Heat::Cold,
                };
                changes.live.push(Live { fact, inserted: live, since, heat, by_object });
                let change = i64::from(live.is_some()) - i64::from(found.live.is_some());
                if change != 0 {
                    let named = fact.graph != TermId::DEFAULT_GRAPH;
                    *changes.counts.entry((fact.predicate, named)).or_default() += change;
                }
            }
        }
        Ok(changes)
    }

    fn write_counts(
        &self,
        batch: &mut Batch<'_>,
        changes: &Changes,
        progress: &mut Progress,
    ) -> Result<(), StorageError> {
        for ((predicate, named), change) in &changes.counts {
            let count = self.store.count(predicate, *named)?.checked_add_signed(*change);
            let facts = progress.facts.checked_add_signed(*change);
            let (Some(count), Some(facts)) = (count, facts) else {
                return Err(StorageError::Damaged("more facts were deleted than its counters contain".into()));
            };
            batch.put_count(predicate, *named, count);
            progress.facts = facts;
        }
        Ok(())
    }

    /// Turns hot facts that have not changed since `oldest` back into ordinary ones. Does nothing until enough facts
    /// were written since the last time.
    pub fn cool(&mut self, oldest: LogIndex) -> Result<(), StorageError> {
        let at_once = self.store.sizes().get(Size::CooledFacts);
        if self.writes < at_once {
            return Ok(());
        }
        self.writes = 0;
        let from = self.next_hot.take();
        let (cooled, next) = self.store.cooled(oldest, from.as_deref().unwrap_or(&[]), at_once)?;
        if next.is_some() {
            self.store.sizes().note_reached(Size::CooledFacts);
        }
        self.next_hot = next;
        let mut batch = self.store.batch();
        for (fact, live) in cooled {
            for (space, id) in [(Space::Subject, &fact.subject), (Space::Object, &fact.object)] {
                if self.ranges.find(space, id.point()).is_some() {
                    batch.put_fact(orders(space), &fact, live, Heat::Cold);
                }
            }
            batch.remove_hot(&fact);
        }
        batch.commit()
    }
}

/// Writes the past versions of one order, sorted by their keys.
fn write_past(batch: &mut Batch<'_>, order: Order, changes: &mut Changes) {
    // Versions of one fact may be in any order: their keys differ.
    changes.past.sort_unstable_by(|a, b| compare(order, &a.version.fact, &b.version.fact));
    for Past { version: Deletion { fact, deleted, inserted }, .. } in &changes.past {
        batch.put_past(order, fact, *deleted, *inserted);
    }
}

/// The hash by which deletions of a fact are counted.
fn hash_path(fact: &Fact) -> u64 {
    AccessPath::SubjectPredicateObject(fact.subject, fact.predicate, fact.object).hash()
}

fn compare(order: Order, a: &Fact, b: &Fact) -> std::cmp::Ordering {
    match order {
        Order::Spog => a.cmp(b),
        Order::Posg => {
            (&a.predicate, &a.object, &a.subject, &a.graph).cmp(&(&b.predicate, &b.object, &b.subject, &b.graph))
        }
        Order::Opsg => {
            (&a.object, &a.predicate, &a.subject, &a.graph).cmp(&(&b.object, &b.predicate, &b.subject, &b.graph))
        }
    }
}
