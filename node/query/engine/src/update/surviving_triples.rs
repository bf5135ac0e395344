//! Refuses an update if a named graph keeps a triple that it deletes without naming a graph.
//!
//! Such a delete means the stored default graph. Under the union, queries would still find the
//! triple. The check runs after the last operation, so that a later one can delete the triple from
//! the named graphs. Its look-ups are in the read set.

use super::all_graphs::in_graphs;
use super::template::constant;
use super::{Change, FACT_STEPS, Plan};
use crate::algebra::parse::Update;
use crate::data::overlay::Overlay;
use crate::data::source::{BATCH_MAX, Source};
use crate::limits::rights::{graph_name, includes};
use crate::{QueryError, Result};
use beam_sparql::algebra::{
    Modify, Operation, Pattern as Where, Quads, TermPattern, TriplePattern,
};
use beam_wire::TermId;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use std::collections::BTreeSet;

/// The limit of the first look-up for some patterns, which nearly always decides.
const FEW_FACTS: usize = 64;

impl Update {
    /// Whether it deletes triples that name no graph, and so mean the stored default graph.
    pub fn deletes_without_graph(&self) -> bool {
        self.operations.iter().any(|operation| match operation {
            Operation::DeleteData(data) => without_graph(data).next().is_some(),
            Operation::Modify(modify) => without_graph(&modify.delete).next().is_some(),
            _ => false,
        })
    }
}

impl Plan<'_> {
    /// Prepares the check of an update, which may follow earlier steps of a transaction.
    pub(super) fn begin_expecting(&mut self, update: &Update) {
        let follows_inserts = self.limits.settings.default_graph.is_union
            && !self.planned.inserts.is_empty()
            && update.deletes_without_graph();
        self.own_inserts = follows_inserts.then(BTreeSet::new);
    }

    /// Notes a fact that a template without a graph deletes.
    pub(super) fn expect_gone(&mut self, fact: &Fact) -> Result<()> {
        if self.limits.settings.default_graph.is_union {
            self.meter.take(size_of::<Pattern>())?;
            self.expected_gone.push(in_graphs(fact, GraphPattern::AnyNamed));
        }
        Ok(())
    }

    /// Notes what an operation with one triple pattern deletes without a graph. Returns false if
    /// only its rows can show whether a named graph has such a triple.
    pub(super) async fn expect_matches_gone(&mut self, modify: &Modify) -> Result<bool> {
        if !self.limits.settings.default_graph.is_union {
            return Ok(true);
        }
        let mut matched = Vec::new();
        for triple in without_graph(&modify.delete) {
            let pattern = in_named_graphs(triple);
            if matches!(&modify.pattern, Where::Triples(all) if all.contains(triple)) {
                matched.push(pattern);
                continue;
            }
            self.reads.record(&pattern);
            let found = self.source.lookup(vec![pattern], FEW_FACTS).await?;
            let mut facts = found.facts.into_iter().chain(self.planned.inserted(pattern));
            if !found.complete || facts.any(|fact| is_in_named_graph(&fact)) {
                return Ok(false);
            }
        }
        self.expected_gone.extend(matched);
        Ok(true)
    }

    /// Fails if a stored fact of a named graph has one of the noted triples, and stays.
    pub(super) async fn check_gone(&mut self) -> Result<()> {
        let mut patterns = std::mem::take(&mut self.expected_gone);
        patterns.retain(|pattern| !self.deletes_all(*pattern));
        patterns.sort_unstable();
        patterns.dedup();

        for batch in patterns.chunks(BATCH_MAX) {
            self.meter.prepare_for(FACT_STEPS * batch.len()).await?;
            batch.iter().for_each(|pattern| self.reads.record(pattern));
            if let Some(kept) = self.first_kept(batch).await? {
                return Err(self.refusal(kept.graph).await?);
            }
        }
        Ok(())
    }

    /// Whether no named graph can keep a fact of a pattern.
    fn deletes_all(&self, pattern: Pattern) -> bool {
        let is_all_named =
            |graphs: &_| matches!(graphs, GraphPattern::AnyNamed | GraphPattern::Any);
        self.own_inserts.is_none() && self.planned.clears.iter().any(is_all_named)
            || self.streamed.iter().any(|streamed| streamed.deletes_all(pattern))
    }

    async fn first_kept(&mut self, patterns: &[Pattern]) -> Result<Option<Fact>> {
        self.index_inserts().await?;
        let remaining = Overlay::new(self.source, &self.planned);
        let facts_max = self.limits.facts_max.min(self.memory.max / size_of::<Fact>());
        for limit in [FEW_FACTS, facts_max] {
            let found = remaining.lookup(patterns.to_vec(), limit).await?;
            let kept = found.facts.into_iter().filter(|fact| self.is_kept(fact));
            match kept.min_by_key(|fact| fact.graph) {
                None if !found.complete => {}
                decided => return Ok(decided),
            }
        }
        Err(QueryError::TooLarge {
            what: format!("named graphs have more than {facts_max} facts that it must check"),
            advice: "write GRAPH <urn:x-arq:DefaultGraph> around the triples that it deletes from \
                     the default graph",
        })
    }

    /// Whether the update neither deletes a fact, nor inserts its triple on purpose.
    fn is_kept(&self, fact: &Fact) -> bool {
        let in_default_graph = Fact { graph: TermId::DEFAULT_GRAPH, ..*fact };
        let inserts = self.own_inserts.as_ref().unwrap_or(&self.planned.inserts);
        let is_inserted = inserts.contains(fact) || inserts.contains(&in_default_graph);
        let mut mapped = self.streamed.iter().flat_map(|streamed| streamed.changes(fact));
        let is_mapped =
            mapped.any(|change| change.1 == *fact || change == (Change::Insert, in_default_graph));
        is_in_named_graph(fact) && !is_inserted && !is_mapped
    }

    async fn refusal(&mut self, graph: TermId) -> Result<QueryError> {
        let named = Overlay::new(self.source, &self.planned).terms(vec![graph]).await?.pop();
        let name = named.map(|(_, name)| name).or(graph.inline());
        let name = name.ok_or_else(QueryError::term_missing)?;
        Ok(QueryError::Invalid(format!(
            "a DELETE without GRAPH changes only the stored default graph, so queries would still \
             find matching facts in {}: write GRAPH ?g {{ ... }} around its triples and its \
             pattern, or use the option delete-from-all-graphs. To leave those facts, write GRAPH \
             <urn:x-arq:DefaultGraph>. Nothing was changed",
            graph_name(Some(&name))
        )))
    }
}

fn is_in_named_graph(fact: &Fact) -> bool {
    includes(GraphPattern::AnyNamed, &fact.graph)
}

fn without_graph(template: &[Quads]) -> impl Iterator<Item = &TriplePattern> {
    template.iter().filter(|quads| quads.graph.is_none()).flat_map(|quads| &quads.triples)
}

/// The pattern of all facts in named graphs that a triple of a template can stand for.
fn in_named_graphs(triple: &TriplePattern) -> Pattern {
    let given = |term: &TermPattern| constant(term).as_ref().map(TermId::of);
    Pattern {
        subject: given(&triple.subject),
        predicate: given(&triple.predicate.clone().into()),
        object: given(&triple.object),
        graph: GraphPattern::AnyNamed,
    }
}
