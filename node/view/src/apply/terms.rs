//! Adds the terms of a batch's new facts to it, and those that facts of other partitions need.

use super::writes::Transactions;
use crate::verdicts::WrittenFacts;
use beam_store::{Batch, HeldRanges, Snapshot, StorageError};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{DatabaseId, Space, TermId, codec};
use bytes::BytesMut;

/// Ids in the cache of pinned terms.
const PINNED_MAX: usize = 4096;

/// Writes terms.
pub(super) struct TermWriter {
    held: HeldRanges,
    /// Terms that are known to be pinned in a database: most entries use the same predicates as the previous ones. Each has one place, by its point.
    pinned: Vec<(DatabaseId, TermId)>,
}

impl TermWriter {
    pub fn new(held: HeldRanges) -> TermWriter {
        TermWriter { held, pinned: vec![(DatabaseId::DEFAULT, TermId::DEFAULT_GRAPH); PINNED_MAX] }
    }

    /// Adds the terms that the view holds. The batch has the facts of the transactions already. Returns false if a transaction
    /// names a term by an id that the snapshot lacks.
    pub fn write(
        &mut self,
        batch: &mut Batch<'_>,
        snapshot: &Snapshot,
        transactions: &Transactions,
    ) -> Result<bool, StorageError> {
        let (mut encoded, mut has_all) = (BytesMut::new(), true);
        let database = snapshot.database();
        for (_, transaction) in transactions {
            let pins = self.pins_of(transaction);
            for (position, (id, point)) in transaction.ids.iter().zip(&transaction.points).enumerate() {
                if id.is_inline() || !self.held.contains(Space::Term, *point) {
                    // With its own copy, a view evaluates expressions on the literal. No reader depends on such a copy.
                    if id.is_literal()
                        && !id.is_inline()
                        && batch.lacks_term(id)
                        && let Some(term) = transaction.terms.get(position)
                    {
                        batch.put_term(id, &codec::encode(term));
                    }
                    continue;
                }
                let cached = &mut self.pinned[(point.0 ^ database.0) as usize % PINNED_MAX];
                let pins = pins.get(position) == Some(&true) && *cached != (database, *id);
                if pins {
                    batch.pin(id);
                }
                if batch.lacks_term(id) {
                    encoded.clear();
                    match transaction.terms.get(position) {
                        Some(term) => codec::append(term, &mut encoded),
                        // The transaction has read it. If its writer was wrong about that, the id stays without a term.
                        None => match snapshot.term(id)? {
                            Some(text) => encoded.extend_from_slice(&text),
                            None => {
                                has_all = false;
                                continue;
                            }
                        },
                    }
                    batch.put_term(id, &encoded);
                }
                if pins {
                    *cached = (database, *id);
                }
            }
        }
        Ok(has_all)
    }

    /// For each term of a transaction, whether the view must pin it. Empty if the view never pins.
    fn pins_of(&self, transaction: &WrittenFacts) -> Vec<bool> {
        if self.held.has_all_facts() {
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
                pins[term as usize] |= self.held.must_pin(transaction.points[term as usize], is_predicate_or_graph);
            }
        }
        pins
    }
}
