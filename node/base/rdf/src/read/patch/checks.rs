//! What a row must satisfy beyond its syntax, what happens to a row that does not, and the changes
//! that a row stands for.
//!
//! An `A` row has the rules of a load. A `D` row may name whatever the SDK can store.

use crate::read::{OddTerms, ReadError, Repairs, check_term};
use crate::star;
use crate::tdb2::Literals;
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
    /// For the terms of `A` rows. Repairs apply to `D` rows, too, so that these find what an `A`
    /// row has added.
    pub odd_terms: OddTerms,
    /// The form of the literals of both kinds of rows.
    pub literals: Literals,
    /// Is told of the terms that were repaired.
    pub repairs: Repairs,
}

impl Checks {
    /// The changes that a row stands for, with its quoted triples converted. `repairs` gets a
    /// message for each repaired term.
    pub(super) fn changes(
        &self,
        mut row: FactChange,
        repairs: &mut Vec<String>,
    ) -> Result<Vec<FactChange>, String> {
        let FactChange { inserted, fact, graph } = &mut row;
        let places = fact[0].can_be_subject().and(fact[1].can_be_predicate());
        places
            .and(graph.iter().try_for_each(Term::can_be_graph))
            .map_err(|error| error.to_string())?;

        let is_checked = *inserted || self.odd_terms == OddTerms::Repair;
        let mut admit = |term: &mut Term| match is_checked {
            true => self.odd_terms.admit(term, repairs),
            false => check_term(term).map_err(|error| error.to_string()),
        };
        fact.iter_mut().chain(graph.iter_mut()).try_for_each(&mut admit)?;
        self.literals.apply(&mut fact[2]);
        let mut links = Vec::new();
        let mut prepare = |term: &mut Term| admit(term).map(|()| star::keep_labels(term));
        let [subject, _, object] = fact;
        [subject, object]
            .into_iter()
            .try_for_each(|term| star::convert(term, &mut prepare, &mut links))?;

        let mut changes = Vec::new();
        if row.inserted {
            self.check_graph(row.graph.as_ref())?;
            links.retain(|link| *link != row.fact);
            changes.extend(links.into_iter().map(|fact| FactChange {
                inserted: true,
                fact,
                graph: row.graph.clone(),
            }));
        } else {
            changes.extend(with_triple_term(&row));
        }
        changes.push(row);
        Ok(changes)
    }

    fn check_graph(&self, graph: Option<&Term>) -> Result<(), String> {
        match (graph, self.graph) {
            (Some(Term::Iri(iri)), _) if iri == UNION_GRAPH => {
                Err(format!("<{iri}> can only be read: name one of the graphs in it"))
            }
            (Some(Term::Iri(iri)), Some(check)) => check(iri),
            _ => Ok(()),
        }
    }
}

/// The same delete for the triple term that release 0.2.0 has stored for a quoted object.
fn with_triple_term(delete: &FactChange) -> Option<FactChange> {
    let [subject, predicate, object] = &delete.fact;
    let object = Term::Triple(Box::new(star::quoted(object)?));
    object.check().ok()?;
    Some(FactChange { fact: [subject.clone(), predicate.clone(), object], ..delete.clone() })
}
