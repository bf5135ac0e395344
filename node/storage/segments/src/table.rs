//! The rows of one table, 256 a page: four [columns](crate::column) of local ids, one with the
//! indexes of insertion, and in a table of past versions one with the indexes of deletion.

use crate::Order;
use crate::column::{self, VALUES_MAX as PAGE_ROWS};
use crate::lifetimes::Lifetimes;
use crate::page::Section;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A sorted list of rows in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Table {
    /// The facts that were live when the segment was written, each once.
    Live(Order),
    /// The versions that were deleted by then. Those of one fact are sorted by the index of their
    /// insertion.
    Past(Order),
    /// The terms that stay although no fact of the segment has them. Each row has one id four
    /// times.
    Pins,
}

impl Table {
    pub(crate) const COUNT: usize = 9;

    /// All tables, as they follow each other in a file.
    pub(crate) fn all() -> impl Iterator<Item = Table> {
        Order::ALL
            .map(Table::Live)
            .into_iter()
            .chain(Order::ALL.map(Table::Past))
            .chain([Table::Pins])
    }

    pub(crate) fn number(self) -> usize {
        match self {
            Table::Live(order) => order as usize,
            Table::Past(order) => Order::ALL.len() + order as usize,
            Table::Pins => 2 * Order::ALL.len(),
        }
    }

    pub(crate) fn is_past(self) -> bool {
        matches!(self, Table::Past(_))
    }

    /// Whether the index has the lifetimes of each page. With those of one live table, the facts of
    /// an entry are found.
    pub(crate) fn has_lifetimes_of_pages(self) -> bool {
        self.is_past() || self == Table::Live(Order::Spog)
    }
}

/// Four local ids as one number, which sorts as they do.
pub(crate) type LocalKey = u128;

#[inline]
pub(crate) fn join(ids: [u32; 4]) -> LocalKey {
    ids.iter().fold(0, |key, id| key << 32 | LocalKey::from(*id))
}

#[inline]
pub(crate) fn split(key: LocalKey) -> [u32; 4] {
    [(key >> 96) as u32, (key >> 64) as u32, (key >> 32) as u32, key as u32]
}

#[derive(Serialize, Deserialize)]
pub(crate) struct TableIndex {
    pub rows: u64,
    /// The rows whose last id is 0. That is the default graph, if the segment has it.
    pub rows_ending_in_0: u64,
    pub section: Section,
    /// The first row of each page.
    pub first: Vec<[u32; 4]>,
    pub lifetimes: Lifetimes,
    /// For each page, or for none.
    pub lifetimes_of_pages: Vec<Lifetimes>,
}

impl Default for TableIndex {
    fn default() -> TableIndex {
        let (section, first, lifetimes_of_pages) = Default::default();
        TableIndex {
            rows: 0,
            rows_ending_in_0: 0,
            section,
            first,
            lifetimes: Lifetimes::NONE,
            lifetimes_of_pages,
        }
    }
}

impl TableIndex {
    pub fn is_valid(&self) -> bool {
        [self.section.pages(), self.first.len()] == [(self.rows as usize).div_ceil(PAGE_ROWS); 2]
    }

    /// Returns the size of the index in memory.
    pub fn bytes(&self) -> usize {
        8 * self.section.pages()
            + size_of_val(&*self.first)
            + size_of_val(&*self.lifetimes_of_pages)
    }
}

/// Consecutive rows, by column.
#[derive(Default)]
pub struct Block {
    /// The position of its first row in the table.
    pub first: u64,
    /// Local ids, as [`Order::permute`] arranges them.
    pub ids: [Vec<u64>; 4],
    /// The index at which each row was inserted.
    pub inserted: Vec<u64>,
    /// The index at which each row of a table of past versions was deleted. Empty for other tables.
    pub deleted: Vec<u64>,
}

impl Block {
    /// The number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        self.inserted.len()
    }

    /// The local ids of a row.
    #[inline]
    pub fn row(&self, i: usize) -> [u32; 4] {
        std::array::from_fn(|column| self.ids[column][i] as u32)
    }

    /// Whether the first two ids of a row are one of some pairs.
    #[inline]
    pub fn begins_with_any(&self, i: usize, pairs: &[[u32; 2]]) -> bool {
        pairs.iter().any(|pair| *pair == [self.ids[0][i] as u32, self.ids[1][i] as u32])
    }

    /// The position of a row with these local ids, if it has one.
    pub fn position_of(&self, row: [u32; 4]) -> Option<usize> {
        Some(self.rows_below(row))
            .filter(|position| *position < self.len() && self.row(*position) == row)
    }

    /// The number of its rows that are lower than one.
    pub(crate) fn rows_below(&self, row: [u32; 4]) -> usize {
        let mut same = 0..self.len();
        for (column, id) in self.ids.iter().zip(row.map(u64::from)) {
            let values = &column[same.clone()];
            same = same.start + values.partition_point(|v| *v < id)
                ..same.start + values.partition_point(|v| *v <= id);
        }
        same.start
    }

    #[inline]
    pub(crate) fn push(&mut self, ids: [u32; 4], inserted: u64) {
        self.ids.iter_mut().zip(ids).for_each(|(column, id)| column.push(id.into()));
        self.inserted.push(inserted);
    }

    pub(crate) fn columns(&mut self, table: Table) -> impl Iterator<Item = &mut Vec<u64>> {
        self.ids
            .iter_mut()
            .chain([&mut self.inserted])
            .chain(table.is_past().then_some(&mut self.deleted))
    }

    /// Decodes the rows of a page that begin with `prefix`. Each column narrows down what is
    /// decoded of the next.
    pub(crate) fn decode(
        &mut self,
        mut content: &[u8],
        page: PageOfTable,
        prefix: &[u32],
    ) -> Option<()> {
        let mut wanted = page.wanted;
        for (number, values) in self.columns(page.table).enumerate() {
            if wanted.is_empty() {
                values.clear();
                continue;
            }
            column::decode(&mut content, page.rows, wanted.clone(), values)?;
            if let Some(id) = prefix.get(number).copied().map(u64::from) {
                let (below, up_to) =
                    (values.partition_point(|v| *v < id), values.partition_point(|v| *v <= id));
                wanted = wanted.start + below..wanted.start + up_to;
            }
        }
        for (values, id) in self.ids.iter_mut().zip(prefix) {
            values.clear();
            values.resize(wanted.len(), (*id).into());
        }
        self.first = (page.number * PAGE_ROWS + wanted.start) as u64;
        Some(())
    }
}

/// What must be known of a page to decode it.
pub(crate) struct PageOfTable {
    pub table: Table,
    pub number: usize,
    pub rows: usize,
    /// The positions of the rows that are decoded, within the page.
    pub wanted: Range<usize>,
}
