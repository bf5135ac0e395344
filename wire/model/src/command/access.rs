//! Access paths, for conflict detection: which facts a transaction read, and which reads a write
//! affects.
//!
//! A read set has hashes of two kinds. A *plain* one stands for facts in any graph, and conflicts
//! with every clear. From [`GRAPH_READS_FORMAT`] on, a *graph hash* stands for facts in one graph.
//! Views cannot tell that graph from the hash, so the read set also names the
//! [clears](AccessPath::clears_of) that would reach it.

use crate::fact::GraphPattern;
use crate::settings::RESERVED;
use crate::space::Point;
use crate::term::TermId;

/// From this format on, views also note each write under graph hashes.
pub const GRAPH_READS_FORMAT: u16 = 5;

/// The low bits of a hash, which choose its slot in the largest write history.
const SLOT_BITS: u64 = (1 << *super::SLOTS_LOG2.end()) - 1;
/// The other bits of each graph hash.
const GRAPH_HASH: u64 = 0x6772_6170_4000_0000;

/// The bound terms of a look-up. A transaction that looked up facts this way conflicts with every
/// later write of a fact that matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the variants name the bound terms")]
pub enum AccessPath {
    SubjectPredicateObject(TermId, TermId, TermId),
    SubjectPredicate(TermId, TermId),
    PredicateObject(TermId, TermId),
    Subject(TermId),
    Predicate(TermId),
    Object(TermId),
    Graph(TermId),
    Everything,
}

impl AccessPath {
    /// The hash of the access path, the same on every node.
    pub fn hash(&self) -> u64 {
        use AccessPath::*;
        let point = |id: &TermId| id.point().0;
        match self {
            SubjectPredicateObject(s, p, o) => chain(1, [point(s), point(p), point(o)]),
            SubjectPredicate(s, p) => chain(2, [point(s), point(p)]),
            PredicateObject(p, o) => chain(3, [point(p), point(o)]),
            Subject(s) => chain(4, [point(s)]),
            Predicate(p) => chain(5, [point(p)]),
            Object(o) => chain(6, [point(o)]),
            Graph(g) => chain(7, [point(g)]),
            Everything => chain(8, []),
        }
    }

    /// The hashes of all access paths that match a fact. `points` are those of its subject,
    /// predicate, object and graph.
    pub fn classes(points: [Point; 4]) -> [u64; 8] {
        let [s, p, o, g] = points.map(|point| point.0);
        [
            chain(1, [s, p, o]),
            chain(2, [s, p]),
            chain(3, [p, o]),
            chain(4, [s]),
            chain(5, [p]),
            chain(6, [o]),
            chain(7, [g]),
            chain(8, []),
        ]
    }

    /// The graph hash of its facts in one graph.
    pub fn hash_in(&self, graph: TermId) -> u64 {
        match self {
            // The slot is that of the plain hash, so it costs writes nothing.
            AccessPath::Graph(_) | AccessPath::Everything => {
                as_graph_hash(AccessPath::Graph(graph).hash())
            }
            path => in_graph(path.hash(), graph.point()),
        }
    }

    /// The graph hashes that a fact has beside its [plain ones](AccessPath::classes).
    pub fn classes_in_graph(points: [Point; 4]) -> [u64; 6] {
        let [with_terms @ .., _graph, _everything] = AccessPath::classes(points);
        with_terms.map(|hash| in_graph(hash, points[3]))
    }

    /// Whether a hash is a graph hash. One plain hash in 17 billion looks like one.
    pub fn is_graph_hash(hash: u64) -> bool {
        hash & !SLOT_BITS == GRAPH_HASH
    }

    /// The hashes that a reader of a graph adds, so that it conflicts with the clears of that
    /// graph.
    pub fn clears_of(graph: TermId) -> impl Iterator<Item = u64> {
        let is_among_named = graph != TermId::DEFAULT_GRAPH && !RESERVED.is_system(&graph);
        std::iter::once(clear_of(graph)).chain(is_among_named.then(clear_of_named))
    }

    /// The hashes that a clear writes.
    pub fn cleared_by(graphs: GraphPattern) -> Vec<u64> {
        match graphs {
            GraphPattern::Default => vec![clear_of(TermId::DEFAULT_GRAPH)],
            GraphPattern::Named(graph) => vec![clear_of(graph)],
            GraphPattern::AnyNamed => vec![clear_of_named()],
            GraphPattern::Any => vec![clear_of(TermId::DEFAULT_GRAPH), clear_of_named()],
        }
    }

    /// The hashes whose write conflicts with every earlier read of a graph, whichever that is.
    pub fn outdating_all() -> Vec<u64> {
        [AccessPath::cleared_by(GraphPattern::Any), RESERVED.system().map(clear_of).to_vec()]
            .concat()
    }
}

fn as_graph_hash(hash: u64) -> u64 {
    GRAPH_HASH | hash & SLOT_BITS
}

fn in_graph(plain_hash: u64, graph: Point) -> u64 {
    as_graph_hash(mix(plain_hash.wrapping_add(graph.0)))
}

fn clear_of(graph: TermId) -> u64 {
    as_graph_hash(chain(9, [graph.point().0]))
}

fn clear_of_named() -> u64 {
    as_graph_hash(chain(10, []))
}

/// Combines a tag and points into one hash. Points are hashes already, so a fast mixer is enough to
/// separate different tags and orders. It runs 17 times for every written fact.
fn chain<const N: usize>(tag: u64, points: [u64; N]) -> u64 {
    points.into_iter().fold(mix(tag), |hash, point| mix(hash.wrapping_add(point)))
}

/// The output function of SplitMix64 (Steele, Lea, Flood: Fast Splittable Pseudorandom Number
/// Generators, 2014), after its step.
fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::term::Term;

    #[test]
    fn a_fact_matches_every_access_path_that_can_find_it() {
        let [s, p, o] = ["x:s", "x:p", "x:o"].map(|iri| TermId::of(&Term::Iri(iri.into())));
        let g = TermId::DEFAULT_GRAPH;
        let classes = AccessPath::classes([s, p, o, g].map(|id| id.point()));
        let paths = [
            AccessPath::SubjectPredicateObject(s, p, o),
            AccessPath::SubjectPredicate(s, p),
            AccessPath::PredicateObject(p, o),
            AccessPath::Subject(s),
            AccessPath::Predicate(p),
            AccessPath::Object(o),
            AccessPath::Graph(g),
            AccessPath::Everything,
        ];
        assert_eq!(paths.map(|path| path.hash()), classes);
    }

    #[test]
    fn different_access_paths_have_different_hashes() {
        let a = TermId::of(&Term::string("a"));
        let b = TermId::of(&Term::string("b"));
        let mut hashes = vec![
            AccessPath::Subject(a).hash(),
            AccessPath::Predicate(a).hash(),
            AccessPath::Object(a).hash(),
            AccessPath::Graph(a).hash(),
            AccessPath::SubjectPredicate(a, b).hash(),
            AccessPath::SubjectPredicate(b, a).hash(),
            AccessPath::PredicateObject(a, b).hash(),
            AccessPath::SubjectPredicateObject(a, a, b).hash(),
            AccessPath::SubjectPredicateObject(a, b, a).hash(),
            AccessPath::Everything.hash(),
        ];
        let count = hashes.len();
        hashes.sort();
        hashes.dedup();
        assert_eq!(hashes.len(), count);
    }

    #[test]
    fn the_mixer_is_splitmix64() {
        // The first outputs of the reference generator seeded with 0 and with 1234567.
        assert_eq!(mix(0), 0xe220_a839_7b1d_cdaf);
        assert_eq!(mix(1_234_567), 6_457_827_717_110_365_317);
    }
}
