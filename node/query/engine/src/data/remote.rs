//! Data on other nodes, read by look-ups.

use super::indexes::{Indexes, Proposed, WindowObjects};
use super::overlay::Planned;
use super::source::{BATCH_MAX, Fragments, Source};
use super::statistics::Statistics;
use super::{Data, FactPage, Read};
use crate::rows::ids::{Id, KeyTerms, UNBOUND};
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::env::{Size, Sizes};
use beam_wire::fact::{Fact, Pattern};
use beam_wire::message::query::Estimate;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::{WINDOWS_MAX, Window, WindowReply, WindowResult, WindowSearch};
use beam_wire::settings::IndexDefinition;
use beam_wire::{TermId, codec};
use bytes::BytesMut;
use foldhash::{HashMap, HashSet};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::sync::Arc;

/// The data of a source.
pub struct Remote<'a> {
    /// The source.
    pub source: &'a dyn Source,
    /// The most facts of one look-up.
    pub facts_max: usize,
    /// The sizes of its node.
    pub sizes: Sizes,
}

/// The most look-ups of short terms that are under way together. The views then read while this
/// node decodes.
const TERM_LOOKUPS_MAX: usize = 4;
/// The terms that are fetched first, to learn their length, when more terms are wanted than one
/// look-up takes.
const PROBED_TERMS: usize = 64;
/// If the probed terms have at most this size together, the remaining terms are expected to be
/// short.
const SHORT_TERMS_BYTES: usize = PROBED_TERMS * 512;

impl Remote<'_> {
    /// Adds terms until `found` is full.
    async fn look_up_terms(&self, wanted: &[(Id, TermId)], found: &mut EncodedTerms) -> Result<()> {
        if !self.sizes.is_exceeded(Size::LookupKeys, wanted.len()) {
            return self.add_terms(wanted, 1, found).await;
        }
        let (probed, rest) = wanted.split_at(PROBED_TERMS.min(self.sizes.get(Size::LookupKeys)));
        let before = found.bytes();
        self.add_terms(probed, 1, found).await?;

        let together =
            if found.bytes() - before <= SHORT_TERMS_BYTES { TERM_LOOKUPS_MAX } else { 1 };
        if found.is_full() { Ok(()) } else { self.add_terms(rest, together, found).await }
    }

    /// Adds terms until `found` is full, with so many look-ups `together` under way.
    async fn add_terms(
        &self,
        wanted: &[(Id, TermId)],
        together: usize,
        found: &mut EncodedTerms,
    ) -> Result<()> {
        let ids: HashMap<TermId, Id> = wanted.iter().map(|(id, term)| (*term, *id)).collect();
        let mut lookups = Vec::new();
        for wanted in wanted.chunks(BATCH_MAX) {
            lookups.push(self.source.terms(wanted.iter().map(|(_, term)| *term).collect()));
        }

        let mut answers = stream::iter(lookups).buffered(together);
        let mut encoded = BytesMut::new();
        while let Some(terms) = answers.try_next().await? {
            for (term_id, term) in terms {
                encoded.clear();
                codec::append(&term, &mut encoded);
                found.add(ids[&term_id], &encoded);
                if found.is_full() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn too_many(&self) -> QueryError {
        QueryError::TooLarge {
            what: format!("one look-up has more than {} facts", self.facts_max),
            advice: "upgrade all views",
        }
    }
}

impl Data for Remote<'_> {
    fn fragments(&self) -> Option<&dyn Fragments> {
        self.source.fragments()
    }

    fn without_changes(&self) -> Option<(Remote<'_>, &Planned)> {
        let (source, planned) = self.source.without_changes()?;
        Some((Remote { source, facts_max: self.facts_max, sizes: self.sizes.clone() }, planned))
    }

    /// A look-up that is cut off is repeated with a higher limit or fewer patterns; a single large
    /// pattern is read in pages.
    fn facts<'a>(&'a self, ids: KeyTerms<'a>, read: Read) -> BoxStream<'a, Result<FactPage>> {
        Box::pin(try_fn_stream(move |out| async move {
            let graphs = read.graphs.patterns();
            let pattern = |i: usize| {
                read.pattern(ids, &read.keys[i / graphs.len()], graphs[i % graphs.len()])
            };
            let mut rest = 0..read.keys.len() * graphs.len();
            let mut together = self.sizes.limit(Size::LookupKeys, rest.len());
            let mut returned = HashSet::default();
            let first_facts = self.sizes.get(Size::FirstFacts);
            let batch_rows = self.sizes.get(Size::BatchRows);
            let mut limit =
                if rest.len() == 1 { first_facts.min(self.facts_max) } else { self.facts_max };
            while !rest.is_empty() {
                together = together.min(rest.len());
                let patterns = rest.clone().take(together).map(pattern).collect::<Result<_>>()?;
                let mut found = self.source.lookup(patterns, limit).await?;
                found
                    .facts
                    .retain(|fact| read.graphs.contains(&fact.graph) && !returned.contains(fact));
                if !found.complete && limit == first_facts {
                    self.sizes.note_reached(Size::FirstFacts);
                }
                if found.complete {
                    rest.start += together;
                } else if together == 1
                    && let Some(mut pages) = self.source.scan(pattern(rest.start)?)
                {
                    found.facts.truncate(first_facts);
                    let first: HashSet<_> = found.facts.iter().copied().collect();
                    out.emit(FactPage::of(std::mem::take(&mut found.facts))).await;
                    while let Some(mut page) = pages.try_next().await? {
                        page.retain(|fact| {
                            read.graphs.contains(&fact.graph) && !first.contains(fact)
                        });
                        for facts in page.chunks(batch_rows) {
                            out.emit(FactPage::of(facts.to_vec())).await;
                        }
                    }
                    rest.start += 1;
                } else if limit < self.facts_max {
                    limit = self.facts_max;
                    returned = found.facts.iter().copied().collect();
                } else if together > 1 {
                    together = together.div_ceil(8);
                    continue;
                } else {
                    return Err(self.too_many());
                }
                for facts in found.facts.chunks(batch_rows) {
                    out.emit(FactPage::of(facts.to_vec())).await;
                }
            }
            Ok(())
        }))
    }

    fn few_facts(&self, pattern: Pattern) -> BoxFuture<'_, Result<Option<Vec<Fact>>>> {
        Box::pin(async move {
            let limit = self.sizes.get(Size::FirstFacts).min(self.facts_max);
            // Whether more facts than the limit arrive complete depends on timing, and the order of
            // a result must not.
            Ok(Some(self.source.lookup(vec![pattern], limit).await?.facts)
                .filter(|facts| facts.len() < limit))
        })
    }

    fn terms<'a>(
        &'a self,
        mut wanted: Vec<(Id, TermId)>,
        found: &'a mut EncodedTerms,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.source.cached_terms(
                &Vec::from_iter(wanted.iter().map(|(_, term)| *term)),
                &mut |i, text| {
                    if !found.is_full() {
                        found.add(std::mem::replace(&mut wanted[i].0, UNBOUND), text);
                    }
                },
            );
            if found.is_full() {
                return Ok(());
            }
            wanted.retain(|(id, _)| *id != UNBOUND);
            self.look_up_terms(&wanted, found).await
        })
    }
}

impl Statistics for Remote<'_> {
    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>>> {
        Box::pin(async move {
            let Some(views) = self.fragments() else { return Ok(Vec::new()) };
            Ok(views.samples(predicates).await?)
        })
    }

    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>> {
        Box::pin(async move {
            match self.fragments() {
                Some(views) => Ok(views.estimates(patterns).await?),
                None => Ok(Vec::new()),
            }
        })
    }
}

impl Indexes for Remote<'_> {
    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>>> {
        Box::pin(async move { Ok(self.source.indexes(is_exact).await?) })
    }

    fn search_texts<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>>> {
        Box::pin(async move {
            let Some(views) = self.fragments() else { return Ok(vec![SearchReply::Unready]) };
            Ok(views.search(search).await?)
        })
    }

    fn count_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
    ) -> BoxFuture<'a, Result<Option<Vec<u64>>>> {
        Box::pin(async move {
            let Some(views) = self.fragments() else { return Ok(None) };
            let mut sums = vec![0u64; windows.len()];
            for (windows, sums) in windows.chunks(WINDOWS_MAX).zip(sums.chunks_mut(WINDOWS_MAX)) {
                let search = WindowSearch {
                    predicate,
                    windows: windows.to_vec(),
                    wanted: WindowResult::Count,
                };
                for reply in views.search_windows(&search).await? {
                    let WindowReply::Counts(counts) = reply else { return Ok(None) };
                    sums.iter_mut()
                        .zip(counts)
                        .for_each(|(sum, count)| *sum = sum.saturating_add(count));
                }
            }
            Ok(Some(sums))
        })
    }

    fn objects_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
        limit: usize,
    ) -> BoxFuture<'a, Result<Proposed>> {
        Box::pin(async move {
            let Some(views) = self.fragments() else { return Ok(Proposed::Unready) };
            let mut all = vec![WindowObjects::default(); windows.len()];
            let mut left = limit;
            for (windows, all) in windows.chunks(WINDOWS_MAX).zip(all.chunks_mut(WINDOWS_MAX)) {
                let wanted = WindowResult::Objects { limit: left as u64 };
                let replies = views
                    .search_windows(&WindowSearch { predicate, windows: windows.to_vec(), wanted })
                    .await?;
                if replies.contains(&WindowReply::Unready) {
                    return Ok(Proposed::Unready);
                }

                for reply in replies {
                    let WindowReply::Objects(found) = reply else { return Ok(Proposed::TooMany) };
                    for (window, objects) in found {
                        let Some(rest) = left.checked_sub(objects.len()) else {
                            return Ok(Proposed::TooMany);
                        };
                        left = rest;
                        all[window as usize].others.extend(objects);
                    }
                }
            }
            // Partitions answer in any order, and the order of a result must not depend on that.
            all.iter_mut().for_each(|objects| objects.others.sort_unstable());
            Ok(Proposed::Objects(all))
        })
    }
}
