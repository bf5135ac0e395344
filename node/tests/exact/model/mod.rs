//! A database that is a list of facts, and evaluates the algebra as SPARQL 1.1 defines it: bottom-up, in nested loops.
//!
//! It shares the parser and the operations on values with Beam, but no rewrite, plan or operator.

mod expressions;
mod paths;
mod patterns;
mod updates;

use crate::PREFIX;
use crate::canonical::Table;
use beam_sparql::algebra::{Dataset, Form, Name, Pattern, TermPattern, TriplePattern};
use oxrdf::{BlankNode, GraphName, Quad, Term, Triple};
use patterns::{Graph, Row, Scope};
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// Why the model has no result.
#[derive(Debug, PartialEq)]
pub enum Failure {
    /// The standard allows several results.
    Undetermined,
    /// Nested loops would take too long.
    TooLarge,
    /// The request must fail.
    Refused,
}

type Result<T> = std::result::Result<T, Failure>;

#[derive(Clone)]
pub struct Model {
    pub quads: Vec<Quad>,
    /// Whether the default graph of a pattern is the union of all graphs.
    pub is_union: bool,
}

impl Model {
    pub fn query(&self, text: &str) -> Result<Table> {
        let query = beam_sparql::parse_query(&format!("{PREFIX} {text}"), &Default::default()).expect(text);
        let rows = self.solutions(&query.pattern, query.dataset.as_ref())?;

        Ok(match &query.form {
            Form::Ask => rows.iter().take(1).map(|_| Vec::new()).collect(),
            Form::Select => {
                let columns = query.pattern.projected();
                rows.iter().map(|row| columns.iter().map(|name| row.get(name.as_str()).cloned()).collect()).collect()
            }
            Form::Construct(template) => {
                let triples = rows.iter().flat_map(|row| instantiate(template, row, &mut Blanks::new()));
                distinct(triples).into_iter().map(|triple| terms(triple).map(Some).into()).collect()
            }
            Form::Describe(..) | Form::ConstructQuads(_) => return Err(Failure::Undetermined),
        })
    }

    /// All facts, with their graph in the last column.
    pub fn facts(&self) -> Table {
        let row = |quad: &Quad| terms(quad.clone().into()).map(Some).into_iter().chain([name_of(quad)]).collect();
        self.quads.iter().map(row).collect()
    }

    fn solutions<'q>(&self, pattern: &'q Pattern, dataset: Option<&Dataset>) -> Result<Vec<Row<'q>>> {
        let default = self.merge(|quad| match (dataset, &quad.graph_name) {
            (None, graph) => self.is_union || graph.is_default_graph(),
            (Some(dataset), GraphName::NamedNode(graph)) => dataset.default.contains(graph),
            (Some(_), _) => false,
        });
        let names = match dataset.and_then(|dataset| dataset.named.clone()) {
            Some(names) => distinct(names.into_iter().map(Term::from)),
            None => distinct(self.quads.iter().filter_map(name_of)),
        };
        let graph = |name: Term| (name.clone(), self.merge(|quad| name_of(quad).as_ref() == Some(&name)));
        let named = Vec::from_iter(names.into_iter().map(graph));

        Scope { graph: &default, named: &named, constants: &Row::new(), steps: &Cell::new(0) }.evaluate(pattern)
    }

    fn merge(&self, is_wanted: impl Fn(&Quad) -> bool) -> Graph {
        distinct(self.quads.iter().filter(|quad| is_wanted(quad)).map(|quad| terms(quad.clone().into())))
    }
}

/// The new node for each blank node of a template.
type Blanks = HashMap<BlankNode, BlankNode>;

/// The triples of a template for one row, without those that RDF does not allow.
fn instantiate(template: &[TriplePattern], row: &Row<'_>, blanks: &mut Blanks) -> Vec<Triple> {
    let mut term = |term: &TermPattern| match term {
        TermPattern::Variable(variable) => row.get(variable.as_str()).cloned(),
        TermPattern::Blank(node) => Some(blanks.entry(node.clone()).or_default().clone().into()),
        constant => constant.ground(),
    };
    let triple = |pattern: &TriplePattern| {
        Triple::from_terms(term(&pattern.subject)?, value_of(&pattern.predicate, row)?, term(&pattern.object)?).ok()
    };
    template.iter().filter_map(triple).collect()
}

fn value_of(name: &Name, row: &Row<'_>) -> Option<Term> {
    match name {
        Name::Iri(iri) => Some(iri.clone().into()),
        Name::Variable(variable) => row.get(variable.as_str()).cloned(),
    }
}

fn terms(triple: Triple) -> [Term; 3] {
    [triple.subject.into(), triple.predicate.into(), triple.object]
}

/// The name of a fact's graph; none for the default graph.
fn name_of(quad: &Quad) -> Option<Term> {
    match quad.graph_name.clone() {
        GraphName::NamedNode(iri) => Some(iri.into()),
        GraphName::BlankNode(node) => Some(node.into()),
        GraphName::DefaultGraph => None,
    }
}

/// Each item once, in the order of its first occurrence.
pub fn distinct<T: Clone + Eq + Hash>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.into_iter().filter(|item| seen.insert(item.clone())).collect()
}
