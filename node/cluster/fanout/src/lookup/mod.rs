//! Looks up facts and terms for one query at one version, by asking views.

mod facts;
mod fragments;
mod languages;
mod last_write;
pub(crate) mod scan;
mod search;
mod statistics;
mod term_cache;
pub(crate) mod terms;
mod traversals;
mod windows;

pub use fragments::HarmlessPieces;
pub use search::{MissedIndexes, has_indexes};
pub use statistics::Estimates;
pub use term_cache::{TermCache, text_bytes};

use crate::exposure::Exposure;
use crate::{Fanout, Tally};
use beam_engine::{BATCH_MAX, FactPages, Found, Fragments, Source};
use beam_wire::fact::Pattern;
use beam_wire::settings::IndexDefinition;
use beam_wire::{CallError, Code, Fact, Point, Range, Term, TermId, Version};
use facts::Keys;
use futures::future::{BoxFuture, try_join_all};
use terms::{BytesLimit, TermsById};
use tokio::time::Instant;

/// Looks up what one query needs.
pub struct Lookups<'a> {
    /// The views that are asked.
    pub fanout: &'a Fanout,
    /// Terms that any query has asked for before.
    pub terms: &'a TermCache,
    /// The version that every question is about.
    pub at: Version,
    /// Statistics that any query has asked for before.
    pub estimates: &'a Estimates,
    /// The deadline of the query.
    pub deadline: Instant,
    /// The query's limit of memory.
    pub memory_bytes_max: usize,
    /// The query's requests to views.
    pub tally: Tally,
    /// The query or update; none if no text of a client is evaluated.
    pub exposure: Option<&'a Exposure>,
    /// Pieces that have run without harm, for any query.
    pub harmless: &'a HarmlessPieces,
}

impl Lookups<'_> {
    /// As [`Source::terms`]; none if those that are not cached take more than so many bytes.
    pub async fn terms_within(
        &self,
        ids: Vec<TermId>,
        bytes_max: usize,
    ) -> Result<Option<Vec<(TermId, Term)>>, CallError> {
        let limit = BytesLimit { received: 0.into(), max: bytes_max };
        match self.ask_for_terms(ids, Some(&limit)).await {
            Err(error) if error.code == Code::QueryTooLarge => Ok(None),
            terms => terms.map(Some),
        }
    }

    async fn ask_for_facts(&self, keys: &Keys, limit: usize) -> Result<Found, CallError> {
        let questions = keys.questions(self.at, limit);
        let asked =
            questions.iter().map(|question| self.fanout.ask(question, self.deadline, &self.tally));
        let answers = try_join_all(asked).await?;
        let complete = answers.iter().all(|answer| answer.complete);
        Ok(Found { facts: answers.into_iter().flat_map(|answer| answer.found).collect(), complete })
    }

    async fn ask_for_terms(
        &self,
        ids: Vec<TermId>,
        limit: Option<&BytesLimit>,
    ) -> Result<Vec<(TermId, Term)>, CallError> {
        let (mut known, unknown) = self.terms.find(ids);
        let questions = TermsById::split(&unknown, self.at, limit);
        let asked = questions.iter().map(|q| self.fanout.ask(q, self.deadline, &self.tally));
        let found: Vec<(TermId, Term)> =
            try_join_all(asked).await?.into_iter().flat_map(|a| a.found).collect();
        self.terms.keep(&found);
        known.extend(found);
        Ok(known)
    }
}

impl Source for Lookups<'_> {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        Box::pin(async move {
            let keys = Keys::sort(patterns);
            let mut found = self.ask_for_facts(&keys, limit).await?;
            let mut referrals = take_referrals(&mut found.facts);
            while !found.complete && found.facts.len() < limit && !referrals.is_empty() {
                // The referrals have counted against the limit.
                found = self.ask_for_facts(&keys, limit + referrals.len()).await?;
                referrals = take_referrals(&mut found.facts);
            }
            for patterns in keys.referred(&referrals).chunks(BATCH_MAX) {
                let more = self.ask_for_facts(&Keys::scans(patterns), limit).await?;
                found.complete &= more.complete;
                found.facts.extend(more.facts);
            }
            // Views answer in any order, and not always the same ones answer.
            found.facts.sort_unstable();
            found.facts.dedup();
            Ok(found)
        })
    }

    fn scan(&self, pattern: Pattern) -> Option<FactPages<'_>> {
        Some(scan::scan(self, pattern))
    }

    fn cached_terms(&self, ids: &[TermId], found: &mut dyn FnMut(usize, &[u8])) {
        self.terms.encoded(ids, found)
    }

    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>, CallError>> {
        Box::pin(self.read_indexes(is_exact))
    }

    fn fragments(&self) -> Option<&dyn Fragments> {
        Some(self)
    }

    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(self.ask_for_terms(ids, None))
    }
}

/// The keys (ascending by points) whose points lie in a range.
fn in_range<K>(keys: &[K], range: Range, point: impl Fn(&K) -> Point) -> &[K] {
    let first = keys.partition_point(|k| point(k) < range.first);
    let end = keys.partition_point(|k| point(k) <= range.last);
    &keys[first..end]
}

fn take_referrals(facts: &mut Vec<Fact>) -> Vec<Fact> {
    facts.extract_if(.., |fact| fact.is_referral()).collect()
}
