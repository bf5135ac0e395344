//! How many facts an update changes. Inserting a fact that exists changes nothing, nor does deleting one that doesn't.

use super::Changes;
use crate::{BATCH_MAX, Held, Limits, Memory, QueryError, Source};
use beam_rdf::read::Quad;
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::api::Effect;

/// The most facts of an update whose existence is looked up: 16 look-ups.
const CHECKED_MAX: usize = 16 * BATCH_MAX;

/// The ids of the facts that an update inserts and deletes. They are kept while it waits for the log, without their terms.
pub struct ChangedFacts {
    /// The effect if each of them is a change.
    most: Effect,
    /// The inserted and the deleted facts. None if they are too many to be looked up.
    patterns: Option<[Vec<Pattern>; 2]>,
    _held: Held,
}

impl ChangedFacts {
    /// They count against the memory of the node's queries.
    pub fn of(Changes { inserts, deletes, .. }: &Changes, limits: &Limits) -> Result<ChangedFacts, QueryError> {
        let most = Effect { inserted: inserts.len() as u64, deleted: deletes.len() as u64, exact: false };
        let checked = Some(inserts.len() + deletes.len()).filter(|facts| *facts <= CHECKED_MAX);
        let mut held = Memory::new(limits.memory_bytes_max, limits.pool.clone()).hold("its changes");
        held.resize(checked.unwrap_or(0) * size_of::<Pattern>())?;
        let patterns = checked.map(|_| [inserts, deletes].map(|quads| quads.iter().map(pattern).collect()));
        Ok(ChangedFacts { most, patterns, _held: held })
    }

    /// Counts the changes that they make to the version of a source.
    ///
    /// These look-ups are not in the read set of the update, so they cause no conflicts.
    pub async fn effect(&self, source: &dyn Source) -> Result<Effect, QueryError> {
        let Some([inserts, deletes]) = &self.patterns else { return Ok(self.most) };
        let inserted = self.most.inserted - existing(inserts, source).await?;
        Ok(Effect { inserted, deleted: existing(deletes, source).await?, exact: true })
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
    let graph = graph.as_ref().map_or(GraphPattern::Default, |graph| GraphPattern::Named(TermId::of(graph)));
    Pattern { subject, predicate, object, graph }
}
