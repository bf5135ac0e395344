//! Groups the writes of some transactions by fact, and keeps those that the view holds.
//!
//! Terms are numbered as they come, and writes are sorted by these numbers. So they are small, and
//! stay about in the order of their entries, whose data is then in the processor's cache.

use super::shards::Shard;
use crate::verdicts::WrittenFacts;
use beam_segments::keys::{Order, orders};
use beam_store::checksums::ChecksumRanges;
use beam_store::{Frequent, Snapshot, StorageError};
use beam_wire::command::FactRef;
use beam_wire::{Fact, LogIndex, Space, TermId};
use foldhash::HashMap;
use std::rc::Rc;

/// What some entries write, each with its index.
pub(super) type Transactions = [(LogIndex, Box<WrittenFacts>)];

/// One write of a fact.
#[derive(Clone, Copy)]
pub(super) struct Write {
    /// The numbers of its terms, as the order of its [`Writes`] arranges them.
    terms: [u32; 4],
    /// The positions of its checksum ranges in the subject and in the object space, if the view
    /// holds the fact there.
    pub ranges: [Option<u16>; 2],
    pub index: LogIndex,
    pub insert: bool,
}

impl Write {
    /// The orders in which the view has rows of the fact.
    pub fn orders(&self) -> &'static [Order] {
        match self.ranges {
            [Some(_), Some(_)] => &Order::ALL,
            [Some(_), None] => orders(Space::Subject),
            [None, _] => orders(Space::Object),
        }
    }
}

/// Writes whose facts are looked up in one order.
pub(super) struct Writes {
    order: Order,
    /// The id of each number.
    ids: Rc<[TermId]>,
    /// By fact, then by entry. Within an entry, deletes come before inserts.
    sorted: Vec<Write>,
}

/// Numbers the terms of several transactions.
#[derive(Default)]
struct Numbering {
    ids: Vec<TermId>,
    numbers: HashMap<TermId, u32>,
    /// The numbers of the current transaction's terms, as far as they were needed. The default
    /// graph is last.
    current: Vec<Option<u32>>,
}

impl Writes {
    /// Returns the writes of facts that the view holds in the subject space, and those of facts
    /// that it holds only in the object space.
    pub fn of(
        ranges: &ChecksumRanges,
        frequent: &Frequent,
        transactions: &Transactions,
        shard: Shard,
    ) -> [Writes; 2] {
        Writes::with_inserts(ranges, frequent, transactions, shard, |written| &written.inserts)
    }

    /// The same for all subjects, without the inserts.
    pub fn deletes_of(
        ranges: &ChecksumRanges,
        frequent: &Frequent,
        transactions: &Transactions,
    ) -> [Writes; 2] {
        Writes::with_inserts(ranges, frequent, transactions, Shard::ALL, |_| &[])
    }

    fn with_inserts(
        ranges: &ChecksumRanges,
        frequent: &Frequent,
        transactions: &Transactions,
        shard: Shard,
        inserts_of: fn(&WrittenFacts) -> &[FactRef],
    ) -> [Writes; 2] {
        let (mut by_subject, mut by_object, mut numbering) =
            (Vec::new(), Vec::new(), Numbering::default());
        for (index, transaction) in transactions {
            numbering.begin(transaction);
            let deletes = transaction.deletes.iter().map(|fact| (fact, false));
            let inserts = inserts_of(transaction).iter().map(|fact| (fact, true));
            let range = |space, term: u32| {
                let range = ranges.find(space, transaction.points[term as usize])?;
                Some(u16::try_from(range).expect("a view has a few thousand ranges at most"))
            };
            // The facts of a subject are neighbours.
            let mut subject = None;
            let is_own =
                |(fact, _): &(&FactRef, bool)| shard.has(transaction.points[fact.subject as usize]);
            for (fact, insert) in deletes.chain(inserts).filter(is_own) {
                subject = subject.filter(|(last, _)| *last == fact.subject);
                let (_, of_subject) = *subject
                    .get_or_insert_with(|| (fact.subject, range(Space::Subject, fact.subject)));
                let of_object = range(Space::Object, fact.object)
                    .filter(|_| !frequent.has_fact(&fact.fact(&transaction.ids)));
                let (order, writes) = match (of_subject, of_object) {
                    (Some(_), _) => (Order::Spog, &mut by_subject),
                    (None, Some(_)) => (Order::Opsg, &mut by_object),
                    (None, None) => continue,
                };
                let terms = order.permute(numbering.of_fact(fact, transaction));
                writes.push(Write {
                    terms,
                    ranges: [of_subject, of_object],
                    index: *index,
                    insert,
                });
            }
        }
        let ids: Rc<[TermId]> = numbering.ids.into();
        [(Order::Spog, by_subject), (Order::Opsg, by_object)].map(|(order, writes)| Writes {
            order,
            sorted: sorted(&writes, ids.len()),
            ids: ids.clone(),
        })
    }

    /// The number of distinct terms in these writes and in those of the other order.
    pub fn terms(&self) -> usize {
        self.ids.len()
    }

    /// Each fact with its writes.
    pub fn by_fact(&self) -> impl Iterator<Item = (Fact, &[Write])> {
        let fact =
            |write: &Write| self.order.restore(write.terms.map(|number| self.ids[number as usize]));
        self.groups().map(move |writes| (fact(&writes[0]), writes))
    }

    /// For each fact of [`Writes::by_fact`], the index at which it was inserted; none if it is not
    /// live in a snapshot.
    pub fn find_in(&self, snapshot: &Snapshot) -> Result<Vec<Option<LogIndex>>, StorageError> {
        let mut facts = Vec::with_capacity(self.sorted.len());
        facts.extend(self.groups().map(|writes| writes[0].terms));
        snapshot.find_numbered(self.order, &self.ids, &facts)
    }

    fn groups(&self) -> impl Iterator<Item = &[Write]> {
        self.sorted.chunk_by(|a, b| a.terms == b.terms)
    }
}

/// Sorts writes whose terms have numbers below `terms`. Few have the same first term, so they are
/// first counted by that.
fn sorted(writes: &[Write], terms: usize) -> Vec<Write> {
    let mut starts = vec![0; terms + 1];
    writes.iter().for_each(|write| starts[write.terms[0] as usize + 1] += 1);
    (1..terms).for_each(|term| starts[term] += starts[term - 1]);

    let mut sorted = writes.to_vec();
    for write in writes {
        let start: &mut u32 = &mut starts[write.terms[0] as usize];
        sorted[*start as usize] = *write;
        *start += 1;
    }
    for same_first in sorted.chunk_by_mut(|a, b| a.terms[0] == b.terms[0]) {
        same_first.sort_unstable_by_key(|write| (write.terms, write.index, write.insert));
    }
    sorted
}

impl Numbering {
    fn begin(&mut self, transaction: &WrittenFacts) {
        self.current.clear();
        self.current.resize(transaction.ids.len() + 1, None);
    }

    /// Subject, predicate, object and graph of a fact of the current transaction.
    fn of_fact(&mut self, fact: &FactRef, transaction: &WrittenFacts) -> [u32; 4] {
        let graph = fact.graph.unwrap_or(transaction.ids.len() as u32);
        [fact.subject, fact.predicate, fact.object, graph].map(|position| {
            *self.current[position as usize].get_or_insert_with(|| {
                let id = transaction
                    .ids
                    .get(position as usize)
                    .copied()
                    .unwrap_or(TermId::DEFAULT_GRAPH);
                *self.numbers.entry(id).or_insert_with(|| {
                    self.ids.push(id);
                    self.ids.len() as u32 - 1
                })
            })
        })
    }
}
