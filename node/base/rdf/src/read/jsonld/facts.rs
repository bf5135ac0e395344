//! Converts expanded nodes to facts (section 8.1). A term that RDF does not allow is reported, and
//! only its own facts are left out.

use super::expand::{Item, Name, Node, Property};
use super::work::{Fault, Work, invalid};
use crate::prefixes::RDF;
use crate::read::budget::FACT_BYTES;
use crate::read::labels::written_blank;
use crate::read::{Quad, fact_too_large};
use beam_wire::Term;
use beam_wire::command::Builder;
use beam_wire::env::Size;

pub(super) enum Graph {
    Default,
    Named(Term),
    /// The name is invalid, or is to be ignored.
    Skipped,
}

/// A term, or none if it is invalid or is to be ignored.
type Checked = Option<Term>;

#[derive(Default)]
pub(super) struct Facts {
    quads: Vec<Quad>,
    bytes: usize,
    /// The number of blank nodes without a label.
    unnamed: u64,
    /// The offset of the last name, for an error about a whole fact.
    at: u32,
}

impl Facts {
    /// The memory of the facts that were not taken yet.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn take(&mut self) -> Vec<Quad> {
        self.bytes = 0;
        std::mem::take(&mut self.quads)
    }

    /// Adds the nodes of a graph. Its other items state nothing.
    pub fn add(&mut self, work: &mut Work, items: Vec<Item>, graph: &Graph) -> Result<(), Fault> {
        for item in items {
            let Item::Node(mut node) = item else { continue };
            if !node.types.is_empty()
                || !node.properties.is_empty()
                || node.graph.is_some()
                || !node.included.is_empty()
            {
                self.node(work, &mut node, graph)?;
            }
        }
        Ok(())
    }

    /// Adds the root of a document, and returns the graph that it names.
    pub fn graph_of(&mut self, work: &mut Work, root: &mut Node) -> Result<Graph, Fault> {
        Ok(self.node(work, root, &Graph::Default)?.map_or(Graph::Skipped, Graph::Named))
    }

    /// Adds the facts of a node, and returns its term.
    fn node(&mut self, work: &mut Work, node: &mut Node, graph: &Graph) -> Result<Checked, Fault> {
        let Node { id, types, properties, graph: content, included } = std::mem::take(node);
        let subject = match id {
            Some(id) => self.name(work, &id)?,
            None => Some(self.unnamed()),
        };
        for class in types {
            let class = self.name(work, &class)?;
            self.state(work, [subject.clone(), rdf("type"), class], graph)?;
        }
        for property in properties.into_iter().filter(|property| !property.values.is_empty()) {
            self.property(work, &subject, property, graph)?;
        }

        self.add(work, included, graph)?;
        if let Some(items) = content {
            work.take(subject.as_ref().map_or(0, Builder::bytes_of_term))?;
            self.add(work, items, &subject.clone().map_or(Graph::Skipped, Graph::Named))?;
        }
        Ok(subject)
    }

    fn property(
        &mut self,
        work: &mut Work,
        subject: &Checked,
        property: Property,
        graph: &Graph,
    ) -> Result<(), Fault> {
        let Property { name, is_reverse, values } = property;
        let predicate = name
            .text
            .map_or(Ok(None), |iri| self.check(work, Term::Iri(iri.to_string()), name.at))?;
        for value in values {
            let object = self.object(work, value, graph)?;
            let (from, to) =
                if is_reverse { (object, subject.clone()) } else { (subject.clone(), object) };
            self.state(work, [from, predicate.clone(), to], graph)?;
        }
        Ok(())
    }

    fn object(&mut self, work: &mut Work, item: Item, graph: &Graph) -> Result<Checked, Fault> {
        let members = match item {
            Item::Node(mut node) => return self.node(work, &mut node, graph),
            Item::Literal(literal, at) => return self.check(work, literal, at),
            Item::List(members) => members,
        };
        let mut rest = rdf("nil");
        for member in members.into_iter().rev() {
            let (cell, first) = (Some(self.unnamed()), self.object(work, member, graph)?);
            self.state(work, [cell.clone(), rdf("first"), first], graph)?;
            self.state(work, [cell.clone(), rdf("rest"), rest], graph)?;
            rest = cell;
        }
        Ok(rest)
    }

    fn name(&mut self, work: &mut Work, name: &Name) -> Result<Checked, Fault> {
        let Some(text) = &name.text else { return Ok(None) };
        let term =
            text.strip_prefix("_:").map_or_else(|| Term::Iri(text.to_string()), written_blank);
        self.check(work, term, name.at)
    }

    fn check(&mut self, work: &mut Work, mut term: Term, at: u32) -> Result<Checked, Fault> {
        self.at = at;
        let mut repairs = Vec::new();
        let admitted = work.budget.odd_terms.admit(&mut term, &mut repairs);
        repairs.into_iter().for_each(|message| work.repaired(at, message));
        work.tolerate(admitted.map(|()| term).or_else(|message| invalid(at, message)))
    }

    /// The `j` keeps these nodes apart from those that release 0.2.0 has numbered in another order
    /// for the same file.
    fn unnamed(&mut self) -> Term {
        self.unnamed += 1;
        Term::Blank(format!("-j{}", self.unnamed))
    }

    fn state(&mut self, work: &mut Work, fact: [Checked; 3], graph: &Graph) -> Result<(), Fault> {
        let bytes = fact.iter().flatten().map(Builder::bytes_of_term).sum();
        work.budget.spend(bytes)?;
        let quad = match (fact, graph) {
            ([Some(s), Some(p), Some(o)], Graph::Default) => Quad { fact: [s, p, o], graph: None },
            ([Some(s), Some(p), Some(o)], Graph::Named(name)) => {
                Quad { fact: [s, p, o], graph: Some(name.clone()) }
            }
            _ => return Ok(()),
        };

        let bytes = Builder::bytes_of(&quad.fact, quad.graph.as_ref());
        if work.budget.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            let message = fact_too_large(&quad, bytes, &work.budget.sizes);
            return work.tolerate::<()>(invalid(self.at, message)).map(drop);
        }
        work.take(FACT_BYTES + bytes)?;
        self.bytes += FACT_BYTES + bytes;
        self.quads.push(quad);
        Ok(())
    }
}

fn rdf(local: &str) -> Checked {
    Some(Term::Iri([RDF, local].concat()))
}
