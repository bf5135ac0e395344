//! The ontology that one caller sees: which graphs it has, and which writes can change it.

use super::Schema;
use crate::context::Cx;
use crate::dataset::{includes, readable};
use crate::look_up::{Key, look_up, pattern};
use crate::rewrite::graphs_meant_by;
use crate::update::PATHS_MAX;
use crate::{Reads, Result};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::{Graphs, only};
use beam_wire::settings::{ONTOLOGY_GRAPH, RESERVED};
use beam_wire::{Fact, Term, TermId};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

/// An ontology adds about so many reads to a transaction at most.
const FEW_READS: usize = 32;

static SETTING: LazyLock<Key> =
    LazyLock::new(|| [Some(RESERVED.settings), Some(TermId::of(&Term::Iri(ONTOLOGY_GRAPH.into()))), None]);

/// The graphs whose axioms count for a caller.
pub struct OntologyGraphs {
    pub graphs: Graphs,
    /// The facts by which an admin has named graphs.
    setting: Vec<Fact>,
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
    /// Returns the graphs that `ontology-graphs` names, or all graphs of data if it names none. Graphs that the caller
    /// may not read are left out.
    pub async fn read(cx: Cx<'_>) -> Result<OntologyGraphs> {
        let setting = look_up(cx, &[*SETTING], &Graphs::Only(vec![RESERVED.settings]), usize::MAX).await?;
        let names = match setting.is_empty() {
            true => vec![RESERVED.default, RESERVED.union],
            false => setting.iter().flat_map(|fact| graphs_meant_by(fact.object)).collect(),
        };
        Ok(OntologyGraphs { graphs: readable(names, &cx.options.limits.rights), setting })
    }

    /// The graphs, if an admin has set a few aside for the ontology. The default graph usually has data, too.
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
            reads.extend(graphs.iter().map(|graph| Pattern { graph: only(*graph), ..pattern([None; 3]) }));
        } else if keys.len() <= FEW_READS {
            reads.extend(keys.iter().copied().map(pattern));
        } else {
            // The cells of its lists are the only keys with a subject.
            let wider = BTreeSet::from_iter(keys.iter().map(|&[_, predicate, object]| [None, predicate, object]));
            reads.extend(wider.into_iter().map(pattern));
        }
        Ontology { paths: hashes(&reads), schema, of, reads }
    }

    /// The access paths of all its look-ups, in portions for one call each.
    pub fn exact_paths(&self) -> Vec<Vec<u64>> {
        let keys = self.schema.provenance.keys.iter().chain([&*SETTING]);
        Vec::from_iter(keys.copied().map(pattern)).chunks(PATHS_MAX).map(hashes).collect()
    }

    fn witnesses(&self) -> impl Iterator<Item = &Fact> {
        self.schema.provenance.witnesses.values().chain(self.of.setting.first())
    }

    /// Whether the version of a query still has a fact of each graph that it was read from.
    pub async fn has_survived_clears(&self, cx: Cx<'_>) -> Result<bool> {
        let keys = Vec::from_iter(self.witnesses().map(|fact| [fact.subject, fact.predicate, fact.object].map(Some)));
        let all = Graphs::All { default: true, settings: true, shapes: true };
        let found = BTreeSet::from_iter(look_up(cx, &keys, &all, usize::MAX).await?);
        Ok(self.witnesses().all(|fact| found.contains(fact)))
    }

    /// Whether inserting or deleting a fact can change it.
    pub fn depends_on(&self, fact: &Fact) -> bool {
        let [subject, predicate, object] = [fact.subject, fact.predicate, fact.object].map(Some);
        let keys = [[subject, predicate, None], [None, predicate, None], [None, predicate, object]];
        let is_axiom =
            self.of.graphs.contains(&fact.graph) && keys.iter().any(|key| self.schema.provenance.keys.contains(key));
        is_axiom || keys[0] == *SETTING
    }

    pub fn has_facts_in(&self, graphs: GraphPattern) -> bool {
        self.witnesses().any(|fact| includes(graphs, &fact.graph))
    }

    /// Whether some graphs include all that have its axioms.
    pub fn lies_within(&self, graphs: &Graphs) -> bool {
        self.schema.provenance.witnesses.keys().all(|graph| graphs.contains(graph))
    }

    /// Whether those of some graphs that it has not read would add nothing to it.
    pub async fn has_all_axioms_of(&self, graphs: &Graphs, cx: Cx<'_>) -> Result<bool> {
        let Some(listed) = graphs.listed() else { return Ok(*graphs == self.of.graphs) };
        let others = Vec::from_iter(listed.iter().copied().filter(|graph| !self.of.graphs.contains(graph)));
        let keys = Vec::from_iter(self.schema.provenance.keys.iter().copied());
        Ok(others.is_empty() || look_up(cx, &keys, &Graphs::Only(others), 1).await?.is_empty())
    }
}

fn hashes(patterns: &[Pattern]) -> Vec<u64> {
    let mut reads = Reads::default();
    reads.extend(patterns);
    reads.hashes()
}
