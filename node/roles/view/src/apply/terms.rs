//! Adds the terms of a batch's new facts to it, and those that facts of other partitions need.

use super::shards::transactions_per_task;
use super::writes::Transactions;
use crate::verdicts::WrittenFacts;
use beam_segments::Gap;
use beam_store::{Batch, Snapshot, StorageError, Store};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{DatabaseId, Space, TermId, codec};
use bytes::BytesMut;
use std::ops::Range;

/// Ids in the cache of pinned terms.
const PINNED_MAX: usize = 4096;
const NOT_PINNED: (DatabaseId, TermId) = (DatabaseId::DEFAULT, TermId::DEFAULT_GRAPH);

/// Writes terms.
pub(super) struct TermWriter {
    store: Store,
    /// Terms that are known to be pinned in a database: most entries use the same predicates as the
    /// previous ones. Each has one place, by its point.
    pinned: Vec<(DatabaseId, TermId)>,
}

/// Terms that a batch lacks, in the order of their transactions.
#[derive(Default)]
struct Lacking {
    /// Where each is in `encoded`. None if its transaction names it only by its id.
    terms: Vec<(TermId, Gap, Option<Range<usize>>)>,
    encoded: BytesMut,
}

impl TermWriter {
    pub fn new(store: Store) -> TermWriter {
        TermWriter { store, pinned: vec![NOT_PINNED; PINNED_MAX] }
    }

    /// Adds the terms that the view holds. The batch has the facts of the transactions already.
    /// Returns false if a transaction names a term by an id that the snapshot lacks.
    pub fn write(
        &mut self,
        batch: &mut Batch<'_>,
        snapshot: &Snapshot,
        transactions: &Transactions,
    ) -> Result<bool, StorageError> {
        let database = snapshot.database();
        transactions.iter().for_each(|(_, transaction)| self.pin(batch, database, transaction));

        let tasks = transactions.chunks(transactions_per_task(&self.store, transactions));
        let mut has_all = true;
        for Lacking { terms, encoded } in
            self.store.cores().map(tasks, |some| self.lacking(batch, some))
        {
            for (id, gap, bytes) in terms {
                match bytes {
                    Some(bytes) => batch.fill(gap, &encoded[bytes]),
                    None if batch.is_filled(gap) => {}
                    // The transaction has read it. If its writer was wrong about that, the id stays
                    // without a term.
                    None => match snapshot.term(&id)? {
                        Some(text) => batch.fill(gap, &text),
                        None => {
                            has_all = false;
                            *self.pinned_place(database, &id) = NOT_PINNED;
                        }
                    },
                }
            }
        }
        Ok(has_all)
    }

    fn lacking(&self, batch: &Batch<'_>, transactions: &Transactions) -> Lacking {
        let mut lacking = Lacking::default();
        for (_, transaction) in transactions {
            for (position, (id, point)) in
                transaction.ids.iter().zip(&transaction.points).enumerate()
            {
                let term = transaction.terms.get(position);
                // With its own copy, a view evaluates expressions on a literal. No reader depends
                // on such a copy.
                let is_wanted = self.store.held().contains(Space::Term, *point)
                    || id.is_literal() && term.is_some();
                let Some(gap) = (is_wanted && !id.is_inline()).then(|| batch.gap_of(id)).flatten()
                else {
                    continue;
                };
                let start = lacking.encoded.len();
                term.into_iter().for_each(|term| codec::append(term, &mut lacking.encoded));
                lacking.terms.push((*id, gap, term.map(|_| start..lacking.encoded.len())));
            }
        }
        lacking
    }

    fn pin(&mut self, batch: &mut Batch<'_>, database: DatabaseId, transaction: &WrittenFacts) {
        for ((must_pin, id), point) in
            self.pins_of(transaction).into_iter().zip(&transaction.ids).zip(&transaction.points)
        {
            let is_wanted =
                must_pin && !id.is_inline() && self.store.held().contains(Space::Term, *point);
            if is_wanted
                && std::mem::replace(self.pinned_place(database, id), (database, *id))
                    != (database, *id)
            {
                batch.pin(id);
            }
        }
    }

    fn pinned_place(&mut self, database: DatabaseId, id: &TermId) -> &mut (DatabaseId, TermId) {
        &mut self.pinned[(id.point().0 ^ database.0) as usize % PINNED_MAX]
    }

    /// For each term of a transaction, whether the view must pin it. Empty if the view never pins.
    fn pins_of(&self, transaction: &WrittenFacts) -> Vec<bool> {
        let held = self.store.held();
        if held.has_all_facts() {
            return Vec::new();
        }
        let mut pins = vec![false; transaction.ids.len()];
        for fact in &transaction.inserts {
            let placing = [fact.subject, fact.object].map(|term| (term, false));
            let others = fact.graph.into_iter().chain([fact.predicate]).map(|term| (term, true));
            for (term, is_predicate_or_graph) in placing.into_iter().chain(others) {
                if is_planted(Bug::PinForgotten) && is_predicate_or_graph {
                    continue;
                }
                pins[term as usize] |=
                    held.must_pin(transaction.points[term as usize], is_predicate_or_graph);
            }
        }
        pins
    }
}
