//! All that a store has of one database at one moment. A change clones it, which copies no data.

use super::Result;
use super::files::{Held, StoredFile};
use super::indexes::IndexFile;
use super::layer::Layer;
use super::merge_policy::tail;
use super::progress::{Clear, Progress};
use super::store::Store;
use beam_segments::Tombstones;
use beam_wire::env::Size;
use beam_wire::{LogIndex, TermId};
use immutable_chunkmap::map::MapS;
use std::cmp::Reverse;
use std::sync::Arc;

#[derive(Clone, Default)]
pub(super) struct State {
    /// The largest is first.
    pub layers: Vec<Layer>,
    /// The largest file is first.
    pub tombstones: Vec<Held<Tombstones>>,
    /// The indexes of its layers.
    pub indexes: Vec<Held<IndexFile>>,
    /// The number of live facts in the subject space for each predicate, in the default graph
    /// (false) and in named graphs (true).
    pub counters: MapS<(TermId, bool), u64>,
    pub progress: Progress,
}

impl State {
    /// The files of its layers, and then those of its tombstones.
    pub fn fact_files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        let layers = self.layers.iter().filter_map(|layer| layer.segment.file.as_ref());
        layers.chain(self.tombstones.iter().filter_map(|tombstones| tombstones.file.as_ref()))
    }

    /// The files of its indexes.
    pub fn index_files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.indexes.iter().filter_map(|index| index.file.as_ref())
    }

    /// Whether some of its layers or tombstones are in no file.
    pub fn has_parts_in_memory(&self) -> bool {
        self.fact_files().count() < self.layers.len() + self.tombstones.len()
    }

    pub fn has_layer(&self, number: u64) -> bool {
        self.layers.iter().any(|layer| layer.number == number)
    }

    /// Deletes the facts of some graphs.
    pub fn clear(&mut self, clear: Clear) -> Result<()> {
        self.layers.iter_mut().try_for_each(|layer| layer.clear(clear))
    }

    /// Versions that were deleted at or before this index are not needed any more. Those of an
    /// unsettled entry are.
    pub fn expired_until(&self) -> LogIndex {
        let Progress { oldest, unsettled, .. } = &self.progress;
        unsettled.first().map_or(*oldest, |first| LogIndex(first.0 - 1).min(*oldest))
    }

    /// Sorts layers and tombstones, and drops the files of tombstones and indexes whose layers are
    /// gone.
    pub fn tidy(&mut self) {
        self.layers.sort_by_key(|layer| Reverse(layer.size()));
        let mut tombstones = std::mem::take(&mut self.tombstones);
        tombstones.retain(|file| self.needed_tombstones(&file.content) > 0);
        tombstones.sort_by_cached_key(|file| Reverse(self.needed_tombstones(&file.content)));
        self.tombstones = tombstones;
        self.indexes.retain(|file| {
            self.layers.iter().any(|layer| layer.number == file.content.label.layer)
        });
    }

    /// Keeps what is in memory small, and in few parts. With `is_saved`, it writes all of that to
    /// files.
    pub fn limit_memory(&mut self, store: &Store, is_saved: bool) -> Result<()> {
        // Where the inputs of a merge begin, and whether its result is a file.
        let plan = |sizes: Vec<u64>| {
            let is_large =
                store.sizes().is_reached(Size::DirectRows, sizes.iter().sum::<u64>() as usize);
            if !sizes.is_empty() && (is_saved || is_large) {
                Some((0, true))
            } else {
                Some((tail(&sizes)?, false))
            }
        };
        self.tidy();
        let layers: Vec<Layer> =
            self.layers.iter().filter(|layer| layer.segment.file.is_none()).cloned().collect();
        if let Some((first, is_file)) = plan(layers.iter().map(Layer::size).collect()) {
            let merged = self.merge(
                store,
                &layers[first..],
                store.new_layer_number(),
                is_file.then_some(&|| false),
            )?;
            self.replace_layers(&layers[first..], merged);
        }
        let files: Vec<_> = self
            .tombstones
            .iter()
            .filter(|tombstones| tombstones.file.is_none())
            .cloned()
            .collect();
        if let Some((first, is_file)) =
            plan(files.iter().map(|file| self.needed_tombstones(&file.content)).collect())
        {
            let merged =
                self.merge_tombstones(store, &files[first..], is_file.then_some(&|| false))?;
            self.replace_tombstones(&files[first..], merged);
        }
        Ok(())
    }

    pub fn replace_layers(&mut self, inputs: &[Layer], merged: impl IntoIterator<Item = Layer>) {
        self.layers.retain(|layer| inputs.iter().all(|input| input.number != layer.number));
        self.layers.extend(merged);
        self.tidy();
    }

    pub fn replace_tombstones(&mut self, inputs: &[Held<Tombstones>], merged: Held<Tombstones>) {
        self.tombstones
            .retain(|file| inputs.iter().all(|input| !Arc::ptr_eq(&input.content, &file.content)));
        self.tombstones.push(merged);
        self.tidy();
    }
}
