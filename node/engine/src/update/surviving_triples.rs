//! Finds a named graph that keeps a triple which an update deletes without naming a graph.
//!
//! Under the union, such an update seems to have failed: queries still find the triple. The search
//! only serves a notice. So it is in no read set, and of a large update it takes a sample.

use super::all_graphs::in_graphs;
use super::{Changes, Draft, FactMap, Large, StreamedMap};
use crate::Result;
use crate::algebra::parse::Update;
use crate::data::overlay::Planned;
use crate::data::restricted::Restricted;
use crate::data::source::{BATCH_MAX, Source};
use crate::limits::rights::{Rights, includes};
use beam_rdf::read::Quad;
use beam_sparql::algebra::{Modify, Operation, Pattern as Where, Quads};
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::{Term, TermId};
use std::collections::BTreeSet;

/// The most triples that are looked up: four look-ups.
const SAMPLE_MAX: usize = 4 * BATCH_MAX;

/// The limits of the first and the second look-up for some patterns. The first facts may be
/// settings, or deleted ones.
const FACTS_MAX: [usize; 2] = [64, 16 * BATCH_MAX];

/// The changes that include those of an update.
#[derive(Clone, Copy)]
pub enum ChangesSoFar<'a> {
    /// The update is a transaction by itself.
    Finished(&'a Changes),
    /// The update is the last step of an open transaction.
    Open(&'a Draft),
}

impl Update {
    /// Whether it deletes triples that name no graph, and so mean the stored default graph.
    pub fn deletes_without_graph(&self) -> bool {
        let has_none = |quads: &Quads| quads.graph.is_none() && !quads.triples.is_empty();
        self.operations.iter().any(|operation| match operation {
            Operation::DeleteData(data) => data.iter().any(has_none),
            Operation::Modify(modify) => modify.delete.iter().any(has_none),
            _ => false,
        })
    }

    /// A readable named graph that still has such a triple after these changes.
    pub async fn graph_that_keeps(
        &self,
        changes: ChangesSoFar<'_>,
        source: &dyn Source,
        rights: &Rights,
    ) -> Result<Option<Term>> {
        let source = Restricted { source, rights };
        let changed = Changed::of(changes);
        let matched = self.operations.iter().filter_map(|operation| match operation {
            Operation::Modify(modify) => deleted_matches(modify),
            _ => None,
        });
        let patterns =
            BTreeSet::from_iter(matched.take(SAMPLE_MAX).chain(changed.sample_of_default_graph()));

        for batch in Vec::from_iter(patterns).chunks(BATCH_MAX) {
            for limit in FACTS_MAX {
                let found = source.lookup(batch.to_vec(), limit).await?;
                let is_kept = |fact: &&Fact| {
                    includes(GraphPattern::AnyNamed, &fact.graph) && !changed.decides(fact)
                };
                if let Some(graph) = found.facts.iter().filter(is_kept).map(|fact| fact.graph).min()
                {
                    return name_of(graph, &source).await;
                }
                if found.complete {
                    break;
                }
            }
        }
        Ok(None)
    }
}

/// The pattern in the named graphs, if an operation deletes the matches of its only triple pattern
/// without a graph. The plan of such an operation may not list these facts, or may not even have
/// read them.
fn deleted_matches(modify: &Modify) -> Option<Pattern> {
    let (map, _) = FactMap::of(modify, true)?;
    let (inner, graph) = match &modify.pattern {
        Where::Graph(_, inner) => (&**inner, map.pattern.graph),
        other => (other, GraphPattern::AnyNamed),
    };
    let Where::Triples(matched) = inner else { return None };
    let is_deleted = modify
        .delete
        .iter()
        .any(|quads| quads.graph.is_none() && quads.triples.contains(&matched[0]));
    (is_deleted && graph != GraphPattern::Default).then_some(Pattern { graph, ..map.pattern })
}

async fn name_of(graph: TermId, source: &dyn Source) -> Result<Option<Term>> {
    match graph.inline() {
        Some(term) => Ok(Some(term)),
        None => Ok(source.terms(vec![graph]).await?.pop().map(|(_, term)| term)),
    }
}

/// The changes of an update, by the ids of their terms.
enum Changed<'c> {
    Listed { deletes: BTreeSet<Fact>, inserts: BTreeSet<Fact> },
    Planned { planned: &'c Planned, maps: &'c [StreamedMap] },
}

impl Changed<'_> {
    fn of(changes: ChangesSoFar<'_>) -> Changed<'_> {
        let fact = |Quad { fact, graph }: &Quad| {
            let [subject, predicate, object] = fact.each_ref().map(TermId::of);
            Fact {
                subject,
                predicate,
                object,
                graph: graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of),
            }
        };
        let facts = |quads: &[Quad]| quads.iter().map(fact).collect();
        match changes {
            ChangesSoFar::Open(draft) => {
                Changed::Planned { planned: draft.planned(), maps: &draft.streamed }
            }
            ChangesSoFar::Finished(Changes { large: Some(Large { planned, maps }), .. }) => {
                Changed::Planned { planned, maps }
            }
            ChangesSoFar::Finished(Changes { deletes, inserts, .. }) => {
                Changed::Listed { deletes: facts(deletes), inserts: facts(inserts) }
            }
        }
    }

    /// Patterns in the named graphs, for triples that are deleted from the default graph.
    fn sample_of_default_graph(&self) -> impl Iterator<Item = Pattern> {
        let deletes = match self {
            Changed::Listed { deletes, .. } => deletes,
            Changed::Planned { planned, .. } => &planned.deletes,
        };
        let deleted = || deletes.iter().filter(|fact| fact.graph == TermId::DEFAULT_GRAPH);
        let step = deleted().count().div_ceil(SAMPLE_MAX).max(1);
        deleted().step_by(step).map(|fact| in_graphs(fact, GraphPattern::AnyNamed))
    }

    /// Whether the update deletes a stored fact, or inserts it on purpose.
    fn decides(&self, fact: &Fact) -> bool {
        match self {
            Changed::Listed { deletes, inserts } => {
                deletes.contains(fact) || inserts.contains(fact)
            }
            Changed::Planned { planned, maps } => {
                let is_mapped =
                    maps.iter().flat_map(|map| map.changes(fact)).any(|(_, own)| own == *fact);
                is_mapped || planned.has_deleted(fact) || planned.inserts.contains(fact)
            }
        }
    }
}
