//! Finds the facts that one entry has changed. The indexes of segments and tombstones lead to them, so that takes about as long as
//! the change is large.

use super::facts::Slice;
use super::version::{LookupError, check_version};
use crate::storage::{Selection, Snapshot, StorageError, Store, Versions};
use beam_segments::{Lifetimes, Order};
use beam_wire::message::view::ViewChanges;
use beam_wire::{Fact, LogIndex, Space, Version};

/// The versions that one slice reads, which takes a few milliseconds.
const SLICE_VERSIONS: usize = 1024;

/// A look-up of a page of changes.
pub struct ChangeLookup {
    snapshot: Snapshot,
    request: ViewChanges,
    /// Those that the entry has inserted, or deleted.
    versions: Versions,
    /// The version of the database on the other side of the entry.
    other_side: Lifetimes,
    found: u32,
}

impl ChangeLookup {
    /// Takes a snapshot. The caller has waited until the entry is applied, and has checked that the view holds the range.
    pub fn open(store: &Store, request: ViewChanges) -> Result<ChangeLookup, LookupError> {
        let (snapshot, at) = (store.snapshot(), request.at.index);
        let (progress, before) = (snapshot.progress(), LogIndex(at.0.saturating_sub(1)));
        let epoch = progress.rules.as_ref().map(|rules| rules.epoch);
        check_version(Version { index: before, ..request.at }, epoch, progress.oldest, progress.applied)?;
        let (changed, other_side) = match request.inserted {
            true => (Lifetimes { inserted: [at.0; 2], ..Lifetimes::ALL }, Lifetimes::at(before)),
            false => (Lifetimes::deleted_between(before, at), Lifetimes::at(at)),
        };
        // Within one graph, both orders are the same.
        let (order, prefix) = match request.graph.filter(|_| snapshot.has_graph_order()) {
            Some(graph) => (Order::Gspo, Some(graph)),
            None => (Order::Spog, None),
        };
        let all = Selection::of(order, changed).with_prefix(prefix.as_slice());
        let versions = snapshot.versions(&request.from.map_or(all, |from| all.beginning_at(order.arrange(&from))))?;
        Ok(ChangeLookup { snapshot, request, versions, other_side, found: 0 })
    }

    /// Finds more facts. Any slice may be empty.
    pub fn slice(&mut self) -> Result<Slice, LookupError> {
        let mut slice = Slice::default();
        for _ in 0..SLICE_VERSIONS {
            let next = if self.found < self.request.limit { self.versions.next().transpose()? } else { None };
            let Some((fact, ..)) = next else { return Ok(Slice { done: true, ..slice }) };
            let is_wanted = self.request.graph.is_none_or(|graph| graph == fact.graph)
                && self.request.range.contains(fact.point(Space::Subject));
            if is_wanted && !self.is_on_other_side(&fact)? {
                slice.facts.push((0, fact));
                self.found += 1;
            }
        }
        Ok(slice)
    }

    /// Whether the entry has deleted the fact and inserted it again.
    fn is_on_other_side(&self, fact: &Fact) -> Result<bool, StorageError> {
        let selection = Selection::of(Order::Spog, self.other_side).with_prefix(&Order::Spog.arrange(fact));
        Ok(self.snapshot.versions(&selection)?.next().transpose()?.is_some())
    }
}
