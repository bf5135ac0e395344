//! A database that is a list of facts, and evaluates the algebra as SPARQL 1.1 defines it:
//! bottom-up, in nested loops.
//!
//! It shares the parser and the operations on values with Beam, but no rewrite, plan or operator.

mod expressions;
mod paths;
mod patterns;
mod updates;

use crate::testing::canonical::Table;
use beam_sparql::algebra::{Dataset, Form, Name, Pattern, TermPattern, TriplePattern};
use beam_wire::settings::{DEFAULT_GRAPH, UNION_GRAPH};
use oxrdf::{BlankNode, GraphName, Quad, Term, Triple};
use patterns::{Graph, Row, Scope};
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// The prologue of all requests.
pub const PREFIX: &str = "PREFIX : <x:>";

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

#[derive(Clone, Default)]
pub struct Model {
    pub quads: Vec<Quad>,
    /// Whether the default graph of a pattern is the union of all graphs.
    pub is_union: bool,
    /// The model never gives up with [`Failure::TooLarge`].
    pub is_patient: bool,
}

impl Model {
    pub fn query(&self, text: &str) -> Result<Table> {
        let query =
            beam_sparql::parse_query(&format!("{PREFIX} {text}"), &Default::default()).expect(text);
        let rows = self.solutions(&query.pattern, query.dataset.as_ref())?;

        Ok(match &query.form {
            Form::Ask => rows.iter().take(1).map(|_| Vec::new()).collect(),
            Form::Select => {
                let columns = query.pattern.projected();
                rows.iter()
                    .map(|row| columns.iter().map(|name| row.get(name.as_str()).cloned()).collect())
                    .collect()
            }
            Form::Construct(template) => {
                let triples =
                    rows.iter().flat_map(|row| instantiate(template, row, &mut Blanks::new()));
                distinct(triples).into_iter().map(|triple| terms(triple).map(Some).into()).collect()
            }
            Form::Describe(resources, _) => {
                let named = resources.iter().cloned().map(Term::from);
                let found = rows.iter().flat_map(|row| row.values().cloned());
                describe(&self.default_graph(query.dataset.as_ref()), distinct(named.chain(found)))
            }
            Form::ConstructQuads(_) => return Err(Failure::Undetermined),
        })
    }

    /// All facts, with their graph in the last column.
    pub fn facts(&self) -> Table {
        let row = |quad: &Quad| {
            terms(quad.clone().into()).map(Some).into_iter().chain([name_of(quad)]).collect()
        };
        self.quads.iter().map(row).collect()
    }

    fn solutions<'q>(
        &self,
        pattern: &'q Pattern,
        dataset: Option<&Dataset>,
    ) -> Result<Vec<Row<'q>>> {
        let default = self.default_graph(dataset);
        let names = match dataset.and_then(|dataset| dataset.named.clone()) {
            Some(names) => distinct(names.into_iter().map(Term::from)),
            None => distinct(self.quads.iter().filter_map(name_of)),
        };
        let graph =
            |name: Term| (name.clone(), self.merge(|quad| name_of(quad).as_ref() == Some(&name)));
        let named = Vec::from_iter(names.into_iter().map(graph));

        let union = distinct(named.iter().flat_map(|(_, graph)| graph.clone()));
        let stored = if dataset.is_some() {
            default.clone()
        } else {
            self.merge(|quad| name_of(quad).is_none())
        };
        let reserved = [(UNION_GRAPH, union), (DEFAULT_GRAPH, stored)];

        let steps = Cell::new(0);
        let budget = (!self.is_patient).then_some(&steps);
        Scope {
            graph: &default,
            named: &named,
            reserved: &reserved,
            constants: &Row::new(),
            budget,
        }
        .evaluate(pattern)
    }

    fn default_graph(&self, dataset: Option<&Dataset>) -> Graph {
        let Some(dataset) = dataset else {
            return self.merge(|quad| self.is_union || quad.graph_name.is_default_graph());
        };
        let is_listed = |name: &str| dataset.default.iter().any(|graph| graph.as_str() == name);
        self.merge(|quad| match &quad.graph_name {
            GraphName::DefaultGraph => is_listed(DEFAULT_GRAPH),
            GraphName::NamedNode(graph) => is_listed(graph.as_str()) || is_listed(UNION_GRAPH),
            GraphName::BlankNode(_) => is_listed(UNION_GRAPH),
        })
    }

    fn merge(&self, is_wanted: impl Fn(&Quad) -> bool) -> Graph {
        distinct(
            self.quads.iter().filter(|quad| is_wanted(quad)).map(|quad| terms(quad.clone().into())),
        )
    }
}

/// The facts of some resources, and of the blank nodes that these lead to.
fn describe(graph: &Graph, mut resources: Vec<Term>) -> Table {
    let mut facts = Table::new();
    let mut described = 0;
    while let Some(resource) = resources.get(described).cloned() {
        for triple in graph.iter().filter(|[subject, ..]| *subject == resource) {
            if triple[2].is_blank_node() && !resources.contains(&triple[2]) {
                resources.push(triple[2].clone());
            }
            facts.push(triple.clone().map(Some).into());
        }
        described += 1;
    }
    facts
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
        Triple::from_terms(
            term(&pattern.subject)?,
            value_of(&pattern.predicate, row)?,
            term(&pattern.object)?,
        )
        .ok()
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
