//! Generates facts, sizes, queries and updates from a seed.

use super::canonical::STORED_BLANK;
use super::grammar::{FLAT_ALTERNATIVES, alternatives};
use super::model::distinct;
use beam_wire::env::{Size, Sizes};
use oxrdf::{BlankNode, GraphName, Literal, NamedNode, NamedOrBlankNode, Quad, Term};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

pub struct Generator {
    pub chance: StdRng,
    /// The last number for `%`.
    number: usize,
    /// The triples without blank nodes among the facts so far.
    triples: Vec<String>,
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator { chance: StdRng::seed_from_u64(seed), number: 0, triples: Vec::new() }
    }

    pub fn query(&mut self) -> String {
        let depth = self.chance.random_range(1..=4);
        self.request("Q", depth)
    }

    /// A text for a symbol of the grammar.
    pub fn text(&mut self, symbol: &str) -> String {
        self.request(symbol, 2)
    }

    pub fn scan(&mut self) -> String {
        self.request("s", 1)
    }

    /// The operations of one update. Half of the updates begin with data, which later operations
    /// must see.
    pub fn operations(&mut self) -> Vec<String> {
        let first = if self.chance.random() { "d" } else { "U" };
        let others = std::iter::repeat_n("U", self.chance.random_range(1..=4));
        [first].into_iter().chain(others).map(|symbol| self.request(symbol, 2)).collect()
    }

    fn request(&mut self, symbol: &str, depth: u32) -> String {
        let variable = ["?a", "?b", "?c"].choose(&mut self.chance).unwrap();
        self.expand(symbol, depth).replace('$', variable)
    }

    fn expand(&mut self, symbol: &str, depth: u32) -> String {
        if symbol == "D" && self.chance.random_ratio(3, 4) {
            return self
                .triples
                .choose(&mut self.chance)
                .expect("facts come before updates")
                .clone();
        }
        let mut allowed = alternatives(symbol);
        if depth == 0 && matches!(symbol, "G" | "E" | "o") {
            allowed = &allowed[..FLAT_ALTERNATIVES];
        }
        let alternative = allowed.choose(&mut self.chance).unwrap();
        self.fill(alternative, depth)
    }

    /// Replaces the symbols in a text.
    pub fn fill(&mut self, text: &str, depth: u32) -> String {
        self.number += 1;
        let text = text.replace('%', &self.number.to_string());

        let mut parts = text.split('#');
        let mut expanded = parts.next().unwrap().to_owned();
        for part in parts {
            let word = part.strip_prefix('{').and_then(|rest| rest.split_once('}'));
            let (symbol, rest) = word.unwrap_or_else(|| part.split_at(1));
            expanded += &self.expand(symbol, depth.saturating_sub(1));
            expanded += rest;
        }
        expanded
    }

    /// Facts among so many nodes. Some triples are in several graphs.
    pub fn facts(&mut self, count: usize, nodes: usize) -> Vec<Quad> {
        let mut quads: Vec<Quad> = Vec::new();
        for _ in 0..count {
            let graph_name = self.graph();
            let quad = match quads.choose(&mut self.chance) {
                Some(known) if self.chance.random_ratio(1, 5) => {
                    Quad { graph_name, ..known.clone() }
                }
                _ => {
                    let predicate = iri(&format!("p{}", self.chance.random_range(0..3)));
                    Quad::new(self.node(nodes), predicate, self.object(nodes), graph_name)
                }
            };
            if !quad.subject.is_blank_node() && !quad.object.is_blank_node() {
                self.triples.push(format!("{} {} {} .", quad.subject, quad.predicate, quad.object));
            }
            quads.push(quad);
        }
        distinct(quads)
    }

    pub fn graph(&mut self) -> GraphName {
        let name = [None, None, None, Some("g1"), Some("g1"), Some("g2"), Some("g2"), Some("g3")];
        name.choose(&mut self.chance)
            .unwrap()
            .map_or(GraphName::DefaultGraph, |name| iri(name).into())
    }

    /// The nodes that requests name are the most frequent.
    fn node(&mut self, nodes: usize) -> NamedOrBlankNode {
        match self.chance.random_range(0..10) {
            0 => BlankNode::new_unchecked(format!(
                "{STORED_BLANK}{}",
                self.chance.random_range(0..3)
            ))
            .into(),
            1..4 => iri(&format!("n{}", self.chance.random_range(0..4))).into(),
            _ => iri(&format!("n{}", self.chance.random_range(0..nodes))).into(),
        }
    }

    fn object(&mut self, nodes: usize) -> Term {
        let number = self.chance.random_range(0..nodes as i64);
        match self.chance.random_range(0..8) {
            0 | 1 => Literal::from(number).into(),
            2 => Literal::from(format!("a text that fits into no id, number {number}")).into(),
            _ => self.node(nodes).into(),
        }
    }

    /// Tiny sizes. A few stay as usual, and some go down to where nearly every request reaches
    /// them.
    pub fn sizes(&mut self) -> Sizes {
        let least = [
            (Size::ReleasedBytes, 1),
            (Size::SpilledBytes, 512),
            (Size::BatchRows, 4),
            (Size::BatchCells, 24),
            (Size::JoinSteps, 3),
            (Size::EntryFacts, 2),
            (Size::ReadPaths, 4),
            (Size::BoundGraphs, 1),
            (Size::FragmentIds, 6),
        ];
        let mut sizes = Sizes::tiny();
        // These draws have a chance of their own, so that a new size changes no data and no
        // request.
        let mut keeps_usual = StdRng::seed_from_u64(self.chance.random());
        for size in Size::ALL {
            if keeps_usual.random_ratio(1, 16) {
                sizes = sizes.with(*size, Sizes::default().get(*size));
            }
        }
        for (size, value) in least {
            if self.chance.random_ratio(1, 3) {
                sizes = sizes.with(size, value);
            }
        }
        sizes
    }
}

pub fn iri(name: &str) -> NamedNode {
    NamedNode::new_unchecked(format!("x:{name}"))
}

/// Facts that have no term of a request. As the largest segment, they leave the numbering of all
/// others to the query.
pub fn ballast(count: usize) -> Vec<Quad> {
    let quad = |i: usize| {
        let [subject, object] = [i / 16, i % 16].map(|number| iri(&format!("ballast{number}")));
        Quad::new(subject, iri("ballast"), object, GraphName::DefaultGraph)
    };
    (0..count).map(quad).collect()
}
