//! Writes that become readable together.

use super::Result;
use super::checkpoint::pack;
use super::checksums::Checksum;
use super::draft::Draft;
use super::layer::Layer;
use super::pending_deletes::WrittenTombstones;
use super::progress::{Clear, Progress};
use super::state::State;
use super::store::Store;
use super::tombstones::Deletion;
use super::versions::FactVersion;
use beam_segments::{Builder, Gap, NEVER, Order, Packed};
use beam_wire::database::Catalog;
use beam_wire::{DatabaseId, Fact, LogIndex, TermId};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Writes that are committed together. Clears and deletions only concern what the store had before.
///
/// Facts, terms and counters go to the database of its store, until [`Batch::select`] names
/// another.
pub struct Batch<'a> {
    store: &'a Store,
    database: DatabaseId,
    writes: Writes,
    /// The writes to the other databases.
    others: BTreeMap<DatabaseId, Writes>,
    catalog: Option<Arc<Catalog>>,
    checksums: Option<Arc<[Checksum]>>,
    pieces: Vec<(Bytes, Option<Packed>)>,
    progress: Option<Progress>,
}

/// What a batch writes to one database.
#[derive(Default)]
struct Writes {
    clears: Vec<Clear>,
    deletions: Vec<Deletion>,
    /// The new layer.
    builder: Builder,
    /// The layers of drafts.
    adopted: Vec<Layer>,
    /// The tombstones of drafted deletes.
    tombstones: Option<WrittenTombstones>,
    counters: Vec<((TermId, bool), u64)>,
    progress: Option<Progress>,
    oldest: LogIndex,
}

impl Store {
    /// An empty batch.
    pub fn batch(&self) -> Batch<'_> {
        let (writes, others, catalog, checksums, pieces, progress) = Default::default();
        Batch {
            store: self,
            database: self.database(),
            writes,
            others,
            catalog,
            checksums,
            pieces,
            progress,
        }
    }
}

impl Batch<'_> {
    /// Directs the following writes to a database.
    pub fn select(&mut self, database: DatabaseId) {
        if database != self.database {
            let before = std::mem::replace(
                &mut self.writes,
                self.others.remove(&database).unwrap_or_default(),
            );
            self.others.insert(std::mem::replace(&mut self.database, database), before);
        }
    }

    /// Makes room for more distinct terms.
    pub fn reserve_ids(&mut self, ids: usize) {
        self.writes.builder.reserve_ids(ids);
    }

    /// Adds the versions, terms and deletions of another batch for the same database, which must
    /// have no other writes.
    pub fn absorb(&mut self, other: Batch<'_>) {
        self.writes.builder.absorb(other.writes.builder);
        self.writes.deletions.extend(other.writes.deletions);
    }

    /// Deletes all facts of some graphs.
    pub fn clear(&mut self, clear: Clear) {
        self.writes.clears.push(clear);
    }

    /// Deletes a live fact in some orders, given the index of its insertion.
    pub fn delete(
        &mut self,
        orders: &'static [Order],
        fact: &Fact,
        inserted: LogIndex,
        deleted: LogIndex,
    ) {
        self.writes.deletions.push(Deletion { fact: *fact, orders, inserted, deleted });
    }

    /// Adds a version that the store does not have, in some orders. Its terms must follow:
    /// [`Batch::gap_of`].
    pub fn put_version(&mut self, orders: &[Order], (fact, inserted, deleted): &FactVersion) {
        self.writes.builder.add_fact(
            fact,
            orders,
            inserted.0,
            deleted.map_or(NEVER, |deleted| deleted.0),
        );
    }

    /// Adds the facts of a draft, as inserted at an index. None of them may be live after the
    /// clears of this batch.
    pub fn adopt(&mut self, draft: Draft, inserted: LogIndex) {
        for layer in draft.into_layers() {
            layer.segment().set_inserted(inserted.0);
            self.writes.adopted.push(layer);
        }
    }

    /// Deletes rows whose tombstones are written already.
    pub fn adopt_tombstones(&mut self, tombstones: WrittenTombstones) {
        self.writes.tombstones = Some(tombstones);
    }

    /// Keeps a term for ever, whether or not the view has a fact with it. The term must follow.
    pub fn pin(&mut self, id: &TermId) {
        self.writes.builder.pin(id);
    }

    /// Where the term of an id belongs, if a version or a pin of this batch has the id and its term
    /// was not added.
    pub fn gap_of(&self, id: &TermId) -> Option<Gap> {
        self.writes.builder.gap_of(id)
    }

    /// Whether a term that was lacking was added since.
    pub fn is_filled(&self, gap: Gap) -> bool {
        self.writes.builder.is_filled(gap)
    }

    /// Adds an encoded term that was lacking, unless it was added since.
    pub fn fill(&mut self, gap: Gap, text: &[u8]) {
        self.writes.builder.fill(gap, text);
    }

    /// Adds an encoded term.
    pub fn put_term(&mut self, id: &TermId, text: &[u8]) {
        self.writes.builder.add_term(id, text);
    }

    /// Sets the number of facts with a predicate, in the default graph or in named graphs.
    pub fn put_count(&mut self, predicate: &TermId, named: bool, count: u64) {
        self.writes.counters.push(((*predicate, named), count));
    }

    /// Sets what a progress says of the database: its facts, its frequent objects, and what is
    /// unsettled in it.
    pub fn put_own_progress(&mut self, progress: Progress) {
        self.writes.progress = Some(progress);
    }

    /// Makes the versions of the database before an index unreadable.
    pub fn raise_oldest(&mut self, oldest: LogIndex) {
        self.writes.oldest = self.writes.oldest.max(oldest);
    }

    /// Sets the databases.
    pub fn put_catalog(&mut self, catalog: Arc<Catalog>) {
        self.catalog = Some(catalog);
    }

    /// Sets how far the log is applied with this batch, the rules, and the oldest index of all
    /// databases.
    pub fn put_progress(&mut self, progress: &Progress) {
        self.progress = Some(progress.clone());
    }

    /// Sets the checksums of all ranges.
    pub fn put_checksums(&mut self, checksums: &[Checksum]) {
        self.checksums = Some(checksums.into());
    }

    /// Writes a piece of a verdict checkpoint.
    pub fn put_checkpoint_piece(&mut self, key: &[u8], piece: &[u8]) {
        self.pieces.push((Bytes::copy_from_slice(key), Some(pack(key, piece))));
    }

    /// Removes a piece of a verdict checkpoint.
    pub fn remove_checkpoint_piece(&mut self, key: &[u8]) {
        self.pieces.push((Bytes::copy_from_slice(key), None));
    }

    /// Adds its versions and terms to a draft instead of the store. It must have no other writes.
    pub fn commit_to(self, draft: &Draft) -> Result<()> {
        draft.add(self.writes.builder)
    }

    /// Makes all writes readable at once. A crash loses them until [`Store::persist`] has returned.
    pub fn commit(mut self) -> Result<()> {
        let store = self.store;
        if self.progress.is_some() {
            store.files.remove_strays()?;
        }
        self.others.insert(self.database, self.writes);
        let mut all =
            Vec::from_iter(self.others.into_iter().filter(|(_, writes)| !writes.is_empty()));
        let mut sizes = Vec::new();
        for (_, writes) in &mut all {
            sizes.push((writes.rows(), writes.deletions.len()));
            writes.adopted.extend(store.write_layer(std::mem::take(&mut writes.builder), false)?);
        }

        store.change_whole(|whole| {
            if let Some(progress) = &self.progress {
                whole.notes.place = store.received_place(progress.applied).or(whole.notes.place);
                whole.set_progress(progress);
            }
            for (database, writes) in &mut all {
                whole.change(*database, |state| writes.apply(store, state))?;
            }
            if let Some(catalog) = self.catalog {
                whole.catalog = catalog;
            }
            whole.checksums = self.checksums.or(whole.checksums.take());
            self.pieces.into_iter().for_each(|(key, piece)| whole.checkpoint.put(key, piece));
            whole.checkpoint.limit_memory(store, false)
        })?;

        // Jobs may take the layers of adopted tombstones again once these are dropped.
        let written: Vec<Store> = all.into_iter().map(|(database, _)| store.of(database)).collect();
        for (store, (rows, deletions)) in written.iter().zip(sizes) {
            store.note_written(rows, deletions);
            store.limit_files()?;
        }
        Ok(())
    }
}

impl Writes {
    fn is_empty(&self) -> bool {
        let has_rows = !self.builder.is_empty() || !self.adopted.is_empty();
        let has_deletions =
            !self.clears.is_empty() || !self.deletions.is_empty() || self.tombstones.is_some();
        !has_rows
            && !has_deletions
            && self.counters.is_empty()
            && self.progress.is_none()
            && self.oldest == LogIndex(0)
    }

    fn rows(&self) -> usize {
        self.builder.rows()
            + self.adopted.iter().map(|layer| layer.segment().rows() as usize).sum::<usize>()
    }

    /// Applies the writes to a state. Their new layer must be among the adopted ones.
    fn apply(&mut self, store: &Store, state: &mut State) -> Result<()> {
        self.clears.iter().try_for_each(|clear| state.clear(*clear))?;
        state.delete(store, &self.deletions)?;
        state.tombstones.extend(self.tombstones.as_ref().and_then(|written| written.file.clone()));
        state.layers.append(&mut self.adopted);

        for (key, count) in self.counters.drain(..) {
            match count {
                0 => state.counters.remove_cow(&key),
                _ => state.counters.insert_cow(key, count),
            };
        }
        if let Some(Progress { facts, unsettled, frequent, .. }) = self.progress.take() {
            (state.progress.facts, state.progress.unsettled, state.progress.frequent) =
                (facts, unsettled, frequent);
        }
        state.progress.oldest = state.progress.oldest.max(self.oldest);
        state.limit_memory(store, false)
    }
}
