//! Drafts: layers that are written before it is known whether, and by which entry, their facts are
//! inserted.
//!
//! No reader of the store sees a draft, and no manifest names its files, so a restart loses it. Its
//! layers are merged in the background like all others. [`Batch::adopt`](super::Batch::adopt) moves
//! them into the store without rewriting them.

use super::Result;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::state::State;
use super::store::{Store, lock};
use beam_segments::Builder;
use std::sync::Arc;

/// With more layers, the thread that adds one also merges: the background has not kept up.
const LAYERS_MAX: usize = 24;

/// Layers that are not part of the store yet. Dropping it discards them.
pub struct Draft {
    store: Store,
    /// The key of the draft in the store's list of drafts.
    number: u64,
}

impl Store {
    /// An empty draft.
    pub fn draft(&self) -> Draft {
        let number = self.new_layer_number();
        lock(&self.drafts).insert(number, State::default());
        Draft { store: self.clone(), number }
    }
}

impl Draft {
    /// Reads its facts, as if they were a store of their own.
    pub fn snapshot(&self) -> Snapshot {
        let state = lock(&self.store.drafts)[&self.number].clone();
        self.store.reader_of(Arc::new(state))
    }

    /// The size of its files.
    pub fn bytes(&self) -> u64 {
        self.snapshot().segments().map(|segment| segment.bytes()).sum()
    }

    pub(super) fn add(&self, builder: Builder) -> Result<()> {
        let store = &self.store;
        if builder.is_empty() {
            return Ok(());
        }
        let segment =
            store.files.hold(Some(&|| false), |out| builder.write(&store.threads(), out))?;
        let layer = Layer::new(store.new_layer_number(), segment);
        lock(&store.drafts)
            .get_mut(&self.number)
            .expect("it is not dropped")
            .replace_layers(&[], [layer]);
        while self.snapshot().segments().count() > LAYERS_MAX
            && let Some(job) = store.draft_job(self.number)?
        {
            job.write(&|| false)?.switch()?;
        }
        Ok(())
    }

    /// A merge of them that is still running has no effect afterwards.
    pub(super) fn into_layers(self) -> Vec<Layer> {
        lock(&self.store.drafts).remove(&self.number).expect("it is not dropped").layers
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        lock(&self.store.drafts).remove(&self.number);
    }
}
