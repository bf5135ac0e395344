//! Sorts the writes of some transactions by fact, and keeps those that the view holds.

use crate::storage::checksums::ChecksumRanges;
use crate::storage::{Snapshot, StorageError};
use crate::verdicts::WrittenFacts;
use beam_engine::id_prefix;
use beam_segments::Holders;
use beam_segments::keys::{Order, orders};
use beam_wire::{Fact, LogIndex, Space, TermId};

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
    pub fn of(ranges: &ChecksumRanges, transactions: &Transactions) -> [Writes; 2] {
        let (mut by_subject, mut by_object) = (Vec::new(), Vec::new());
        for (index, transaction) in transactions {
            let deletes = transaction.deletes.iter().map(|fact| (fact, false));
            let inserts = transaction.inserts.iter().map(|fact| (fact, true));
            for (fact, insert) in deletes.chain(inserts) {
                let range =
                    |space, term: u32| ranges.find(space, transaction.points[term as usize]).map(|range| range as u32);
                let ranges = [range(Space::Subject, fact.subject), range(Space::Object, fact.object)];
                let write = Write { fact: fact.fact(&transaction.ids), ranges, index: *index, insert };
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

    /// For each distinct first term, the segments that may have it. In a load, most facts begin with a term that no segment has.
    pub fn holders(&self, snapshot: &Snapshot) -> Result<Vec<Holders>, StorageError> {
        snapshot.holders(self.by_first_term().map(|writes| self.first_term(&writes[0])))
    }

    /// The writes of each fact, with the position of its first term in [`Writes::holders`].
    pub fn by_fact(&self) -> impl Iterator<Item = (usize, &[Write])> {
        self.by_first_term()
            .enumerate()
            .flat_map(|(term, writes)| writes.chunk_by(|a, b| a.fact == b.fact).map(move |writes| (term, writes)))
    }

    fn by_first_term(&self) -> impl Iterator<Item = &[Write]> {
        self.sorted.chunk_by(|a, b| self.first_term(a) == self.first_term(b))
    }

    fn first_term(&self, write: &Write) -> TermId {
        self.order.arrange(&write.fact)[0]
    }
}
