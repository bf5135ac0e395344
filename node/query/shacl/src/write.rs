//! Validates a version with a write laid over it, and reads the shapes that are stored in it.

use super::affected::{Change, check_affected};
use super::graph::ShapesGraph;
use super::parse::{Unusable, Usage};
use super::refusal::{RESULTS_MAX, violation};
use super::report::Outcome;
use super::scopes::{Links, ScopedShapes};
use super::validator::{Extent, Validator, Warnings};
use beam_engine::parts::{
    Dataset, FACT_BYTES, INDEXED_BYTES, Meter, Overlay, Planned, empty_query, lock,
};
use beam_engine::{
    BATCH_MAX, Held, Limits, Memory, Options, QueryError, Reads, Remote, Result, Source, includes,
};
use beam_engine::{Settings, Skipped};
use beam_wire::command::{AccessPath, Builder, FactRef};
use beam_wire::env::Env;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::settings::{
    QuerySettings, RESERVED, UNUSABLE_SKIPPED, WARNINGS_PASS, governs_validation,
};
use beam_wire::{CallError, Fact, Term, TermId};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};

/// The facts of all shapes graphs together. Each api node holds their shapes.
const SHAPE_FACTS_MAX: usize = 250_000;

/// The changes of one transaction.
pub struct Write {
    data: Planned,
    /// The changes to the reserved shapes graph, and to the settings that govern validation.
    shapes: Planned,
    bytes: usize,
    held: Held,
}

/// What is validated.
pub enum Affected {
    /// All targets.
    All,
    /// What the inserts and deletes of the write can affect. The data conforms without them.
    ByWrite,
    /// What these other facts can affect. The data with the write has conformed before they were
    /// inserted or deleted.
    By(Vec<Fact>),
}

impl Write {
    /// A write that clears these graphs first.
    pub fn clearing(graphs: &[GraphPattern], limits: &Limits) -> Write {
        let held =
            Memory::new(limits.memory_bytes_max, limits.resources.pool.clone()).hold("its facts");
        let mut write =
            Write { data: Planned::default(), shapes: Planned::default(), bytes: 0, held };
        write.data.add_to_index(&[]);
        for graphs in graphs {
            let is_system =
                matches!(graphs, GraphPattern::Named(graph) if RESERVED.is_system(graph));
            if is_system { write.shapes.clear(*graphs) } else { write.data.clear(*graphs) }
        }
        write
    }

    /// Adds the facts of an entry. `ids` is its whole table of terms. All inserts count after all
    /// deletes.
    pub fn add(
        &mut self,
        terms: &[Term],
        ids: &[TermId],
        deletes: &[FactRef],
        inserts: &[FactRef],
    ) -> Result<()> {
        for (id, term) in ids.iter().zip(terms).filter(|(id, _)| !id.is_inline()) {
            if self.data.terms.insert(*id, term.clone()).is_none() {
                self.bytes += size_of::<(TermId, Term)>() + Builder::bytes_of_term(term);
            }
        }
        self.add_facts(
            deletes.iter().map(|fact| fact.fact(ids)),
            inserts.iter().map(|fact| fact.fact(ids)),
        )
    }

    /// The changes of an update or of an open transaction.
    pub fn of_planned(planned: &Planned, limits: &Limits) -> Result<Write> {
        let mut write = Write::clearing(&planned.clears, limits);
        write.bytes = planned
            .terms
            .values()
            .map(|term| size_of::<(TermId, Term)>() + Builder::bytes_of_term(term))
            .sum();
        write.add_facts(planned.deletes.iter().copied(), planned.inserts.iter().copied())?;
        write.data.terms.clone_from(&planned.terms);
        Ok(write)
    }

    fn add_facts(
        &mut self,
        deletes: impl ExactSizeIterator<Item = Fact>,
        inserts: impl ExactSizeIterator<Item = Fact>,
    ) -> Result<()> {
        self.bytes += deletes.len() * FACT_BYTES + inserts.len() * (FACT_BYTES + INDEXED_BYTES);
        self.held.resize(self.bytes).map_err(|error| match error {
            QueryError::TooLarge { what, .. } => {
                let advice = "split it, raise [query] memory_mib, or have an admin drop the \
                              shapes and load them again afterwards";
                CallError::never(
                    beam_wire::Code::TooLarge,
                    format!("the write is too large to be validated: {what}; {advice}"),
                )
                .into()
            }
            other => other,
        })?;
        for fact in deletes {
            if let Some(planned) =
                self.changes_of(&fact).filter(|planned| !planned.inserts.contains(&fact))
            {
                planned.delete(fact);
            }
        }
        for fact in inserts {
            self.changes_of(&fact).into_iter().for_each(|planned| planned.insert(fact));
        }
        Ok(())
    }

    fn changes_of(&mut self, fact: &Fact) -> Option<&mut Planned> {
        if governs_validation(fact) {
            Some(&mut self.shapes)
        } else {
            (fact.graph != RESERVED.settings).then_some(&mut self.data)
        }
    }

    /// What it can affect under the same shapes.
    pub fn affected(&self) -> Affected {
        if self.data.clears.is_empty() { Affected::ByWrite } else { Affected::All }
    }

    /// Whether it deletes or inserts facts of the shapes graph.
    pub fn has_shape_facts(&self) -> bool {
        !self.shapes.deletes.is_empty() || !self.shapes.inserts.is_empty()
    }

    /// Whether it changes another graph from which some shapes were read.
    pub fn changes_linked_shapes(&self, shapes: &ScopedShapes) -> bool {
        let Planned { clears, deletes, inserts, .. } = &self.data;
        let is_cleared = |graph| clears.iter().any(|graphs| includes(*graphs, graph));
        shapes.linked.iter().any(is_cleared)
            || deletes.iter().chain(inserts).any(|fact| shapes.linked.contains(&fact.graph))
    }

    /// All facts that decide after it how writes are validated, in ascending order.
    pub async fn shape_facts(&self, source: &dyn Source) -> Result<Vec<Fact>> {
        let whole = |graph| Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: GraphPattern::Named(graph),
        };
        let setting = |Fact { subject, predicate, graph, .. }| Pattern {
            subject: Some(subject),
            predicate: Some(predicate),
            ..whole(graph)
        };
        let patterns =
            vec![whole(RESERVED.shapes), setting(*WARNINGS_PASS), setting(*UNUSABLE_SKIPPED)];
        let reserved = Overlay::new(source, &self.shapes);
        let mut facts = reserved.lookup(patterns, SHAPE_FACTS_MAX + 1).await?.facts;

        let linked = Vec::from_iter(Links::in_facts(&facts).other_graphs().into_iter().map(whole));
        for graphs in linked.chunks(BATCH_MAX) {
            let room = (SHAPE_FACTS_MAX + 1).saturating_sub(facts.len()).max(1);
            facts.extend(
                Overlay::new(source, &self.data).lookup(graphs.to_vec(), room).await?.facts,
            );
        }
        if facts.len() > SHAPE_FACTS_MAX {
            return Err(QueryError::Invalid(format!(
                "the graphs of the shapes may have {SHAPE_FACTS_MAX} facts together: keep data in \
                 other graphs"
            )));
        }
        facts.sort_unstable();
        Ok(facts)
    }

    /// The shapes that those facts state.
    pub async fn shapes(
        &self,
        facts: &[Fact],
        source: &dyn Source,
        limits: Limits,
        env: &Env,
    ) -> Result<ScopedShapes> {
        if facts.is_empty() {
            return Ok(ScopedShapes::default());
        }
        let ids = facts.iter().flat_map(|fact| [fact.subject, fact.predicate, fact.object]);
        let hashed = Vec::from_iter(BTreeSet::from_iter(ids.filter(|id| !id.is_inline())));
        let mut terms = BTreeMap::new();
        for ids in hashed.chunks(BATCH_MAX) {
            terms.extend(Overlay::new(source, &self.data).terms(ids.to_vec()).await?);
        }

        let (facts, own_env) = (facts.to_vec(), env.clone());
        let parse = move || {
            let memory = Memory::new(limits.memory_bytes_max, limits.resources.pool.clone());
            parse_stored(&facts, &terms, &Meter::new(&limits, &own_env, &memory, "the shapes"))
        };
        env.blocking(parse).await
    }

    /// Returns the read set within which the result holds. The error for data that does not conform
    /// is a [`Violation`](beam_wire::shacl::Violation).
    pub fn validate<'a>(
        &'a self,
        shapes: &'a ScopedShapes,
        affected: &'a Affected,
        source: &'a dyn Source,
        limits: Limits,
        env: &'a Env,
    ) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(async move {
            if self.has_shape_facts() || self.changes_linked_shapes(shapes) {
                shapes.check_have_effect()?;
            }
            if shapes.is_empty() {
                return Ok(Vec::new());
            }
            let check = |skipped| {
                let settings = Settings { skipped, ..limits.settings };
                Box::pin(self.check(
                    shapes,
                    affected,
                    source,
                    Limits { settings, ..limits.clone() },
                    env,
                ))
            };
            let (results, reads) = match check(Skipped::Nothing).await {
                Err(QueryError::Unusable(_)) if skips_geometries(source).await? => {
                    check(Skipped::All).await?
                }
                checked => checked?,
            };
            if !results.is_empty() {
                return Err(CallError::from(violation(results, &self.data)).into());
            }
            Ok(reads.map_or_else(|| vec![AccessPath::Everything.hash()], |reads| reads.hashes()))
        })
    }

    /// Returns the first results, and what was read unless that is everything.
    async fn check<'s>(
        &self,
        scoped: &'s ScopedShapes,
        affected: &Affected,
        source: &dyn Source,
        limits: Limits,
        env: &Env,
    ) -> Result<(Vec<Outcome<'s>>, Option<Reads>)> {
        let limits = limits.with_union(true);
        let whole = Dataset::of(&empty_query(None), &limits);
        let source = &Overlay::new(source, &self.data);
        let data = Remote { source, facts_max: limits.facts_max, sizes: env.sizes().clone() };
        let change = match affected {
            Affected::All => None,
            Affected::ByWrite => Some(Change::of_write(&self.data)),
            Affected::By(facts) => Some(Change::of_others(facts, source).await?),
        };

        let mut results = Vec::new();
        let mut reads = change.as_ref().map(|_| Reads::default());
        for (shapes, scope) in scoped.each() {
            let dataset = scope.dataset(&whole, &limits.rights);
            let mut change = change.as_ref().map(|change| change.within(&dataset.default));
            if change.as_ref().is_some_and(Change::is_empty) {
                continue;
            }

            let cx = Validator::context(
                shapes,
                &data,
                Options { reads, ..Options::new(env, limits.clone()) },
                dataset,
            );
            if let Some(own) = &change
                && Box::pin(own.may_change_vocabulary(&cx)).await?
            {
                change = None;
            }
            let room = RESULTS_MAX - results.len();
            results.extend(match &change {
                None => {
                    Validator::new(&cx, shapes, Extent::AllTargets, scoped.warnings)
                        .check_all(room)
                        .await?
                }
                Some(change) => {
                    let validator = Validator::new(&cx, shapes, Extent::Affected, scoped.warnings);
                    validator.outcomes(check_affected(&validator, change).await?, room).await?
                }
            });
            reads = cx.state.reads.as_ref().map(|reads| std::mem::take(&mut *lock(reads)));
        }
        Ok((results, reads))
    }
}

/// Only the database lets a guard skip geometries, and no writer.
async fn skips_geometries(source: &dyn Source) -> Result<bool> {
    let found = source.lookup(QuerySettings::patterns().into(), BATCH_MAX).await?;
    Ok(QuerySettings::of(&found.facts).skips_geometries)
}

fn parse_stored(
    facts: &[Fact],
    terms: &BTreeMap<TermId, Term>,
    meter: &Meter<'_>,
) -> Result<ScopedShapes> {
    let term = |id: TermId| {
        let term =
            id.inline().or_else(|| terms.get(&id).cloned()).ok_or_else(QueryError::term_missing)?;
        meter.take(Builder::bytes_of_term(&term)).map(|()| term)
    };
    let mut triples: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for fact in facts.iter().filter(|fact| fact.graph != RESERVED.settings) {
        triples.entry(fact.graph).or_default().push([
            term(fact.subject)?,
            term(fact.predicate)?,
            term(fact.object)?,
        ]);
    }

    let graphs = triples
        .into_iter()
        .map(|(name, triples)| (name, ShapesGraph::of(triples.into_iter())))
        .collect();
    let unusable =
        if facts.contains(&UNUSABLE_SKIPPED) { Unusable::Skip } else { Unusable::Refuse };
    let mut shapes =
        ScopedShapes::parse(&graphs, &Links::in_facts(facts), Usage::Stored, unusable, meter)?;
    if facts.contains(&WARNINGS_PASS) {
        shapes.warnings = Warnings::Pass;
    }
    Ok(shapes)
}
