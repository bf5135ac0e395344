//! Looking up facts by a batch of patterns.

use super::plan::Plan;
use super::recent_deletions::Deletion;
use super::row_cache::{CachedFacts, RowCache};
use super::shared::SharedState;
use super::version::{At, LookupError, check_version};
use crate::storage::{HeldRanges, LiveScan, Scan, Snapshot, StorageError, Store, Unsettled};
use crate::verdicts::WriteHistory;
use beam_segments::keys;
use beam_segments::keys::{Key, Order};
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::message::view::KeyInterval;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, Fact, LogIndex, Point, Range, Space, TermId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Facts in one slice. With the positions of their patterns they take less than 256 KiB.
const SLICE_FACTS: usize = 3_500;
/// The most keys that one slice reads, which takes a few milliseconds.
const SLICE_KEYS: usize = 20_000;
/// After this many versions of one fact, a scan seeks past the rest. A seek costs about as much as reading this many.
const STEPS_BEFORE_SEEK: usize = 16;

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
    /// The index of the snapshot.
    applied: LogIndex,
    /// What the rows of the snapshot do not show yet.
    unsettled: Unsettled,
    /// The write history; none while it does not cover the snapshot.
    history: Option<WriteHistory>,
    row_cache: RowCache,
    /// The live facts read so far for the current prefix, to be cached. None if they are too many or not all will be
    /// read.
    to_cache: Option<Vec<Fact>>,
    space: Space,
    /// Only facts at these points; none if the view holds no others.
    range: Option<Range>,
    last_point: Option<(TermId, Point)>,
    past: Past,
    only_deleted: bool,
    /// The first key of a page.
    page: Option<Key>,
    limit: u64,
    plans: Vec<Plan>,
    /// The position of the current pattern in `plans`.
    current: usize,
    stage: Stage,
    /// Facts found for the current pattern.
    found: u64,
    /// Keys read so far.
    visited: u64,
    /// Patterns that were answered by counters.
    counted: Vec<(u32, u64)>,
}

/// Where past versions are read.
enum Past {
    /// Nowhere: no fact was deleted after the version.
    None,
    /// In memory. `by_order` has their past keys, ascending.
    Recent { deletions: Vec<Deletion>, by_order: BTreeMap<Order, Vec<Key>> },
    /// On disk.
    Disk,
}

/// What is read next for the current pattern.
enum Stage {
    Start,
    /// A cached result, from this position on.
    Cached(Arc<CachedFacts>, usize),
    Live(LiveScan),
    LiveDone,
    Past(Box<PastScan>),
}

struct PastScan {
    scan: Scan,
    /// The fact whose versions are read.
    fact: Option<Fact>,
    /// How many of its versions in a row were not live at the index.
    steps: usize,
}

impl Lookup {
    /// Takes a snapshot. The caller has waited until the version is applied, and has checked that the view holds the
    /// range.
    pub fn open(
        store: &Store,
        shared: &SharedState,
        held: &HeldRanges,
        request: &Request<'_>,
    ) -> Result<Lookup, LookupError> {
        let mut lookup = Lookup::on(store.snapshot(), shared, held, request)?;
        lookup.plan(request.patterns);
        Ok(lookup)
    }

    /// Finds only the facts that were deleted after the version; none if there are none. [`Lookup::plan`] gives it its patterns.
    pub fn deleted(
        snapshot: &Snapshot,
        shared: &SharedState,
        held: &HeldRanges,
        request: &Request<'_>,
    ) -> Result<Option<Lookup>, LookupError> {
        let lookup = Lookup { only_deleted: true, ..Lookup::on(snapshot.clone(), shared, held, request)? };
        Ok(Some(lookup).filter(|lookup| !matches!(lookup.past, Past::None)))
    }

    /// Finds a page of its one pattern: the first live facts from one on, and the first deleted ones, each up to the limit.
    pub fn page_from(self, first: Option<Fact>) -> Lookup {
        let Plan { order, prefix, .. } = self.plans[0];
        let from = first.map(|fact| Key::live(order, &fact)).filter(|key| key.as_ref().starts_with(prefix.as_ref()));
        Lookup { page: Some(from.unwrap_or(prefix)), ..self }
    }

    /// Sets the patterns, before the first slice.
    pub fn plan(&mut self, patterns: &[Pattern]) {
        self.plans = (0..).zip(patterns).map(|(number, pattern)| Plan::new(number, pattern, self.space)).collect();
        self.plans.sort_by(|a, b| a.order.cmp(&b.order).then(a.prefix.cmp(&b.prefix)));
    }

    fn on(
        snapshot: Snapshot,
        shared: &SharedState,
        held: &HeldRanges,
        request: &Request<'_>,
    ) -> Result<Lookup, LookupError> {
        let progress = snapshot.progress().clone();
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
        let past = if progress.unsettled.applying.is_some() {
            // Some facts have been deleted already by an entry that cannot be read yet.
            Past::Disk
        } else if index == progress.applied {
            Past::None
        } else {
            // Read after the snapshot was taken, so that all deletions of the snapshot are included.
            match shared.recent_deletions(request.space).between(index, progress.applied) {
                Some(deletions) if deletions.is_empty() => Past::None,
                Some(deletions) => Past::Recent { deletions, by_order: BTreeMap::new() },
                None => Past::Disk,
            }
        };
        Ok(Lookup {
            snapshot,
            index,
            applied: progress.applied,
            unsettled: progress.unsettled,
            // Read after the snapshot was taken, so that all writes of the snapshot are included.
            history: shared.history().cloned(),
            row_cache: shared.row_cache().clone(),
            to_cache: None,
            space: request.space,
            range: (held.ranges(request.space) != [request.range]).then_some(request.range),
            last_point: None,
            past,
            limit: request.limit,
            plans: Vec::new(),
            only_deleted: false,
            page: None,
            current: 0,
            stage: Stage::Start,
            found: 0,
            visited: 0,
            counted: Vec::new(),
        })
    }

    /// As [`Lookup::open`], for callers that only count: patterns that have a counter are answered without reading
    /// facts.
    pub fn count(
        store: &Store,
        shared: &SharedState,
        held: &HeldRanges,
        request: &Request<'_>,
    ) -> Result<Lookup, LookupError> {
        let mut lookup = Lookup::open(store, shared, held, request)?;
        if lookup.space == Space::Subject && lookup.range.is_none() && lookup.unsettled.is_empty() {
            let mut counted = Vec::new();
            for plan in &lookup.plans {
                if let Some(count) = plan.count(&lookup.snapshot)? {
                    counted.push((plan.number, count.min(request.limit)));
                }
            }
            lookup.plans.retain(|plan| counted.iter().all(|(number, _)| *number != plan.number));
            lookup.counted = counted;
        }
        Ok(lookup)
    }

    /// Finds more facts. Any slice may be empty.
    pub fn slice(&mut self) -> Result<Slice, LookupError> {
        let slice = self.find()?;
        // Compaction ignores snapshots: it may have removed past versions that this slice needed.
        if self.snapshot.prunable() > self.index {
            let message = format!("version {} became too old for this view while it was being read", self.index);
            return Err(CallError::elsewhere(Code::TooOld, message).into());
        }
        Ok(slice)
    }

    fn find(&mut self) -> Result<Slice, StorageError> {
        let mut slice = Slice { counts: std::mem::take(&mut self.counted), ..Slice::default() };
        let mut keys = SLICE_KEYS;
        while self.current < self.plans.len() {
            if slice.facts.len() >= SLICE_FACTS || keys == 0 {
                return Ok(slice);
            }
            keys -= 1;
            self.visited += 1;
            if self.found >= self.limit {
                match self.stage {
                    Stage::Live(_) if self.page.is_some() => self.stage = Stage::LiveDone,
                    _ => self.next_pattern(),
                }
                self.found = 0;
                continue;
            }
            if let Some(fact) = self.step()? {
                slice.facts.push((self.plans[self.current].number, fact));
                self.found += 1;
            }
        }
        slice.done = true;
        Ok(slice)
    }

    /// The number of keys read so far, whether or not they matched.
    #[cfg(test)]
    pub fn visited(&self) -> u64 {
        self.visited
    }

    /// Reads one key, or goes on to the next stage or pattern.
    fn step(&mut self) -> Result<Option<Fact>, StorageError> {
        let plan = &self.plans[self.current];
        match &mut self.stage {
            Stage::Start if !self.only_deleted => {
                if let Some(fact) = plan.exact() {
                    self.stage = Stage::LiveDone;
                    let inserted = self.snapshot.find(plan.order, &fact)?.live;
                    let live = inserted.is_some_and(|inserted| self.unsettled.is_live(&fact, inserted, self.index));
                    return Ok((live && self.in_range(&fact)).then_some(fact));
                }
                if let Some(from) = &self.page {
                    let keys = KeyInterval {
                        from: from.as_ref().to_vec().into(),
                        to: Some(plan.prefix.end_of_prefix().to_vec().into()),
                    };
                    self.stage = Stage::Live(self.snapshot.live_range(plan.order, &keys)?);
                    return Ok(None);
                }
                if let Some(cached) = self.cached() {
                    self.stage = Stage::Cached(cached, 0);
                    return Ok(None);
                }
                self.stage = Stage::Live(self.snapshot.live_prefix(plan.order, &plan.prefix)?);
                let whole = self.unsettled.applying.is_none() && !plan.prefix.as_ref().is_empty();
                self.to_cache = whole.then(Vec::new);
                Ok(None)
            }
            Stage::Cached(cached, next) => {
                let Some(fact) = cached.facts.get(*next).copied() else {
                    self.next_pattern();
                    return Ok(None);
                };
                *next += 1;
                Ok((plan.pattern.matches(&fact) && self.in_range(&fact)).then_some(fact))
            }
            Stage::Live(scan) => {
                let Some(item) = scan.next() else {
                    if let Some(facts) = self.to_cache.take() {
                        let entry = CachedFacts { at: self.applied, facts: facts.into() };
                        self.row_cache.put(plan.order, &plan.prefix, entry);
                    }
                    self.stage = Stage::LiveDone;
                    return Ok(None);
                };
                let (fact, inserted) = item?;
                let found = plan.pattern.matches(&fact) && self.unsettled.is_live(&fact, inserted, self.index);
                let cached = self.unsettled.is_live(&fact, inserted, self.applied);
                match &mut self.to_cache {
                    _ if !cached => {}
                    Some(facts) if !self.snapshot.sizes().is_reached(Size::CachedFacts, facts.len()) => {
                        facts.push(fact)
                    }
                    _ => self.to_cache = None,
                }
                Ok((found && self.in_range(&fact)).then_some(fact))
            }
            Stage::Start | Stage::LiveDone => {
                self.begin_past();
                Ok(None)
            }
            Stage::Past(_) => self.step_past(),
        }
    }

    /// The cached result for the current prefix, if nothing that the pattern matches was written between its index and
    /// this version.
    fn cached(&self) -> Option<Arc<CachedFacts>> {
        let (plan, history) = (&self.plans[self.current], self.history.as_ref()?);
        let cached = self.row_cache.get(plan.order, &plan.prefix)?;
        let is_current = !plan.may_be_written_after(history, self.index.min(cached.at));
        (is_current || is_planted(Bug::RowCacheStale)).then_some(cached)
    }

    /// Opens the past versions for the current pattern, or goes on to the next pattern if none can match.
    fn begin_past(&mut self) {
        let plan = &self.plans[self.current];
        if matches!(self.past, Past::None) {
            return self.next_pattern();
        }
        if self.history.as_ref().is_some_and(|history| !plan.may_be_written_after(history, self.index)) {
            return self.next_pattern();
        }
        if self.page.is_some() {
            self.found = 0;
        }
        let from = self.page.unwrap_or(plan.prefix);
        let scan = match &mut self.past {
            Past::Recent { deletions, by_order } => {
                let (order, index) = (plan.order, self.index);
                let sorted = by_order.entry(order).or_insert_with(|| {
                    let of_version = deletions.iter().filter(|d| d.inserted <= index);
                    let mut sorted: Vec<_> =
                        of_version.map(|d| Key::past(order, &d.fact, d.deleted, d.inserted)).collect();
                    sorted.sort_unstable();
                    sorted
                });
                let first = sorted.partition_point(|key| key < &from);
                let prefix = plan.prefix.as_ref();
                let matching = sorted[first..].iter().take_while(|key| key.as_ref().starts_with(prefix));
                Scan::of_keys(matching.copied().collect())
            }
            _ => self.snapshot.past_from(plan.order, &plan.prefix, &from),
        };
        self.stage = Stage::Past(Box::new(PastScan { scan, fact: None, steps: 0 }));
    }

    fn step_past(&mut self) -> Result<Option<Fact>, StorageError> {
        let plan = &self.plans[self.current];
        let Stage::Past(past) = &mut self.stage else { unreachable!("only called in this stage") };
        let Some(item) = past.scan.next() else {
            self.next_pattern();
            return Ok(None);
        };
        let (fact, deleted, inserted) = keys::read_past(plan.order, &item?.0)?;
        if past.fact != Some(fact) {
            past.fact = Some(fact);
            past.steps = 0;
        }
        let is_deleted_later = deleted > self.index || (is_planted(Bug::PastOffByOne) && deleted == self.index);
        if is_deleted_later && inserted <= self.index {
            let found = plan.pattern.matches(&fact);
            return Ok((found && self.in_range(&fact)).then_some(fact));
        }
        past.steps += 1;
        if past.steps >= STEPS_BEFORE_SEEK {
            // The versions of a fact are adjacent. Only the first one that was deleted after the index can have been
            // live at it.
            let target = if deleted <= self.index { self.index.next() } else { keys::AFTER_ALL_INDEXES };
            let from = Key::past(plan.order, &fact, target, LogIndex(0));
            past.scan = self.snapshot.past_from(plan.order, &plan.prefix, &from);
            past.steps = 0;
        }
        Ok(None)
    }

    fn next_pattern(&mut self) {
        self.current += 1;
        self.stage = Stage::Start;
        self.found = 0;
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
