//! A view's side of the query engine: one version of its facts as columns of ids.
//!
//! All layers share one [`numbering`], so the engine does not notice how many there are. A read
//! takes a [`route`] through the [`table`] of each, and joins use [adjacency lists](indexed) that
//! span them.

mod changes;
mod counts;
mod extents;
mod facts;
mod graphs;
mod indexed;
mod list;
mod live_lists;
mod numbering;
mod objects;
mod route;
mod search;
mod setting;
mod statistics;
mod table;
mod value_orders;
mod windows;

pub use counts::Counts;
pub use live_lists::LiveLists;
pub use setting::LastRead;
pub use statistics::Estimates;
pub use windows::Naming;

use crate::lookup::{LookupError, check_version};
use crate::serve::service::ViewService;
use crate::verdicts::WriteHistory;
use beam_engine::{
    ALL_ID_PREFIXES, Clears, Data, Dictionary, EncodedTerms, Extent, FactPage, GraphSizes, Id,
    IdRange, IdSet, Ids, Indexed, Indexes, KeyTerms, ListScan, Property, Proposed, QueryError,
    Read, Statistics, ValueOrder, centres_of,
};
use beam_segments::Order;
use beam_store::{Frequent, Selection, Snapshot, StorageError, facts_at};
use beam_wire::env::Control;
use beam_wire::fact::Pattern;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::Estimate;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::Window;
use beam_wire::settings::IndexDefinition;
use beam_wire::{CallError, LogIndex, Range, Space, TermId, Version};
use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::BoxStream;
use numbering::Numbering;
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

/// The number of graphs that a read of all graphs may leave out.
const LEFT_OUT_MAX: usize = 3;
/// A query derives at most one page of digests for so many terms that it needs, and so many pages
/// without a pause.
const IDS_PER_DIGESTED_PAGE: usize = 16;
const DIGESTED_PAGES_MAX: usize = 64;

type Result<T> = std::result::Result<T, QueryError>;

/// One version of a view. It reads the disk when it is polled, so that must be on a thread that may
/// block.
pub struct ViewData {
    service: ViewService,
    snapshot: Snapshot,
    history: Option<WriteHistory>,
    numbering: Numbering,
    at: Version,
    /// The space that a fragment reads, apart from its incoming patterns.
    space: Option<Space>,
    /// Only facts at these points of that space; none if the view holds no others.
    range: Option<Range>,
    /// Only centres of this id range.
    id_range: std::ops::Range<u64>,
    /// What its counters differ by from those of the snapshot, once that was needed.
    corrections: OnceLock<Result<Option<counts::Corrections>>>,
    /// The control of the query that reads the data.
    control: Control,
}

impl ViewData {
    /// All that the view holds. The caller has waited until the version is applied.
    pub fn whole(service: ViewService, at: Version) -> std::result::Result<ViewData, CallError> {
        let snapshot = service.store.snapshot();
        let progress = snapshot.progress();
        check_version(
            at,
            progress.rules.as_ref().map(|rules| rules.epoch),
            progress.oldest,
            progress.applied,
        )?;
        let numbering = Numbering::of(&snapshot);
        Ok(ViewData {
            history: service.shared.history(snapshot.database()),
            service,
            snapshot,
            numbering,
            at,
            space: None,
            range: None,
            id_range: ALL_ID_PREFIXES,
            corrections: OnceLock::new(),
            control: Control::default(),
        })
    }

    /// Only the facts of a range of some spaces, and with the centres of an id range. The first
    /// space is read by default. Without a range, it has all that the view holds of these spaces.
    pub fn only(self, spaces: &[Space], range: Option<Range>, [from, to]: [u64; 2]) -> ViewData {
        let holds_more =
            |range: &Range| spaces.iter().any(|space| self.service.held.ranges(*space) != [*range]);
        ViewData {
            space: spaces.first().copied(),
            range: range.filter(holds_more),
            id_range: from..to,
            ..self
        }
    }

    /// The same data for a query, which then leaves the threads of the network before the data
    /// takes a long step.
    pub fn controlled_by(self, control: Control) -> ViewData {
        ViewData { control, ..self }
    }

    /// What its object space lacks.
    pub fn frequent(&self) -> &Frequent {
        &self.snapshot.progress().frequent
    }

    /// Whether it has the orders and the counters of the subject space for exactly its facts.
    fn has_all_subjects(&self) -> bool {
        self.range.is_none() && self.space != Some(Space::Object)
    }

    /// Whether the data has the whole object space with its terms. A spatial index would otherwise
    /// miss objects of its facts.
    fn has_all_objects(&self) -> bool {
        let is_held = |space| self.service.held.covers(space, &Range::ALL);
        self.range.is_none() && is_held(Space::Object) && is_held(Space::Term)
    }

    /// If the disk has failed, the view stops.
    #[inline]
    fn checked<T>(&self, result: std::result::Result<T, impl Into<StorageError>>) -> Result<T> {
        result.map_err(|error| self.service.refuse(LookupError::Storage(error.into())).into())
    }

    /// Whether the counters of the snapshot are those of the version.
    fn is_newest(&self) -> bool {
        let progress = self.snapshot.progress();
        progress.applied == self.at.index && progress.unsettled.are_counted()
    }

    /// Whether the facts of the access path with a hash are certainly the same at another index
    /// that the view has applied.
    fn is_unchanged(&self, other: LogIndex, path: impl FnOnce() -> u64) -> bool {
        let (at, history) = (self.at.index, self.history.as_ref());
        at == other || history.is_some_and(|history| history.last_write(path()) <= at.min(other))
    }

    /// The facts of the version that begin with some terms.
    fn selection(&self, order: Order, prefix: &[TermId]) -> Selection {
        Selection::of(order, facts_at(self.at.index)).with_prefix(prefix)
    }

    /// The subjects of the id range; none for all.
    fn id_range(&self) -> Option<std::ops::Range<TermId>> {
        let lowest = |prefix: u64| {
            TermId(std::array::from_fn(|i| prefix.to_be_bytes().get(i).copied().unwrap_or(0)))
        };
        (self.id_range != ALL_ID_PREFIXES)
            .then(|| lowest(self.id_range.start)..lowest(self.id_range.end))
    }

    /// The centres of the id range; none for all.
    fn centres(&self) -> Option<IdRange> {
        (self.id_range != ALL_ID_PREFIXES)
            .then(|| centres_of([self.id_range.start, self.id_range.end]))
    }

    fn centre_ids(&self) -> std::result::Result<Option<IdSet>, StorageError> {
        self.centres().map(|range| self.numbering.ids_in(range)).transpose()
    }

    /// Reads terms that are not stored in the layer in which they have their ids.
    fn read_terms(
        &self,
        wanted: Vec<(Id, TermId)>,
        found: &mut EncodedTerms,
    ) -> std::result::Result<(), StorageError> {
        let has_others = self.numbering.layers.len() > 1 || self.numbering.has_rest;
        for (id, term) in wanted.into_iter().filter(|_| has_others) {
            if found.is_full() {
                break;
            }
            if let Some(text) = self.snapshot.term(&term)? {
                found.add(id, &text);
            }
        }
        Ok(())
    }
}

impl Dictionary for ViewData {
    fn ids(&self) -> Id {
        self.numbering.ids()
    }

    fn search(&self, terms: &[TermId]) -> Result<Vec<Option<Id>>> {
        self.checked(self.numbering.search(terms))
    }

    fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>> {
        self.checked(self.numbering.term_ids(ids))
    }

    fn term_id(&self, id: Id) -> Result<TermId> {
        let (segment, local) = self.numbering.place(id).expect("the id is one of the dictionary");
        self.checked(segment.term_id(local))
    }

    fn ids_in(&self, range: IdRange) -> Result<IdSet> {
        self.checked(self.numbering.ids_in(range))
    }

    fn stored_terms(&self, mut ids: &[Id], found: &mut EncodedTerms) -> Result<()> {
        for layer in &self.numbering.layers {
            let own;
            (own, ids) = ids.split_at(ids.partition_point(|id| *id < layer.end()));
            let locals = Vec::from_iter(own.iter().map(|id| id - layer.first));
            self.checked(layer.segment().terms_at(&locals, &mut |i, text| {
                found.add(own[i], text);
                if found.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            }))?;
        }
        Ok(())
    }

    fn digests(
        &self,
        ids: &[Id],
        derive: fn(&[u8]) -> Option<TermId>,
    ) -> Result<Vec<Option<TermId>>> {
        let mut pages_left = ids.len().div_ceil(IDS_PER_DIGESTED_PAGE).min(DIGESTED_PAGES_MAX);
        let mut digests = Vec::with_capacity(ids.len());
        let layer_of = |id: Id| self.numbering.layers.partition_point(|layer| layer.end() <= id);
        for ids in ids.chunk_by(|a, b| layer_of(*a) == layer_of(*b)) {
            match self.numbering.layers.get(layer_of(ids[0])) {
                Some(layer) => {
                    let locals = ids.iter().map(|id| id - layer.first);
                    self.checked(layer.segment().digests(
                        locals,
                        derive,
                        &mut pages_left,
                        &mut digests,
                    ))?;
                }
                None => digests.resize(digests.len() + ids.len(), None),
            }
        }
        Ok(digests)
    }
}

impl Data for ViewData {
    fn dictionary(&self) -> Option<&dyn Dictionary> {
        Some(self)
    }

    fn facts<'a>(&'a self, ids: KeyTerms<'a>, read: Read) -> BoxStream<'a, Result<FactPage>> {
        facts::read(self, ids, read)
    }

    fn extents<'a>(
        &'a self,
        ids: KeyTerms<'a>,
        read: Read,
        within: Option<(usize, IdRange)>,
    ) -> BoxFuture<'a, Result<Option<Vec<Extent>>>> {
        extents::find(self, ids, read, within).boxed()
    }

    fn is_same_at(&self, other: LogIndex, paths: &[u64], clears: Clears) -> bool {
        let last_write = || self.history.as_ref()?.last_write_of(paths, clears);
        self.at.index == other || last_write().is_some_and(|last| last <= self.at.index.min(other))
    }

    fn frequent_objects(&self) -> Vec<[TermId; 2]> {
        let is_asked = |[object, _]: &[TermId; 2]| {
            self.centres().is_none_or(|centres| centres.contains(object))
                && self.range.is_none_or(|range| range.contains(object.point()))
        };
        self.frequent().pairs().iter().copied().filter(is_asked).collect()
    }

    fn terms<'a>(
        &'a self,
        wanted: Vec<(Id, TermId)>,
        found: &'a mut EncodedTerms,
    ) -> BoxFuture<'a, Result<()>> {
        ready(self.checked(self.read_terms(wanted, found))).boxed()
    }
}

impl Statistics for ViewData {
    fn count<'a>(
        &'a self,
        ids: &'a Ids<'a>,
        predicate: Option<TermId>,
        graphs: &'a Graphs,
        is_merged: bool,
    ) -> Option<BoxFuture<'a, Result<u64>>> {
        counts::count(self, ids, predicate, graphs, is_merged)
    }

    fn predicates(&self, graphs: &Graphs) -> Option<Vec<TermId>> {
        counts::predicates_in(self, graphs)
    }

    fn graph_sizes<'a>(
        &'a self,
        ids: &'a Ids<'a>,
        graphs: &'a Graphs,
    ) -> Option<BoxStream<'a, Result<GraphSizes>>> {
        list::sizes(self, ids, graphs)
    }

    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>>> {
        let sample =
            |predicate| self.checked(self.service.statistics.objects(&self.snapshot, predicate));
        ready(predicates.into_iter().map(sample).collect()).boxed()
    }

    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>> {
        let estimate =
            |pattern| self.checked(self.service.statistics.estimate(&self.snapshot, pattern));
        ready(patterns.iter().map(estimate).collect()).boxed()
    }
}

impl Indexes for ViewData {
    fn indexes(&self, _: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>>> {
        ready(self.checked(self.index_definitions())).boxed()
    }

    fn indexed(
        &self,
        property: Property<'_>,
        keys: usize,
        control: &Control,
    ) -> Result<Option<Indexed>> {
        self.checked(indexed::indexed(self, property, keys, control))
    }

    fn scan_lists<'a>(
        &'a self,
        property: Property<'a>,
        keys: &'a [Id],
    ) -> BoxStream<'a, Result<ListScan>> {
        indexed::scan(self, property, keys)
    }

    fn outermost_objects(
        &self,
        predicate: TermId,
        range: IdRange,
        descends: bool,
        facts: usize,
    ) -> Result<Option<Vec<TermId>>> {
        let is_possible = self.space != Some(Space::Object);
        let read =
            || objects::outermost(&self.snapshot, self.at.index, predicate, range, descends, facts);
        self.checked(is_possible.then(read).transpose())
    }

    fn value_orders(
        &self,
        predicate: TermId,
        hashes: IdRange,
    ) -> BoxFuture<'_, Result<Option<Vec<Arc<ValueOrder>>>>> {
        value_orders::all(self, predicate, hashes).boxed()
    }

    fn search_texts<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>>> {
        Box::pin(async { Ok(vec![self.search_index(search).await?]) })
    }

    fn count_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
    ) -> BoxFuture<'a, Result<Option<Vec<u64>>>> {
        match self.has_all_objects() {
            true => self.count_windows(predicate, windows).boxed(),
            false => ready(Ok(None)).boxed(),
        }
    }

    fn objects_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
        limit: usize,
    ) -> BoxFuture<'a, Result<Proposed>> {
        match self.has_all_objects() {
            true => self.search_windows(predicate, windows, limit, Naming::Ids).boxed(),
            false => ready(Ok(Proposed::Unready)).boxed(),
        }
    }
}
