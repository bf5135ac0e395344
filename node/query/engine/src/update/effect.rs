//! How many facts an update changes. Inserting a fact that exists changes nothing, nor does
//! deleting one that doesn't.

use super::{Changes, Large};
use crate::QueryError;
use crate::data::source::{BATCH_MAX, Source};
use crate::limits::Limits;
use crate::limits::memory::{Held, Memory};
use crate::limits::rights::includes;
use beam_rdf::read::Quad;
use beam_wire::TermId;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::graphs::only;
use beam_wire::message::api::Effect;

/// The most facts of an update whose existence is looked up: 16 look-ups.
const CHECKED_MAX: usize = 16 * BATCH_MAX;

/// The ids of the facts that an update inserts and deletes. They are kept while it waits for the
/// log, without their terms.
pub struct ChangedFacts {
    /// The effect if each of them is a change.
    most: Effect,
    /// The patterns for looking up the facts; none if the facts are too many to be looked up.
    patterns: Option<Patterns>,
    _held: Held,
}

/// One pattern for each fact.
#[derive(Default)]
struct Patterns {
    /// The inserts and the deletes outside of the graphs that are cleared.
    inserts: Vec<Pattern>,
    deletes: Vec<Pattern>,
    inserts_into_cleared: Vec<Pattern>,
}

impl ChangedFacts {
    /// Collects the ids of the changed facts. They count against the memory of the node's queries.
    pub fn of(
        Changes { inserts, deletes, large, .. }: &Changes,
        limits: &Limits,
    ) -> Result<ChangedFacts, QueryError> {
        let (inserted, deleted) = match large {
            Some(large) => (large.planned.inserts.len(), large.planned.deletes.len()),
            None => (inserts.len(), deletes.len()),
        };
        let most = Effect { inserted: inserted as u64, deleted: deleted as u64, exact: false };
        let mut held =
            Memory::new(limits.memory_bytes_max, limits.resources.pool.clone()).hold("its changes");
        if inserted + deleted > CHECKED_MAX {
            return Ok(ChangedFacts { most, patterns: None, _held: held });
        }

        held.resize((inserted + deleted) * size_of::<Pattern>())?;
        let mut patterns = Patterns::default();
        patterns.inserts.extend(inserts.iter().map(pattern));
        patterns.deletes.extend(deletes.iter().map(pattern));
        if let Some(Large { planned, .. }) = large {
            let is_cleared =
                |fact: &Fact| planned.clears.iter().any(|graphs| includes(*graphs, &fact.graph));
            for fact in &planned.inserts {
                let list = if is_cleared(fact) {
                    &mut patterns.inserts_into_cleared
                } else {
                    &mut patterns.inserts
                };
                list.push(pattern_of_ids(fact));
            }
            patterns.deletes.extend(
                planned.deletes.iter().filter(|fact| !is_cleared(fact)).map(pattern_of_ids),
            );
        }
        Ok(ChangedFacts { most, patterns: Some(patterns), _held: held })
    }

    /// Counts the changes that they make to the version of a source, whose cleared graphs have so
    /// many facts.
    ///
    /// These look-ups are not in the read set of the update, so they cause no conflicts.
    pub async fn effect(&self, source: &dyn Source, cleared: u64) -> Result<Effect, QueryError> {
        let Some(Patterns { inserts, deletes, inserts_into_cleared }) = &self.patterns else {
            return Ok(Effect { deleted: self.most.deleted + cleared, ..self.most });
        };
        let restored = existing(inserts_into_cleared, source).await?;
        let inserted = self.most.inserted - existing(inserts, source).await? - restored;
        let deleted = existing(deletes, source).await? + cleared.saturating_sub(restored);
        Ok(Effect { inserted, deleted, exact: true })
    }
}

/// How many of these facts exist.
async fn existing(facts: &[Pattern], source: &dyn Source) -> Result<u64, QueryError> {
    let mut count = 0;
    for batch in facts.chunks(BATCH_MAX) {
        count += source.lookup(batch.to_vec(), batch.len()).await?.facts.len() as u64;
    }
    Ok(count)
}

/// The pattern that only this fact matches.
fn pattern(Quad { fact, graph }: &Quad) -> Pattern {
    let [subject, predicate, object] = fact.each_ref().map(|term| Some(TermId::of(term)));
    let graph = graph
        .as_ref()
        .map_or(GraphPattern::Default, |graph| GraphPattern::Named(TermId::of(graph)));
    Pattern { subject, predicate, object, graph }
}

fn pattern_of_ids(&Fact { subject, predicate, object, graph }: &Fact) -> Pattern {
    Pattern {
        subject: Some(subject),
        predicate: Some(predicate),
        object: Some(object),
        graph: only(graph),
    }
}
