//! Which live rows of a layer were deleted since it was written: one by one, or with their graphs.

use super::Result;
use super::layer::Layer;
use super::progress::{Clear, ClearedGraphs};
use super::state::State;
use beam_segments::{
    Block, Lifetimes, LiveTable, NEVER, Order, Segment, SegmentError, Table, Tombstones,
};
use beam_wire::settings::RESERVED;
use beam_wire::{LogIndex, TermId};
use immutable_chunkmap::map::MapS;
use smallvec::SmallVec;
use std::sync::Arc;

/// The graphs of a layer that were cleared. All of its rows are older than any of these clears, so
/// only the first clear of a graph counts. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Clears {
    /// When the default graph was cleared.
    pub default: Option<LogIndex>,
    /// When the named graphs were cleared that are neither in `named` nor in `spared`.
    pub all_named: Option<LogIndex>,
    /// When single named graphs were cleared, by their local ids. Only a spared graph can follow
    /// `all_named`.
    pub named: MapS<u32, LogIndex>,
    /// The local ids of the system graphs that `all_named` has spared, and that were not cleared
    /// since.
    pub spared: SmallVec<u32, 2>,
    /// The first and the last of all these indexes.
    pub span: Option<[LogIndex; 2]>,
    /// About how many facts of the layer they have deleted.
    pub facts: u64,
}

impl Clears {
    fn extend_span(&mut self, at: LogIndex) {
        self.span = Some([self.span.map_or(at, |[first, _]| first), at]);
    }

    /// When a named graph was cleared, given its local id.
    fn of_named(&self, local: u32) -> Option<LogIndex> {
        let with_all = self.all_named.filter(|_| !self.spared.contains(&local));
        self.named.get(&local).copied().or(with_all)
    }

    /// An index by which every named graph was cleared, including the system graphs.
    fn end_of_named(&self) -> Option<LogIndex> {
        let [_, last] = self.span?;
        (self.all_named.is_some() && self.spared.is_empty()).then_some(last)
    }
}

impl Layer {
    /// Deletes the facts of some graphs. It reads a few pages at most.
    pub(super) fn clear(&mut self, Clear { graphs, at }: Clear) -> Result<()> {
        if graphs.matches(&TermId::DEFAULT_GRAPH) {
            self.clear_default(at);
        }
        if !has_named_graphs(self.segment()) || self.clears.end_of_named().is_some() {
            return Ok(());
        }

        match graphs {
            ClearedGraphs::Default => Ok(()),
            ClearedGraphs::Named(graph) => self.clear_named(&graph, at),
            ClearedGraphs::NamedData | ClearedGraphs::AllData => self.clear_named_data(at),
            ClearedGraphs::AllNamed | ClearedGraphs::All => {
                // The system graphs are cleared by name, so that `clears_after` need not know the
                // kind of this clear.
                for graph in RESERVED.system() {
                    self.clear_named(&graph, at)?;
                }
                self.clear_named_data(at)
            }
        }
    }

    fn clear_default(&mut self, at: LogIndex) {
        if !self.segment().has_default_graph() || self.clears.default.is_some() {
            return;
        }
        let facts = self.segment().rows_in_default_graph(self.main_order());

        self.clears.default = Some(at);
        self.clears.facts += facts;
        self.clears.extend_span(at);
    }

    fn clear_named(&mut self, graph: &TermId, at: LogIndex) -> Result<()> {
        let Some((local, facts)) = self.uncleared(graph)? else { return Ok(()) };

        self.clears.spared.retain(|spared| *spared != local);
        self.clears.named.insert_cow(local, at);
        self.clears.facts += facts;
        self.clears.extend_span(at);
        Ok(())
    }

    fn clear_named_data(&mut self, at: LogIndex) -> Result<()> {
        if self.clears.all_named.is_some() {
            return Ok(());
        }

        let mut remaining = match self.clears.default {
            Some(_) => 0,
            None => self.segment().rows_in_default_graph(self.main_order()),
        };
        for graph in RESERVED.system() {
            if let Some((local, facts)) = self.uncleared(&graph)? {
                self.clears.spared.push(local);
                remaining += facts;
            }
        }

        self.clears.all_named = Some(at);
        self.clears.facts = self.facts().saturating_sub(remaining);
        self.clears.extend_span(at);
        Ok(())
    }

    /// The local id of a named graph that is not cleared, and its facts in the subject space. Even
    /// if that number is 0, the graph may have facts in the object space.
    fn uncleared(&self, graph: &TermId) -> Result<Option<(u32, u64)>> {
        let local = self.segment().local_id(graph)?;
        let Some(local) = local.filter(|local| self.clears.of_named(*local).is_none()) else {
            return Ok(None);
        };
        Ok(Some((local, self.segment().count(Table::Live(Order::Gspo), &[local])?)))
    }

    /// The index by which all of its facts outside of the system graphs were cleared, or [`NEVER`].
    pub(super) fn end_of_data(&self) -> u64 {
        self.end_of_rows(self.main_order(), self.clears.all_named)
    }

    /// The index by which all rows of a live table were cleared, or [`NEVER`], given that index for
    /// the named graphs.
    fn end_of_rows(&self, order: Order, end_of_named: Option<LogIndex>) -> u64 {
        let in_default = self.segment().rows_in_default_graph(order);
        let in_named = self.segment().rows_in(Table::Live(order)) - in_default;
        let end_of = |rows: u64, cleared: Option<LogIndex>| {
            if rows == 0 { 0 } else { cleared.map_or(NEVER, |at| at.0) }
        };
        end_of(in_default, self.clears.default).max(end_of(in_named, end_of_named))
    }

    /// Returns the layer's clears after an index, oldest first.
    pub(super) fn clears_after(&self, index: LogIndex) -> Result<Vec<Clear>> {
        let Clears { default, all_named, named, .. } = &self.clears;
        let mut clears = Vec::new();
        for (graphs, at) in
            [(ClearedGraphs::Default, *default), (ClearedGraphs::NamedData, *all_named)]
        {
            clears.extend(at.filter(|at| *at > index).map(|at| Clear { graphs, at }));
        }
        for (local, at) in named.into_iter().filter(|(_, at)| **at > index) {
            clears.push(Clear {
                graphs: ClearedGraphs::Named(self.segment().term_id(*local)?),
                at: *at,
            });
        }
        clears.sort_by_key(|clear| clear.at);
        Ok(clears)
    }
}

fn has_named_graphs(segment: &Segment) -> bool {
    Order::ALL
        .into_iter()
        .any(|order| segment.rows_in(Table::Live(order)) > segment.rows_in_default_graph(order))
}

/// The deleted rows of one live table of a layer.
pub struct Deletions {
    target: LiveTable,
    clears: Clears,
    /// The local id of the default graph, if the layer has it.
    default_graph: Option<u64>,
    /// The files that have tombstones for the table.
    files: SmallVec<Arc<Tombstones>, 4>,
    /// The lifetimes of the table's rows, with these deletions.
    lifetimes: Lifetimes,
}

impl State {
    /// About how many facts in the live tables of a layer were deleted since it was written.
    pub(super) fn deleted_facts(&self, layer: &Layer) -> u64 {
        let groups = self
            .tombstones
            .iter()
            .filter_map(|file| file.content.group((layer.number, layer.main_order())));
        layer.clears.facts + groups.map(|group| group.count).sum::<u64>()
    }

    pub(super) fn deletions(&self, layer: &Layer, order: Order) -> Deletions {
        let (target, segment, clears) =
            ((layer.number, order), layer.segment(), layer.clears.clone());
        let (mut files, mut first) =
            (SmallVec::new(), clears.span.map_or(NEVER, |[first, _]| first.0));
        for file in &self.tombstones {
            if let Some(group) = file.content.group(target) {
                first = first.min(group.deleted[0]);
                files.push(file.content.clone());
            }
        }
        let last = layer.end_of_rows(order, clears.end_of_named());
        let lifetimes =
            Lifetimes { deleted: [first, last], ..segment.lifetimes(Table::Live(order)) };
        Deletions {
            target,
            clears,
            default_graph: segment.has_default_graph().then_some(0),
            files,
            lifetimes,
        }
    }
}

impl Deletions {
    /// Whether all rows are live.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.clears.span.is_none()
    }

    /// When the rows of the table were inserted and deleted.
    pub fn lifetimes(&self) -> Lifetimes {
        self.lifetimes
    }

    /// The last index at which a row was deleted, or 0.
    pub(super) fn last(&self) -> u64 {
        let of_files =
            self.files.iter().filter_map(|file| Some(file.group(self.target)?.deleted[1]));
        of_files.chain(self.clears.span.map(|[_, last]| last.0)).max().unwrap_or(0)
    }

    /// Whether a clear may have deleted rows in a range of indexes.
    pub(super) fn has_clears_in(&self, [first, last]: [u64; 2]) -> bool {
        self.clears.span.is_some_and(|span| span[0].0 <= last && first <= span[1].0)
    }

    /// The same without clears.
    pub(super) fn only_tombstones(self) -> Deletions {
        Deletions { clears: Clears::default(), ..self }
    }

    /// The first position from one on whose tombstone is in a range of indexes.
    pub(super) fn next_tombstone(&self, from: u64, [first, last]: [u64; 2]) -> Result<Option<u64>> {
        let mut next = None;
        for file in &self.files {
            if file
                .group(self.target)
                .is_some_and(|group| group.deleted[0] > last || group.deleted[1] < first)
            {
                continue;
            }
            for tombstone in file.read_from(self.target, from) {
                let tombstone = tombstone?;
                if next.is_some_and(|next| next <= tombstone.position) {
                    break;
                }
                if (first..=last).contains(&tombstone.deleted) {
                    next = Some(tombstone.position);
                    break;
                }
            }
        }
        Ok(next)
    }

    /// Replaces `deleted` by the index of deletion of each row in a block of the table, or empties
    /// it if all are live.
    pub fn read(
        &self,
        block: &Block,
        deleted: &mut Vec<u64>,
    ) -> std::result::Result<(), SegmentError> {
        deleted.clear();
        let mut delete = |row: usize, at: u64| {
            deleted.resize(block.len(), NEVER);
            deleted[row] = deleted[row].min(at);
        };
        if self.clears.span.is_some() {
            let mut row = 0;
            for graphs in block.ids[self.target.1.graph_column()].chunk_by(|a, b| a == b) {
                if let Some(at) = self.cleared_at(graphs[0]) {
                    (row..row + graphs.len()).for_each(|row| delete(row, at.0));
                }
                row += graphs.len();
            }
        }
        for file in &self.files {
            for tombstone in file.read_from(self.target, block.first) {
                let tombstone = tombstone?;
                match (tombstone.position - block.first) as usize {
                    row if row < block.len() => delete(row, tombstone.deleted),
                    _ => break,
                }
            }
        }
        Ok(())
    }

    /// When a graph was cleared, given its local id.
    pub(super) fn cleared_at(&self, graph: u64) -> Option<LogIndex> {
        match Some(graph) == self.default_graph {
            true => self.clears.default,
            false => self.clears.of_named(graph as u32),
        }
    }
}
