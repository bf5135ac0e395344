//! Reads versions of facts by their terms, from all layers at once.

use super::Result;
use super::deletions::Deletions;
use super::frequent::local_pairs;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::sorted::Sorted;
use super::state::State;
pub use beam_remote::copy::target::FactVersion;
use beam_segments::keys::{self, Key};
use beam_segments::{Blocks, Lifetimes, NEVER, Order, Table};
use beam_wire::message::view::KeyInterval;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Range, TermId};

/// The versions of facts that are in the database at an index.
pub fn facts_at(index: LogIndex) -> Lifetimes {
    let mut lifetimes = Lifetimes::at(index);
    if is_planted(Bug::PastOffByOne) {
        lifetimes.deleted[0] -= 1;
    }
    lifetimes
}

/// Rows that are translated together. The processor then waits for their dictionary entries at the
/// same time.
const TRANSLATED: usize = 64;

/// Which versions are read, and in which order.
#[derive(Clone, Copy)]
pub struct Selection {
    pub(super) order: Order,
    pub(super) lifetimes: Lifetimes,
    /// The lowest terms, as the order arranges them. All versions begin with the first `prefix` of
    /// them.
    pub(super) from: [TermId; 4],
    pub(super) prefix: usize,
    /// Versions whose first terms are at other points may be left out.
    points: Range,
    hides_frequent: bool,
}

impl Selection {
    /// All versions with such lifetimes.
    pub fn of(order: Order, lifetimes: Lifetimes) -> Selection {
        Selection {
            order,
            lifetimes,
            from: [TermId::DEFAULT_GRAPH; 4],
            prefix: 0,
            points: Range::ALL,
            hides_frequent: true,
        }
    }

    /// Only those that begin with up to four terms.
    pub fn with_prefix(mut self, prefix: &[TermId]) -> Selection {
        self.from[..prefix.len()].copy_from_slice(prefix);
        Selection { prefix: prefix.len(), ..self }
    }

    /// Only those from some terms on, if these have the prefix.
    pub fn beginning_at(self, from: [TermId; 4]) -> Selection {
        if from.starts_with(self.prefix()) { Selection { from, ..self } } else { self }
    }

    /// Also the rows that are left of [frequent objects](super::frequent).
    pub fn with_frequent(self) -> Selection {
        Selection { hides_frequent: false, ..self }
    }

    pub(super) fn prefix(&self) -> &[TermId] {
        &self.from[..self.prefix]
    }
}

impl Snapshot {
    /// The selected versions, by their terms. Those of one fact are neighbours, the oldest first.
    pub fn versions(&self, selection: &Selection) -> Result<Versions> {
        Versions::of(self.cursors(selection)?)
    }

    /// The same without some layers, which the caller reads by itself.
    pub fn versions_beside(
        &self,
        is_left_out: impl Fn(&Layer) -> bool,
        selection: &Selection,
    ) -> Result<Versions> {
        Versions::of(self.cursors_of(|layer, _| !is_left_out(layer), selection)?)
    }

    /// The same without any live table.
    pub(super) fn past_versions(&self, selection: &Selection) -> Result<Versions> {
        Versions::of(self.cursors_of(|_, table| matches!(table, Table::Past(_)), selection)?)
    }

    /// The versions whose [keys] are in an interval. Other views send its bounds, which need not be
    /// keys. Versions whose first terms are not at the `points` may be left out.
    pub fn versions_in(
        &self,
        order: Order,
        KeyInterval { from, to }: KeyInterval,
        lifetimes: Lifetimes,
        points: Range,
    ) -> Result<impl Iterator<Item = Result<FactVersion>> + Send + use<>> {
        let is_below = move |version: &Result<FactVersion>, key: &[u8]| {
            version.as_ref().is_ok_and(|(fact, ..)| Key::live(order, fact).as_ref() < key)
        };
        let selection = Selection { points, ..Selection::of(order, lifetimes) };
        let versions = self.versions(&selection.beginning_at(keys::padded(&from)))?;
        let versions = versions.skip_while(move |version| is_below(version, &from));
        Ok(versions.take_while(move |version| {
            version.is_err() || to.as_ref().is_none_or(|to| is_below(version, to))
        }))
    }

    /// A cursor for each table that may have selected versions: for readers that need no order, and
    /// must be able to pause.
    pub fn cursors(&self, selection: &Selection) -> Result<Vec<Cursor>> {
        self.cursors_of(|_, _| true, selection)
    }

    /// The same for only the tables that it `reads`.
    pub fn cursors_of(
        &self,
        reads: impl Fn(&Layer, Table) -> bool,
        selection: &Selection,
    ) -> Result<Vec<Cursor>> {
        let (mut cursors, Selection { order, lifetimes, .. }) = (Vec::new(), *selection);
        for layer in &self.state.layers {
            let has_past = reads(layer, Table::Past(order))
                && layer.segment().lifetimes(Table::Past(order)).overlap(&lifetimes);
            let has_live =
                reads(layer, Table::Live(order)) && layer.segment().rows_in(Table::Live(order)) > 0;
            let Some(mut ids) =
                (has_live || has_past).then(|| Start::of(layer, selection)).transpose()?.flatten()
            else {
                continue;
            };
            if order == Order::Opsg && selection.hides_frequent {
                let pairs = self.progress().frequent.pairs().iter();
                let near = pairs.filter(|[object, _]| {
                    selection.prefix().first().is_none_or(|first| first == object)
                });
                ids.hidden = local_pairs(layer.segment(), near)?;
            }
            if has_live {
                cursors.extend(ids.live(layer, self.state.deletions(layer, order), selection));
            }
            if has_past {
                cursors.push(ids.cursor(layer, Table::Past(order), None, selection));
            }
        }
        Ok(cursors)
    }
}

/// Where a selection begins in a layer.
struct Start {
    prefix: [u32; 4],
    from: [u32; 4],
    /// Rows that begin with one of these pairs are skipped.
    hidden: Vec<[u32; 2]>,
}

impl Start {
    /// Returns where a selection begins in a layer, or none if the layer lacks a term of the
    /// prefix.
    fn of(layer: &Layer, selection: &Selection) -> Result<Option<Start>> {
        let Some(prefix) = layer.segment().local_ids(selection.prefix())? else { return Ok(None) };
        let is_whole =
            selection.from[selection.prefix..].iter().all(|term| *term == TermId::DEFAULT_GRAPH);
        let from = if is_whole { prefix } else { layer.segment().lower_bound(&selection.from)? };
        Ok(Some(Start { prefix, from, hidden: Vec::new() }))
    }

    fn live(&self, layer: &Layer, deletions: Deletions, selection: &Selection) -> Option<Cursor> {
        let has_any = deletions.lifetimes().overlap(&selection.lifetimes);
        has_any
            .then(|| self.cursor(layer, Table::Live(selection.order), Some(deletions), selection))
    }

    fn cursor(
        &self,
        layer: &Layer,
        table: Table,
        deletions: Option<Deletions>,
        selection: &Selection,
    ) -> Cursor {
        let wanted = selection.lifetimes;
        // The pages of a live table do not know what was deleted since.
        let of_pages = if deletions.is_some() {
            Lifetimes { inserted: wanted.inserted, ..Lifetimes::ALL }
        } else {
            wanted
        };
        let mut blocks =
            layer.segment().blocks(table, &self.prefix[..selection.prefix]).only(of_pages);
        if self.from != self.prefix {
            blocks.skip_to(self.from);
        }
        let (deleted, selected, translated) = Default::default();
        let (from, points) = (self.from, selection.points);
        let rows = TableRows {
            blocks,
            deletions,
            wanted,
            from,
            points,
            hidden: self.hidden.clone(),
            deleted,
            selected,
            translated,
        };
        Cursor(selection.order, Box::new(rows))
    }
}

/// Versions in the order of their terms.
pub struct Versions(Sorted<Cursor, ([TermId; 4], LogIndex), Option<LogIndex>>, Order);

impl Versions {
    fn of(cursors: Vec<Cursor>) -> Result<Versions> {
        let order = cursors.first().map_or(Order::Spog, |cursor| cursor.0);
        Ok(Versions(Sorted::of(cursors)?, order))
    }
}

impl Iterator for Versions {
    type Item = Result<FactVersion>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        Some(
            self.0
                .next()?
                .map(|((terms, inserted), deleted)| (self.1.restore(terms), inserted, deleted)),
        )
    }
}

/// The terms of a version as its order arranges them, and the indexes of its insertion and
/// deletion.
type Row = (([TermId; 4], LogIndex), Option<LogIndex>);

/// Reads the selected versions of one table.
pub struct Cursor(Order, Box<TableRows>);

/// The result of a bounded amount of work.
pub enum ScanStep<T = FactVersion> {
    /// The next version.
    Found(T),
    /// A page had none.
    Skipped,
    /// There are no more.
    End,
}

impl Cursor {
    /// The selected versions in the live table of a layer that tombstones have deleted; none if
    /// there are none.
    pub(super) fn of_tombstones(
        state: &State,
        layer: &Layer,
        selection: &Selection,
    ) -> Result<Option<Cursor>> {
        let deletions = state.deletions(layer, selection.order).only_tombstones();
        if deletions.is_empty() {
            return Ok(None);
        }
        Ok(Start::of(layer, selection)?.and_then(|start| start.live(layer, deletions, selection)))
    }

    /// Reads at most one page of rows, unless it makes an excerpt of a dictionary that does not fit
    /// in memory.
    pub fn step(&mut self) -> Result<ScanStep> {
        Ok(match self.1.step()? {
            ScanStep::Found(((terms, inserted), deleted)) => {
                ScanStep::Found((self.0.restore(terms), inserted, deleted))
            }
            ScanStep::Skipped => ScanStep::Skipped,
            ScanStep::End => ScanStep::End,
        })
    }
}

impl Iterator for Cursor {
    type Item = Result<Row>;

    #[inline]
    fn next(&mut self) -> Option<Result<Row>> {
        loop {
            match self.1.step() {
                Ok(ScanStep::Found(row)) => return Some(Ok(row)),
                Ok(ScanStep::Skipped) => {}
                Ok(ScanStep::End) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

struct TableRows {
    blocks: Blocks,
    /// The deleted rows; none for a table of past versions.
    deletions: Option<Deletions>,
    wanted: Lifetimes,
    from: [u32; 4],
    points: Range,
    hidden: Vec<[u32; 2]>,
    /// For each row of the current block; empty if all are live.
    deleted: Vec<u64>,
    /// The wanted rows of the current block that are not translated yet, and those that are. The
    /// next one is last in both.
    selected: Vec<usize>,
    translated: Vec<Row>,
}

impl TableRows {
    #[inline]
    fn step(&mut self) -> Result<ScanStep<Row>> {
        if self.translated.is_empty() {
            if self.selected.is_empty() && !self.select()? {
                return Ok(ScanStep::End);
            }
            self.translate()?;
        }
        Ok(self.translated.pop().map_or(ScanStep::Skipped, ScanStep::Found))
    }

    /// Reads the next block, and finds its wanted rows. Returns false at the end.
    fn select(&mut self) -> Result<bool> {
        let range = self.wanted.deleted;
        if let Some(deletions) =
            self.deletions.as_ref().filter(|d| range[1] != NEVER && !d.has_clears_in(range))
        {
            // Only rows with tombstones are wanted.
            let Some(position) = deletions.next_tombstone(self.blocks.position(), range)? else {
                return Ok(false);
            };
            self.blocks.skip_to_position(position);
        }
        let Some(block) = self.blocks.read()? else { return Ok(false) };
        match &self.deletions {
            Some(deletions) => deletions.read(block, &mut self.deleted)?,
            None => self.deleted.clone_from(&block.deleted),
        }
        let first = (0..block.len()).take_while(|i| block.row(*i) < self.from).count();
        let is_wanted = |i: &usize| {
            self.wanted.contain(block.inserted[*i], self.deleted.get(*i).copied().unwrap_or(NEVER))
        };
        self.selected.extend((first..block.len()).rev().filter(is_wanted));
        if !self.hidden.is_empty() {
            self.selected.retain(|i| !block.begins_with_any(*i, &self.hidden));
            let [object, predicate, ..] = block.row(block.len() - 1);
            if self.hidden.contains(&[object, predicate]) {
                self.blocks.skip_to([object, predicate + 1, 0, 0]);
            }
        }
        if self.points != Range::ALL {
            self.select_points()?;
        }
        Ok(true)
    }

    /// Keeps the selected rows whose first terms are at the wanted points, and skips the further
    /// pages of a term that is not.
    fn select_points(&mut self) -> Result<()> {
        let (block, segment) = (self.blocks.current(), self.blocks.segment());
        let first_id = |i: &usize| block.ids[0][*i] as u32;
        let is_wanted =
            |local| segment.term_id(local).map(|term| self.points.contains(term.point()));
        for same in std::mem::take(&mut self.selected).chunk_by(|a, b| first_id(a) == first_id(b)) {
            if is_wanted(first_id(&same[0]))? {
                self.selected.extend(same);
            }
        }
        let last = first_id(&(block.len() - 1));
        if !is_wanted(last)? {
            self.blocks.skip_to([last + 1, 0, 0, 0]);
        }
        Ok(())
    }

    fn translate(&mut self) -> Result<()> {
        let block = self.blocks.current();
        let first = self.selected.len().saturating_sub(TRANSLATED);
        let rows = &self.selected[first..];
        self.translated.extend(rows.iter().map(|i| {
            let deleted =
                self.deleted.get(*i).copied().filter(|deleted| *deleted != NEVER).map(LogIndex);
            (([TermId::DEFAULT_GRAPH; 4], LogIndex(block.inserted[*i])), deleted)
        }));
        self.blocks.translate(rows, &mut self.translated, |((terms, _), _)| terms)?;
        self.selected.truncate(first);
        Ok(())
    }
}
