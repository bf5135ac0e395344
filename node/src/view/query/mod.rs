//! A view's side of the query engine: one version of its facts as columns of ids.
//!
//! The ids are the local ids of the oldest segment, the *base*, which holds most facts. Its columns are used as they are. Rows of
//! newer layers and past versions are translated ([`facts`]).

mod facts;
mod statistics;

pub use statistics::Statistics;

use crate::query::QueryError;
use crate::query::engine::{Data, Dictionary, Facts, Graphs, Id, Ids, Read, Texts};
use crate::view::lookup::{LookupError, check_version};
use crate::view::serve::service::ViewService;
use crate::view::storage::{Snapshot, StorageError, read_counter};
use beam_segments::Segment;
use beam_wire::fact::Pattern;
use beam_wire::message::query::Estimate;
use beam_wire::{CallError, Range, Space, TermId, Version};
use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::BoxStream;
use std::sync::Arc;

type Result<T> = std::result::Result<T, QueryError>;

/// One version of a view. It reads the disk when it is polled, so that must be on a thread that may block.
pub struct ViewData {
    service: ViewService,
    snapshot: Snapshot,
    base: Option<Arc<Segment>>,
    at: Version,
    /// Only subjects at these points; none if the view holds no others.
    range: Option<Range>,
    /// Only subjects of this share.
    share: std::ops::Range<u64>,
}

impl ViewData {
    /// The caller has waited until the version is applied.
    pub fn open(
        service: ViewService,
        at: Version,
        range: Range,
        [from, to]: [u64; 2],
    ) -> std::result::Result<ViewData, CallError> {
        let snapshot = service.store.snapshot();
        let progress = snapshot.progress();
        check_version(at, progress.rules.as_ref().map(|rules| rules.epoch), progress.oldest, progress.applied)?;
        let range = Some(range).filter(|range| service.held.ranges(Space::Subject) != [*range]);
        let base = snapshot.segments().last().cloned();
        Ok(ViewData { service, snapshot, base, at, range, share: from..to })
    }

    /// If the disk has failed, the view stops.
    #[inline]
    fn checked<T>(&self, result: std::result::Result<T, impl Into<StorageError>>) -> Result<T> {
        result.map_err(|error| self.service.refuse(LookupError::Storage(error.into())).into())
    }

    /// Whether the live rows of the snapshot are exactly the facts of the version.
    fn is_newest(&self) -> bool {
        let progress = self.snapshot.progress();
        progress.applied == self.at.index && progress.unsettled.is_empty()
    }

    fn read_texts(&self, wanted: Vec<(Id, TermId)>, found: &mut Texts) -> std::result::Result<(), StorageError> {
        let (held, mut reader) = (&self.service.held, self.base.as_ref().map(|base| base.texts()));
        for (id, term) in wanted {
            let in_base = reader.as_mut().filter(|_| id < self.ids()).map(|reader| reader.term_at(id)).transpose()?;
            if let Some(text) = in_base.flatten() {
                found.add(id, text);
            } else if held.contains(Space::Term, term.point())
                && let Some(text) = self.snapshot.term(&term)?
            {
                found.add(id, &text);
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
        self.base.as_ref().map_or(0, |base| base.ids())
    }

    fn id(&self, term: &TermId) -> Result<Option<Id>> {
        self.checked(self.base.as_ref().map_or(Ok(None), |base| base.local_id(term)))
    }

    fn term_id(&self, id: Id) -> Result<TermId> {
        self.checked(self.base.as_ref().expect("there are no ids without it").term_id(id))
    }
}

impl Data for ViewData {
    fn dictionary(&self) -> Option<&dyn Dictionary> {
        Some(self)
    }

    fn facts<'a>(&'a self, ids: &'a Ids<'a>, read: Read) -> BoxStream<'a, Result<Facts>> {
        facts::read(self, ids, read)
    }

    fn count(&self, predicate: Option<TermId>, graphs: &Graphs) -> Result<Option<u64>> {
        let named = *graphs == Graphs::Named;
        let has_counter = named || *graphs == Graphs::Only(vec![TermId::DEFAULT_GRAPH]);
        if !has_counter || !self.is_newest() || self.range.is_some() || self.share != crate::query::engine::ALL_SHARES {
            return Ok(None);
        }
        let count = match predicate {
            Some(predicate) => self.snapshot.count(&predicate, named),
            None => self.snapshot.counters().try_fold(0, |sum, row| {
                let ((_, is_named), count) = row.and_then(|(key, value)| read_counter(&key, &value))?;
                Ok(if is_named == named { sum + count } else { sum })
            }),
        };
        self.checked(count).map(Some)
    }

    fn texts<'a>(&'a self, wanted: Vec<(Id, TermId)>, found: &'a mut Texts) -> BoxFuture<'a, Result<()>> {
        ready(self.checked(self.read_texts(wanted, found))).boxed()
    }

    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>> {
        let estimate = |pattern| self.checked(self.service.statistics.estimate(&self.snapshot, pattern));
        ready(patterns.iter().map(estimate).collect()).boxed()
    }
}
