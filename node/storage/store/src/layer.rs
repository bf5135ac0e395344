//! A layer: one segment of a view, and the graphs that were cleared since it was written.

use super::Result;
use super::deletions::Clears;
use super::files::Held;
use super::store::Store;
use beam_segments::{Builder, Order, Segment, Table};
use beam_wire::env::Size;
use std::sync::Arc;

/// So many bytes of terms, or a quarter as many of a file, take about as long to merge as one row.
const TERM_BYTES_PER_ROW: u64 = 64;

/// A segment of a view.
#[derive(Clone)]
pub struct Layer {
    /// Tombstones name the layer by it. No other layer of the store ever gets it.
    pub number: u64,
    pub(super) segment: Held<Segment>,
    pub(super) clears: Clears,
    /// Whether it may store terms that none of its rows has.
    pub(super) lends: bool,
}

impl Layer {
    pub(super) fn new(number: u64, segment: Held<Segment>) -> Layer {
        Layer { number, segment, clears: Clears::default(), lends: false }
    }

    /// Returns the content of the layer.
    pub fn segment(&self) -> &Arc<Segment> {
        &self.segment.content
    }

    /// About how much work merging it is, in rows.
    pub(super) fn size(&self) -> u64 {
        let segment = self.segment();
        (segment.rows() + u64::from(segment.terms())).max(4 * segment.bytes() / TERM_BYTES_PER_ROW)
    }

    /// The order with the most rows, of those that have all facts of their space.
    pub(super) fn main_order(&self) -> Order {
        let rows = |order| self.segment().rows_in(Table::Live(order));
        if rows(Order::Opsg) > rows(Order::Spog) { Order::Opsg } else { Order::Spog }
    }

    /// The facts that were live when it was written.
    pub(super) fn facts(&self) -> u64 {
        self.segment().rows_in(Table::Live(self.main_order()))
    }

    /// Counts the facts that were live when the layer was written and whose graphs were not cleared
    /// since, as far as that is known.
    pub(super) fn uncleared_facts(&self) -> u64 {
        self.facts().saturating_sub(self.clears.facts)
    }
}

impl Store {
    /// Writes a new layer; none if it would be empty. A small one stays in memory.
    pub(super) fn write_layer(&self, builder: Builder, lends: bool) -> Result<Option<Layer>> {
        if builder.is_empty() {
            return Ok(None);
        }
        let size = builder.rows() + builder.term_bytes() / TERM_BYTES_PER_ROW as usize;
        let is_large = self.sizes().is_reached(Size::DirectRows, size);
        let segment = self
            .files
            .hold(is_large.then_some(&|| false), |out| builder.write(&self.threads(), out))?;
        Ok(Some(Layer { lends, ..Layer::new(self.new_layer_number(), segment) }))
    }
}
