//! Writes that become readable together.

use super::Result;
use super::checkpoint::pack;
use super::checksums::Checksum;
use super::doomed::WrittenTombstones;
use super::draft::Draft;
use super::layer::Layer;
use super::progress::{Clear, Progress};
use super::store::Store;
use super::tombstones::Deletion;
use super::versions::FactVersion;
use beam_segments::{Builder, NEVER, Order, Packed};
use beam_wire::env::Size;
use beam_wire::{Fact, LogIndex, TermId};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Writes that are committed together. Clears and deletions only concern what the store had before.
pub struct Batch<'a> {
    store: &'a Store,
    clears: Vec<Clear>,
    deletions: Vec<Deletion>,
    /// The new layer.
    builder: Builder,
    /// The layers of drafts.
    adopted: Vec<Layer>,
    /// The tombstones of drafted deletes.
    tombstones: Option<WrittenTombstones>,
    counters: Vec<((TermId, bool), u64)>,
    checksums: Option<Arc<[Checksum]>>,
    pieces: Vec<(Bytes, Option<Packed>)>,
    progress: Option<Progress>,
}

impl Store {
    /// An empty batch.
    pub fn batch(&self) -> Batch<'_> {
        let (clears, deletions, builder, adopted, counters, pieces) = Default::default();
        Batch {
            store: self,
            clears,
            deletions,
            builder,
            adopted,
            tombstones: None,
            counters,
            checksums: None,
            pieces,
            progress: None,
        }
    }
}

impl Batch<'_> {
    /// Makes room for more distinct terms.
    pub fn reserve_ids(&mut self, ids: usize) {
        self.builder.reserve_ids(ids);
    }

    /// Deletes all facts of some graphs.
    pub fn clear(&mut self, clear: Clear) {
        self.clears.push(clear);
    }

    /// Deletes a live fact in some orders, given the index of its insertion.
    pub fn delete(&mut self, orders: &'static [Order], fact: &Fact, inserted: LogIndex, deleted: LogIndex) {
        self.deletions.push(Deletion { fact: *fact, orders, inserted, deleted });
    }

    /// Adds a version that the store does not have, in some orders. Its terms must follow: [`Batch::lacks_term`].
    pub fn put_version(&mut self, orders: &[Order], (fact, inserted, deleted): &FactVersion) {
        self.builder.add_fact(fact, orders, inserted.0, deleted.map_or(NEVER, |deleted| deleted.0));
    }

    /// Adds the facts of a draft, as inserted at an index. None of them may be live after the clears of this batch.
    pub fn adopt(&mut self, draft: Draft, inserted: LogIndex) {
        for layer in draft.into_layers() {
            layer.segment().set_inserted(inserted.0);
            self.adopted.push(layer);
        }
    }

    /// Deletes rows whose tombstones are written already.
    pub fn adopt_tombstones(&mut self, tombstones: WrittenTombstones) {
        self.tombstones = Some(tombstones);
    }

    /// Keeps a term for ever, whether or not the view has a fact with it. The term must follow.
    pub fn pin(&mut self, id: &TermId) {
        self.builder.pin(id);
    }

    /// Whether a version or a pin of this batch has an id, and its term was not added.
    pub fn lacks_term(&self, id: &TermId) -> bool {
        self.builder.lacks_term(id)
    }

    /// Adds an encoded term.
    pub fn put_term(&mut self, id: &TermId, text: &[u8]) {
        self.builder.add_term(id, text);
    }

    /// Sets the number of facts with a predicate, in the default graph or in named graphs.
    pub fn put_count(&mut self, predicate: &TermId, named: bool, count: u64) {
        self.counters.push(((*predicate, named), count));
    }

    /// Sets how far the log is applied with this batch.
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
        draft.add(self.builder)
    }

    /// Makes all writes readable at once. A crash loses them until [`Store::persist`] has returned.
    pub fn commit(self) -> Result<()> {
        let store = self.store;
        let rows =
            self.builder.rows() + self.adopted.iter().map(|layer| layer.segment().rows() as usize).sum::<usize>();
        let layer = store.write_layer(self.builder, false)?;
        let adopted_tombstones = self.tombstones.as_ref().and_then(|written| written.file.clone());
        store.change(|state| {
            self.clears.into_iter().try_for_each(|clear| state.clear(clear))?;
            state.delete(store, &self.deletions)?;
            state.tombstones.extend(adopted_tombstones);
            state.layers.extend(layer.into_iter().chain(self.adopted));
            for (key, count) in self.counters {
                if count == 0 {
                    state.counters.remove_cow(&key)
                } else {
                    state.counters.insert_cow(key, count)
                };
            }
            self.pieces.into_iter().for_each(|(key, piece)| state.checkpoint.put(key, piece));
            state.checksums = self.checksums.or(state.checksums.take());
            if let Some(progress) = self.progress {
                state.notes.place = store.received_place(progress.applied).or(state.notes.place);
                state.progress = progress;
            }
            state.limit_memory(store, false)
        })?;
        drop(self.tombstones);
        store.written_rows.fetch_add((rows + self.deletions.len()) as u64, Ordering::Relaxed);
        if rows >= store.sizes().get(Size::DirectRows) {
            store.has_loaded.store(true, Ordering::Relaxed);
            store.loaded_rows.fetch_add(rows as u64, Ordering::Relaxed);
        }
        store.limit_files()
    }
}
