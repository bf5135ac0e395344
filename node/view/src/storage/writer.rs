//! The one place where a store changes: commits a batch, perhaps with other layers, and shows both to readers at once.

use super::error::StorageError;
use super::files::StoredFile;
use super::generation::{Generation, Table};
use super::layers::Layers;
use super::snapshot::Committed;
use super::store::{META_BATCH, META_MANIFEST, Store};
use beam_segments::keys::Key;
use beam_wire::probe::{Bug, is_planted};
use std::sync::{Arc, MutexGuard};

/// fjall starts a new journal only when it writes a table, and generations are often dropped before that. So a table is
/// written after this many rows, some 30 MB of journal.
const JOURNAL_ROWS: usize = 400_000;

/// The right to change a store. One thread has it at a time.
pub(super) struct Writer<'a> {
    store: &'a Store,
    pub state: MutexGuard<'a, WriterState>,
}

#[derive(Default)]
pub(super) struct WriterState {
    /// The first row of the frozen generation that is not in a segment yet; none for its beginning.
    pub fold_from: Option<(Table, Key)>,
    /// Rows that were written as segments since the view last rested.
    pub loaded_rows: u64,
    /// Many of these came since a generation was last frozen.
    pub is_loaded: bool,
    /// What is no longer in the manifest, but may still be read.
    retired_files: Vec<Arc<StoredFile>>,
    retired_generations: Vec<Arc<Generation>>,
    journal_rows: usize,
}

impl Store {
    pub(super) fn writer(&self) -> Writer<'_> {
        Writer { store: self, state: self.writer.lock().expect("no writer panics") }
    }

    /// Removes the files and generations that were replaced, and that nothing reads any more.
    pub fn remove_retired(&self) -> Result<(), StorageError> {
        let mut writer = self.writer();
        // Otherwise an idle store would keep the tables that the engine has compacted since its last commit.
        writer.publish(None)?;
        let files = take_unshared(&mut writer.state.retired_files);
        let generations = take_unshared(&mut writer.state.retired_generations);
        drop(writer);
        let has_retired = !files.is_empty() || !generations.is_empty();
        if has_retired && !is_planted(Bug::RemovedBeforeSync) {
            self.persist()?;
        }
        files.iter().try_for_each(|file| self.files.disk.remove(&file.record.name))?;
        for keyspace in generations.iter().flat_map(|generation| &generation.keyspaces) {
            self.db.delete_keyspace(keyspace.clone())?;
        }
        Ok(())
    }
}

fn take_unshared<T>(retired: &mut Vec<Arc<T>>) -> Vec<Arc<T>> {
    retired.extract_if(.., |item| Arc::strong_count(item) == 1).collect()
}

impl Writer<'_> {
    /// A copy of the current layers, to be changed.
    pub fn layers(&self) -> Layers {
        self.store.snapshot().layers().clone()
    }

    /// Replaces the layers. Their files must be durable.
    pub fn switch(&mut self, layers: Layers) -> Result<(), StorageError> {
        self.commit(self.store.db.batch(), Some(layers))
    }

    pub fn commit(&mut self, mut batch: fjall::OwnedWriteBatch, layers: Option<Layers>) -> Result<(), StorageError> {
        let meta = &self.store.meta;
        if let Some(layers) = &layers {
            batch.insert(meta, META_MANIFEST, layers.manifest());
        }
        batch.insert(meta, META_BATCH, []);
        self.state.journal_rows += batch.len();
        batch.commit()?;
        if let Some(layers) = &layers {
            self.retire_all_but(layers);
        }
        self.publish(layers)?;
        if self.state.journal_rows >= JOURNAL_ROWS {
            self.state.journal_rows = 0;
            meta.rotate_memtable()?;
        }
        Ok(())
    }

    /// Lets new snapshots read what the engine has now.
    pub fn publish(&mut self, layers: Option<Layers>) -> Result<(), StorageError> {
        let layers = layers.map_or_else(|| self.store.committed().layers.clone(), Arc::new);
        let next = Committed::read(&self.store.db, &self.store.meta, layers)?;
        debug_assert!(next.progress.applied >= self.store.progress().applied, "the applied index of snapshots falls");
        let previous = std::mem::replace(&mut *self.store.committed(), next);
        // Outside of the lock: it may free the memory of a segment.
        drop(previous);
        Ok(())
    }

    fn retire_all_but(&mut self, kept: &Layers) {
        let before = self.layers();
        let files = before.files().filter(|file| kept.files().all(|kept| !Arc::ptr_eq(kept, file)));
        self.state.retired_files.extend(files.cloned());
        let generations = before.generations.iter().filter(|g| kept.generations.iter().all(|k| k.number != g.number));
        self.state.retired_generations.extend(generations.cloned());
    }
}
