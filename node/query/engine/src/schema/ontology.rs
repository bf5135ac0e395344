//! The ontology that one caller sees: which graphs it has, and which writes can change it.

use super::Schema;
use crate::limits::fact_key::{Key, pattern};
use crate::limits::reads::{PATHS_MAX, Reads};
use crate::limits::rights::includes;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::{Graphs, only};
use beam_wire::settings::{ONTOLOGY_GRAPH, RESERVED};
use beam_wire::{Fact, Term, TermId};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

/// An ontology adds about so many reads to a transaction at most.
const FEW_READS: usize = 32;

pub static SETTING: LazyLock<Key> = LazyLock::new(|| {
    [Some(RESERVED.settings), Some(TermId::of(&Term::Iri(ONTOLOGY_GRAPH.into()))), None]
});

/// The graphs whose axioms count for a caller.
pub struct OntologyGraphs {
    pub graphs: Graphs,
    /// The facts by which an admin has named graphs.
    pub setting: Vec<Fact>,
}

pub struct Ontology {
    pub schema: Arc<Schema>,
    pub of: OntologyGraphs,
    /// A few patterns, one of which matches each fact that can change it.
    pub reads: Vec<Pattern>,
    /// The hashes of their access paths.
    pub paths: Vec<u64>,
}

impl OntologyGraphs {
    /// The graphs, if an admin has set a few aside for the ontology. The default graph usually has
    /// data, too.
    fn dedicated(&self) -> Option<&[TermId]> {
        if self.setting.is_empty() {
            return None;
        }
        let graphs = self.graphs.listed()?;
        (graphs.len() <= FEW_READS && !graphs.contains(&TermId::DEFAULT_GRAPH)).then_some(graphs)
    }
}

impl Ontology {
    pub fn new(schema: Arc<Schema>, of: OntologyGraphs) -> Ontology {
        let mut reads = vec![Pattern { graph: only(RESERVED.settings), ..pattern(*SETTING) }];
        let keys = &schema.provenance.keys;
        if let Some(graphs) = of.dedicated() {
            reads.extend(
                graphs.iter().map(|graph| Pattern { graph: only(*graph), ..pattern([None; 3]) }),
            );
        } else if keys.len() <= FEW_READS {
            reads.extend(keys.iter().copied().map(pattern));
        } else {
            // The cells of its lists are the only keys with a subject.
            let wider = BTreeSet::from_iter(
                keys.iter().map(|&[_, predicate, object]| [None, predicate, object]),
            );
            reads.extend(wider.into_iter().map(pattern));
        }
        Ontology { paths: hashes(&reads), schema, of, reads }
    }

    /// The access paths of all its look-ups, in portions for one call each.
    pub fn exact_paths(&self) -> Vec<Vec<u64>> {
        let keys = self.schema.provenance.keys.iter().chain([&*SETTING]);
        Vec::from_iter(keys.copied().map(pattern)).chunks(PATHS_MAX).map(hashes).collect()
    }

    pub fn witnesses(&self) -> impl Iterator<Item = &Fact> {
        self.schema.provenance.witnesses.values().chain(self.of.setting.first())
    }

    /// Whether inserting or deleting a fact can change it.
    pub fn depends_on(&self, fact: &Fact) -> bool {
        let [subject, predicate, object] = [fact.subject, fact.predicate, fact.object].map(Some);
        let keys = [[subject, predicate, None], [None, predicate, None], [None, predicate, object]];
        let is_axiom = self.of.graphs.contains(&fact.graph)
            && keys.iter().any(|key| self.schema.provenance.keys.contains(key));
        is_axiom || keys[0] == *SETTING
    }

    pub fn has_facts_in(&self, graphs: GraphPattern) -> bool {
        self.witnesses().any(|fact| includes(graphs, &fact.graph))
    }

    /// Whether some graphs include all that have its axioms.
    pub fn lies_within(&self, graphs: &Graphs) -> bool {
        self.schema.provenance.witnesses.keys().all(|graph| graphs.contains(graph))
    }
}

fn hashes(patterns: &[Pattern]) -> Vec<u64> {
    let mut reads = Reads::default();
    reads.extend(patterns);
    reads.hashes()
}
