//! How many facts an update changes. Inserting a fact that exists changes nothing, nor does deleting one that doesn't.

use super::Changes;
use crate::{BATCH_MAX, QueryError, Source};
use beam_rdf::read::Quad;
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::api::Effect;

/// The most facts of an update whose existence is looked up: 16 look-ups.
const CHECKED_MAX: usize = 16 * BATCH_MAX;

/// Counts the changes of an update. The source must have the version at which the update was planned, and the latest one if the
/// caller expects its own earlier writes to be considered: an update without conditions is planned at any version.
///
/// These look-ups are not in the read set of the update, so they cause no conflicts.
pub async fn effect_of(changes: &Changes, source: &dyn Source) -> Result<Effect, QueryError> {
    let Changes { inserts, deletes, .. } = changes;
    if inserts.len() + deletes.len() > CHECKED_MAX {
        return Ok(Effect { inserted: inserts.len() as u64, deleted: deletes.len() as u64, exact: false });
    }
    let inserted = inserts.len() as u64 - existing(inserts, source).await?;
    Ok(Effect { inserted, deleted: existing(deletes, source).await?, exact: true })
}

/// How many of these facts exist.
async fn existing(quads: &[Quad], source: &dyn Source) -> Result<u64, QueryError> {
    let mut count = 0;
    for batch in quads.chunks(BATCH_MAX) {
        let patterns: Vec<Pattern> = batch.iter().map(pattern).collect();
        let limit = patterns.len();
        count += source.lookup(patterns, limit).await?.facts.len() as u64;
    }
    Ok(count)
}

/// The pattern that only this fact matches.
fn pattern(Quad { fact, graph }: &Quad) -> Pattern {
    let [subject, predicate, object] = fact.each_ref().map(|term| Some(TermId::of(term)));
    let graph = graph.as_ref().map_or(GraphPattern::Default, |graph| GraphPattern::Named(TermId::of(graph)));
    Pattern { subject, predicate, object, graph }
}
