//! What a row must satisfy beyond its syntax, and what happens to a row that does not.
//!
//! An `A` row has the rules of a load. A `D` row may name whatever the SDK can store.

use crate::read::{OddTerms, ReadError};
use beam_wire::Term;
use beam_wire::message::api::FactChange;
use beam_wire::settings::UNION_GRAPH;
use std::io;
use std::sync::Arc;

/// Returns a message if a graph can have no facts.
pub type GraphCheck = fn(&str) -> Result<(), String>;

/// Reports a row that is skipped.
pub type Skip = Arc<dyn Fn(&ReadError) -> io::Result<()> + Send + Sync>;

/// How a reader treats invalid rows. By default, the first one is an error.
#[derive(Clone, Default)]
pub struct Checks {
    /// Is asked for the graph of each `A` row.
    pub graph: Option<GraphCheck>,
    /// If set, an invalid `A` or `D` row is skipped, unless its end cannot be found.
    pub skip: Option<Skip>,
    /// For the terms of `A` rows.
    pub odd_terms: OddTerms,
}

impl Checks {
    pub(super) fn check(&self, FactChange { inserted, fact, graph }: &FactChange) -> Result<(), String> {
        let terms = || fact.iter().chain(graph);
        let places = fact[0].can_be_subject().and(fact[1].can_be_predicate());
        let places = places.and(graph.iter().try_for_each(Term::can_be_graph));
        places.and_then(|()| terms().try_for_each(Term::check)).map_err(|error| error.to_string())?;
        if !inserted {
            return Ok(());
        }

        terms().try_for_each(|term| self.odd_terms.check(term))?;
        match (graph, self.graph) {
            (Some(Term::Iri(iri)), _) if iri == UNION_GRAPH => {
                Err(format!("<{iri}> can only be read: name one of the graphs in it"))
            }
            (Some(Term::Iri(iri)), Some(check)) => check(iri),
            _ => Ok(()),
        }
    }
}
