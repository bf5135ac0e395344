//! The read set of a query, for conflict detection: the access paths that its result depends on.
//!
//! Why this is enough: the fetched facts, and so the result, depend only on the results of the
//! patterns that were looked up (terms never change). Every pattern is recorded, also if it found
//! nothing, as an access path that contains all facts that it matches. A write of a fact affects
//! every access path that contains the fact. So while no recorded access path is affected, every
//! pattern has the same facts, and the query the same result. Whether facts were read by a scan or
//! by keys changes which access paths are recorded, never whether they suffice.
//!
//! A read is recorded with its graph, if it has one. For a caller with rights on some graphs, "any
//! graph" means each of those, so no write that the caller cannot see affects the read set.

use super::rights::{Rights, single};
use beam_wire::TermId;
use beam_wire::command::{AccessPath, READS_MAX};
use beam_wire::env::{Size, Sizes};
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::graphs::only;
use beam_wire::message::scope::GRAPHS_MAX;
use beam_wire::settings::RESERVED;
use std::collections::{BTreeSet, HashSet};

/// The graphs that a read set tells apart: those of a caller's rights, and a few more. Reads of
/// further ones count for any graph.
const GRAPHS_APART_MAX: usize = GRAPHS_MAX + 4;
/// More than the settings that a caller can follow.
const SETTINGS_PATHS_MAX: usize = 16;
/// Each graph takes a hash for its clears, all named ones take another, and a condition adds up to
/// two.
pub(crate) const PATHS_MAX: usize = READS_MAX - GRAPHS_APART_MAX - 3;

/// Which writes views count against a read of one graph. The command format decides that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conflicts {
    /// Writes of matching facts in any graph count.
    #[default]
    InAnyGraph,
    /// Only those in that graph.
    ByGraph,
}

/// The access paths that were read.
#[derive(Clone, Debug)]
pub struct Reads {
    paths: HashSet<Read>,
    /// The graphs of those paths.
    graphs: BTreeSet<TermId>,
    width: Width,
    paths_max: usize,
    rights: Rights,
}

/// An access path within a graph, or in any graph. A whole graph is `Everything` in that graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Read {
    path: AccessPath,
    graph: Option<TermId>,
}

impl Read {
    fn pattern(self) -> Pattern {
        let (subject, predicate, object) = match self.path {
            AccessPath::SubjectPredicateObject(s, p, o) => (Some(s), Some(p), Some(o)),
            AccessPath::SubjectPredicate(s, p) => (Some(s), Some(p), None),
            AccessPath::PredicateObject(p, o) => (None, Some(p), Some(o)),
            AccessPath::Subject(s) => (Some(s), None, None),
            AccessPath::Predicate(p) => (None, Some(p), None),
            AccessPath::Object(o) => (None, None, Some(o)),
            AccessPath::Graph(_) | AccessPath::Everything => (None, None, None),
        };
        Pattern { subject, predicate, object, graph: self.graph.map_or(GraphPattern::Any, only) }
    }
}

const EVERYTHING: Read = Read { path: AccessPath::Everything, graph: None };

/// How look-ups are recorded. The next width is taken when there are too many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    Exact,
    Predicates,
    Graphs,
}

impl Default for Reads {
    fn default() -> Reads {
        let (paths, graphs, rights) = Default::default();
        Reads { paths, graphs, width: Width::Exact, paths_max: PATHS_MAX, rights }
    }
}

impl PartialEq for Reads {
    fn eq(&self, other: &Reads) -> bool {
        self.paths == other.paths
    }
}

impl Eq for Reads {}

impl Reads {
    /// All that a caller may read.
    pub fn all_within(rights: &Rights) -> Reads {
        let mut reads = Reads { rights: rights.clone(), ..Reads::default() };
        reads.record(&Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: GraphPattern::Any,
        });
        reads
    }

    /// From now on, it records for a caller with these rights, and is widened at the size of a
    /// node.
    pub(crate) fn continue_with(&mut self, rights: &Rights, sizes: &Sizes) {
        self.rights = rights.clone();
        self.paths_max = sizes.get(Size::ReadPaths).min(PATHS_MAX);
    }

    /// Whether it had too many access paths.
    pub(crate) fn is_widened(&self) -> bool {
        self.width > Width::Exact
    }

    /// Records a pattern that was looked up.
    pub fn record(&mut self, pattern: &Pattern) {
        let path = access_path(pattern);
        for graphs in self.rights.expand(pattern.graph) {
            let graph = single(graphs);
            // A hidden graph seems empty, whatever is written to it. The settings act on all
            // callers.
            if self.rights.may_read(graphs) || graph.is_some_and(|graph| RESERVED.is_system(&graph))
            {
                self.add(Read { path, graph });
            }
        }
    }

    /// Records several patterns.
    pub(crate) fn extend(&mut self, patterns: &[Pattern]) {
        patterns.iter().for_each(|pattern| self.record(pattern))
    }

    /// Records all that another read set has.
    pub fn merge(&mut self, other: &Reads) {
        // The order decides at which path the set is widened, and must be the same in each run.
        let mut paths = Vec::from_iter(other.paths.iter().copied());
        paths.sort_by_cached_key(|read| (read.graph, read.path.hash()));
        paths.into_iter().for_each(|read| self.add(read));
    }

    /// A pattern for each access path, in the same order in each run. Recording these gives the
    /// same read set.
    pub fn patterns(&self) -> Vec<Pattern> {
        let mut patterns = Vec::from_iter(self.paths.iter().map(|read| read.pattern()));
        patterns.sort_unstable();
        patterns
    }

    /// Whether an access path without a subject contains a fact.
    pub(crate) fn has_without_subject(&self, fact: &Fact) -> bool {
        let Fact { predicate, object, graph, .. } = *fact;
        let paths = [
            AccessPath::PredicateObject(predicate, object),
            AccessPath::Predicate(predicate),
            AccessPath::Object(object),
            AccessPath::Everything,
        ];
        paths.into_iter().any(|path| {
            [None, Some(graph)].into_iter().any(|graph| self.paths.contains(&Read { path, graph }))
        })
    }

    /// Whether recording a pattern would add nothing, because it has that very access path.
    pub(crate) fn has(&self, pattern: &Pattern) -> bool {
        let read = Read { path: access_path(pattern), graph: single(pattern.graph) };
        self.paths.contains(&read) || self.paths.contains(&EVERYTHING)
    }

    /// The access paths that it tells apart.
    pub(crate) fn paths_max(&self) -> usize {
        self.paths_max
    }

    /// Whether a caller with these rights may read all that it has.
    pub(crate) fn is_within(&self, rights: &Rights) -> bool {
        self.paths.iter().all(|read| match read.graph {
            Some(graph) => RESERVED.is_system(&graph) || rights.may_read(only(graph)),
            None => rights.may_read(GraphPattern::Any),
        })
    }

    fn add(&mut self, read: Read) {
        self.insert(read);
        for width in [Width::Predicates, Width::Graphs] {
            if self.paths.len() > self.paths_max && self.width < width {
                self.widen(width);
            }
        }
        if self.paths.len() > self.paths_max.max(self.graphs.len() + SETTINGS_PATHS_MAX) {
            self.insert(EVERYTHING);
        }
    }

    fn widen(&mut self, width: Width) {
        self.width = self.width.max(width);
        for read in std::mem::take(&mut self.paths) {
            self.insert(read);
        }
    }

    fn insert(&mut self, Read { path, graph }: Read) {
        if self.paths.contains(&EVERYTHING) {
            return;
        }
        let graph = graph
            .filter(|graph| self.graphs.len() < GRAPHS_APART_MAX || self.graphs.contains(graph));
        let has = |path| self.paths.contains(&Read { path, graph });
        let path = match path {
            // The graph of the settings also has the receipts of all writers.
            _ if self.width == Width::Graphs
                && graph.is_some_and(|graph| !RESERVED.is_system(&graph)) =>
            {
                AccessPath::Everything
            }
            AccessPath::SubjectPredicateObject(_, p, _)
            | AccessPath::SubjectPredicate(_, p)
            | AccessPath::PredicateObject(p, _)
                if self.is_widened() || has(AccessPath::Predicate(p)) =>
            {
                AccessPath::Predicate(p)
            }
            path => path,
        };

        let read = Read { path, graph };
        if read == EVERYTHING {
            (self.paths, self.graphs) = Default::default();
        }
        self.paths.insert(read);
        self.graphs.extend(graph);
    }

    /// The same read set with wider access paths: look-ups by their predicate only.
    pub fn coarsened(&self) -> Reads {
        let mut wider = self.clone();
        wider.widen(Width::Predicates);
        wider
    }

    /// The plain hashes of the access paths, sorted, without duplicates; at most [`READS_MAX`].
    pub fn hashes(&self) -> Vec<u64> {
        self.hashes_for(Conflicts::InAnyGraph)
    }

    /// The same for the read set of a transaction.
    pub fn hashes_for(&self, conflicts: Conflicts) -> Vec<u64> {
        let hash = |read: &Read| match (read.path, read.graph, conflicts) {
            (path, Some(graph), Conflicts::ByGraph) => path.hash_in(graph),
            (AccessPath::Everything, Some(graph), Conflicts::InAnyGraph) => {
                AccessPath::Graph(graph).hash()
            }
            (path, ..) => path.hash(),
        };
        let mut hashes = Vec::from_iter(self.paths.iter().map(hash));
        if conflicts == Conflicts::ByGraph {
            hashes.extend(self.graphs.iter().flat_map(|graph| AccessPath::clears_of(*graph)));
        }
        hashes.sort_unstable();
        hashes.dedup();
        hashes
    }
}

/// An access path that contains every fact that the terms of the pattern match.
fn access_path(pattern: &Pattern) -> AccessPath {
    match (pattern.subject, pattern.predicate, pattern.object) {
        (Some(s), Some(p), Some(o)) => AccessPath::SubjectPredicateObject(s, p, o),
        (Some(s), Some(p), None) => AccessPath::SubjectPredicate(s, p),
        (None, Some(p), Some(o)) => AccessPath::PredicateObject(p, o),
        (Some(s), None, _) => AccessPath::Subject(s),
        (None, None, Some(o)) => AccessPath::Object(o),
        (None, Some(p), None) => AccessPath::Predicate(p),
        (None, None, None) => AccessPath::Everything,
    }
}

/// Whether the clear of any graph counts as a write of every access path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Clears {
    /// A clear counts as such a write, as it does when views judge conflicts.
    Count,
    /// Only inserts and deletes of single facts count.
    AreIgnored,
}
