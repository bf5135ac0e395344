//! Generates facts, sizes, queries and updates from a seed.
//!
//! In the grammar, `#X` stands for one of the alternatives of a symbol, and `%` for a number that is new in each
//! alternative. `$` is one variable throughout a request, and `#D` is often one of the stored triples.

use crate::canonical::STORED_BLANK;
use crate::model::distinct;
use beam_wire::env::{Size, Sizes};
use oxrdf::{BlankNode, GraphName, Literal, NamedNode, NamedOrBlankNode, Quad, Term};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

/// When the depth is used up, symbols that can nest take only so many first alternatives.
const FLAT_ALTERNATIVES: usize = 6;

const QUERIES: &[&str] = &[
    "SELECT * #F { #G }",
    "SELECT * { #G #G }",
    "SELECT * #F { #S #B }",
    "SELECT * { #T BIND(#Z AS ?u%) OPTIONAL { #G } }",
    "SELECT * { #M FILTER #X { #G } }",
    "SELECT * { #M FILTER #X { #o } }",
    "SELECT * { #M FILTER #X { #o #o } }",
    "SELECT * { #M OPTIONAL { #T FILTER #X { #o } } }",
    "SELECT DISTINCT ?a ?c #F { #G }",
    "SELECT ?b (#A AS ?m) (#A AS ?n) #F { #G } GROUP BY ?b",
    "SELECT (#A AS ?m) (#A AS ?n) #F { #G }",
    "SELECT ?a ?b ?c #F { #G } ORDER BY DESC(?b) ?a ?c #L",
    "SELECT DISTINCT ?b { #G } ORDER BY ?b #L",
    "ASK #F { #G }",
    "CONSTRUCT { #V #P #O . _:x :of #V ; :with [ :is #V ] } #F { #G }",
    "CONSTRUCT { ?b :of ?a . ?a ?p ?c } #F { #G }",
];

const GROUPS: &[&str] = &[
    "#T",
    "#T",
    "#T #T",
    "?a #P #O ; #P #O .",
    "#V #R #O .",
    "GRAPH #W { #T }",
    "#G #G",
    "{ #G } { #G }",
    "#G OPTIONAL { #G }",
    "#T OPTIONAL { #G FILTER(#E) }",
    "OPTIONAL { #G } #G",
    "#G MINUS { #G }",
    "{ #G } UNION { #G }",
    "#T { #G } UNION { #G }",
    "#G FILTER(#E)",
    "#T { #G FILTER(#E) }",
    "#G FILTER #X { #G }",
    "#M #G",
    "#o",
    "#G #B",
    "#B #G",
    "#G #B OPTIONAL { #G }",
    "#T OPTIONAL { #G #B }",
    "GRAPH #W { #G }",
    "#T GRAPH #W { #G }",
    "{ SELECT ?a ?b { #G } }",
    "{ SELECT DISTINCT ?a ?c { #G } } #G",
    "#G { SELECT ?a (#A AS ?n%) { #G } GROUP BY ?a }",
    "#G { SELECT (#A AS ?n%) { #G } }",
    "#G { SELECT ?b (#Z AS ?u%) { #G } }",
    "#G { SELECT ?a ?b { #G } ORDER BY DESC(?a) ?b #L }",
];

/// Patterns that bind a variable in some rows only, or not by a fact.
const UNCERTAIN: &[&str] = &[
    "?a #P ?b OPTIONAL { ?b #P ?c }",
    "{ #T } UNION { #T }",
    "{ BIND(#K AS #V) }",
    "{ ?a #P ?b BIND(?b AS ?c) }",
    "VALUES (?a ?b) { (#K UNDEF) (#N #K) (UNDEF #K) }",
    "VALUES ?g { #H #H UNDEF }",
];

/// Patterns for which it matters whether a variable is bound by their own triples or by the row around an EXISTS.
const OBSERVERS: &[&str] = &[
    "$ ?q ?x { FILTER($ != #K) }",
    "$ ?q ?x { ?y #P ?z FILTER(?y != $) } UNION { #G }",
    "{ ?y #P ?z BIND($ AS ?v%) } ?x ?q $ FILTER(BOUND(?v%))",
    "OPTIONAL { $ #P ?y } $ ?q ?x .",
    "$ ?q ?x OPTIONAL { ?y #P ?z { FILTER(BOUND($)) } } FILTER(BOUND(?y))",
    "?x ?q $ MINUS { ?x #P ?y FILTER(?y != $) }",
    "?x ?q $ { SELECT $ { $ #P ?y } ORDER BY $ LIMIT 1 }",
    "$ #R ?x .",
    "GRAPH ?g { $ #R ?x FILTER(?g != #H) }",
    "?x ?q $ { #T FILTER #X { #o } }",
    "{ SELECT DISTINCT $ { #o } } ?x ?q $ .",
    "{ #o BIND(#Z AS ?u%) } #T",
];

/// Queries that are one long scan of several graphs.
const SCANS: &[&str] = &[
    "SELECT * FROM :g1 FROM :g2 FROM #H { ?a ?p ?b }",
    "SELECT * FROM :g2 FROM :g3 { ?a ?p ?b #B }",
    "SELECT * FROM NAMED :g1 FROM NAMED :g2 FROM NAMED #H { GRAPH ?g { ?a ?p ?b } }",
];

const EXPRESSIONS: &[&str] = &[
    "BOUND(#V)",
    "#V = #O",
    "#V != #O",
    "#V != #V",
    "#V > 1",
    "!BOUND(#V)",
    "RAND() < 2",
    "?g != #H",
    "#V + 1 <= 3",
    "#V IN (#K, #K, #K)",
    "STR(#V) < STR(#V)",
    "STR(#V) = STR(#V)",
    "sameTerm(#V, #V)",
    "isIRI(#V)",
    "isBLANK(#V)",
    "!(#E)",
    "(#E && #E)",
    "(#E || #E)",
    "#X { #G }",
    "#X { #G }",
];

const OPERATIONS: &[&str] = &[
    "#d",
    "#d",
    "#d",
    "ADD #I TO #I",
    "COPY #I TO #I",
    "MOVE #I TO #I",
    "DROP #I",
    "CLEAR #I",
    "#J",
    "DELETE WHERE { #S }",
    "DELETE WHERE { GRAPH #W { #N ?p ?b } }",
    "INSERT { #Y } WHERE { #S }",
    "DELETE { #Y } WHERE { #S }",
    "DELETE { #Y } INSERT { #Y #Y } WHERE { #S }",
    "INSERT { #Y } WHERE { GRAPH ?g { ?a ?p ?b } }",
    "DELETE { #Y } INSERT { #Y } WHERE { GRAPH ?g { ?a ?p ?b } }",
    "INSERT { #Y } WHERE { #S FILTER(#E) }",
    "DELETE { #Y } INSERT { #Y [] #P #V } WHERE { #G }",
    "WITH #H DELETE { #Y } INSERT { #Y } WHERE { #G }",
    "INSERT { ?u% :of ?a ; #P ?c } USING #H USING #H WHERE { ?a #P ?b BIND(#Z AS ?u%) OPTIONAL { ?a ?p ?c } }",
];

fn alternatives(symbol: char) -> &'static [&'static str] {
    match symbol {
        'Q' => QUERIES,
        'U' => OPERATIONS,
        'G' => GROUPS,
        'M' => UNCERTAIN,
        'E' => EXPRESSIONS,
        'A' => &[
            "COUNT(*)",
            "COUNT(#V)",
            "COUNT(DISTINCT #V)",
            "MIN(#V)",
            "MAX(#V)",
            "SUM(COALESCE(#V + 1, 1))",
            "SAMPLE(?a)",
        ],
        'B' => &[
            "BIND(#Z AS ?u%)",
            "BIND(CONCAT(STR(#V), ' and a long ending') AS ?t%)",
            "BIND(#V + 1 AS ?n%)",
            "BIND(#E AS ?e%)",
        ],
        'C' => &["?a ?p ?b .", "?a ?p ?b .", "?a #P ?b .", "?b ?p ?a .", "?a ?p #K ."],
        'D' => &["#N #P #K ."],
        'F' => &["", "", "", "", "FROM #H FROM #H", "FROM #H FROM NAMED #H FROM NAMED #H"],
        'H' => &[":g1", ":g2", ":g3"],
        'I' => &["GRAPH #H", "GRAPH #H", "GRAPH #H", "DEFAULT"],
        'J' => &["DROP NAMED", "CLEAR ALL", "CREATE GRAPH #H", "INSERT { GRAPH ?b { #C } } WHERE { #S }"],
        'K' => &["#N", "#N", "#N", "1", "2", ":nowhere"],
        'L' => &["", "LIMIT 1", "LIMIT 5", "OFFSET 3 LIMIT 20"],
        'N' => &[":n0", ":n1", ":n2", ":n3"],
        'O' => &["#V", "#V", "#V", "#V", "#K"],
        'P' => &[":p0", ":p1", ":p2"],
        'R' => &["#P+", "#P*", "#P?", "(#P|^#P)", "#P/#P?", "(#P/#P)*", "^(#P/#P?)+", "!#P"],
        'S' => &["?a ?p ?b .", "?a #P ?b .", "GRAPH #H { ?a ?p ?b }", "GRAPH #W { ?a ?p ?b }", "GRAPH ?g { ?a #P ?b }"],
        'T' => &["#V #P #O .", "?a #P ?b .", "?a #P ?c .", "?b #P ?c .", "#N #P #V .", "#V ?p #O .", "#V #P [] ."],
        'V' => &["?a", "?a", "?b", "?b", "?c", "?c", "?d"],
        'W' => &["?g", "?g", "#H"],
        'X' => &["EXISTS", "NOT EXISTS"],
        'Y' => &["#C", "GRAPH #H { #C }", "GRAPH #W { #C }"],
        'd' => &[
            "INSERT DATA { #e GRAPH #H { #e } GRAPH #H { #e [] #P #K } }",
            "DELETE DATA { #e GRAPH :g1 { #e } GRAPH :g2 { #e } GRAPH :g3 { #e } }",
        ],
        'e' => &["#D #D #D #D #D #D"],
        'o' => OBSERVERS,
        's' => SCANS,
        'Z' => &["UUID()", "BNODE()"],
        _ => panic!("the grammar lacks #{symbol}"),
    }
}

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
        self.request('Q', depth)
    }

    pub fn scan(&mut self) -> String {
        self.request('s', 1)
    }

    /// The operations of one update. Half of the updates begin with data, which later operations must see.
    pub fn operations(&mut self) -> Vec<String> {
        let first = if self.chance.random() { 'd' } else { 'U' };
        let others = std::iter::repeat_n('U', self.chance.random_range(1..=4));
        [first].into_iter().chain(others).map(|symbol| self.request(symbol, 2)).collect()
    }

    fn request(&mut self, symbol: char, depth: u32) -> String {
        let variable = ["?a", "?b", "?c"].choose(&mut self.chance).unwrap();
        self.expand(symbol, depth).replace('$', variable)
    }

    fn expand(&mut self, symbol: char, depth: u32) -> String {
        if symbol == 'D' && self.chance.random_ratio(3, 4) {
            return self.triples.choose(&mut self.chance).expect("facts come before updates").clone();
        }
        let mut allowed = alternatives(symbol);
        if depth == 0 && matches!(symbol, 'G' | 'E' | 'o') {
            allowed = &allowed[..FLAT_ALTERNATIVES];
        }
        self.number += 1;
        let text = allowed.choose(&mut self.chance).unwrap().replace('%', &self.number.to_string());

        let mut parts = text.split('#');
        let mut expanded = parts.next().unwrap().to_owned();
        for part in parts {
            expanded += &self.expand(part.chars().next().unwrap(), depth.saturating_sub(1));
            expanded += &part[1..];
        }
        expanded
    }

    /// Facts among so many nodes. Some triples are in several graphs.
    pub fn facts(&mut self, count: usize, nodes: usize) -> Vec<Quad> {
        let mut quads: Vec<Quad> = Vec::new();
        for _ in 0..count {
            let graph_name = self.graph();
            let quad = match quads.choose(&mut self.chance) {
                Some(known) if self.chance.random_ratio(1, 5) => Quad { graph_name, ..known.clone() },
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
        name.choose(&mut self.chance).unwrap().map_or(GraphName::DefaultGraph, |name| iri(name).into())
    }

    /// The nodes that requests name are the most frequent.
    fn node(&mut self, nodes: usize) -> NamedOrBlankNode {
        match self.chance.random_range(0..10) {
            0 => BlankNode::new_unchecked(format!("{STORED_BLANK}{}", self.chance.random_range(0..3))).into(),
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

    /// Tiny sizes. A few stay as usual, and some go down to where nearly every request reaches them.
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
        // These draws have a chance of their own, so that a new size changes no data and no request.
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

/// Facts that have no term of a request. As the largest segment, they leave the numbering of all others to the query.
pub fn ballast(count: usize) -> Vec<Quad> {
    let quad = |i: usize| {
        let [subject, object] = [i / 16, i % 16].map(|number| iri(&format!("ballast{number}")));
        Quad::new(subject, iri("ballast"), object, GraphName::DefaultGraph)
    };
    (0..count).map(quad).collect()
}
