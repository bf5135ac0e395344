//! Subtracts the facts of cleared graphs from counters and checksums.
//!
//! Clearing a graph takes effect at once, whatever its size. This pass then reads the facts that it has deleted, a few at a time
//! between other work. It writes nothing until its end, so after a restart it simply begins again.

use super::applier::{Applied, Applier, ApplyError};
use super::facts::{CountChanges, write_counts};
use crate::storage::checksums::{Checksum, ChecksumRanges, hash_fact};
use crate::storage::{Clear, Cursor, FactVersion, HeldRanges, Selection, Snapshot, Step, StorageError};
use beam_segments::{Lifetimes, Order};
use beam_wire::command::CLEARS_MAX;
use beam_wire::env::Size;
use beam_wire::fact::GraphPattern;
use beam_wire::{LogIndex, Range, Space, TermId};
use std::collections::BTreeSet;

/// With more clears than this, entries wait for the pass: each state has a copy of the list.
const CLEARS_UNSETTLED_MAX: usize = 16 * CLEARS_MAX;

/// One pass over the facts that some clears have deleted.
pub(super) struct Sweep {
    snapshot: Snapshot,
    /// Oldest first.
    clears: Vec<Clear>,
    /// What is still to be read, and the spaces in which its facts count.
    selections: Vec<(Selection, &'static [Space])>,
    cursors: Vec<Cursor>,
    spaces: &'static [Space],
    /// What was found.
    checksums: Vec<Checksum>,
    counts: CountChanges,
}

impl Sweep {
    /// For all clears that a snapshot has not settled; none if there are none.
    fn new(snapshot: Snapshot, held: &HeldRanges, ranges: &ChecksumRanges) -> Option<Sweep> {
        let clears = snapshot.progress().unsettled.clears.clone();
        let deleted = Lifetimes::deleted_between(LogIndex(clears.first()?.at.0 - 1), clears.last()?.at);
        let has_all_subjects = held.covers(Space::Subject, &Range::ALL);
        let spaces: &[Space] = if has_all_subjects { &[Space::Subject, Space::Object] } else { &[Space::Subject] };
        let named = |clear: &Clear| if let GraphPattern::Named(graph) = clear.graphs { Some(graph) } else { None };
        let graphs: Option<BTreeSet<TermId>> = clears.iter().map(named).collect();
        let of_graph = |graph| (Selection::of(Order::Gspo, deleted).with_prefix(&[graph]), spaces);
        let mut selections = match graphs.filter(|_| snapshot.has_graph_order()) {
            Some(graphs) => graphs.into_iter().map(of_graph).collect(),
            None => vec![(Selection::of(Order::Spog, deleted), spaces)],
        };
        if !has_all_subjects {
            selections.push((Selection::of(Order::Opsg, deleted), &[Space::Object]));
        }
        let (cursors, counts) = Default::default();
        Some(Sweep { snapshot, clears, selections, cursors, spaces, checksums: ranges.empty(), counts })
    }

    /// Reads some rows. Returns whether that were the last.
    fn read_some(&mut self, ranges: &ChecksumRanges) -> Result<bool, StorageError> {
        let sizes = self.snapshot.sizes().clone();
        for _ in (0..).take_while(|steps| !sizes.is_reached(Size::SettleRows, *steps)) {
            match self.cursors.last_mut().map(Cursor::step).transpose()? {
                Some(Step::Found(version)) => self.add(version, ranges),
                Some(Step::Skipped) => {}
                Some(Step::End) => drop(self.cursors.pop()),
                None => {
                    let Some((selection, spaces)) = self.selections.pop() else { return Ok(true) };
                    (self.cursors, self.spaces) = (self.snapshot.cursors(&selection)?, spaces);
                }
            }
        }
        Ok(false)
    }

    /// Counts a version if a clear has deleted it. An entry's clears come first, so it deletes no fact of their graphs singly.
    fn add(&mut self, (fact, inserted, deleted): FactVersion, ranges: &ChecksumRanges) {
        let first = self.clears.partition_point(|clear| Some(clear.at) < deleted);
        let mut of_entry = self.clears[first..].iter().take_while(|clear| Some(clear.at) == deleted);
        if !of_entry.any(|clear| clear.deletes(&fact.graph, inserted)) {
            return;
        }
        let hash = hash_fact(&fact, inserted);
        for range in self.spaces.iter().filter_map(|space| ranges.find(*space, fact.point(*space))) {
            self.checksums[range].add(hash);
        }
        if self.spaces.contains(&Space::Subject) {
            *self.counts.entry((fact.predicate, fact.graph != TermId::DEFAULT_GRAPH)).or_default() -= 1;
        }
    }
}

impl Applier {
    /// Whether counters and checksums may still have facts of cleared graphs.
    pub fn is_unsettled(&self) -> bool {
        !self.progress.unsettled.clears.is_empty()
    }

    /// Whether clears must be settled before more entries are applied.
    pub fn must_settle(&self) -> bool {
        self.progress.unsettled.clears.len() > CLEARS_UNSETTLED_MAX
    }

    /// Goes on with the pass. Does nothing while a large transaction is being applied.
    pub fn settle(&mut self) -> Result<Applied, ApplyError> {
        if self.bulk.is_none() && self.sweep.is_none() {
            self.sweep = Sweep::new(self.store.snapshot(), self.store.held(), &self.ranges);
        }
        let Some(mut sweep) = self.sweep.take_if(|_| self.bulk.is_none()) else { return Ok(self.applied()) };
        if !sweep.read_some(&self.ranges)? {
            self.sweep = Some(sweep);
            return Ok(self.applied());
        }
        let store = self.store.clone();
        let mut batch = store.batch();
        write_counts(&mut batch, &store.snapshot(), &sweep.counts, &mut self.progress)?;
        for (range, removed) in sweep.checksums.into_iter().enumerate().filter(|(_, removed)| removed.count > 0) {
            self.changes.remove(self.progress.applied, range, removed);
        }
        self.progress.unsettled.clears.drain(..sweep.clears.len());
        self.commit(batch, self.progress.applied, false)?;
        Ok(self.applied())
    }
}
