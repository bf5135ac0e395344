//! Validates a version with a write laid over it. The data is the union of all graphs.

use super::affected::Changed;
use super::report::{self, Outcome};
use super::validator::Validator;
use super::{Shapes, parse};
use crate::compile::prepared::prepare;
use crate::context::{Context, Options, lock};
use crate::dataset::Dataset;
use crate::meter::Meter;
use crate::task::empty_query;
use crate::update::overlay::{FACT_BYTES, INDEXED_BYTES, Overlay, Planned};
use crate::{BATCH_MAX, DefaultGraph, Held, Limits, Memory, QueryError, Reads, Remote, Result, Source};
use beam_wire::command::{AccessPath, Builder, FactRef};
use beam_wire::env::Env;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::settings::RESERVED;
use beam_wire::shacl::{ValidationReport, Violation};
use beam_wire::{CallError, Fact, Term, TermId, codec};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};

/// A refusal has so many results at most. Two reports of this size fit into an error.
const RESULTS_MAX: usize = 20;
const REPORT_BYTES_MAX: usize = 16 << 10;
/// Longer values are left out of it.
const VALUE_BYTES_MAX: usize = 2048;
/// Each api node holds the shapes, and compiles them for each write.
const SHAPE_FACTS_MAX: usize = 100_000;

/// The changes of one transaction.
pub struct Write {
    data: Planned,
    shapes: Planned,
    bytes: usize,
    held: Held,
}

/// What is validated.
pub enum Affected {
    /// All targets.
    All,
    /// What these facts can affect. The data conforms without their changes.
    By(Vec<Fact>),
}

impl Write {
    /// A write that clears these graphs first.
    pub fn clearing(graphs: &[GraphPattern], limits: &Limits) -> Write {
        let held = Memory::new(limits.memory_bytes_max, limits.pool.clone()).hold("its facts");
        let mut write = Write { data: Planned::default(), shapes: Planned::default(), bytes: 0, held };
        write.data.add_to_index(&[]);
        for graphs in graphs {
            let graph = if let GraphPattern::Named(graph) = graphs { *graph } else { TermId::DEFAULT_GRAPH };
            write.changes_of(graph).into_iter().for_each(|planned| planned.clear(*graphs));
        }
        write
    }

    /// Adds the facts of an entry. `ids` is its whole table of terms. All inserts count after all deletes.
    pub fn add(&mut self, terms: &[Term], ids: &[TermId], deletes: &[FactRef], inserts: &[FactRef]) -> Result<()> {
        for (id, term) in ids.iter().zip(terms).filter(|(id, _)| !id.is_inline()) {
            if self.data.terms.insert(*id, term.clone()).is_none() {
                self.bytes += size_of::<(TermId, Term)>() + Builder::bytes_of_term(term);
            }
        }
        self.bytes += deletes.len() * FACT_BYTES + inserts.len() * (FACT_BYTES + INDEXED_BYTES);
        self.held.resize(self.bytes).map_err(|error| match error {
            QueryError::TooLarge { what, .. } => {
                let advice = "split it, raise [query] memory_mib, or have an admin drop the shapes and load them again afterwards";
                CallError::never(beam_wire::Code::TooLarge, format!("the write is too large to be validated: {what}; {advice}")).into()
            }
            other => other,
        })?;
        for fact in deletes.iter().map(|fact| fact.fact(ids)) {
            if let Some(planned) = self.changes_of(fact.graph).filter(|planned| !planned.inserts.contains(&fact)) {
                planned.delete(fact);
            }
        }
        for fact in inserts.iter().map(|fact| fact.fact(ids)) {
            self.changes_of(fact.graph).into_iter().for_each(|planned| planned.insert(fact));
        }
        Ok(())
    }

    fn changes_of(&mut self, graph: TermId) -> Option<&mut Planned> {
        if graph == RESERVED.shapes {
            Some(&mut self.shapes)
        } else {
            (graph != RESERVED.settings).then_some(&mut self.data)
        }
    }

    /// What it can affect under the same shapes.
    pub fn affected(&self) -> Affected {
        if self.data.clears.is_empty() { Affected::By(self.facts().copied().collect()) } else { Affected::All }
    }

    /// Whether it deletes or inserts facts of the shapes graph.
    pub fn has_shape_facts(&self) -> bool {
        !self.shapes.deletes.is_empty() || !self.shapes.inserts.is_empty()
    }

    fn facts(&self) -> impl Iterator<Item = &Fact> {
        self.data.deletes.iter().chain(&self.data.inserts)
    }

    /// The facts of the shapes graph after it, in ascending order.
    pub async fn shape_facts(&self, source: &dyn Source) -> Result<Vec<Fact>> {
        let all = Pattern { subject: None, predicate: None, object: None, graph: GraphPattern::Named(RESERVED.shapes) };
        let mut found = Overlay::new(source, &self.shapes).lookup(vec![all], SHAPE_FACTS_MAX + 1).await?;
        if found.facts.len() > SHAPE_FACTS_MAX {
            return Err(QueryError::Invalid(format!(
                "the shapes graph may have {SHAPE_FACTS_MAX} facts: keep data in other graphs"
            )));
        }
        found.facts.sort_unstable();
        Ok(found.facts)
    }

    /// The shapes that those facts state.
    pub async fn shapes(&self, facts: &[Fact], source: &dyn Source, limits: Limits, env: &Env) -> Result<Shapes> {
        if facts.is_empty() {
            return Ok(Shapes::default());
        }
        let hashed = Vec::from_iter(BTreeSet::from_iter(facts.iter().flat_map(triple).filter(|id| !id.is_inline())));
        let mut terms = BTreeMap::new();
        for ids in hashed.chunks(BATCH_MAX) {
            terms.extend(Overlay::new(source, &self.data).terms(ids.to_vec()).await?);
        }
        let (facts, own_env) = (facts.to_vec(), env.clone());
        let parse = move || {
            let memory = Memory::new(limits.memory_bytes_max, limits.pool.clone());
            let meter = Meter::new(&limits, &own_env, &memory, "the shapes");
            let term = |id: TermId| {
                let term = id.inline().or_else(|| terms.get(&id).cloned()).ok_or_else(QueryError::term_missing)?;
                meter.take(Builder::bytes_of_term(&term)).map(|()| term)
            };
            let triples = facts.iter().map(|fact| Ok([term(fact.subject)?, term(fact.predicate)?, term(fact.object)?]));
            parse::shapes(triples.collect::<Result<Vec<_>>>()?.into_iter(), &meter)
        };
        match env.blocking(parse).await? {
            Shapes { volatile: Some(name), .. } => Err(QueryError::Invalid(format!(
                "a shape of the database cannot call {name}, because data could break it without a write: check it with `beam validate`"
            ))),
            shapes => Ok(shapes),
        }
    }

    /// Returns the read set within which the result holds. The error for data that does not conform is a [`Violation`].
    pub fn validate<'a>(
        &'a self,
        shapes: &'a Shapes,
        affected: &'a Affected,
        source: &'a dyn Source,
        limits: Limits,
        env: &'a Env,
    ) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(self.check(shapes, affected, source, limits, env))
    }

    async fn check(
        &self,
        shapes: &Shapes,
        affected: &Affected,
        source: &dyn Source,
        limits: Limits,
        env: &Env,
    ) -> Result<Vec<u64>> {
        if shapes.is_empty() || matches!(affected, Affected::By(facts) if facts.is_empty()) {
            return Ok(Vec::new());
        }
        let limits = Limits { default_graph: DefaultGraph { is_union: true, is_setting: false }, ..limits };
        let query = empty_query(None);
        let source = &Overlay::new(source, &self.data);
        let data = Remote { source, facts_max: limits.facts_max, sizes: env.sizes().clone() };
        let dataset = Dataset::of(&query, &limits);
        let reads = matches!(affected, Affected::By(_)).then(Reads::default);
        let mut cx = Context::new(&data, Options { reads, ..Options::new(env, limits) }, dataset);
        let prepared = prepare(&mut cx, &query, &shapes.patterns).await?;
        let validator = Validator::new(&cx, shapes, &prepared)?;
        let results = match affected {
            Affected::All => validator.check_all(RESULTS_MAX).await?,
            Affected::By(facts) => {
                validator.outcomes(Changed::new(&validator, facts).await?.check().await?, RESULTS_MAX).await?
            }
        };
        if !results.is_empty() {
            let mut own = Vec::new();
            for result in results.iter().filter_map(|result| self.own_part(shapes, result.clone())) {
                // Equal results would tell how many values are hidden.
                if !own.contains(&result) {
                    own.push(result);
                }
            }
            let restricted = short_report(shapes, own);
            return Err(CallError::from(Violation { restricted, report: short_report(shapes, results) }).into());
        }
        Ok(cx.reads.as_ref().map_or_else(|| vec![AccessPath::Everything.hash()], |reads| lock(reads).hashes()))
    }

    /// What the writer knows of a result anyway. A value counts only if the write inserts it on the path of the result. If any mention
    /// did, a writer could list guesses, and see which of them is the hidden value.
    fn own_part(&self, shapes: &Shapes, mut result: Outcome) -> Option<Outcome> {
        let focus = TermId::of(&result.focus);
        if !self.facts().any(|fact| [fact.subject, fact.object].contains(&focus)) {
            return None;
        }
        let is_inserted = |wanted| self.data.inserts.iter().any(|fact| triple(fact) == wanted);
        if !result.fact(shapes).is_some_and(is_inserted) {
            let is_about_focus = result.path.take().is_none() && result.shape(shapes).path.is_none();
            result.value.take_if(|value| !is_about_focus || *value != result.focus);
        }
        result.messages.clear();
        Some(result)
    }
}

fn short_report(shapes: &Shapes, mut results: Vec<Outcome>) -> ValidationReport {
    for result in &mut results {
        result.value.take_if(|value| Builder::bytes_of_term(value) > VALUE_BYTES_MAX);
    }
    loop {
        let report = ValidationReport { triples: report::triples(shapes, false, results.clone()).collect() };
        if codec::encode(&report).len() <= REPORT_BYTES_MAX || results.pop().is_none() {
            return report;
        }
    }
}

fn triple(fact: &Fact) -> [TermId; 3] {
    [fact.subject, fact.predicate, fact.object]
}
