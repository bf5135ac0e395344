//! Rows that a large transaction will delete if it commits. They are found before the commit, and
//! become tombstones at it.
//!
//! A row is named by its position in a layer, so the list is void once that layer is merged. Only
//! rows of large layers are listed, because those are seldom merged.

use super::Result;
use super::files::Held;
use super::jobs::HeldLayers;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::state::State;
use super::store::Store;
use super::tombstones::Deletion;
use beam_segments::{LiveTable, Order, Tombstone, Tombstones};
use beam_wire::env::Size;
use beam_wire::{Fact, LogIndex};
use std::collections::BTreeMap;

/// Live rows that are to be deleted.
#[derive(Default)]
pub struct PendingDeletes {
    /// For each table, a bitmap of positions in words of 64 bits. Words without a bit are left out.
    tables: BTreeMap<LiveTable, BTreeMap<u64, u64>>,
    /// The newest entry that had changed rows when the first of these was found.
    since: Option<LogIndex>,
}

/// A live fact with its rows.
#[derive(Clone, Copy)]
pub struct LiveFact {
    pub fact: Fact,
    /// The orders in which the view has it.
    pub orders: &'static [Order],
    pub inserted: LogIndex,
}

/// What [`PendingDeletes::add`] has done with a fact.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DeleteOutcome {
    /// The rows of the fact were added.
    Added,
    /// The rows of the fact were listed before.
    Repeated,
    /// One of its rows is in a small layer, so none was added.
    InSmallLayer,
}

impl PendingDeletes {
    /// Adds the rows of facts that are live in a snapshot. No fact may come twice in one call.
    pub fn add(&mut self, snapshot: &Snapshot, facts: &[LiveFact]) -> Result<Vec<DeleteOutcome>> {
        self.since.get_or_insert(snapshot.progress().written());
        let small = snapshot.sizes().get(Size::SmallSegmentRows) as u64;
        let is_large = |layer: &&Layer| layer.segment.file.is_some() && layer.size() >= small;
        let large = State {
            layers: snapshot.state.layers.iter().filter(is_large).cloned().collect(),
            ..State::default()
        };

        // The index of deletion is not known yet. The fact's position in the list stands in for it.
        let deletion = |(position, LiveFact { fact, orders, inserted }): (u64, &LiveFact)| {
            Deletion { fact: *fact, orders, inserted: *inserted, deleted: LogIndex(position) }
        };
        let mut rows = Vec::new();
        let missing =
            large.find_rows(&Vec::from_iter((0..).zip(facts).map(deletion)), &mut rows)?;
        let mut outcomes = Vec::from_iter(missing.iter().map(|orders| {
            if orders.is_empty() { DeleteOutcome::Added } else { DeleteOutcome::InSmallLayer }
        }));

        for Tombstone { target, position, deleted: number } in rows {
            let outcome = &mut outcomes[number as usize];
            if *outcome != DeleteOutcome::InSmallLayer && !self.insert(target, position) {
                *outcome = DeleteOutcome::Repeated;
            }
        }
        Ok(outcomes)
    }

    /// Returns whether the row is new.
    fn insert(&mut self, target: LiveTable, position: u64) -> bool {
        let word = self.tables.entry(target).or_default().entry(position / 64).or_default();
        let bit = 1 << (position % 64);
        std::mem::replace(word, *word | bit) & bit == 0
    }

    /// The words of its bitmaps. Each takes about 30 bytes.
    pub fn words(&self) -> usize {
        self.tables.values().map(BTreeMap::len).sum()
    }

    /// Whether all rows are still live, and at their positions.
    fn are_live(&self, state: &State) -> Result<bool> {
        let since = self.since.unwrap_or_default();
        for (target @ (number, _), words) in &self.tables {
            let Some(layer) = state.layers.iter().find(|layer| layer.number == *number) else {
                return Ok(false);
            };
            if layer.clears.span.is_some_and(|[_, last]| last > since) {
                return Ok(false);
            }

            let has_later = |file: &&Tombstones| {
                file.group(*target).is_some_and(|group| group.deleted[1] > since.0)
            };
            for file in state.tombstones.iter().map(|file| &*file.content).filter(has_later) {
                for tombstone in file.read_from(*target, 0) {
                    let position = tombstone?.position;
                    if words
                        .get(&(position / 64))
                        .is_some_and(|word| word >> (position % 64) & 1 == 1)
                    {
                        return Ok(false);
                    }
                }
            }
        }
        Ok(true)
    }

    fn tombstones(&self, deleted: LogIndex) -> impl Iterator<Item = Tombstone> {
        self.tables.iter().flat_map(move |(target, words)| {
            let positions = words.iter().flat_map(|(number, word)| {
                let without_lowest =
                    std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
                without_lowest
                    .take_while(|rest| *rest != 0)
                    .map(move |rest| 64 * number + u64::from(rest.trailing_zeros()))
            });
            positions.map(move |position| Tombstone {
                target: *target,
                position,
                deleted: deleted.0,
            })
        })
    }
}

/// The tombstones of pending deletes, in a file. No merge replaces their layers for as long as this
/// exists.
pub struct WrittenTombstones {
    pub(super) file: Option<Held<Tombstones>>,
    _layers: HeldLayers,
}

impl Store {
    /// Writes the tombstones of rows for the entry that deletes them. None if some of the rows have
    /// moved or are deleted, or are being merged.
    pub fn write_tombstones(
        &self,
        rows: &PendingDeletes,
        deleted: LogIndex,
    ) -> Result<Option<WrittenTombstones>> {
        let Some(layers) =
            self.hold_layers(rows.tables.keys().map(|(number, _)| *number).collect())
        else {
            return Ok(None);
        };
        if !rows.are_live(&self.state())? {
            return Ok(None);
        }
        let mut tombstones = rows.tombstones(deleted).map(Ok);
        let write =
            || self.files.hold(Some(&|| false), |out| Tombstones::write(&mut tombstones, out));
        let file = (!rows.tables.is_empty()).then(write).transpose()?;
        Ok(Some(WrittenTombstones { file, _layers: layers }))
    }
}
