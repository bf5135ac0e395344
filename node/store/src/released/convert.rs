//! Writes the data of an earlier layout as layers, in bounded memory.

use super::ReleasedLayer;
use crate::Result;
use crate::error::StorageError;
use crate::files::Cancelled;
use crate::sorted::Sorted;
use crate::state::State;
use crate::store::Store;
use crate::tombstones::Deletion;
use crate::versions::Selection;
use beam_remote::copy::received::check_term;
use beam_segments::keys::orders;
use beam_segments::{Builder, Lifetimes, NEVER, Order};
use beam_wire::{Space, TermId};
use std::io;

/// The most memory that one new layer takes while it is written.
const LAYER_BYTES_MAX: usize = 64 << 20;

/// Layers with all that the old data had when the conversion began.
pub(crate) struct Converted {
    /// A state that has only the converted layers.
    result: State,
    source: ReleasedLayer,
}

impl Converted {
    pub fn write(store: &Store, state: &State, is_cancelled: Cancelled<'_>) -> Result<Converted> {
        let source = state.released.clone().expect("the job is for this data");
        let mut output =
            Output { store, is_cancelled, builder: Builder::default(), result: State::default() };
        for orders in [Space::Subject, Space::Object].map(orders) {
            let selection = Selection::of(orders[0], Lifetimes::outliving(state.expired_until()));
            for row in Sorted::of(source.versions(&selection)?)? {
                let ((terms, inserted), deleted) = row?;
                output.builder.add_fact(
                    &orders[0].restore(terms),
                    orders,
                    inserted.0,
                    deleted.map_or(NEVER, |at| at.0),
                );
                output.write_if_above(LAYER_BYTES_MAX)?;
            }
        }
        for term in Sorted::of(source.data.terms_from(&TermId::DEFAULT_GRAPH)?)?.distinct() {
            let (id, text) = term?;
            // The new files get new checksums, so no scan would find it later.
            check_term(&id, &text).map_err(|_| {
                StorageError::Damaged(format!("the term {id} is not as it was written"))
            })?;
            store.add_copied_term(&mut output.builder, &id, &text)?;
            output.write_if_above(LAYER_BYTES_MAX)?;
        }
        output.write_if_above(0)?;
        Ok(Converted { result: output.result, source })
    }

    /// Puts the layers in the place of the old data, with what was deleted from that meanwhile.
    pub fn switch(mut self, store: &Store, state: &mut State) -> Result<()> {
        let now = state.released.take().expect("no other job converts it");
        let is_new = |(row, _): &(&(Order, _), _)| self.source.deleted.get(*row).is_none();
        let deletions =
            now.deleted.into_iter().filter(is_new).map(|((order, fact), (inserted, deleted))| {
                Deletion {
                    fact: *fact,
                    orders: &Order::ALL[*order as usize..][..1],
                    inserted: *inserted,
                    deleted: *deleted,
                }
            });
        self.result.delete(store, &deletions.collect::<Vec<_>>())?;
        now.clears[self.source.clears.len()..]
            .iter()
            .try_for_each(|clear| self.result.clear(*clear))?;
        state.tombstones.append(&mut self.result.tombstones);
        state.replace_layers(&[], self.result.layers);
        Ok(())
    }
}

struct Output<'a> {
    store: &'a Store,
    is_cancelled: Cancelled<'a>,
    builder: Builder,
    result: State,
}

impl Output<'_> {
    /// Writes a layer if the builder takes more memory, and merges what is due.
    fn write_if_above(&mut self, bytes: usize) -> Result<()> {
        if self.builder.memory_bytes() <= bytes {
            return Ok(());
        }
        if (self.is_cancelled)() {
            return Err(io::Error::other("the view is closing").into());
        }
        let (store, lends) = (self.store, self.builder.term_bytes() > 0);
        self.result
            .replace_layers(&[], store.write_layer(std::mem::take(&mut self.builder), lends)?);
        while let Some(chosen) = store.candidates(&self.result, &self.result.layers).similar() {
            let inputs = self.result.layers[chosen].to_vec();
            let merged = self.result.merge(
                store,
                &inputs,
                store.new_layer_number(),
                Some(self.is_cancelled),
            )?;
            self.result.replace_layers(&inputs, merged);
        }
        store.remove_unused()
    }
}
