//! Counts facts without reading them, as far as possible.
//!
//! A view has two counters for each predicate: of the default graph, and of all named graphs. They
//! do not show how many triples are in several graphs, nor how many facts are settings. These
//! numbers are found by reading the facts of one predicate, and are remembered until the write
//! history shows a write of that predicate.
//!
//! Beside steady writes, a view is nearly always a few entries ahead of a query. Their changes are
//! taken back from the counters.

use super::changes::{Searched, between};
use super::{Result, ViewData, facts};
use crate::apply::counter_of;
use beam_engine::{ALL_ID_PREFIXES, Ids, Read};
use beam_segments::Order;
use beam_wire::command::AccessPath;
use beam_wire::graphs::Graphs;
use beam_wire::settings::RESERVED;
use beam_wire::{DatabaseId, LogIndex, TermId, codec};
use foldhash::HashMap;
use futures::TryStreamExt;
use futures::future::{BoxFuture, FutureExt};
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

/// Remembered counts take about 100 bytes each.
const COUNTS_MAX: usize = 1 << 16;
/// Counting lets other work run after so many facts. An item or a predicate counts as at least
/// `STEP_FACTS`.
const PAUSE_FACTS: usize = 1 << 16;
const STEP_FACTS: usize = 256;
/// The search for corrections has no pause, and ends after so many steps.
const CORRECTION_STEPS_MAX: u64 = 512;

/// What must be added to each counter.
pub type Corrections = HashMap<(TermId, bool), i64>;

/// The counts that were found by reading, each with the index of its version.
#[derive(Default)]
pub struct Counts(Mutex<HashMap<Key, (LogIndex, u64)>>);

/// The database, the predicate, and the hash of the graphs.
type Key = (DatabaseId, Option<TermId>, blake3::Hash);

impl Counts {
    fn known(&self) -> MutexGuard<'_, HashMap<Key, (LogIndex, u64)>> {
        self.0.lock().expect("no holder panics")
    }
}

/// Returns what must be added to each counter, or none if the version is too far behind the
/// snapshot.
fn corrections(data: &ViewData) -> Result<Option<Corrections>> {
    let mut corrections = Corrections::default();
    if data.is_newest() {
        return Ok(Some(corrections));
    }

    let searched = Searched { order: Order::Spog, prefix: &[], has_layer: &|_| true };
    let indexes = [data.at.index, data.snapshot.progress().applied];
    let Some([inserted, deleted]) =
        data.checked(between(&data.snapshot, searched, indexes, CORRECTION_STEPS_MAX))?
    else {
        return Ok(None);
    };
    for (facts, change) in [(inserted, -1), (deleted, 1)] {
        facts.iter().for_each(|fact| *corrections.entry(counter_of(fact)).or_default() += change);
    }
    Ok(Some(corrections))
}

/// Returns the predicates for a read of some graphs. Returns none if the counters of the version
/// are unknown, or if only some named graphs are read, which may have far fewer.
pub fn predicates_in(data: &ViewData, graphs: &Graphs) -> Option<Vec<TermId>> {
    let has_corrections =
        || matches!(data.corrections.get_or_init(|| corrections(data)), Ok(Some(_)));
    (has_counters(data) && !are_named(graphs) && has_corrections()).then(|| predicates(data))
}

fn has_counters(data: &ViewData) -> bool {
    data.snapshot.progress().unsettled.are_counted()
        && data.has_all_subjects()
        && data.id_range == ALL_ID_PREFIXES
}

/// Whether they are a list of named graphs.
fn are_named(graphs: &Graphs) -> bool {
    graphs.listed().is_some_and(|listed| !listed.contains(&TermId::DEFAULT_GRAPH))
}

/// Once the corrections are known, the predicates that may have facts at the version, ascending.
fn predicates(data: &ViewData) -> Vec<TermId> {
    let mut predicates =
        BTreeSet::from_iter(data.snapshot.counters().map(|((predicate, _), _)| predicate));
    if let Some(Ok(Some(corrections))) = data.corrections.get() {
        predicates.extend(corrections.keys().map(|(predicate, _)| *predicate));
    }
    Vec::from_iter(predicates)
}

/// Counts facts with the help of the counters. Returns none if the counters of the version are
/// unknown, or would not help.
pub fn count<'a>(
    data: &'a ViewData,
    ids: &'a Ids<'a>,
    predicate: Option<TermId>,
    graphs: &'a Graphs,
    is_merged: bool,
) -> Option<BoxFuture<'a, Result<u64>>> {
    let is_default = graphs.listed() == Some(&[TermId::DEFAULT_GRAPH][..]);
    // Reading the facts of some named graphs takes less time than asking for each predicate.
    if are_named(graphs) && predicate.is_none() {
        return None;
    }
    if !has_counters(data) || !(is_default || is_merged || graphs.listed().is_none()) {
        return None;
    }
    let corrections = match data.corrections.get_or_init(|| corrections(data)) {
        Ok(corrections) => corrections.as_ref()?,
        Err(error) => return Some(std::future::ready(Err(error.clone())).boxed()),
    };

    let hash = blake3::hash(&codec::encode(&(graphs.ids(), is_merged)));
    let mut counting =
        Counting { data, ids, corrections, graphs, is_default, is_merged, hash, worked: 0 };
    let counted = async move {
        let Some(predicate) = predicate else { return counting.all().await };
        counting.of_predicate(predicate).await
    };
    Some(counted.boxed())
}

struct Counting<'a> {
    data: &'a ViewData,
    corrections: &'a Corrections,
    ids: &'a Ids<'a>,
    graphs: &'a Graphs,
    is_default: bool,
    is_merged: bool,
    /// The hash of the graphs, and of whether they are merged.
    hash: blake3::Hash,
    /// The facts that were read since the last pause.
    worked: usize,
}

impl Counting<'_> {
    async fn all(&mut self) -> Result<u64> {
        if let Some(count) = self.remembered(None, &[AccessPath::Everything]) {
            return Ok(count);
        }
        let mut sum = 0;
        for predicate in predicates(self.data) {
            sum += self.of_predicate(predicate).await?;
        }
        Ok(self.remember(None, sum))
    }

    async fn of_predicate(&mut self, predicate: TermId) -> Result<u64> {
        let [in_default, in_named] = [false, true].map(|named| {
            let correction = self.corrections.get(&(predicate, named)).copied().unwrap_or(0);
            self.data.snapshot.count(&predicate, named).saturating_add_signed(correction)
        });
        let in_default = if self.graphs.contains(&TermId::DEFAULT_GRAPH) { in_default } else { 0 };
        if self.is_default || in_named == 0 {
            return Ok(in_default);
        }
        if self.is_merged {
            return self.read(predicate, self.graphs.clone()).await;
        }
        let left_out = Graphs::from_ids(
            RESERVED.system().into_iter().filter(|graph| !self.graphs.contains(graph)).collect(),
        );
        if left_out.listed() == Some(&[]) {
            return Ok(in_default + in_named);
        }
        let in_system =
            match self.remembered(Some(predicate), &RESERVED.system().map(AccessPath::Graph)) {
                Some(count) => count,
                None => self.read(predicate, left_out).await?,
            };
        Ok(in_default + in_named - in_system)
    }

    /// Counts the facts of a predicate in some graphs.
    async fn read(&mut self, predicate: TermId, graphs: Graphs) -> Result<u64> {
        if let Some(count) = self.remembered(Some(predicate), &[AccessPath::Predicate(predicate)]) {
            return Ok(count);
        }
        let keys = vec![[0, self.ids.number([predicate])?[0], 0]];
        let read = Read {
            given: [false, true, false],
            keys,
            by_object: false,
            objects: None,
            graphs,
            is_merged: self.is_merged,
            extent: None,
        };
        let (mut facts, mut count) = (facts::read(self.data, self.ids.key_terms(), read), 0);
        while let Some(page) = facts.try_next().await? {
            count += page.len() as u64;
            self.worked += page.len().max(STEP_FACTS);
            if self.worked >= PAUSE_FACTS {
                self.worked = 0;
                tokio::task::yield_now().await;
            }
        }
        Ok(self.remember(Some(predicate), count))
    }

    fn key(&self, predicate: Option<TermId>) -> Key {
        (self.data.snapshot.database(), predicate, self.hash)
    }

    /// An earlier count, if the access paths that together contain its facts were not written
    /// between the two versions.
    fn remembered(&self, predicate: Option<TermId>, paths: &[AccessPath]) -> Option<u64> {
        let (then, count) = self.data.service.counts.known().get(&self.key(predicate)).copied()?;
        paths.iter().all(|path| self.data.is_unchanged(then, || path.hash())).then_some(count)
    }

    fn remember(&self, predicate: Option<TermId>, count: u64) -> u64 {
        let mut known = self.data.service.counts.known();
        if known.len() >= COUNTS_MAX {
            known.clear();
        }
        known.insert(self.key(predicate), (self.data.at.index, count));
        count
    }
}
