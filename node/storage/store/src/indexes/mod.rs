//! Text indexes and spatial indexes: for each definition and each large layer, a [file](mod@file)
//! that goes when the layer does.
//!
//! An index lists the [objects] of a predicate in the layer's rows by object, live or past. An
//! index has no versions: the facts decide which objects count. Its *parts* have a bounded size,
//! and are cached as wholes. The parts of a small layer are built when a query first needs them. A
//! merge indexes its result before the switch, so no search has to scan because of a merge.
//!
//! The parts of a text index are [inverted indexes](texts), and those of a spatial index are [trees
//! of boxes](boxes).

mod boxes;
mod facts;
mod file;
mod objects;
mod packing;
mod texts;

pub use boxes::{BoxPart, BoxParts};
pub use facts::Readable;
pub(super) use file::IndexFile;
pub use packing::{Group, Summary};
pub use texts::TextPart;

use super::Result;
use super::files::Held;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::state::State;
use super::store::{Store, lock};
use beam_segments::{Order, Table};
use beam_wire::database::Catalog;
use beam_wire::env::Size;
use beam_wire::message::indexes::BuildProgress;
use beam_wire::settings::IndexDefinition;
use beam_wire::{DatabaseId, Space, Version};
use file::Label;
use std::collections::{BTreeMap, BTreeSet};

/// A query indexes a layer of up to so many times [`Size::DirectRows`] by itself, in some tens of
/// milliseconds.
const SMALL_LAYER_FACTOR: u64 = 16;
const TABLES: [Table; 2] = [Table::Live(Order::Opsg), Table::Past(Order::Opsg)];

/// What a store remembers of indexes while it is open.
#[derive(Default)]
pub(super) struct Indexing {
    /// The newest definitions that the store has heard of. Until then, its files show which indexes
    /// there are.
    defined: BTreeMap<DatabaseId, (Version, Vec<IndexDefinition>)>,
    /// The file that is being written, and the rows that were read for it.
    building: Option<(Label, u64)>,
}

impl Store {
    /// Notes all definitions that a version has. Jobs then write and remove files.
    pub fn define_indexes(&self, at: Version, indexes: &[IndexDefinition]) {
        if self.held().ranges(Space::Object) != self.held().ranges(Space::Term) {
            return;
        }
        let defined = &mut lock(&self.indexing).defined;
        let before = defined.get(&self.database());
        if before.is_some_and(|(known, _)| *known >= at) {
            return;
        }
        if before.is_none_or(|(_, before)| before != indexes) {
            self.note_changed(&[self.database()]);
        }
        defined.insert(self.database(), (at, indexes.to_vec()));
    }

    /// Forgets the definitions of the databases that a catalog does not have any more.
    pub(super) fn forget_indexes_except(&self, catalog: &Catalog) {
        lock(&self.indexing).defined.retain(|database, _| catalog.get(*database).is_some());
    }

    pub(super) fn indexes(&self, state: &State) -> Vec<IndexDefinition> {
        let defined = &lock(&self.indexing).defined;
        let indexes: BTreeSet<_> = match defined.get(&self.database()) {
            Some((_, heard)) => heard.iter().copied().collect(),
            None => state.indexes.iter().map(|file| file.content.label.index()).collect(),
        };
        indexes.into_iter().collect()
    }

    /// The indexes for which a layer should have a file, and has none.
    pub(super) fn missing_indexes(
        &self,
        state: &State,
        layer: &Layer,
    ) -> Result<Vec<IndexDefinition>> {
        let mut missing = Vec::new();
        for index in self.indexes(state) {
            let is_due = layer.size() >= self.sizes().get(Size::DirectRows) as u64
                && state.index_file(layer, index).is_none();
            if is_due
                && layer.segment.file.is_some()
                && layer.segment().local_id(&index.predicate())?.is_some()
            {
                missing.push(index);
            }
        }
        Ok(missing)
    }

    /// Drops the files of indexes that are no longer defined, or that another release has written.
    pub(super) fn drop_unused_index_files(&self) -> Result<()> {
        let state = self.state();
        let defined = self.indexes(&state);
        let is_used = |file: &Held<IndexFile>| {
            file.content.label.is_current() && defined.contains(&file.content.label.index())
        };
        if !state.indexes.iter().all(is_used) {
            self.change(|state| {
                state.indexes.retain(is_used);
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Adds how far the store has built an index.
    pub fn add_progress(&self, progress: &mut BuildProgress) -> Result<()> {
        let state = self.state();
        for layer in &state.layers {
            let rows: u64 = TABLES.iter().map(|table| layer.segment().rows_in(*table)).sum();
            let file = state.index_file(layer, progress.index).and_then(|held| held.file.as_ref());
            progress.rows += rows;
            progress.bytes += file.map_or(0, |file| file.hashes().bytes);

            if self.missing_indexes(&state, layer)?.contains(&progress.index) {
                let building = lock(&self.indexing)
                    .building
                    .filter(|(label, _)| *label == Label::of(layer, progress.index));
                progress.missing_rows +=
                    rows.saturating_sub(building.map_or(0, |(_, read)| read)).max(1);
            }
        }
        Ok(())
    }
}

impl State {
    fn index_file(&self, layer: &Layer, index: IndexDefinition) -> Option<&Held<IndexFile>> {
        let label = Label::of(layer, index);
        self.indexes.iter().find(|file| file.content.label == label)
    }
}

impl Snapshot {
    /// Whether a query may index a layer that has no file.
    fn is_small(&self, layer: &Layer) -> bool {
        layer.size() <= SMALL_LAYER_FACTOR * self.sizes().get(Size::DirectRows) as u64
    }
}
