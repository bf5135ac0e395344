//! Reads one state of a store.

use super::Result;
use super::checksums::Checksum;
use super::deletions::Deletions;
use super::files::StoredFile;
use super::layer::Layer;
use super::progress::Progress;
use super::sorted::Sorted;
use super::state::State;
use super::store::Store;
use super::whole::Whole;
use beam_segments::{Order, Segment, Table, keys};
use beam_wire::database::Catalog;
use beam_wire::env::Sizes;
use beam_wire::message::view::KeyInterval;
use beam_wire::{DatabaseId, LogIndex, TermId};
use bytes::Bytes;
use std::cmp::Reverse;
use std::sync::Arc;

/// One state of a store, in which it reads one database. Cheap to clone. Its files stay on the disk
/// for as long as it exists.
#[derive(Clone)]
pub struct Snapshot {
    pub(super) whole: Arc<Whole>,
    pub(super) state: Arc<State>,
    pub(super) store: Store,
}

/// Encoded terms by ascending id.
pub type TermScan = Box<dyn Iterator<Item = Result<(TermId, Bytes)>> + Send>;

impl Store {
    /// Returns the current content of the store. Later writes do not change it.
    pub fn snapshot(&self) -> Snapshot {
        self.snapshot_of(self.whole())
    }

    pub(super) fn snapshot_of(&self, whole: Arc<Whole>) -> Snapshot {
        Snapshot { state: whole.state(self.database()), whole, store: self.clone() }
    }

    /// Reads a state that is not the store's, or not yet.
    pub(super) fn reader_of(&self, state: Arc<State>) -> Snapshot {
        Snapshot { whole: self.whole(), state, store: self.clone() }
    }
}

impl Snapshot {
    /// The same moment in another database.
    pub fn of(&self, database: DatabaseId) -> Snapshot {
        self.store.of(database).snapshot_of(self.whole.clone())
    }

    /// The database that it reads.
    pub fn database(&self) -> DatabaseId {
        self.store.database()
    }

    /// The same moment in each of [`Store::databases`].
    pub fn of_all(&self) -> impl Iterator<Item = Snapshot> {
        self.whole.databases().into_iter().map(|database| self.of(database))
    }

    /// The databases, as of the last applied entry.
    pub fn catalog(&self) -> &Catalog {
        &self.whole.catalog
    }

    /// See [`Store::overall_progress`].
    pub fn overall_progress(&self) -> &Progress {
        self.whole.progress()
    }

    /// The databases whose history is shorter than that of the whole store, with their oldest
    /// indexes.
    pub fn shortened_histories(&self) -> impl Iterator<Item = (DatabaseId, LogIndex)> {
        let all = self.whole.stored().map(|(database, state)| (database, state.progress.oldest));
        all.filter(|(_, oldest)| *oldest > self.overall_progress().oldest)
    }

    /// The oldest index at which every database can be read.
    pub fn oldest_of_all(&self) -> LogIndex {
        self.shortened_histories()
            .map(|(_, oldest)| oldest)
            .max()
            .unwrap_or(self.overall_progress().oldest)
    }

    /// The sizes of its store.
    pub fn sizes(&self) -> &Sizes {
        self.store.sizes()
    }

    /// How far the log was applied.
    pub fn progress(&self) -> &Progress {
        &self.state.progress
    }

    /// Merges drop the versions that were deleted at or before this index.
    pub fn expired_until(&self) -> LogIndex {
        self.state.expired_until()
    }

    /// The checksum of each range, for all databases together; none after a copy, until they are
    /// computed.
    pub fn checksums(&self) -> Option<&[Checksum]> {
        self.whole.checksums.as_deref()
    }

    /// The number of live facts in the subject space with a predicate, in the default graph or in
    /// named graphs.
    pub fn count(&self, predicate: &TermId, named: bool) -> u64 {
        self.state.counters.get(&(*predicate, named)).copied().unwrap_or(0)
    }

    /// All such numbers that are not 0, by ascending predicate.
    pub fn counters(&self) -> impl Iterator<Item = ((TermId, bool), u64)> {
        self.state.counters.into_iter().map(|(key, count)| (*key, *count))
    }

    /// The files of all databases.
    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.whole.files()
    }

    /// Returns the segments of the snapshot, the largest first.
    pub fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.state.layers.iter().map(Layer::segment)
    }

    /// About how many bytes its deleted facts take: their share of each segment.
    pub fn past_bytes(&self) -> u64 {
        let of_layer = |layer: &Layer| {
            let past = layer.segment().rows_in(Table::Past(layer.main_order()));
            let deleted = past + self.state.deleted_facts(layer).min(layer.facts());
            layer.segment().bytes() as f64 * deleted as f64 / (past + layer.facts()).max(1) as f64
        };
        self.state.layers.iter().map(of_layer).sum::<f64>() as u64
    }

    /// All layers, by descending number of live facts.
    pub fn layers(&self) -> Vec<Layer> {
        let mut layers = self.state.layers.clone();
        layers.sort_by_key(|layer| Reverse(layer.uncleared_facts()));
        layers
    }

    /// The deleted rows in a live table of one of its layers.
    pub fn deletions(&self, layer: &Layer, order: Order) -> Deletions {
        self.state.deletions(layer, order)
    }

    /// The number of rows in live tables that begin with some terms, with those that were deleted
    /// since. It reads two pages of each segment at most.
    pub fn rows_with(&self, order: Order, prefix: &[TermId]) -> Result<u64> {
        let mut rows = 0;
        for segment in self.segments().filter(|segment| segment.rows_in(Table::Live(order)) > 0) {
            if let Some(ids) = segment.local_ids(prefix)? {
                rows += segment.count(Table::Live(order), &ids[..prefix.len()])?;
            }
        }
        Ok(rows)
    }

    /// An encoded term.
    pub fn term(&self, id: &TermId) -> Result<Option<Bytes>> {
        let text = self.segments().find_map(|segment| segment.term(id).transpose()).transpose()?;
        Ok(text.map(Bytes::from_owner))
    }

    /// As [`Snapshot::term`] for many ids. They are searched together, and each term is read when
    /// its turn comes.
    pub fn terms<'a>(
        &'a self,
        ids: &'a [TermId],
    ) -> Result<impl Iterator<Item = Result<Option<Bytes>>>> {
        let mut places: Vec<Option<(&Segment, u32)>> = vec![None; ids.len()];
        let mut missing: Vec<usize> = (0..ids.len()).filter(|i| !ids[*i].is_inline()).collect();
        for segment in self.segments().filter(|segment| segment.terms() > 0) {
            let wanted: Vec<TermId> = missing.iter().map(|i| ids[*i]).collect();
            for (i, local) in
                std::mem::take(&mut missing).into_iter().zip(segment.search_all(&wanted)?)
            {
                match local {
                    Some(local) if segment.is_stored(local)? => places[i] = Some((segment, local)),
                    _ => missing.push(i),
                }
            }
        }
        Ok(places.into_iter().map(|place| match place {
            Some((segment, local)) => Ok(segment.term_at(local)?.map(Bytes::from_owner)),
            None => Ok(None),
        }))
    }

    /// Whether a term is stored.
    pub fn has_term(&self, id: &TermId) -> Result<bool> {
        for segment in self.segments() {
            if segment.has_term(id)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The stored terms whose ids are in an interval. Some may be of no fact any more.
    pub fn terms_in(&self, KeyInterval { from, to }: KeyInterval) -> Result<TermScan> {
        let [first, ..] = keys::padded(&from);
        let mut scans = Vec::new();
        for segment in self.segments() {
            scans.push(terms_of(segment, &first)?);
        }
        let is_below = |term: &Result<(TermId, _)>, key: &Bytes| {
            term.as_ref().is_ok_and(|(id, _)| id.0[..] < key[..])
        };
        let terms = Sorted::of(scans)?.distinct().skip_while(move |term| is_below(term, &from));
        Ok(Box::new(terms.take_while(move |term| {
            term.is_err() || to.as_ref().is_none_or(|to| is_below(term, to))
        })))
    }
}

/// The terms of one segment from an id on.
fn terms_of(segment: &Arc<Segment>, first: &TermId) -> Result<TermScan> {
    Ok(Box::new(segment.terms_from(first)?.map(|term| {
        let (id, text) = term?;
        Ok((id, Bytes::copy_from_slice(&text)))
    })))
}
