//! Merges the rows of a table, in ranges of keys.

use super::{IdBits, KeptIds, Merged};
use crate::Order;
use crate::blocks::Blocks;
use crate::column::VALUES_MAX as PAGE_ROWS;
use crate::error::Result;
use crate::lifetimes::{Lifetimes, NEVER};
use crate::page::PageWriter;
use crate::table::{LocalKey, Table, TableIndex, join, split};
use crate::table_writer::TableWriter;
use crate::tournament::Tournament;
use std::ops::Range;

/// Each range of keys reads one further page of each input, so it is so many times as long as other
/// tasks.
const RANGE_TASKS: usize = 2;
const ALL_KEYS: Range<LocalKey> = 0..LocalKey::MAX;

/// A row, by merged ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub key: LocalKey,
    inserted: u64,
    deleted: u64,
}

impl Row {
    /// A row that follows all others, because merged ids are below 2³¹.
    const END: Row = Row { key: LocalKey::MAX, inserted: 0, deleted: 0 };
}

impl Merged<'_> {
    /// Writes a table, with `centres` only their rows. Without `kept_ids`, the merged ids are the
    /// new local ids.
    pub(super) fn write_table(
        &self,
        pages: &mut PageWriter<'_>,
        table: Table,
        centres: Option<Centres<'_>>,
        kept_ids: Option<&KeptIds>,
    ) -> Result<TableIndex> {
        let rows_in = |keys: &Range<LocalKey>| {
            let confine = |cursor| Cursor { centres, ..cursor }.within(keys.clone());
            let mut rows = Vec::new();
            for_each_row(
                self.cursors(table).into_iter().map(confine).collect(),
                |Row { key, inserted, deleted }| {
                    let ids =
                        kept_ids.map_or(split(key), |kept| split(key).map(|id| kept.rank(id)));
                    rows.push((ids, inserted, deleted));
                },
            )?;
            Ok(rows)
        };

        let mut writer = TableWriter::new(table, self.threads);
        for round in self.ranges(table)?.chunks(self.threads.round_tasks()) {
            let merged: Result<Vec<_>> = self.threads.cores.try_map(round, rows_in);
            merged?.into_iter().try_for_each(|rows| writer.add(pages, rows.into_iter()))?;
        }
        writer.finish(pages)
    }

    /// Divides the keys of a table so that each range has about as many pages of the inputs.
    fn ranges(&self, table: Table) -> Result<Vec<Range<LocalKey>>> {
        let mut firsts = Vec::new();
        for cursor in self.cursors(table) {
            for first in cursor.first_rows() {
                cursor
                    .blocks
                    .segment()
                    .check_local(first.iter().copied().max().unwrap_or_default())?;
                firsts.push(cursor.key_of(first));
            }
        }
        firsts.sort_unstable();

        let pages = (RANGE_TASKS * self.threads.task_rows).div_ceil(PAGE_ROWS);
        let mut bounds = vec![ALL_KEYS.start];
        bounds.extend(firsts.into_iter().step_by(pages).skip(1));
        bounds.push(ALL_KEYS.end);
        bounds.dedup();
        Ok(bounds.windows(2).map(|bounds| bounds[0]..bounds[1]).collect())
    }

    /// All that has rows for a table of the result.
    pub(super) fn cursors(&self, table: Table) -> Vec<Cursor<'_>> {
        let wanted = match table {
            Table::Past(_) => {
                Lifetimes { deleted: [self.kept_versions.deleted[0], NEVER - 1], ..Lifetimes::ALL }
            }
            Table::Live(_) | Table::Pins => Lifetimes::LIVE,
        };
        let wanted = Lifetimes { inserted: [0, self.as_of], ..wanted };
        let mut cursors = Vec::new();
        for (input, segment) in self.inputs.iter().enumerate() {
            let changed = match table {
                Table::Live(order) | Table::Past(order)
                    if self.surroundings.has_deleted(input, order) =>
                {
                    Some(order)
                }
                _ => None,
            };
            let mut add = |table, changed| {
                let (blocks, rows, deleted) = (segment.blocks(table, &[]), Vec::new(), Vec::new());
                cursors.push(Cursor {
                    merged: self,
                    input,
                    blocks,
                    changed,
                    wanted,
                    keys: ALL_KEYS,
                    centres: None,
                    deleted,
                    rows,
                });
            };
            if let Some(order) = changed {
                add(Table::Live(order), changed);
            }
            if (changed.is_none() || table.is_past()) && segment.rows_in(table) > 0 {
                add(table, None);
            }
            if let Table::Live(order) = table
                && segment.lifetimes(Table::Past(order)).deleted[1] > self.as_of
            {
                add(Table::Past(order), None);
            }
        }
        cursors
    }
}

/// Calls `each` with the rows of some cursors, in ascending order.
fn for_each_row(mut cursors: Vec<Cursor<'_>>, mut each: impl FnMut(Row)) -> Result<()> {
    let head = |cursor: &mut Cursor<'_>| Ok(cursor.next()?.unwrap_or(Row::END));
    let Some(mut heads) = Tournament::of(cursors.iter_mut().map(head).collect::<Result<_>>()?)
    else {
        return Ok(());
    };
    let mut previous = Row::END;
    loop {
        let (number, row) = heads.winner();
        if row == Row::END {
            return Ok(());
        }
        // Several inputs may pin the same term.
        if std::mem::replace(&mut previous, row) != row {
            each(row);
        }
        heads.advance(head(&mut cursors[number])?);
    }
}

/// A column, and the merged ids that a wanted row has in it.
pub(super) type Centres<'a> = (usize, &'a IdBits);

/// The wanted rows of one table of one input.
pub(super) struct Cursor<'a> {
    merged: &'a Merged<'a>,
    input: usize,
    blocks: Blocks,
    /// The order of a live table in which rows were deleted since.
    changed: Option<Order>,
    wanted: Lifetimes,
    keys: Range<LocalKey>,
    centres: Option<Centres<'a>>,
    deleted: Vec<u64>,
    /// What is left of the current block. The next row is last.
    rows: Vec<Row>,
}

impl Cursor<'_> {
    /// Only the rows with these keys. The ids in the index of its table must be checked.
    fn within(self, keys: Range<LocalKey>) -> Self {
        let pages_below = |key| self.first_rows().partition_point(|first| self.key_of(first) < key);
        let [start, end] = [pages_below(keys.start).saturating_sub(1), pages_below(keys.end)];
        Cursor {
            blocks: self.blocks.within((start * PAGE_ROWS) as u64..(end * PAGE_ROWS) as u64),
            keys,
            ..self
        }
    }

    /// The first row of each page.
    fn first_rows(&self) -> &[[u32; 4]] {
        &self.blocks.segment().table(self.blocks.table()).first
    }

    fn key_of(&self, locals: &[u32; 4]) -> LocalKey {
        join(locals.map(|local| self.merged.maps[self.input].get(local)))
    }

    #[inline(always)]
    pub(super) fn next(&mut self) -> Result<Option<Row>> {
        while self.rows.is_empty() && self.blocks.read()?.is_some() {
            self.select()?;
        }
        Ok(self.rows.pop())
    }

    #[inline(never)]
    fn select(&mut self) -> Result<()> {
        let (block, map) = (self.blocks.current(), &self.merged.maps[self.input]);
        // In a loop for each column, the processor waits for many entries of the map at once.
        let mut ids = [[0; PAGE_ROWS]; 4];
        for (merged, locals) in ids.iter_mut().zip(&block.ids) {
            self.blocks
                .segment()
                .check_local(locals.iter().fold(0, |highest, id| highest.max(*id as u32)))?;
            merged
                .iter_mut()
                .zip(locals)
                .for_each(|(merged, local)| *merged = map.get(*local as u32));
        }
        match self.changed {
            Some(order) => self.merged.surroundings.read_deleted(
                self.input,
                order,
                block,
                &mut self.deleted,
            )?,
            None => self.deleted.clone_from(&block.deleted),
        }
        let dropped = match self.blocks.table() {
            Table::Live(Order::Opsg) | Table::Past(Order::Opsg) => {
                self.merged.surroundings.dropped_pairs(self.input)
            }
            _ => &[],
        };
        for i in (0..block.len()).rev() {
            if self.centres.is_some_and(|(column, centres)| !centres.contains(ids[column][i])) {
                continue;
            }
            let inserted = block.inserted[i];
            let deleted =
                self.deleted.get(i).copied().filter(|at| *at <= self.merged.as_of).unwrap_or(NEVER);
            let key = join([ids[0][i], ids[1][i], ids[2][i], ids[3][i]]);
            if self.keys.contains(&key)
                && self.wanted.contain(inserted, deleted)
                && !block.begins_with_any(i, dropped)
            {
                self.rows.push(Row { key, inserted, deleted });
            }
        }
        Ok(())
    }
}
