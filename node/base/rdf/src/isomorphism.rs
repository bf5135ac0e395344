//! Finds the facts that two sets have in common up to the labels of their blank nodes.
//!
//! The facts that blank nodes connect form a *component*. Two components are equal if their facts
//! are, with the same labels or with the canonical ones that `isomorphism/colouring.rs` computes.
//! Only hashes are kept: about 100 bytes for each fact with a blank node.

mod colouring;

use crate::star;
use beam_wire::{Term, codec};
use colouring::{Colouring, Component, mix};
use foldhash::HashMap;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// The facts that the search among very symmetric components may copy, in all. That takes a few
/// seconds.
const SEARCH_FACTS_MAX: usize = 20_000_000;

/// The facts with blank nodes of one set.
#[derive(Default)]
pub struct BlankFacts {
    /// The numbers of the nodes, by the hashes of their labels.
    numbers: HashMap<u128, u32>,
    labels: Vec<u64>,
    /// The nodes of a component lead to one of them.
    parents: Vec<u32>,
    facts: Vec<Fact>,
    /// By the node that a component leads to.
    is_matched: Vec<bool>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fact {
    /// The hash of all but its blank nodes.
    shape: u64,
    nodes: Box<[u32]>,
}

/// What [`match_up`] has found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Matching {
    /// The components that are equal only with other labels.
    pub relabelled: u64,
    /// Some components were too symmetric to decide, and count as different.
    pub has_given_up: bool,
}

impl BlankFacts {
    /// Notes a fact if it has a blank node, also within a triple term or a quoted triple. Returns
    /// whether it has.
    pub fn add(&mut self, fact: &[Term; 3], graph: Option<&Term>) -> bool {
        if !has_blank_node(fact, graph) {
            return false;
        }
        let mut nodes = Vec::new();
        let shape = fact
            .iter()
            .chain(graph)
            .fold(0, |shape, term| mix(shape, self.shape_of(term, &mut nodes)));
        for node in &nodes[1..] {
            let (first, other) = (self.root(nodes[0]), self.root(*node));
            self.parents[first.max(other) as usize] = first.min(other);
        }
        self.facts.push(Fact { shape, nodes: nodes.into() });
        true
    }

    fn shape_of(&mut self, term: &Term, nodes: &mut Vec<u32>) -> u64 {
        let mut of_triple = |seed, triple: &[Term; 3]| {
            triple.iter().fold(seed, |all, part| mix(all, self.shape_of(part, nodes)))
        };
        match (term, star::quoted(term)) {
            (Term::Triple(triple), _) => of_triple(1, triple),
            (_, Some(triple)) => of_triple(2, &triple),
            (Term::Blank(label), _) => {
                let node = self.number(label);
                nodes.push(node);
                // A node that the fact has twice is another shape than two nodes.
                mix(3, nodes.iter().take_while(|other| **other != node).count() as u64)
            }
            _ => xxh3_64_with_seed(&codec::encode(term), 4),
        }
    }

    fn number(&mut self, label: &str) -> u32 {
        let (hash, next) = (xxh3_128(label.as_bytes()), self.parents.len() as u32);
        let number = *self.numbers.entry(hash).or_insert(next);
        if number == next {
            self.parents.push(next);
            self.labels.push(hash as u64);
        }
        number
    }

    fn root(&mut self, mut node: u32) -> u32 {
        while self.parents[node as usize] != node {
            let grandparent = self.parents[self.parents[node as usize] as usize];
            self.parents[node as usize] = grandparent;
            node = grandparent;
        }
        node
    }

    /// After [`match_up`]: whether the node with this label has a counterpart, and so have all its
    /// facts.
    pub fn is_matched(&self, label: &str) -> bool {
        let node = self.numbers.get(&xxh3_128(label.as_bytes()));
        node.is_some_and(|node| self.is_matched[self.parents[*node as usize] as usize])
    }

    /// Sorts the facts by their components, and returns the range of each.
    fn components(&mut self) -> Vec<Span> {
        for node in 0..self.parents.len() {
            self.parents[node] = self.root(node as u32);
        }
        self.is_matched = vec![false; self.parents.len()];
        let root = |fact: &Fact| self.parents[fact.nodes[0] as usize];
        self.facts.sort_unstable_by(|a, b| (root(a), a).cmp(&(root(b), b)));
        self.facts.dedup();

        let mut start = 0;
        let spans = self.facts.chunk_by(|a, b| root(a) == root(b)).map(|facts| {
            start += facts.len();
            start - facts.len()..start
        });
        spans.collect()
    }

    /// The hash of a component with its labels.
    fn labelled(&self, span: &Span) -> u64 {
        let hash = |fact: &Fact| {
            fact.nodes.iter().fold(fact.shape, |all, node| mix(all, self.labels[*node as usize]))
        };
        self.facts[span.clone()].iter().map(hash).fold(0, u64::wrapping_add)
    }

    fn component(&self, span: &Span) -> Component {
        Component::new(self.facts[span.clone()].iter().map(|fact| (fact.shape, &*fact.nodes)))
    }

    fn set_matched(&mut self, span: &Span) {
        self.is_matched[self.parents[self.facts[span.start].nodes[0] as usize] as usize] = true;
    }
}

/// Where the facts of a component are.
type Span = std::ops::Range<usize>;

/// One of the two sets, with its components that have no counterpart so far.
struct Side<'f> {
    facts: &'f mut BlankFacts,
    open: Vec<Span>,
}

/// Gives as many components of one set as possible an equal one of the other. See
/// [`BlankFacts::is_matched`].
pub fn match_up(one: &mut BlankFacts, other: &mut BlankFacts) -> Matching {
    let mut sides = [one, other].map(|facts| Side { open: facts.components(), facts });
    pair(&mut sides, BlankFacts::labelled, |_, _| true);
    let mut relabelled = pair(
        &mut sides,
        |facts, span| Colouring::new(&facts.component(span)).canonical(),
        |_, _| true,
    );

    let mut budget = SEARCH_FACTS_MAX;
    let is_equal = |(one, own): (&BlankFacts, &Span), (other, its): (&BlankFacts, &Span)| {
        budget > 0 && colouring::search(&one.component(own), &other.component(its), &mut budget)
    };
    relabelled += pair(
        &mut sides,
        |facts, span| Colouring::new(&facts.component(span)).invariant(),
        is_equal,
    );
    Matching { relabelled, has_given_up: budget == 0 }
}

/// Matches open components that have the same key and pass a test. Returns the number of pairs.
fn pair(
    [one, other]: &mut [Side<'_>; 2],
    key: impl Fn(&BlankFacts, &Span) -> u64,
    mut is_equal: impl FnMut((&BlankFacts, &Span), (&BlankFacts, &Span)) -> bool,
) -> u64 {
    if one.open.is_empty() || other.open.is_empty() {
        return 0;
    }
    let mut by_key: HashMap<u64, Vec<Span>> = HashMap::default();
    other
        .open
        .drain(..)
        .for_each(|span| by_key.entry(key(other.facts, &span)).or_default().push(span));

    let before = one.open.len();
    one.open.retain(|own| {
        let Some(candidates) = by_key.get_mut(&key(one.facts, own)) else { return true };
        let Some(found) =
            candidates.iter().position(|its| is_equal((one.facts, own), (other.facts, its)))
        else {
            return true;
        };
        other.facts.set_matched(&candidates.swap_remove(found));
        one.facts.set_matched(own);
        false
    });
    other.open.extend(by_key.into_values().flatten());
    other.open.sort_unstable_by_key(|span| span.start);
    (before - one.open.len()) as u64
}

/// Whether a fact has a blank node, also within a triple term or a quoted triple.
pub fn has_blank_node(fact: &[Term; 3], graph: Option<&Term>) -> bool {
    fact.iter().chain(graph).any(|term| first_label(term).is_some())
}

/// The label of the first blank node in a term.
pub fn first_label(term: &Term) -> Option<String> {
    match term {
        Term::Blank(label) => Some(label.clone()),
        Term::Triple(triple) => triple.iter().find_map(first_label),
        term => star::quoted(term)?.iter().find_map(first_label),
    }
}

/// Changes the labels of the blank nodes in a term, also within a triple term or a quoted triple.
///
/// # Errors
/// A message, if a quoted triple becomes too long.
pub fn relabel(term: &mut Term, change: &impl Fn(&mut String)) -> Result<(), String> {
    let quoted = star::quoted(term);
    match (&mut *term, quoted) {
        (Term::Blank(label), _) => change(label),
        (Term::Triple(triple), _) => {
            triple.iter_mut().try_for_each(|part| relabel(part, change))?
        }
        (_, Some(mut triple)) => {
            triple.iter_mut().try_for_each(|part| relabel(part, change))?;
            *term = star::reifier(&triple)?;
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests;
