//! A search without an index. It analyzes each literal of the predicate, and holds the matches
//! until the statistics are complete.

use super::HIT_BYTES;
use crate::context::release::Releaser;
use crate::context::slices::Slices;
use crate::context::{Context, Cx, Options};
use crate::data::Read;
use crate::rows::batch::{Batch, KEY};
use crate::rows::values::IdRange;
use crate::{QueryError, Result};
use beam_text::{Query, has_language, literal_text};
use beam_wire::graphs::Graphs;
use beam_wire::message::search::{Hit, Search, TextStatistics};
use beam_wire::{Fact, TermId};
use futures::TryStreamExt;

/// The work of analyzing a byte, in nanoseconds, and as much again for so many words of the query.
const BYTE_STEPS: usize = 10;
const WORDS_PER_ANALYSIS: usize = 4;

/// All hits, in any order.
pub async fn scan(outer: Cx<'_>, search: &Search, query: &Query) -> Result<Vec<Hit>> {
    // With ids of its own, it can release them after each batch.
    let options = Options::new(&outer.options.env, outer.options.limits.clone());
    let cx = &Context::new(outer.data, options, outer.setup.dataset.clone());
    let read = Read {
        given: [false, true, false],
        keys: vec![[0, cx.ids.number([search.index.predicate])?[0], 0]],
        by_object: false,
        objects: Some([IdRange::literals()].into_iter().collect()),
        graphs: Graphs::from_ids(search.graphs.clone()),
        is_merged: false,
        extent: None,
    };
    let mut releaser = Releaser::start(cx);
    let mut statistics = TextStatistics::default();
    let any_weights = query.weights(&statistics);
    let mut matches = Vec::new();
    let mut meter = outer.meter("the hits of text:query");
    let mut facts = cx.ids.read(cx.data, read);
    while let Some([subjects, _, objects, graphs]) = facts.try_next().await? {
        outer.count_facts(objects.len());
        let [subject, object, graph] = [KEY, KEY + 1, KEY + 2];
        let batch = Batch::of(objects.len())
            .with(subject, subjects)
            .with(object, objects)
            .with(graph, graphs);
        let batch = cx.filter_by_kind(batch, object, TermId::is_literal)?;
        let mut slices = Slices::new(&batch, [object].into_iter().collect());
        while let Some((rows, terms)) = slices.next(cx).await? {
            for row in rows {
                let (text, tag) = terms
                    .get(batch.cell(object, row))
                    .and_then(literal_text)
                    .ok_or_else(QueryError::term_missing)?;
                meter.prepare_for(analysis_steps(text, query)).await?;
                let profile = query.profile(text, tag);
                profile.add_to(&mut statistics);
                if has_language(tag, search.language.as_deref())
                    && query.score(&profile, &any_weights).is_some()
                {
                    meter.take(HIT_BYTES + profile.bytes())?;
                    let term = |var| cx.ids.term_id(batch.cell(var, row));
                    let fact = Fact {
                        subject: term(subject)?,
                        predicate: search.index.predicate,
                        object: term(object)?,
                        graph: term(graph)?,
                    };
                    matches.push((fact, profile));
                }
                if meter.is_pause_due() {
                    cx.work_steps(meter.take_steps()).await;
                }
            }
        }
        releaser.release()?;
        cx.work(batch.len).await;
    }
    let weights = query.weights(&statistics);
    Ok(matches
        .iter()
        .filter_map(|(fact, profile)| {
            Some(Hit { score: query.score(profile, &weights)?.to_bits(), fact: *fact })
        })
        .collect())
}

/// The work of matching a text with a query.
pub fn analysis_steps(text: &str, query: &Query) -> usize {
    text.len() * BYTE_STEPS * (1 + query.len() / WORDS_PER_ANALYSIS)
}
