//! The rows of one order, 256 a page: four [columns](crate::column) of local ids, and one of values.

use crate::column::{self, VALUES_MAX as PAGE_ROWS};
use crate::error::Result;
use crate::page::{PageReader, PageWriter, Section};
use crate::segment::Segment;
use crate::{Order, TOMBSTONE};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// More rows of a key are not cached.
const KEY_ROWS_MAX: usize = 32;

/// An order, the length of a prefix, and its local ids.
pub(crate) type Prefix = (u8, u8, [u32; 4]);
/// All rows with a prefix, and their values.
pub(crate) type KeyRows = Arc<[([u32; 4], u64)]>;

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

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct TableIndex {
    pub rows: u64,
    pub tombstones: u64,
    pub section: Section,
    /// The first row of each page.
    first: Vec<[u32; 4]>,
}

impl TableIndex {
    pub fn is_valid(&self) -> bool {
        [self.section.pages(), self.first.len()] == [(self.rows as usize).div_ceil(PAGE_ROWS); 2]
    }
}

/// Consecutive rows, by column.
#[derive(Default)]
pub struct Block {
    /// Local ids, as [`Order::permute`] arranges them.
    pub ids: [Vec<u64>; 4],
    /// The value of each row.
    pub values: Vec<u64>,
}

impl Block {
    /// The local ids of a row.
    #[inline]
    pub fn row(&self, i: usize) -> [u32; 4] {
        std::array::from_fn(|column| self.ids[column][i] as u32)
    }

    #[inline]
    fn push(&mut self, ids: [u32; 4], value: u64) {
        self.ids.iter_mut().zip(ids).for_each(|(column, id)| column.push(id.into()));
        self.values.push(value);
    }

    fn columns(&mut self) -> impl Iterator<Item = &mut Vec<u64>> {
        self.ids.iter_mut().chain([&mut self.values])
    }

    /// Decodes the rows of a page that begin with `prefix`. Each column narrows down what is decoded of the next.
    fn decode(&mut self, mut content: &[u8], count: usize, prefix: &[u32]) -> Option<()> {
        let mut wanted = 0..count;
        for (number, values) in self.columns().enumerate() {
            if wanted.is_empty() {
                values.clear();
                continue;
            }
            column::decode(&mut content, count, wanted.clone(), values)?;
            if let Some(id) = prefix.get(number).copied().map(u64::from) {
                let (below, up_to) = (values.partition_point(|v| *v < id), values.partition_point(|v| *v <= id));
                wanted = wanted.start + below..wanted.start + up_to;
            }
        }
        for (values, id) in self.ids.iter_mut().zip(prefix) {
            values.clear();
            values.resize(wanted.len(), (*id).into());
        }
        Some(())
    }
}

/// Writes ascending rows.
#[derive(Default)]
pub(crate) struct TableWriter {
    index: TableIndex,
    block: Block,
    content: Vec<u8>,
}

impl TableWriter {
    #[inline]
    pub fn add(&mut self, pages: &mut PageWriter<'_>, ids: [u32; 4], value: u64) -> Result<()> {
        self.block.push(ids, value);
        if self.block.values.len() == PAGE_ROWS { self.write_page(pages) } else { Ok(()) }
    }

    pub fn finish(mut self, pages: &mut PageWriter<'_>) -> Result<TableIndex> {
        if !self.block.values.is_empty() {
            self.write_page(pages)?;
        }
        Ok(self.index)
    }

    fn write_page(&mut self, pages: &mut PageWriter<'_>) -> Result<()> {
        self.index.rows += self.block.values.len() as u64;
        self.index.tombstones += self.block.values.iter().filter(|value| **value == TOMBSTONE).count() as u64;
        self.index.first.push(self.block.row(0));
        self.content.clear();
        for values in self.block.columns() {
            column::encode(values, &mut self.content);
            values.clear();
        }
        pages.write(&mut self.index.section, &self.content)
    }
}

/// Reads rows as columns of local ids, a page at a time.
pub struct Blocks {
    pub(crate) segment: Arc<Segment>,
    pub(crate) block: Block,
    order: Order,
    prefix: Vec<u32>,
    pages: Range<usize>,
    /// The block has rows that were not returned yet.
    is_ahead: bool,
    reader: PageReader,
}

impl Segment {
    /// The rows of an order that begin with up to four local ids.
    pub fn blocks(self: &Arc<Self>, order: Order, prefix: &[u32]) -> Blocks {
        let (block, reader) = Default::default();
        Blocks {
            segment: self.clone(),
            block,
            order,
            prefix: prefix.to_vec(),
            pages: self.pages(order, prefix),
            is_ahead: false,
            reader,
        }
    }

    /// The number of rows with a prefix, with tombstones. It reads two pages at most.
    pub fn count(self: &Arc<Self>, order: Order, prefix: &[u32]) -> Result<u64> {
        let (mut blocks, pages) = (self.blocks(order, prefix), self.pages(order, prefix));
        let mut count = pages.len().saturating_sub(2) * PAGE_ROWS;
        for edge in pages.clone().take(1).chain(pages.skip(1).next_back()) {
            blocks.pages = edge..edge + 1;
            count += blocks.read()?.map_or(0, |block| block.values.len());
        }
        Ok(count as u64)
    }

    /// The pages that may have rows with a prefix.
    fn pages(&self, order: Order, prefix: &[u32]) -> Range<usize> {
        let bound = |rest| join(std::array::from_fn(|i| prefix.get(i).copied().unwrap_or(rest)));
        let (low, high, first) = (bound(0), bound(u32::MAX), &self.index.tables[order as usize].first);
        let after = first.partition_point(|row| join(*row) <= low);
        let more = match first.get(after) {
            Some(next) if join(*next) <= high => first[after..].partition_point(|row| join(*row) <= high),
            _ => 0,
        };
        after.saturating_sub(1)..after + more
    }
}

impl Blocks {
    /// The next rows, at least one; none at the end.
    pub fn read(&mut self) -> Result<Option<&Block>> {
        if std::mem::take(&mut self.is_ahead) {
            return Ok(Some(&self.block));
        }
        let table = &self.segment.index.tables[self.order as usize];
        for number in self.pages.by_ref() {
            let count = (table.rows as usize - number * PAGE_ROWS).min(PAGE_ROWS);
            let decode = |content: &[u8]| self.block.decode(content, count, &self.prefix);
            self.reader.read(&*self.segment.file, &table.section, number, decode)?;
            if !self.block.values.is_empty() {
                return Ok(Some(&self.block));
            }
        }
        Ok(None)
    }

    /// Goes on with the rows of another prefix. Ascending prefixes share reads of the file.
    pub fn seek(&mut self, prefix: &[u32]) {
        prefix.clone_into(&mut self.prefix);
        (self.pages, self.is_ahead) = (self.segment.pages(self.order, prefix), false);
    }

    /// As [`Blocks::seek`], through the cache of rows: for keys that are likely to be asked for again.
    pub fn seek_cached(&mut self, prefix: &[u32]) -> Result<()> {
        let ids = std::array::from_fn(|i| prefix.get(i).copied().unwrap_or(0));
        let key = (self.order as u8, prefix.len() as u8, ids);
        if let Some(rows) = self.segment.account.rows(key) {
            self.block.columns().for_each(Vec::clear);
            rows.iter().for_each(|(ids, value)| self.block.push(*ids, *value));
            (self.pages, self.is_ahead) = (0..0, !rows.is_empty());
            return Ok(());
        }
        self.seek(prefix);
        if self.pages.len() == 1 {
            let count = self.read()?.map_or(0, |block| block.values.len());
            self.is_ahead = count > 0;
            if count <= KEY_ROWS_MAX {
                self.segment
                    .account
                    .keep_rows(key, (0..count).map(|i| (self.block.row(i), self.block.values[i])).collect());
            }
        }
        Ok(())
    }

    /// Skips at most this many rows, in whole pages.
    pub fn skip(&mut self, rows: u64) {
        self.pages.start += rows as usize / PAGE_ROWS;
    }

    /// Skips the pages before the one in which a row would be.
    pub fn skip_to(&mut self, row: [u32; 4]) {
        self.pages.start = self.pages.start.max(self.segment.pages(self.order, &row).start);
    }
}
