//! Turns the rows of cleared graphs into past versions, a few at a time.
//!
//! Clearing a graph takes effect at once, whatever its size: readers ignore the rows that its facts still have. This pass
//! finds these rows.

use super::applier::{Applied, Applier, ApplyError};
use crate::storage::HeldRanges;
use beam_segments::keys::{Key, Order};
use beam_wire::command::CLEARS_MAX;
use beam_wire::env::Size;
use beam_wire::message::view::KeyInterval;
use beam_wire::{LogIndex, Range, Space};
use bytes::Bytes;

/// With more clears than this, entries wait for the pass: each clear is written with every batch, and is compared with every row that
/// is read.
const CLEARS_UNSETTLED_MAX: usize = 16 * CLEARS_MAX;

/// One pass over all live rows.
pub(super) struct Sweep {
    /// Rows of graphs that were cleared up to this entry are settled when the pass ends.
    until: LogIndex,
    order: Order,
    from: Bytes,
}

impl Applier {
    /// Whether there may be rows of cleared graphs.
    pub fn is_unsettled(&self) -> bool {
        !self.progress.unsettled.clears.is_empty()
    }

    /// Whether rows must be settled before more entries are applied.
    pub fn must_settle(&self) -> bool {
        self.progress.unsettled.clears.len() > CLEARS_UNSETTLED_MAX
    }

    /// Reads some rows, and settles those of cleared graphs. Does nothing while a large transaction is being applied.
    pub fn settle(&mut self) -> Result<Applied, ApplyError> {
        let Some(newest) = self.progress.unsettled.clears.last().filter(|_| self.bulk.is_none()) else {
            return Ok(self.applied());
        };
        let first = || Sweep { until: newest.at, order: Order::Spog, from: Bytes::new() };
        let sweep = self.sweep.take().unwrap_or_else(first);
        let (mut facts, mut next) = (Vec::new(), None);
        if self.store.orders().any(|order| order == sweep.order) {
            let rows = self.store.snapshot().live_range(sweep.order, &KeyInterval { from: sweep.from, to: None })?;
            for (number, row) in rows.enumerate() {
                let (fact, inserted) = row?;
                let sizes = self.store.sizes();
                if sizes.is_reached(Size::SettleRows, number) || sizes.is_reached(Size::SettleFacts, facts.len()) {
                    next = Some(Bytes::copy_from_slice(Key::live(sweep.order, &fact).as_ref()));
                    break;
                }
                if self.progress.unsettled.cleared_at(&fact.graph, inserted).is_some() {
                    facts.push(fact);
                }
            }
        }
        let store = self.store.clone();
        let mut batch = store.batch();
        self.facts.settle(&mut batch, &facts, &mut self.progress, &mut self.changes)?;
        self.sweep = match (next, sweep.order) {
            (Some(from), order) => Some(Sweep { from, order, ..sweep }),
            // Facts that the view holds by their object only.
            (None, Order::Spog) if !self.holds_all_subjects() => {
                Some(Sweep { from: Bytes::new(), order: Order::Opsg, ..sweep })
            }
            (None, _) => {
                self.progress.unsettled.clears.retain(|clear| clear.at > sweep.until);
                None
            }
        };
        if !facts.is_empty() || self.sweep.is_none() {
            self.commit(batch, self.progress.applied, false)?;
        }
        Ok(self.applied())
    }

    fn holds_all_subjects(&self) -> bool {
        HeldRanges::new(&self.options.serves).covers(Space::Subject, &Range::ALL)
    }
}
