//! Which graphs an update may empty, judged by its algebra alone, so that a tool can ask before it
//! runs the update.

use super::Update;
use super::all_graphs::is_in_all_graphs;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Graphs, Modify, Name, Operation, Pattern, TermPattern, TriplePattern,
};
use oxrdf::Variable;
use std::collections::{BTreeSet, HashSet};

/// Graphs of which an update may delete every fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Emptied {
    /// The default graph.
    Default,
    /// Every named graph.
    Named,
    /// The named graphs that a variable stands for.
    Matched,
    /// The graph with this IRI.
    Graph(String),
}

impl Update {
    /// The graphs that the update may empty: those of CLEAR and DROP, the target of COPY, both
    /// graphs of MOVE, and those from which it deletes `?s ?p ?o` without any condition on these
    /// variables.
    pub fn emptied(&self) -> BTreeSet<Emptied> {
        self.operations.iter().flat_map(emptied_by).collect()
    }
}

/// COPY and MOVE have been rewritten to CLEAR and INSERT.
fn emptied_by(operation: &Operation) -> Vec<Emptied> {
    match operation {
        Operation::Clear(Graphs::One(graph)) => vec![Emptied::Graph(graph.as_str().to_owned())],
        Operation::Clear(Graphs::Default) => vec![Emptied::Default],
        Operation::Clear(Graphs::Named) => vec![Emptied::Named],
        Operation::Clear(Graphs::All) => vec![Emptied::Default, Emptied::Named],
        Operation::Modify(modify) => deleted_whole(modify),
        _ => Vec::new(),
    }
}

fn deleted_whole(modify: &Modify) -> Vec<Emptied> {
    let mut matches = Matches::default();
    matches.add(&modify.pattern);
    let whole = modify
        .delete
        .iter()
        .filter(|quads| quads.triples.iter().any(|triple| matches.is_any_fact(triple)));
    let graphs = whole.flat_map(|quads| match &quads.graph {
        _ if is_in_all_graphs(quads) => vec![Emptied::Default, Emptied::Named],
        None => vec![Emptied::Default],
        Some(Name::Iri(graph)) => vec![Emptied::Graph(graph.as_str().to_owned())],
        Some(Name::Variable(_)) => vec![Emptied::Matched],
    });
    graphs.collect()
}

/// What a WHERE says of its variables.
#[derive(Default)]
struct Matches<'a> {
    /// The triple patterns that match every fact.
    open: HashSet<[&'a Variable; 3]>,
    /// The variables on which there is a condition.
    restricted: HashSet<&'a Variable>,
}

impl<'a> Matches<'a> {
    fn is_any_fact(&self, triple: &'a TriplePattern) -> bool {
        let is_free = |variables: &[&Variable; 3]| {
            variables.iter().all(|variable| !self.restricted.contains(variable))
        };
        three_variables(triple)
            .is_some_and(|variables| self.open.contains(&variables) && is_free(&variables))
    }

    fn add(&mut self, pattern: &'a Pattern) {
        match pattern {
            Pattern::Triples(triples) => triples.iter().for_each(|triple| self.add_triple(triple)),
            Pattern::Sequence(elements) => {
                elements.iter().for_each(|element| self.add_element(element))
            }
            Pattern::Union(branches) => branches.iter().for_each(|branch| self.add_branch(branch)),
            Pattern::Filter(inner, conditions) => {
                self.add(inner);
                for condition in conditions {
                    condition.variables(&mut |variable| self.restrict(variable));
                }
            }
            Pattern::Path(_) | Pattern::Values(_) | Pattern::Slice(_, _, Some(_)) => {
                pattern.variables(&mut |variable| self.restrict(variable));
            }
            _ => pattern.children(&mut |child| {
                if let Child::Pattern(inner) = child {
                    self.add(inner);
                }
            }),
        }
    }

    fn add_triple(&mut self, triple: &'a TriplePattern) {
        match three_variables(triple) {
            Some(variables) => self.open.extend([variables]),
            None => triple.variables(&mut |variable| self.restrict(variable)),
        }
    }

    fn add_element(&mut self, element: &'a Element) {
        match element {
            Element::Join(pattern) => self.add(pattern),
            Element::Optional(pattern, _) => self.add_branch(pattern),
            Element::Lateral(pattern) | Element::Minus(pattern) => {
                pattern.variables(&mut |variable| self.restrict(variable))
            }
            Element::Bind(variable, _) => self.restrict(variable),
        }
    }

    /// The conditions within a branch of UNION, or within OPTIONAL, do not hold outside of it.
    fn add_branch(&mut self, pattern: &'a Pattern) {
        let mut branch = Matches::default();
        branch.add(pattern);
        let Matches { open, restricted } = branch;
        self.open.extend(
            open.into_iter()
                .filter(|variables| variables.iter().all(|one| !restricted.contains(one))),
        );
    }

    fn restrict(&mut self, variable: &'a Variable) {
        self.restricted.insert(variable);
    }
}

/// Returns the subject, predicate and object of a triple pattern, if they are three different
/// variables.
fn three_variables(triple: &TriplePattern) -> Option<[&Variable; 3]> {
    match (&triple.subject, &triple.predicate, &triple.object) {
        (TermPattern::Variable(s), Name::Variable(p), TermPattern::Variable(o))
            if s != p && p != o && s != o =>
        {
            Some([s, p, o])
        }
        _ => None,
    }
}
