//! The literals of hits, with marks around the words that the search has matched.
//!
//! Only the hits that remain after the limit are highlighted, a batch at a time. Views take no part
//! in it.

use super::arguments::Arguments;
use super::scan::analysis_steps;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::rows::batch::{Batch, KEY};
use crate::rows::ids::Id;
use crate::{QueryError, Result};
use beam_functions::TERM_BYTES_MAX;
use beam_text::{Highlight, Query, literal_text};
use beam_wire::message::search::Hit;
use beam_wire::settings::{Analyzer, TextIndex};
use oxrdf::{Literal, Term};

/// Highlighting takes as long as so many analyses.
const ANALYSES: usize = 4;

pub struct Highlighter<'a> {
    options: &'a Highlight,
    indexes: &'a [TextIndex],
    /// The search as each analyzer of the indexes reads it.
    queries: Vec<(Analyzer, Query)>,
}

impl<'a> Highlighter<'a> {
    /// Returns a highlighter, or none if the arguments ask for no highlighting.
    pub async fn new(
        cx: Cx<'_>,
        arguments: &'a Arguments,
        indexes: &'a [TextIndex],
    ) -> Result<Option<Self>> {
        let Some(options) = &arguments.highlight else { return Ok(None) };
        let mut queries = Vec::new();
        for analyzer in Analyzer::ALL {
            if indexes.iter().any(|index| index.analyzer == analyzer) {
                let query = arguments.query(analyzer)?;
                cx.work(super::ROWS_PER_WORD * query.len()).await;
                queries.push((analyzer, query));
            }
        }
        Ok(Some(Highlighter { options, indexes, queries }))
    }

    /// The highlighted literal of each hit.
    pub async fn literals(&self, cx: Cx<'_>, hits: &[Hit]) -> Result<Vec<Id>> {
        let objects =
            Batch::of(hits.len()).with(KEY, cx.ids.number(hits.iter().map(|hit| hit.fact.object))?);
        let mut slices = Slices::new(&objects, objects.vars());
        let mut meter = cx.meter("the highlights of text:query");
        let mut literals = Vec::with_capacity(hits.len());
        while let Some((rows, terms)) = slices.next(cx).await? {
            for row in rows {
                let object = objects.cell(KEY, row);
                let (text, tag) = terms
                    .get(object)
                    .and_then(literal_text)
                    .ok_or_else(QueryError::term_missing)?;
                let query = self.query_of(&hits[row]);
                meter.prepare_for(ANALYSES * analysis_steps(text, query)).await?;
                meter.take(Highlight::SCRATCH_BYTES * text.len())?;

                let marked =
                    self.options.apply(query, text, tag, TERM_BYTES_MAX).ok_or_else(too_large)?;
                meter.take(marked.len())?;
                literals.push(cx.ids.add(in_language_of(&terms.term(object)?, marked))?);
                meter.set_reserved(0);
                if meter.is_pause_due() {
                    cx.work_steps(meter.take_steps()).await;
                }
            }
        }
        Ok(literals)
    }

    fn query_of(&self, hit: &Hit) -> &Query {
        let index = self.indexes.iter().find(|index| index.predicate == hit.fact.predicate);
        let analyzer = index.expect("a hit has a searched predicate").analyzer;
        &self
            .queries
            .iter()
            .find(|(own, _)| *own == analyzer)
            .expect("each analyzer has its query")
            .1
    }
}

/// A text with marks is no value of its datatype any more, so it keeps only its language and
/// direction.
fn in_language_of(original: &Term, text: String) -> Literal {
    let Term::Literal(original) = original else { return text.into() };
    match (original.language(), original.direction()) {
        (Some(tag), Some(direction)) => {
            Literal::new_directional_language_tagged_literal_unchecked(text, tag, direction)
        }
        (Some(tag), None) => Literal::new_language_tagged_literal_unchecked(text, tag),
        (None, _) => text.into(),
    }
}

fn too_large() -> QueryError {
    QueryError::Invalid(format!(
        "a literal that text:query highlights would be larger than the limit of {} MiB: lower m: \
         or z: after 'highlight:'",
        TERM_BYTES_MAX >> 20
    ))
}
