//! Merges layers into one, and carries over what is deleted in them meanwhile.

use super::Result;
use super::deletions::Deletions;
use super::files::Cancelled;
use super::layer::Layer;
use super::state::State;
use super::store::Store;
use super::tombstones::Deletion;
use super::versions::{Cursor, ScanStep, Selection};
use beam_segments::{Block, Lifetimes, NEVER, Order, SegmentError, Surroundings, Table, Tombstone};
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::{LogIndex, TermId};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Deletions that are carried over at once, 100 bytes each.
const DELETIONS_TOGETHER: usize = 16_384;

impl State {
    /// The first index at which a version in a layer was deleted, if any was.
    pub fn first_deletion(&self, layer: &Layer) -> Option<LogIndex> {
        let first = |order| {
            let past = layer.segment().lifetimes(Table::Past(order));
            self.deletions(layer, order).lifetimes().union(&past).deleted[0]
        };
        Order::ALL.into_iter().map(first).min().filter(|first| *first != NEVER).map(LogIndex)
    }

    /// Writes one layer with all that is still needed of several; none if nothing is. Without
    /// `on_disk` it stays in memory.
    pub fn merge(
        &self,
        store: &Store,
        inputs: &[Layer],
        number: u64,
        on_disk: Option<Cancelled<'_>>,
    ) -> Result<Option<Layer>> {
        let until = if is_planted(Bug::PastDroppedEarly) {
            self.progress.applied
        } else {
            self.expired_until()
        };
        let has_expired = inputs
            .iter()
            .any(|input| self.first_deletion(input).is_some_and(|first| first <= until));
        let has_lender = inputs.iter().any(|input| input.lends);
        let dropped_rows: u64 =
            inputs.iter().map(|input| self.dropped_rows(input)).sum::<Result<_>>()?;
        // Until a copy is finished, the facts that have a term may be still to come.
        let sweeps =
            (has_expired || has_lender || dropped_rows > 0) && self.progress.applied > LogIndex(0);
        let around = self.around(inputs, |input| self.dropped_pairs(input))?;
        around.lends.store(has_lender && !sweeps, Relaxed);
        let segments: Vec<_> = inputs.iter().map(|input| input.segment().clone()).collect();
        let threads = if on_disk.is_some() { store.background_threads() } else { store.threads() };
        let write = |out: &mut dyn std::io::Write| {
            beam_segments::merge(&segments, &around, sweeps.then_some(until), &threads, out)
        };
        let segment = store.files.hold(on_disk, write)?;
        let layer = Layer { lends: around.lends.load(Relaxed), ..Layer::new(number, segment) };
        if has_expired && sweeps {
            reached(Branch::PastDropped);
        }
        Ok(Some(layer).filter(|layer| layer.segment().ids() > 0))
    }

    /// What a merge or a cut of some layers must know. `dropped_pairs` returns the frequent objects
    /// that it leaves out.
    pub fn around(
        &self,
        inputs: &[Layer],
        dropped_pairs: impl Fn(&Layer) -> Result<Vec<[u32; 2]>>,
    ) -> Result<Around<'_>> {
        let others = self
            .layers
            .iter()
            .filter(|layer| inputs.iter().all(|input| input.number != layer.number));
        Ok(Around {
            deletions: inputs
                .iter()
                .map(|input| Order::ALL.map(|order| self.deletions(input, order)))
                .collect(),
            dropped_pairs: inputs.iter().map(dropped_pairs).collect::<Result<_>>()?,
            others: others.collect(),
            lends: AtomicBool::new(false),
        })
    }
}

/// The rest of the state that some layers are merged in.
pub(super) struct Around<'a> {
    /// For each input and order.
    deletions: Vec<[Deletions; 4]>,
    /// For each input.
    dropped_pairs: Vec<Vec<[u32; 2]>>,
    others: Vec<&'a Layer>,
    /// Whether the result has terms for the others.
    lends: AtomicBool,
}

impl Surroundings for Around<'_> {
    fn has_deleted(&self, input: usize, order: Order) -> bool {
        !self.deletions[input][order as usize].is_empty()
    }

    fn dropped_pairs(&self, input: usize) -> &[[u32; 2]] {
        &self.dropped_pairs[input]
    }

    fn read_deleted(
        &self,
        input: usize,
        order: Order,
        block: &Block,
        deleted: &mut Vec<u64>,
    ) -> std::result::Result<(), SegmentError> {
        self.deletions[input][order as usize].read(block, deleted)
    }

    fn needs_term(&self, id: &TermId) -> std::result::Result<bool, SegmentError> {
        for segment in self.others.iter().map(|other| other.segment()) {
            if let Some(local) = segment.local_id(id)?
                && !segment.is_stored(local)?
            {
                if is_planted(Bug::LentTermDropped) {
                    continue;
                }
                self.lends.store(true, Relaxed);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The result of a merge that has run beside applying.
pub(super) struct Merged {
    inputs: Vec<Layer>,
    /// A state that has only the new layer.
    result: State,
    /// For the rows of that layer that were deleted in the inputs since.
    tombstones: Vec<Tombstone>,
    /// All tombstones up to this entry are carried over. Those of a large transaction after it may
    /// be in part.
    applied: LogIndex,
    /// The newest entry whose clears the merge has seen.
    written: LogIndex,
}

impl Merged {
    /// `state` is what the merge has read.
    pub fn new(state: &State, inputs: Vec<Layer>, layer: Option<Layer>) -> Merged {
        let (applied, written) = (state.progress.applied, state.progress.written());
        let result = State { layers: Vec::from_iter(layer), ..State::default() };
        Merged { inputs, result, tombstones: Vec::new(), applied, written }
    }

    /// Carries over the tombstones that a later state has for the inputs. Returns their number.
    pub fn catch_up(&mut self, state: &State) -> Result<usize> {
        let (before, since) =
            (self.tombstones.len(), Lifetimes::deleted_between(self.applied, LogIndex(NEVER)));
        for (input, orders) in
            self.inputs.iter().flat_map(|input| Order::ALL.chunks(1).map(move |one| (input, one)))
        {
            let Some(mut cursor) =
                Cursor::of_tombstones(state, input, &Selection::of(orders[0], since))?
            else {
                continue;
            };
            let mut deletions = Vec::new();
            loop {
                let step = cursor.step()?;
                if let ScanStep::Found((fact, inserted, Some(deleted))) = step {
                    deletions.push(Deletion { fact, orders, inserted, deleted });
                }
                if deletions.len() == DELETIONS_TOGETHER || matches!(step, ScanStep::End) {
                    // Some may have no row: the merge has seen them, and has made them past
                    // versions.
                    self.result.find_rows(&std::mem::take(&mut deletions), &mut self.tombstones)?;
                }
                if matches!(step, ScanStep::End) {
                    break;
                }
            }
        }
        self.applied = state.progress.applied;
        Ok(self.tombstones.len() - before)
    }

    /// Puts the new layer in the place of the inputs.
    pub fn switch(mut self, store: &Store, state: &mut State) -> Result<()> {
        self.catch_up(state)?;
        let mut clears = Vec::new();
        for layer in state
            .layers
            .iter()
            .filter(|layer| self.inputs.iter().any(|input| input.number == layer.number))
        {
            clears.extend(layer.clears_after(self.written)?);
        }
        clears.sort_by_key(|clear| clear.at);
        if !clears.is_empty() || !self.tombstones.is_empty() {
            reached(Branch::MergeOverlapped);
        }
        if !is_planted(Bug::ClearLost) {
            clears.into_iter().try_for_each(|clear| self.result.clear(clear))?;
        }
        state.replace_layers(&self.inputs, self.result.layers);
        if is_planted(Bug::TombstoneLost) {
            Ok(())
        } else {
            state.add_tombstones(store, self.tombstones)
        }
    }
}
