//! Deletes single facts, and merges the files of their tombstones.

use super::Result;
use super::error::StorageError;
use super::files::{Cancelled, Held};
use super::sorted::Sorted;
use super::state::State;
use super::store::Store;
use beam_segments::{Order, Table, Tombstone, Tombstones};
use beam_wire::env::Size;
use beam_wire::{Fact, LogIndex};
use smallvec::SmallVec;

/// The deletion of a fact's live row in some orders.
#[derive(Clone, Copy)]
pub(super) struct Deletion {
    pub fact: Fact,
    pub orders: &'static [Order],
    /// A fact may have deleted rows in other layers. This tells them apart.
    pub inserted: LogIndex,
    pub deleted: LogIndex,
}

impl State {
    /// Deletes rows. Fails if one of them does not exist.
    pub fn delete(&mut self, store: &Store, deletions: &[Deletion]) -> Result<()> {
        let mut tombstones = Vec::new();
        for deletion in deletions {
            for order in self.find_rows(deletion, &mut tombstones)? {
                let missing = || StorageError::Damaged(format!("a fact has no row in the order {}", order.name()));
                self.released.as_mut().ok_or_else(missing)?.delete(order, deletion);
            }
        }
        self.add_tombstones(store, tombstones)
    }

    /// Adds the tombstones for a deletion to a list. Returns the orders in which no layer has its row.
    pub fn find_rows(&self, deletion: &Deletion, tombstones: &mut Vec<Tombstone>) -> Result<SmallVec<[Order; 4]>> {
        let Deletion { fact, orders, inserted: LogIndex(inserted), deleted: LogIndex(deleted) } = *deletion;
        let mut missing: SmallVec<[Order; 4]> = orders.iter().copied().filter(|o| o.has_graph(&fact.graph)).collect();
        for layer in &self.layers {
            let segment = layer.segment();
            let may_have = |order: &Order| {
                let [first, last] = segment.lifetimes(Table::Live(*order)).inserted;
                (first..=last).contains(&inserted)
            };
            if !missing.iter().any(may_have) {
                continue;
            }
            let Some(ids) = segment.local_ids(&Order::Spog.arrange(&fact))? else { continue };
            for order in std::mem::take(&mut missing) {
                let mut blocks = segment.blocks(Table::Live(order), &order.permute(ids));
                match blocks.read()?.filter(|block| block.inserted[0] == inserted) {
                    Some(row) => {
                        tombstones.push(Tombstone { target: (layer.number, order), position: row.first, deleted })
                    }
                    None => missing.push(order),
                }
            }
        }
        Ok(missing)
    }

    /// Adds tombstones as a new file. A small one stays in memory.
    pub fn add_tombstones(&mut self, store: &Store, mut tombstones: Vec<Tombstone>) -> Result<()> {
        if tombstones.is_empty() {
            return Ok(());
        }
        tombstones.sort_unstable();
        let is_large = store.sizes().is_reached(Size::DirectRows, tombstones.len());
        let mut tombstones = tombstones.into_iter().map(Ok);
        self.tombstones
            .push(store.files.hold(is_large.then_some(&|| false), |out| Tombstones::write(&mut tombstones, out))?);
        Ok(())
    }

    /// The number of tombstones in a file whose layers still exist.
    pub fn needed_tombstones(&self, file: &Tombstones) -> u64 {
        file.groups().iter().filter(|group| self.has_layer(group.target.0)).map(|group| group.count).sum()
    }

    /// Writes one file with the needed tombstones of several. Without `on_disk` it stays in memory.
    pub fn merge_tombstones(
        &self,
        store: &Store,
        inputs: &[Held<Tombstones>],
        on_disk: Option<Cancelled<'_>>,
    ) -> Result<Held<Tombstones>> {
        let needed = inputs.iter().map(|input| {
            let groups = input.content.groups().iter().filter(|group| self.has_layer(group.target.0));
            let tombstones = groups.flat_map(|group| input.content.read_from(group.target, 0));
            tombstones.map(|tombstone| tombstone.map(|tombstone| (tombstone, ())))
        });
        let mut sorted = Sorted::of(needed.collect())?.map(|next| next.map(|(tombstone, ())| tombstone));
        store.files.hold(on_disk, |out| Tombstones::write(&mut sorted, out))
    }
}
