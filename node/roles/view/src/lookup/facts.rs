//! Looking up facts by a batch of patterns.

use super::plan::Plan;
use super::row_cache::{CachedFacts, RowCache};
use super::shared::SharedState;
use super::version::{At, LookupError, check_version};
use crate::verdicts::WriteHistory;
use beam_segments::Order;
use beam_store::{Frequent, Selection, Snapshot, StorageError, Store, Versions, facts_at};
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Fact, LogIndex, Point, Range, Space, TermId};
use std::sync::Arc;

/// The most keys that one slice reads, which takes a few milliseconds.
const SLICE_KEYS: usize = 20_000;

/// What to look up.
pub struct Request<'a> {
    /// The version.
    pub at: At,
    /// `Subject` or `Object`.
    pub space: Space,
    /// Only facts at these points are returned.
    pub range: Range,
    /// Facts that match any of these are returned.
    pub patterns: &'a [Pattern],
    /// The most facts to return per pattern.
    pub limit: u64,
}

/// The result of a slice.
#[derive(Debug, Default)]
pub struct Slice {
    /// Facts, each with the position of its pattern in the request.
    pub facts: Vec<(u32, Fact)>,
    /// Counts that were known without reading facts, each with the position of its pattern.
    pub counts: Vec<(u32, u64)>,
    /// This was the last slice.
    pub done: bool,
}

/// A look-up of a batch of patterns.
pub struct Lookup {
    snapshot: Snapshot,
    index: LogIndex,
    /// The write history; none while it does not cover the snapshot.
    history: Option<WriteHistory>,
    row_cache: RowCache,
    space: Space,
    /// Only facts at these points; none if the view holds no others.
    range: Option<Range>,
    last_point: Option<(TermId, Point)>,
    /// The first fact of a page.
    from: Option<Fact>,
    limit: u64,
    /// The current one is last.
    plans: Vec<Plan>,
    /// The candidates for the current pattern; none before that pattern is begun.
    candidates: Option<Candidates>,
    /// Facts found for the current pattern.
    found: u64,
    /// Patterns that were answered by counters.
    counted: Vec<(u32, u64)>,
    /// The referrals for the patterns that match facts of frequent objects.
    referrals: Vec<(u32, Fact)>,
}

/// The facts of the version that may match a pattern, in the order of its plan.
enum Candidates {
    /// These, from this position on.
    Listed(Arc<CachedFacts>, usize),
    /// With those that were read so far, if they are to be cached.
    Read(Versions, Option<Vec<Fact>>),
}

impl Lookup {
    /// Takes a snapshot. The caller has waited until the version is applied, and has checked that
    /// the view holds the range.
    pub fn open(
        store: &Store,
        shared: &SharedState,
        request: &Request<'_>,
    ) -> Result<Lookup, LookupError> {
        let snapshot = store.snapshot();
        let progress = snapshot.progress();
        let epoch = progress.rules.as_ref().map(|rules| rules.epoch);
        let index = match request.at {
            At::Exact(version) => {
                check_version(version, epoch, progress.oldest, progress.applied)?;
                version.index
            }
            At::AtLeast(version) => {
                check_version(version, epoch, LogIndex(0), progress.applied)?;
                progress.applied
            }
        };
        let plan = |(number, pattern)| Plan::new(number, pattern, request.space);
        let mut plans: Vec<Plan> = (0..).zip(request.patterns).map(plan).collect();
        plans.sort_by(|a, b| a.prefix.cmp(&b.prefix));
        plans.reverse();
        Ok(Lookup {
            referrals: referrals(&progress.frequent, request),
            snapshot,
            index,
            // Read after the snapshot was taken, so that all writes of the snapshot are included.
            history: shared.history(store.database()),
            row_cache: shared.row_cache().clone(),
            space: request.space,
            range: (store.held().ranges(request.space) != [request.range]).then_some(request.range),
            last_point: None,
            from: None,
            limit: request.limit,
            plans,
            candidates: None,
            found: 0,
            counted: Vec::new(),
        })
    }

    /// Finds a page of its one pattern: the first facts from one on, up to the limit.
    pub fn page_from(self, from: Option<Fact>) -> Lookup {
        Lookup {
            from: from.filter(|from| self.plans.iter().all(|plan| plan.pattern.matches(from))),
            ..self
        }
    }

    /// As [`Lookup::open`], for callers that only count: patterns that have a counter are answered
    /// without reading facts.
    pub fn count(
        store: &Store,
        shared: &SharedState,
        request: &Request<'_>,
    ) -> Result<Lookup, LookupError> {
        let mut lookup = Lookup::open(store, shared, request)?;
        // A frequent object is taken to reach the limit.
        for (number, _) in std::mem::take(&mut lookup.referrals) {
            lookup.counted.extend(
                lookup
                    .plans
                    .extract_if(.., |plan| plan.number == number)
                    .map(|_| (number, request.limit)),
            );
        }
        if lookup.space == Space::Subject
            && lookup.range.is_none()
            && lookup.snapshot.progress().unsettled.are_counted()
        {
            lookup.plans.retain(|plan| {
                let count = plan.count(&lookup.snapshot);
                lookup.counted.extend(count.map(|count| (plan.number, count.min(request.limit))));
                count.is_none()
            });
        }
        Ok(lookup)
    }

    /// Finds more facts. Any slice may be empty.
    pub fn slice(&mut self) -> Result<Slice, LookupError> {
        let mut slice = Slice { counts: std::mem::take(&mut self.counted), ..Slice::default() };
        let kept = self.referrals.len().saturating_sub(self.snapshot.sizes().get(Size::ReplyFacts));
        slice.facts = self.referrals.split_off(kept);
        for _ in 0..SLICE_KEYS {
            if self.snapshot.sizes().is_reached(Size::ReplyFacts, slice.facts.len()) {
                break;
            }
            let Some(&Plan { number, pattern, .. }) = self.plans.last() else {
                break;
            };
            match if self.found < self.limit { self.next_candidate()? } else { None } {
                Some(fact) if pattern.matches(&fact) && self.in_range(&fact) => {
                    slice.facts.push((number, fact));
                    self.found += 1;
                }
                Some(_) => {}
                None => {
                    self.plans.pop();
                    (self.candidates, self.found) = (None, 0);
                }
            }
        }
        slice.done = self.plans.is_empty();
        Ok(slice)
    }

    fn next_candidate(&mut self) -> Result<Option<Fact>, StorageError> {
        let Some(plan) = self.plans.last() else { return Ok(None) };
        if self.candidates.is_none() {
            self.candidates = Some(self.candidates_of(plan)?);
        }
        match self.candidates.as_mut().expect("they were just set") {
            Candidates::Listed(listed, next) => {
                Ok(listed.facts.get(std::mem::replace(next, *next + 1)).copied())
            }
            Candidates::Read(versions, to_cache) => {
                let fact = versions.next().transpose()?.map(|(fact, ..)| fact);
                match (fact, &mut *to_cache) {
                    (Some(fact), Some(facts))
                        if !self.snapshot.sizes().is_reached(Size::CachedFacts, facts.len()) =>
                    {
                        facts.push(fact);
                    }
                    (None, Some(facts)) => {
                        let facts = std::mem::take(facts).into();
                        let cached = CachedFacts { at: self.index, facts };
                        self.row_cache.put(self.snapshot.database(), plan.prefix.clone(), cached);
                    }
                    _ => *to_cache = None,
                }
                Ok(fact)
            }
        }
    }

    fn candidates_of(&self, plan: &Plan) -> Result<Candidates, StorageError> {
        let (order, prefix) = (plan.prefix.0, &plan.prefix.1[..]);
        let from_page = |selection: Selection, order: Order| {
            self.from.map_or(selection, |from| selection.beginning_at(order.arrange(&from)))
        };
        let is_frequent =
            |object| order == Order::Opsg && self.snapshot.progress().frequent.has_object(object);
        let is_cacheable =
            self.from.is_none() && prefix.first().is_some_and(|first| !is_frequent(first));
        if let Some(cached) = self.cached(plan).filter(|_| is_cacheable) {
            return Ok(Candidates::Listed(cached, 0));
        }
        let Some(graph) = plan.cheaper_graph(&self.snapshot)? else {
            let selection =
                from_page(Selection::of(order, facts_at(self.index)).with_prefix(prefix), order);
            return Ok(Candidates::Read(
                self.snapshot.versions(&selection)?,
                is_cacheable.then(Vec::new),
            ));
        };
        let of_graph = Selection::of(Order::Gspo, facts_at(self.index)).with_prefix(&[graph]);
        if prefix.is_empty() {
            // Within one graph, that is the order of subjects.
            return Ok(Candidates::Read(
                self.snapshot.versions(&from_page(of_graph, Order::Gspo))?,
                None,
            ));
        }
        let mut facts = self
            .snapshot
            .versions(&of_graph)?
            .map(|version| Ok(version?.0))
            .collect::<Result<Vec<Fact>, StorageError>>()?;
        facts.retain(|fact| {
            self.from.is_none_or(|from| order.arrange(&from) <= order.arrange(fact))
        });
        facts.sort_unstable_by_key(|fact| order.arrange(fact));
        Ok(Candidates::Listed(Arc::new(CachedFacts { at: self.index, facts: facts.into() }), 0))
    }

    /// The cached result for a prefix, if nothing that the pattern matches was written between its
    /// index and this version.
    fn cached(&self, plan: &Plan) -> Option<Arc<CachedFacts>> {
        let (history, cached) =
            (self.history.as_ref()?, self.row_cache.get(self.snapshot.database(), &plan.prefix)?);
        if is_planted(Bug::RowCacheStale) {
            return Some(cached);
        }
        let is_current = !plan.may_be_written_after(history, self.index.min(cached.at));
        is_current.then_some(cached)
    }

    fn in_range(&mut self, fact: &Fact) -> bool {
        let Some(range) = self.range else { return true };
        let term = if self.space == Space::Subject { fact.subject } else { fact.object };
        let point = match self.last_point {
            Some((last, point)) if last == term => point,
            _ => term.point(),
        };
        self.last_point = Some((term, point));
        range.contains(point)
    }
}

/// Each with the position of its pattern. They come first, and do not count against the limit.
fn referrals(frequent: &Frequent, request: &Request<'_>) -> Vec<(u32, Fact)> {
    let mut found = Vec::new();
    for referral in frequent.referrals().filter(|_| request.space == Space::Object) {
        let matching = (0..)
            .zip(request.patterns)
            .filter(|(_, pattern)| pattern.referred(&referral).is_some());
        let in_range = matching.filter(|_| request.range.contains(referral.object.point()));
        found.extend(in_range.map(|(number, _)| (number, referral)));
    }
    found
}
