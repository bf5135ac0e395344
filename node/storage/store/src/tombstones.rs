//! Deletes single facts, and merges the files of their tombstones.

use super::Result;
use super::error::StorageError;
use super::files::{Cancelled, Held};
use super::find::{local_rows, read_rows};
use super::sorted::Sorted;
use super::state::State;
use super::store::Store;
use beam_segments::{Order, Table, Tombstone, Tombstones};
use beam_wire::env::Size;
use beam_wire::{Fact, LogIndex};
use smallvec::SmallVec;

type Orders = SmallVec<Order, 4>;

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
        let missing = self.find_rows(deletions, &mut tombstones)?;
        if let Some(order) = missing.iter().flatten().next() {
            let why = format!("a fact has no row in the order {}", order.name());
            return Err(StorageError::Damaged(why));
        }
        self.add_tombstones(store, tombstones)
    }

    /// Adds the tombstones for some deletions to a list. Returns for each deletion the orders in
    /// which no layer has its row.
    pub fn find_rows(
        &self,
        deletions: &[Deletion],
        tombstones: &mut Vec<Tombstone>,
    ) -> Result<Vec<Orders>> {
        let orders_of = |Deletion { fact, orders, .. }: &Deletion| -> Orders {
            orders.iter().copied().filter(|order| order.has_graph(&fact.graph)).collect()
        };
        let mut missing: Vec<Orders> = deletions.iter().map(orders_of).collect();
        for layer in self.layers.iter().filter(|_| !deletions.is_empty()) {
            let segment = layer.segment();
            let spans = Order::ALL.map(|order| segment.lifetimes(Table::Live(order)).inserted);
            let may_have = |number: &usize| {
                let inserted = deletions[*number].inserted.0;
                missing[*number]
                    .iter()
                    .map(|order| spans[*order as usize])
                    .any(|[first, last]| (first..=last).contains(&inserted))
            };
            let candidates = (0..deletions.len()).filter(may_have).collect();
            let rows = local_rows(segment, candidates, |number| {
                Order::Spog.arrange(&deletions[number].fact)
            })?;
            for order in Order::ALL {
                let wanted = rows.iter().filter(|(_, number)| missing[*number].contains(&order));
                let wanted = wanted.map(|(ids, number)| (order.permute(*ids), *number)).collect();
                read_rows(segment, order, wanted, |block, matches| {
                    for (row, number) in matches.iter().copied() {
                        let Deletion { inserted, deleted: LogIndex(deleted), .. } =
                            deletions[number];
                        if block.inserted[row] == inserted.0 {
                            let position = block.first + row as u64;
                            tombstones.push(Tombstone {
                                target: (layer.number, order),
                                position,
                                deleted,
                            });
                            missing[number].retain(|other| *other != order);
                        }
                    }
                    Ok(())
                })?;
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
        self.tombstones.push(
            store.files.hold(is_large.then_some(&|| false), |out| {
                Tombstones::write(&mut tombstones, out)
            })?,
        );
        Ok(())
    }

    /// The number of tombstones in a file whose layers still exist.
    pub fn needed_tombstones(&self, file: &Tombstones) -> u64 {
        file.groups()
            .iter()
            .filter(|group| self.has_layer(group.target.0))
            .map(|group| group.count)
            .sum()
    }

    /// Writes one file with the needed tombstones of several. Without `on_disk` it stays in memory.
    pub fn merge_tombstones(
        &self,
        store: &Store,
        inputs: &[Held<Tombstones>],
        on_disk: Option<Cancelled<'_>>,
    ) -> Result<Held<Tombstones>> {
        let needed = inputs.iter().map(|input| {
            let groups =
                input.content.groups().iter().filter(|group| self.has_layer(group.target.0));
            let tombstones = groups.flat_map(|group| input.content.read_from(group.target, 0));
            tombstones.map(|tombstone| tombstone.map(|tombstone| (tombstone, ())))
        });
        let mut sorted =
            Sorted::of(needed.collect())?.map(|next| next.map(|(tombstone, ())| tombstone));
        store.files.hold(on_disk, |out| Tombstones::write(&mut sorted, out))
    }
}
