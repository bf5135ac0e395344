//! Sorts the writes of some transactions by fact, and keeps those that the view holds.

use crate::storage::Frequent;
use crate::storage::checksums::ChecksumRanges;
use crate::verdicts::WrittenFacts;
use beam_engine::id_prefix;
use beam_segments::keys::{Order, orders};
use beam_wire::command::FactRef;
use beam_wire::{Fact, LogIndex, Space};

/// What some entries write, each with its index.
pub(super) type Transactions = [(LogIndex, Box<WrittenFacts>)];

/// One write of a fact.
#[derive(Clone, Copy)]
pub(super) struct Write {
    pub fact: Fact,
    /// The positions of its checksum ranges in the subject and in the object space, if the view holds the fact there.
    pub ranges: [Option<u32>; 2],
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
    pub order: Order,
    /// By fact, then by entry. Within an entry, deletes come before inserts.
    sorted: Vec<Write>,
}

impl Writes {
    /// Those of facts that the view holds in the subject space, and those of facts that it holds only in the object space.
    pub fn of(ranges: &ChecksumRanges, frequent: &Frequent, transactions: &Transactions) -> [Writes; 2] {
        Writes::with_inserts(ranges, frequent, transactions, |written| &written.inserts)
    }

    /// The same without the inserts.
    pub fn deletes_of(ranges: &ChecksumRanges, frequent: &Frequent, transactions: &Transactions) -> [Writes; 2] {
        Writes::with_inserts(ranges, frequent, transactions, |_| &[])
    }

    fn with_inserts(
        ranges: &ChecksumRanges,
        frequent: &Frequent,
        transactions: &Transactions,
        inserts_of: fn(&WrittenFacts) -> &[FactRef],
    ) -> [Writes; 2] {
        let facts = transactions.iter().map(|(_, written)| written.deletes.len() + inserts_of(written).len()).sum();
        let (mut by_subject, mut by_object) = (Vec::with_capacity(facts), Vec::new());
        for (index, transaction) in transactions {
            let deletes = transaction.deletes.iter().map(|fact| (fact, false));
            let inserts = inserts_of(transaction).iter().map(|fact| (fact, true));
            let range =
                |space, term: u32| ranges.find(space, transaction.points[term as usize]).map(|range| range as u32);
            // The facts of a subject are neighbours.
            let mut subject = None;
            for (fact, insert) in deletes.chain(inserts) {
                subject = subject.filter(|(last, _)| *last == fact.subject);
                let (_, of_subject) =
                    *subject.get_or_insert_with(|| (fact.subject, range(Space::Subject, fact.subject)));
                let of_object = range(Space::Object, fact.object);
                if of_subject.is_none() && of_object.is_none() {
                    continue;
                }

                let fact = fact.fact(&transaction.ids);
                let ranges = [of_subject, of_object.filter(|_| !frequent.has_fact(&fact))];
                let write = Write { fact, ranges, index: *index, insert };
                match ranges {
                    [Some(_), _] => by_subject.push(write),
                    [None, Some(_)] => by_object.push(write),
                    [None, None] => {}
                }
            }
        }
        [Writes::sorted(Order::Spog, by_subject), Writes::sorted(Order::Opsg, by_object)]
    }

    fn sorted(order: Order, mut writes: Vec<Write>) -> Writes {
        // Writes are large, so they are first sorted by small keys.
        let start = |write: &Write| id_prefix(&order.arrange(&write.fact)[0]);
        writes.sort_by_cached_key(start);
        for writes in writes.chunk_by_mut(|a, b| start(a) == start(b)) {
            writes.sort_unstable_by_key(|write| (order.arrange(&write.fact), write.index, write.insert));
        }
        Writes { order, sorted: writes }
    }

    /// Their number.
    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    /// The writes of each fact.
    pub fn by_fact(&self) -> impl Iterator<Item = &[Write]> {
        self.sorted.chunk_by(|a, b| a.fact == b.fact)
    }

    /// Each fact once, as [`Writes::by_fact`] has them.
    pub fn facts(&self) -> Vec<&Fact> {
        self.by_fact().map(|writes| &writes[0].fact).collect()
    }
}
