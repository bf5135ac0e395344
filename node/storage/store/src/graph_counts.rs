//! Counts the facts of each named graph without reading most of them.
//!
//! In the order by graph, the rows of a graph are neighbours, and the index of a segment has the
//! first row of each page. So the pages inside a graph are counted, or skipped, by their positions.
//! Only the pages at the ends of a graph are read, and those with tombstones.

use super::Result;
use super::deletions::Deletions;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::versions::{Selection, Versions};
use beam_segments::{Blocks, Lifetimes, NEVER, Order, Segment, Table};
use beam_wire::{LogIndex, TermId};
use std::ops::Range;
use std::sync::Arc;

const TABLE: Table = Table::Live(Order::Gspo);

/// Counts in the live table of one layer.
pub struct GraphCounts {
    blocks: Blocks,
    deletions: Deletions,
    /// The facts of the version.
    visible: Lifetimes,
    /// The local ids of the subjects that count.
    subjects: Range<u32>,
    deleted: Vec<u64>,
}

impl Snapshot {
    /// For the facts of a version that have some subjects, or any: the counts of each layer that
    /// may have such facts in its live table, and the versions in all past tables.
    pub fn graph_counts(
        &self,
        at: LogIndex,
        subjects: Option<Range<TermId>>,
    ) -> Result<(Vec<GraphCounts>, Versions)> {
        let visible = Lifetimes::at(at);
        let of_layer = |layer: &Layer| {
            let (segment, deletions) = (layer.segment(), self.deletions(layer, Order::Gspo));
            let rank = |term| segment.search(term).map(|(Ok(local) | Err(local))| local);
            let subjects = match &subjects {
                Some(subjects) => rank(&subjects.start)?..rank(&subjects.end)?,
                None => 0..u32::MAX,
            };
            Ok(GraphCounts {
                blocks: segment.blocks(TABLE, &[]),
                deletions,
                visible,
                subjects,
                deleted: Vec::new(),
            })
        };
        let has_any =
            |layer: &&Layer| self.deletions(layer, Order::Gspo).lifetimes().overlap(&visible);
        let counts =
            self.state.layers.iter().filter(has_any).map(of_layer).collect::<Result<_>>()?;
        Ok((counts, self.past_versions(&Selection::of(Order::Gspo, visible))?))
    }
}

impl GraphCounts {
    /// The segment whose local ids it returns.
    pub fn segment(&self) -> &Arc<Segment> {
        self.blocks.segment()
    }

    /// Reads one page, and passes graphs with numbers of their facts to `add`. A graph may come
    /// several times. Returns false at the end.
    pub fn step(&mut self, mut add: impl FnMut(u32, u64)) -> Result<bool> {
        let Some(block) = self.blocks.read()? else { return Ok(false) };
        self.deletions.read(block, &mut self.deleted)?;
        let is_counted = |row: &usize| {
            let deleted = self.deleted.get(*row).copied().unwrap_or(NEVER);
            self.visible.contain(block.inserted[*row], deleted)
                && self.subjects.contains(&(block.ids[1][*row] as u32))
        };
        let mut first = 0;
        for graph in block.ids[0].chunk_by(|a, b| a == b) {
            let count = (first..first + graph.len()).filter(is_counted).count();
            if count > 0 {
                add(graph[0] as u32, count as u64);
            }
            first += graph.len();
        }
        let [graph, subject, ..] = block.row(block.len() - 1);
        let count = self.skip_after(graph, subject)?;
        if count > 0 {
            add(graph, count);
        }
        Ok(true)
    }

    /// Skips the pages after a row that need not be read. Returns how many facts of the row's graph
    /// they have.
    fn skip_after(&mut self, graph: u32, subject: u32) -> Result<u64> {
        let is_cleared = self
            .deletions
            .cleared_at(graph.into())
            .is_some_and(|at| at.0 < self.visible.deleted[0]);
        if is_cleared || subject >= self.subjects.end {
            self.blocks.skip_to([graph + 1, 0, 0, 0]);
            return Ok(0);
        }
        if subject < self.subjects.start {
            self.blocks.skip_to([graph, self.subjects.start, 0, 0]);
            return Ok(0);
        }
        let has_later_rows = self.deletions.lifetimes().inserted[1] > self.visible.inserted[1];
        let from = self.blocks.position();
        let end = self.segment().position_before(TABLE, [graph, self.subjects.end, 0, 0]);
        if has_later_rows || end <= from {
            return Ok(0);
        }
        let tombstone = self.deletions.next_tombstone(from, Lifetimes::ALL.deleted)?;
        self.blocks.skip_to_position(tombstone.map_or(end, |tombstone| tombstone.min(end)));
        Ok(self.blocks.position() - from)
    }
}
