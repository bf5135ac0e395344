//! Updates, one operation after the other (SPARQL 1.1 Update, section 3).

use super::patterns::Row;
use super::{Blanks, Failure, Model, PREFIX, Result, distinct, instantiate, value_of};
use beam_sparql::algebra::{Graphs, Operation, Quads, Transfer};
use oxrdf::{GraphName, NamedOrBlankNode, Quad};
use std::collections::HashSet;

/// Later requests would take too long with more facts.
const FACTS_MAX: usize = 900;

/// What an update has asked for, so far.
#[derive(Default)]
struct Wishes {
    /// The facts of the default graph that it has deleted without naming a graph.
    gone: HashSet<Quad>,
    inserted: HashSet<Quad>,
    has_transfers: bool,
}

impl Model {
    /// The database after an update.
    pub fn updated(&self, text: &str) -> Result<Model> {
        let update = beam_sparql::parse_update(&format!("{PREFIX} {text}"), &Default::default())
            .expect(text);
        let mut model = self.clone();
        let mut wishes = Wishes::default();
        let mut operations = update.operations.iter();
        while let Some(operation) = operations.next() {
            if let Operation::Require { graphs, skips } = operation
                && !model.has_facts(graphs)
            {
                skips.ok_or(Failure::Refused)?;
                operations.next();
            }
            model.apply(operation, &mut wishes)?;
            if model.quads.len() > FACTS_MAX {
                return Err(Failure::TooLarge);
            }
        }
        if model.is_union && model.keeps_deleted_triple(&wishes) {
            return Err(if wishes.has_transfers {
                Failure::Undetermined
            } else {
                Failure::Refused
            });
        }
        Ok(model)
    }

    /// Whether a named graph still has a triple that should be gone, and was not inserted again.
    fn keeps_deleted_triple(&self, wishes: &Wishes) -> bool {
        let is_inserted = |quad: &Quad| wishes.inserted.contains(quad) && self.quads.contains(quad);
        self.quads.iter().filter(|quad| !quad.graph_name.is_default_graph()).any(|quad| {
            let twin = Quad { graph_name: GraphName::DefaultGraph, ..quad.clone() };
            wishes.gone.contains(&twin) && !is_inserted(quad) && !is_inserted(&twin)
        })
    }

    fn modify(
        &mut self,
        delete: &[Quads],
        insert: &[Quads],
        rows: &[Row<'_>],
        wishes: &mut Wishes,
    ) {
        let facts = |template| Vec::from_iter(rows.iter().flat_map(|row| quads(template, row)));
        for part in delete.chunks(1).filter(|part| part[0].graph.is_none()) {
            wishes.gone.extend(facts(part));
        }
        self.delete(facts(delete));
        let inserted = facts(insert);
        wishes.inserted.extend(inserted.iter().cloned());
        self.insert(inserted);
    }

    pub fn insert(&mut self, quads: Vec<Quad>) {
        self.quads = distinct(self.quads.drain(..).chain(quads));
    }

    pub fn clear(&mut self, graph: &GraphName) {
        self.quads.retain(|quad| quad.graph_name != *graph);
    }

    fn has_facts(&self, graphs: &Graphs) -> bool {
        let graph = match graphs {
            Graphs::One(name) => name.clone().into(),
            _ => GraphName::DefaultGraph,
        };
        self.quads.iter().any(|quad| quad.graph_name == graph)
    }

    fn delete(&mut self, quads: Vec<Quad>) {
        let deleted: HashSet<Quad> = quads.into_iter().collect();
        self.quads.retain(|quad| !deleted.contains(quad));
    }

    fn apply(&mut self, operation: &Operation, wishes: &mut Wishes) -> Result<()> {
        match operation {
            Operation::Require { .. } => {}
            Operation::InsertData(data) => self.modify(&[], data, &[Row::new()], wishes),
            Operation::DeleteData(data) => self.modify(data, &[], &[Row::new()], wishes),
            Operation::Modify(modify) => {
                let rows = self.solutions(&modify.pattern, modify.using.as_ref())?;
                self.modify(&modify.delete, &modify.insert, &rows, wishes);
            }
            Operation::Clear(Graphs::One(graph)) => self.clear(&graph.clone().into()),
            Operation::Clear(Graphs::Default) => self.clear(&GraphName::DefaultGraph),
            Operation::Clear(Graphs::Named) => {
                self.quads.retain(|quad| quad.graph_name.is_default_graph())
            }
            Operation::Clear(Graphs::All) => self.quads.clear(),
            Operation::Create { silent, graph } => {
                let graph = GraphName::from(graph.clone());
                if !silent && self.quads.iter().any(|quad| quad.graph_name == graph) {
                    return Err(Failure::Refused);
                }
            }
            Operation::Transfer { from, to, .. } if from == to => {}
            Operation::Transfer { kind, from, to } => {
                wishes.has_transfers = true;
                let [from, to] = [from, to]
                    .map(|name| name.clone().map_or(GraphName::DefaultGraph, GraphName::from));
                if *kind != Transfer::Add {
                    self.clear(&to);
                }
                let source = self.quads.iter().filter(|quad| quad.graph_name == from);
                self.insert(
                    source.map(|quad| Quad { graph_name: to.clone(), ..quad.clone() }).collect(),
                );
                if *kind == Transfer::Move {
                    self.clear(&from);
                }
            }
            Operation::Load { .. } => return Err(Failure::Undetermined),
        }
        Ok(())
    }
}

/// The facts of a template for one row.
fn quads(template: &[Quads], row: &Row<'_>) -> Vec<Quad> {
    let mut blanks = Blanks::new();
    let mut quads = Vec::new();
    for Quads { graph, triples } in template {
        let graph = match graph {
            Some(name) => value_of(name, row)
                .and_then(|term| Some(NamedOrBlankNode::try_from(term).ok()?.into())),
            None => Some(GraphName::DefaultGraph),
        };
        if let Some(graph) = graph {
            quads.extend(
                instantiate(triples, row, &mut blanks)
                    .into_iter()
                    .map(|triple| triple.in_graph(graph.clone())),
            );
        }
    }
    quads
}
