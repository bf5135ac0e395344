//! One round of a search in the text index of a view.

use super::{ViewData, objects};
use beam_engine::{IdRange, QueryError};
use beam_store::{Readable, StorageError, TextPart};
use beam_text::{Query, Ranking};
use beam_wire::TermId;
use beam_wire::graphs::Graphs;
use beam_wire::message::search::{Hit, Search, SearchReply, TextQuery, TextStatistics};

type Result<T> = std::result::Result<T, StorageError>;

/// Reading the facts of so many literals takes about a millisecond.
const PAUSE_LITERALS: usize = 256;
/// A search pauses after parts of so many bytes for each of its words. Only words that most texts
/// have take that long.
const PAUSE_BYTES: usize = 64 << 20;

impl ViewData {
    /// Returns the statistics of a search, or its best hits.
    pub async fn search_index(&self, search: &Search) -> super::Result<SearchReply> {
        let query = Query::of(&search.query, search.index.analyzer)
            .map_err(|error| QueryError::Invalid(error.to_string()))?;
        self.checked(self.reply_to(search, &query).await)
    }

    async fn reply_to(&self, search: &Search, query: &Query) -> Result<SearchReply> {
        let Some(parts) = self.snapshot.text_parts(search.index)? else {
            return Ok(SearchReply::Unready);
        };
        let is_indexed = |[object, predicate]: &[TermId; 2]| {
            object.is_literal() && *predicate == search.index.predicate
        };
        if self.frequent().pairs().iter().any(is_indexed) {
            return Ok(SearchReply::Unready);
        }
        let iris = || {
            objects::outermost(
                &self.snapshot,
                self.at.index,
                search.index.predicate,
                IdRange::iris(),
                false,
                1,
            )
        };
        if matches!(search.query, TextQuery::Substrings { reads_iris: true, .. })
            && !iris()?.is_empty()
        {
            return Ok(SearchReply::Unready);
        }
        let readable = Readable {
            at: self.at.index,
            graphs: Graphs::from_ids(search.graphs.clone()),
            range: self.range,
        };
        let weights = search.statistics.as_ref().map(|statistics| query.weights(statistics));
        let mut statistics = TextStatistics::default();
        let mut hits = Vec::new();
        let mut bytes = 0;
        for part in &parts {
            let inverted = part.open().await?;
            let counts = part.counts(&inverted, &readable).await?;
            bytes += inverted.bytes() * query.len();
            if bytes >= PAUSE_BYTES {
                bytes = 0;
                tokio::task::yield_now().await;
            }
            let Some(weights) = &weights else {
                statistics.add(&inverted.statistics(query, &counts));
                continue;
            };
            let ranking = Ranking {
                query,
                weights,
                language: search.language.as_deref(),
                limit: search.limit as usize,
            };
            let best = inverted.best(&ranking, &counts, |key| {
                part.with_text(key, |text, tag| query.profile(text, tag))
            })?;
            add_facts(&mut hits, part, best, search, &readable).await?;
        }
        Ok(if weights.is_some() {
            SearchReply::Hits(hits)
        } else {
            SearchReply::Statistics(statistics)
        })
    }
}

/// Merges the facts of a part's best literals into the hits of the parts before.
async fn add_facts(
    hits: &mut Vec<Hit>,
    part: &TextPart<'_>,
    best: Vec<(f32, u32)>,
    search: &Search,
    readable: &Readable,
) -> Result<()> {
    let limit = search.limit as usize;
    let least = hits.last().filter(|_| hits.len() == limit).map_or(0, |worst| worst.score);
    let mut missing = limit;
    for (number, (score, key)) in (1..).zip(best) {
        if missing == 0 || score.to_bits() < least {
            break;
        }
        let facts = part.facts(key, readable, missing, search.is_merged)?;
        missing -= facts.len();
        hits.extend(facts.into_iter().map(|fact| Hit { score: score.to_bits(), fact }));
        if number % PAUSE_LITERALS == 0 {
            tokio::task::yield_now().await;
        }
    }
    Hit::keep_best(hits, limit, search.is_merged);
    Ok(())
}
