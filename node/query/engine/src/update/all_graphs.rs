//! Deletes that name no graph, and reach all graphs as in RDF4J.
//!
//! The parser gives such triples a graph that no text can name. Each fact that they make is then
//! looked up in all graphs that the caller may read, and the look-up is in the read set. An
//! operation that deletes the very facts that it has matched in the union needs no look-ups: its
//! [map](super::FactMap) deletes each fact from the graph in which it was found.

use super::Plan;
use crate::Result;
use crate::data::overlay::Planned;
use crate::data::source::BATCH_MAX;
use beam_wire::TermId;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::settings::RESERVED;
use std::collections::BTreeSet;

/// The graph of the facts that such triples make. A template that names the union is refused, so no
/// other fact has it.
pub(super) fn id() -> TermId {
    RESERVED.union
}

impl Plan<'_> {
    /// Replaces each fact that is meant for all graphs by those that the graphs have.
    pub(super) async fn find_in_all_graphs(&mut self, mut facts: Vec<Fact>) -> Result<Vec<Fact>> {
        let wanted = Vec::from_iter(facts.extract_if(.., |fact| fact.graph == id()));
        for batch in wanted.chunks(BATCH_MAX) {
            let patterns =
                BTreeSet::from_iter(batch.iter().map(|fact| in_graphs(fact, GraphPattern::Any)));
            facts.extend(self.find(patterns.into_iter().collect()).await?);
            if facts.len() > self.limits.facts_max {
                return Err(Planned::too_many(self.limits.facts_max));
            }
        }
        Ok(facts)
    }
}

/// The pattern of a fact's triple in some graphs.
pub(super) fn in_graphs(fact: &Fact, graph: GraphPattern) -> Pattern {
    Pattern {
        subject: Some(fact.subject),
        predicate: Some(fact.predicate),
        object: Some(fact.object),
        graph,
    }
}
