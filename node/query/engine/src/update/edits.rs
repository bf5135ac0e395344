//! Plans changes that come as terms, and not as SPARQL. Unlike INSERT DATA and DELETE DATA, they
//! can name stored blank nodes.
//!
//! Neighbouring edits of one kind are planned together, so deleting a thousand patterns takes one
//! look-up.

use super::{Change, FACT_STEPS, Plan, keep};
use crate::data::overlay::{FACT_BYTES, Overlay, Planned};
use crate::data::source::{BATCH_MAX, Source};
use crate::limits::rights::includes;
use crate::{QueryError, Result};
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::graphs::only;
use beam_wire::message::open::{Edit, Graphs};
use beam_wire::settings::RESERVED;
use beam_wire::term::TermError;
use beam_wire::{Term, TermId};
use oxrdf::vocab::rdf;

/// Edits that wait to be planned together.
enum Batch {
    Facts(Change, Vec<Fact>),
    /// All patterns have the same graphs.
    Patterns(Links, Vec<Pattern>),
}

/// What becomes of the facts with `rdf:reifies` that a pattern matches.
#[derive(Clone, Copy, PartialEq)]
enum Links {
    Deleted,
    /// The pattern means the annotations of a quoted triple, which other facts may still mention.
    Kept,
}

impl Links {
    fn of(pattern: &[Option<Term>; 3]) -> Links {
        match pattern {
            [Some(subject), None, _] if beam_rdf::star::quoted(subject).is_some() => Links::Kept,
            _ => Links::Deleted,
        }
    }
}

/// Whether the effect of an edit depends on the stored facts.
pub fn edit_reads(edit: &Edit) -> bool {
    matches!(edit, Edit::DeleteMatching { .. })
}

impl Plan<'_> {
    pub(super) async fn edit(&mut self, edits: Vec<Edit>) -> Result<()> {
        let mut batch = Batch::Patterns(Links::Deleted, Vec::new());
        for edit in edits {
            let next = match edit {
                Edit::Insert(fact, graph) => {
                    Batch::Facts(Change::Insert, vec![self.fact(fact, graph)?])
                }
                Edit::Delete(fact, graph) => {
                    Batch::Facts(Change::Delete, vec![self.fact(fact, graph)?])
                }
                Edit::DeleteMatching { pattern, graphs } => {
                    Batch::Patterns(Links::of(&pattern), vec![self.pattern(pattern, graphs)?])
                }
                _ => return Err(unknown_edit()),
            };
            if let Some(unjoined) = batch.join(next) {
                self.plan_batch(std::mem::replace(&mut batch, unjoined)).await?;
            }
        }
        self.plan_batch(batch).await?;
        self.planned.within(self.limits.facts_max)
    }

    /// A fact that may be written. Its terms are kept.
    fn fact(
        &mut self,
        [subject, predicate, object]: [Term; 3],
        graph: Option<Term>,
    ) -> Result<Fact> {
        subject.can_be_subject().and(predicate.can_be_predicate()).map_err(invalid)?;
        let graph = self.graph(graph)?;
        self.check_write(only(graph))?;
        self.meter.take(FACT_BYTES)?;

        let mut id = |term: Term| {
            term.check().map_err(invalid)?;
            keep(&mut self.planned, &self.meter, term)
        };
        Ok(Fact { subject: id(subject)?, predicate: id(predicate)?, object: id(object)?, graph })
    }

    fn pattern(&mut self, terms: [Option<Term>; 3], graphs: Graphs) -> Result<Pattern> {
        let graph = match graphs {
            Graphs::All => GraphPattern::Any,
            Graphs::Default => GraphPattern::Default,
            Graphs::Named(graph) => only(self.graph(Some(graph))?),
            _ => return Err(unknown_edit()),
        };
        if graph != GraphPattern::Any {
            self.check_write(graph)?;
        }
        terms.iter().flatten().try_for_each(Term::check).map_err(invalid)?;
        let [subject, predicate, object] = terms.map(|term| term.as_ref().map(TermId::of));
        Ok(Pattern { subject, predicate, object, graph })
    }

    fn graph(&mut self, graph: Option<Term>) -> Result<TermId> {
        let Some(graph) = graph else { return Ok(TermId::DEFAULT_GRAPH) };
        graph.can_be_graph().and(graph.check()).map_err(invalid)?;
        match keep(&mut self.planned, &self.meter, graph)? {
            id if id == RESERVED.union => Err(QueryError::writes_union()),
            id if id == RESERVED.default => Ok(TermId::DEFAULT_GRAPH),
            id => Ok(id),
        }
    }

    async fn plan_batch(&mut self, batch: Batch) -> Result<()> {
        match batch {
            Batch::Facts(change, facts) => self.change(change, facts).await,
            Batch::Patterns(links, patterns) => {
                let Some(graphs) = patterns.first().map(|pattern| pattern.graph) else {
                    return Ok(());
                };
                let is_clear = |pattern: &Pattern| {
                    pattern.subject.or(pattern.predicate).or(pattern.object).is_none()
                };
                if patterns.iter().any(is_clear) {
                    return self.clear(graphs).await;
                }
                let mut facts = self.find(patterns).await?;
                if links == Links::Kept {
                    let reifies = TermId::of(&Term::Iri(rdf::REIFIES.as_str().into()));
                    facts.retain(|fact| fact.predicate != reifies);
                }
                facts.iter().try_for_each(|fact| self.check_write(only(fact.graph)))?;
                self.change(Change::Delete, facts).await
            }
        }
    }

    /// The facts that match any of at most [`BATCH_MAX`] patterns of the same graphs. Their memory
    /// is reserved.
    pub(super) async fn find(&mut self, patterns: Vec<Pattern>) -> Result<Vec<Fact>> {
        let Some(graphs) = patterns.first().map(|pattern| pattern.graph) else {
            return Ok(Vec::new());
        };
        self.meter.prepare_for(FACT_STEPS * patterns.len()).await?;
        for pattern in &patterns {
            self.prepare_to_read(*pattern).await?;
            self.reads.record(pattern);
        }

        let facts_max = self.limits.facts_max;
        let mut found =
            Overlay::new(self.source, &self.planned).lookup(patterns, facts_max).await?;
        if !found.complete {
            return Err(Planned::too_many(facts_max));
        }
        found.facts.retain(|fact| includes(graphs, &fact.graph));
        self.meter.take(found.facts.len() * FACT_BYTES)?;
        Ok(found.facts)
    }
}

impl Batch {
    /// Adds the next edit, or returns it if it must wait for this batch.
    fn join(&mut self, next: Batch) -> Option<Batch> {
        match (self, next) {
            (Batch::Facts(own, facts), Batch::Facts(change, next))
                if *own == change && facts.len() < BATCH_MAX =>
            {
                facts.extend(next);
            }
            (Batch::Patterns(own, patterns), Batch::Patterns(links, next))
                if *own == links
                    && patterns.len() < BATCH_MAX
                    && patterns.first().is_none_or(|first| first.graph == next[0].graph) =>
            {
                patterns.extend(next);
            }
            (_, next) => return Some(next),
        }
        None
    }
}

fn unknown_edit() -> QueryError {
    QueryError::Invalid("this release does not know such an edit".into())
}

fn invalid(error: TermError) -> QueryError {
    QueryError::Invalid(error.to_string())
}
