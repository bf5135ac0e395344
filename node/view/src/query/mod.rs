//! A view's side of the query engine: one version of its facts as columns of ids.
//!
//! The ids are the local ids of the *base*: the layer with the most live facts. Its columns are used as they are. Rows of
//! other layers and past versions are returned by their terms ([`facts`]).

mod counts;
mod facts;
mod graphs;
mod indexed;
mod list;
mod objects;
mod route;
mod search;
mod setting;
mod statistics;
mod value_orders;

pub use counts::Counts;
pub use indexed::KnownChanges;
pub use setting::LastSettings;
pub use statistics::Statistics;

use crate::lookup::{LookupError, check_version, facts_at};
use crate::serve::service::ViewService;
use crate::storage::{Layer, Selection, Snapshot, StorageError};
use beam_engine::{ALL_ID_PREFIXES, Data, Dictionary, EncodedTerms, GraphSizes, Graphs, Id, Ids, Indexed, Read};
use beam_engine::{FactPage, IdRange, KeyTerms, ListScan, Property, QueryError, ValueOrder};
use beam_segments::{Order, Segment};
use beam_wire::fact::Pattern;
use beam_wire::message::query::Estimate;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::settings::RESERVED;
use beam_wire::settings::TextIndex;
use beam_wire::{CallError, LogIndex, Range, Space, TermId, Version};
use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::BoxStream;
use std::sync::Arc;

/// Terms that are read together.
const TERMS_TOGETHER: usize = 32;
/// The number of graphs that a read of all graphs may leave out.
const LEFT_OUT_MAX: usize = 3;
/// A query derives at most one page of digests for so many terms that it needs, and so many pages without a pause.
const IDS_PER_DIGESTED_PAGE: usize = 16;
const DIGESTED_PAGES_MAX: usize = 64;

type Result<T> = std::result::Result<T, QueryError>;

/// One version of a view. It reads the disk when it is polled, so that must be on a thread that may block.
pub struct ViewData {
    service: ViewService,
    snapshot: Snapshot,
    base: Option<Layer>,
    at: Version,
    /// The only space that a fragment reads.
    space: Option<Space>,
    /// Only facts at these points of that space; none if the view holds no others.
    range: Option<Range>,
    /// Only subjects of this id range.
    id_range: std::ops::Range<u64>,
}

impl ViewData {
    /// All that the view holds. The caller has waited until the version is applied.
    pub fn whole(service: ViewService, at: Version) -> std::result::Result<ViewData, CallError> {
        let snapshot = service.store.snapshot();
        let progress = snapshot.progress();
        check_version(at, progress.rules.as_ref().map(|rules| rules.epoch), progress.oldest, progress.applied)?;
        let base = snapshot.base().cloned();
        Ok(ViewData { service, snapshot, base, at, space: None, range: None, id_range: ALL_ID_PREFIXES })
    }

    /// Only the facts of a range of a space, and with the subjects of an id range.
    pub fn only(self, space: Space, range: Range, [from, to]: [u64; 2]) -> ViewData {
        let range = Some(range).filter(|range| self.service.held.ranges(space) != [*range]);
        ViewData { space: Some(space), range, id_range: from..to, ..self }
    }

    /// Whether it has the orders and the counters of the subject space for exactly its facts.
    fn has_all_subjects(&self) -> bool {
        self.range.is_none() && self.space != Some(Space::Object)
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

    /// Whether the facts of the access path with a hash are certainly the same at another index that the view has applied.
    fn is_unchanged(&self, other: LogIndex, path: impl FnOnce() -> u64) -> bool {
        let (at, history) = (self.at.index, self.service.shared.history());
        at == other || history.is_some_and(|history| history.last_write(path()) <= at.min(other))
    }

    fn base(&self) -> Option<&Arc<Segment>> {
        self.base.as_ref().map(Layer::segment)
    }

    /// The facts of the version that begin with some terms.
    fn selection(&self, order: Order, prefix: &[TermId]) -> Selection {
        Selection::of(order, facts_at(self.at.index)).with_prefix(prefix)
    }

    /// The subjects of the id range; none for all.
    fn id_range(&self) -> Option<std::ops::Range<TermId>> {
        let lowest = |prefix: u64| TermId(std::array::from_fn(|i| prefix.to_be_bytes().get(i).copied().unwrap_or(0)));
        (self.id_range != ALL_ID_PREFIXES).then(|| lowest(self.id_range.start)..lowest(self.id_range.end))
    }

    /// The local ids of the id range; none for all.
    fn subjects(&self) -> Result<Option<std::ops::Range<Id>>> {
        let (Some(base), Some(id_range)) = (self.base(), self.id_range()) else { return Ok(None) };
        let rank = |term| self.checked(base.search(&term)).map(|(Ok(id) | Err(id))| id);
        Ok(Some(rank(id_range.start)?..rank(id_range.end)?))
    }

    fn id(&self, term: &TermId) -> Result<Option<Id>> {
        self.checked(self.base().map_or(Ok(None), |base| base.local_id(term)))
    }

    /// The local ids of the graphs that are listed, or else of those that are left out. Ascending.
    fn graph_ids(&self, graphs: &Graphs) -> Result<Vec<Id>> {
        let mut special: [_; LEFT_OUT_MAX] = [TermId::DEFAULT_GRAPH, RESERVED.settings, RESERVED.shapes];
        special.sort_unstable();
        let left_out = special.iter().filter(|graph| graphs.listed().is_none() && !graphs.contains(graph));
        let named = graphs.listed().unwrap_or_default().iter().chain(left_out);
        named.filter_map(|graph| self.id(graph).transpose()).collect()
    }

    fn read_terms(&self, wanted: Vec<(Id, TermId)>, found: &mut EncodedTerms) -> std::result::Result<(), StorageError> {
        for wanted in wanted.chunks(TERMS_TOGETHER) {
            let mut in_base = [false; TERMS_TOGETHER];
            if let Some(base) = self.base() {
                let ids: Vec<Id> = wanted.iter().map(|(id, _)| *id).take_while(|id| *id < base.ids()).collect();
                base.terms_at(&ids, |i, text| {
                    in_base[i] = true;
                    found.add(ids[i], text);
                })?;
            }
            for ((id, term), _) in wanted.iter().zip(in_base).filter(|(_, in_base)| !in_base) {
                if (term.is_hashed_value() || self.service.held.contains(Space::Term, term.point()))
                    && let Some(text) = self.snapshot.term(term)?
                {
                    found.add(*id, &text);
                }
            }
            if found.is_full() {
                break;
            }
        }
        Ok(())
    }
}

impl Dictionary for ViewData {
    fn ids(&self) -> Id {
        self.base().map_or(0, |base| base.ids())
    }

    fn search(&self, terms: &[TermId]) -> Result<Vec<Option<Id>>> {
        self.checked(self.base().map_or_else(|| Ok(vec![None; terms.len()]), |base| base.search_all(terms)))
    }

    fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>> {
        self.checked(self.base().map_or_else(|| Ok(vec![TermId::DEFAULT_GRAPH; ids.len()]), |base| base.term_ids(ids)))
    }

    fn ids_in(&self, range: IdRange) -> Result<std::ops::Range<Id>> {
        self.checked(self.base().map_or(Ok(0..0), |base| objects::local_ids(base, range)))
    }

    fn digests(&self, ids: &[Id], derive: fn(&[u8]) -> Option<TermId>) -> Result<Vec<Option<TermId>>> {
        let Some(base) = self.base() else { return Ok(vec![None; ids.len()]) };
        let mut pages_left = ids.len().div_ceil(IDS_PER_DIGESTED_PAGE).min(DIGESTED_PAGES_MAX);
        ids.iter().map(|id| self.checked(base.digest(*id, derive, &mut pages_left))).collect()
    }

    fn term_id(&self, id: Id) -> Result<TermId> {
        self.checked(self.base().expect("there are no ids without it").term_id(id))
    }
}

impl Data for ViewData {
    fn dictionary(&self) -> Option<&dyn Dictionary> {
        Some(self)
    }

    fn facts<'a>(&'a self, ids: KeyTerms<'a>, read: Read) -> BoxStream<'a, Result<FactPage>> {
        facts::read(self, ids, read)
    }

    fn is_same_at(&self, other: LogIndex, paths: &[u64]) -> bool {
        paths.iter().all(|path| self.is_unchanged(other, || *path))
    }

    fn indexed(&self, property: Property<'_>, keys: usize) -> Result<Option<Indexed>> {
        indexed::indexed(self, property, keys)
    }

    fn scan_lists<'a>(&'a self, property: Property<'a>, keys: &'a [Id]) -> BoxStream<'a, Result<ListScan>> {
        indexed::scan(self, property, keys)
    }

    fn count<'a>(
        &'a self,
        ids: &'a Ids<'a>,
        predicate: Option<TermId>,
        graphs: &'a Graphs,
        is_merged: bool,
    ) -> Option<BoxFuture<'a, Result<u64>>> {
        counts::count(self, ids, predicate, graphs, is_merged)
    }

    fn predicates(&self) -> Vec<TermId> {
        let mut predicates = Vec::from_iter(self.snapshot.counters().map(|((predicate, _), _)| predicate));
        predicates.dedup();
        predicates
    }

    fn graph_sizes<'a>(&'a self, ids: &'a Ids<'a>, graphs: &'a Graphs) -> Option<BoxStream<'a, Result<GraphSizes>>> {
        list::sizes(self, ids, graphs)
    }

    fn terms<'a>(&'a self, wanted: Vec<(Id, TermId)>, found: &'a mut EncodedTerms) -> BoxFuture<'a, Result<()>> {
        ready(self.checked(self.read_terms(wanted, found))).boxed()
    }

    fn outermost_objects(
        &self,
        predicate: TermId,
        range: IdRange,
        descends: bool,
        facts: usize,
    ) -> Result<Option<Vec<TermId>>> {
        let is_possible = self.snapshot.has_graph_order() && self.space != Some(Space::Object);
        let read = || objects::outermost(&self.snapshot, self.at.index, predicate, range, descends, facts);
        self.checked(is_possible.then(read).transpose())
    }

    fn value_orders(&self, predicate: TermId, hashes: IdRange) -> BoxFuture<'_, Result<Option<Vec<Arc<ValueOrder>>>>> {
        value_orders::all(self, predicate, hashes).boxed()
    }

    fn text_indexes(&self, _: bool) -> BoxFuture<'_, Result<Vec<TextIndex>>> {
        ready(self.checked(self.read_text_indexes())).boxed()
    }

    fn search_texts<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>>> {
        Box::pin(async { Ok(vec![self.search_index(search).await?]) })
    }

    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>>> {
        let sample = |predicate| self.checked(self.service.statistics.objects(&self.snapshot, predicate));
        ready(predicates.into_iter().map(sample).collect()).boxed()
    }

    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>> {
        let estimate = |pattern| self.checked(self.service.statistics.estimate(&self.snapshot, pattern));
        ready(patterns.iter().map(estimate).collect()).boxed()
    }
}
