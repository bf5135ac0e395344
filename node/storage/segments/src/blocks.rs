//! Reads the rows of a table as columns of local ids.

use crate::column::VALUES_MAX as PAGE_ROWS;
use crate::error::Result;
use crate::lifetimes::Lifetimes;
use crate::memory::Key;
use crate::page::PageReader;
use crate::segment::Segment;
use crate::table::{Block, PageOfTable, Table, join};
use std::ops::Range;
use std::sync::Arc;

/// More rows of a key are not cached.
const KEY_ROWS_MAX: usize = 32;
const ALL_ROWS: Range<u64> = 0..u64::MAX;

/// The number of a table, the length of a prefix, and its local ids.
pub(crate) type Prefix = (u8, u8, [u32; 4]);
/// The position of the first row with a prefix, and all such rows with the indexes of their
/// insertion.
type KeyRows = (u64, Box<[([u32; 4], u64)]>);

/// Reads rows a page at a time.
pub struct Blocks {
    segment: Arc<Segment>,
    block: Block,
    table: Table,
    prefix: Vec<u32>,
    pages: Range<usize>,
    /// The positions outside of which no row is read.
    rows: Range<u64>,
    /// Pages that have none of these are skipped.
    wanted: Lifetimes,
    /// The block has rows that were not returned yet.
    is_ahead: bool,
    reader: PageReader,
}

impl Segment {
    /// The rows of a table that begin with up to four local ids.
    pub fn blocks(self: &Arc<Self>, table: Table, prefix: &[u32]) -> Blocks {
        Blocks {
            segment: self.clone(),
            block: Block::default(),
            table,
            prefix: prefix.to_vec(),
            pages: self.pages(table, prefix),
            rows: ALL_ROWS,
            wanted: Lifetimes::ALL,
            is_ahead: false,
            reader: PageReader::default(),
        }
    }

    /// The number of rows with a prefix. It reads two pages at most.
    pub fn count(self: &Arc<Self>, table: Table, prefix: &[u32]) -> Result<u64> {
        let (mut blocks, pages) = (self.blocks(table, prefix), self.pages(table, prefix));
        let mut count = pages.len().saturating_sub(2) * PAGE_ROWS;
        for edge in pages.clone().take(1).chain(pages.skip(1).next_back()) {
            blocks.pages = edge..edge + 1;
            count += blocks.read()?.map_or(0, Block::len);
        }
        Ok(count as u64)
    }

    /// Whether a table has a row whose first id is in a range. It reads two pages at most.
    pub fn has_rows_in(self: &Arc<Self>, table: Table, first_ids: Range<u32>) -> Result<bool> {
        let mut blocks = self.blocks(table, &[]);
        blocks.skip_to([first_ids.start, 0, 0, 0]);
        while let Some(block) = blocks.read()? {
            if let Some(id) = block.ids[0].iter().find(|id| **id >= first_ids.start.into()) {
                return Ok(*id < first_ids.end.into());
            }
        }
        Ok(false)
    }

    /// Where the page begins in which a row would be. All earlier rows are lower. It reads nothing.
    pub fn position_before(&self, table: Table, row: [u32; 4]) -> u64 {
        (self.pages(table, &row).start * PAGE_ROWS) as u64
    }

    /// The number of rows that are lower than one. It reads one page at most.
    pub fn position_of(self: &Arc<Self>, table: Table, row: [u32; 4]) -> Result<u64> {
        let mut blocks = self.blocks(table, &[]);
        blocks.skip_to(row);
        let Some(block) = blocks.read()? else { return Ok(0) };
        Ok(block.first + block.rows_below(row) as u64)
    }

    /// The row at a position; none beyond the end.
    pub fn row_at(self: &Arc<Self>, table: Table, position: u64) -> Result<Option<[u32; 4]>> {
        Ok(self.blocks(table, &[]).within(position..position + 1).read()?.map(|block| block.row(0)))
    }

    /// The pages that may have rows with a prefix.
    fn pages(&self, table: Table, prefix: &[u32]) -> Range<usize> {
        let bound = |rest| join(std::array::from_fn(|i| prefix.get(i).copied().unwrap_or(rest)));
        let (low, high, first) = (bound(0), bound(u32::MAX), &self.table(table).first);
        // The page before one that begins with a fact may end with earlier versions of it.
        let after = first.partition_point(|row| join(*row) < low);
        let more = match first.get(after) {
            Some(next) if join(*next) <= high => {
                first[after..].partition_point(|row| join(*row) <= high)
            }
            _ => 0,
        };
        after.saturating_sub(1)..after + more
    }
}

impl Blocks {
    /// Skips the pages that certainly have no such versions.
    pub fn only(self, wanted: Lifetimes) -> Blocks {
        Blocks { wanted, ..self }
    }

    /// Reads only the rows at some positions.
    pub fn within(mut self, rows: Range<u64>) -> Blocks {
        self.rows = rows;
        self.confine_pages();
        self
    }

    fn confine_pages(&mut self) {
        self.skip_to_position(self.rows.start);
        self.pages.end =
            (self.pages.end as u64).min(self.rows.end.div_ceil(PAGE_ROWS as u64)) as usize;
    }

    /// The segment that it reads.
    pub fn segment(&self) -> &Arc<Segment> {
        &self.segment
    }

    pub(crate) fn table(&self) -> Table {
        self.table
    }

    /// The rows that were read last.
    #[inline]
    pub fn current(&self) -> &Block {
        &self.block
    }

    /// The next rows, at least one; none at the end.
    pub fn read(&mut self) -> Result<Option<&Block>> {
        if std::mem::take(&mut self.is_ahead) {
            return Ok(Some(&self.block));
        }
        let index = self.segment.table(self.table);
        let inserted = self.segment.inserted_in(self.table);
        let lifetimes_of_pages =
            if inserted.is_some() { &[] } else { &index.lifetimes_of_pages[..] };
        for number in self.pages.by_ref() {
            if lifetimes_of_pages.get(number).is_some_and(|page| !page.overlap(&self.wanted)) {
                continue;
            }
            let rows = (index.rows as usize - number * PAGE_ROWS).min(PAGE_ROWS);
            let first = (number * PAGE_ROWS) as u64;
            let [start, end] = [self.rows.start, self.rows.end]
                .map(|row| row.saturating_sub(first).min(rows as u64) as usize);
            let page = PageOfTable { table: self.table, number, rows, wanted: start..end };
            let decode = |content: &[u8]| self.block.decode(content, page, &self.prefix);
            self.reader.read(&*self.segment.file, &index.section, number, decode)?;
            if let Some(inserted) = inserted {
                self.block.inserted.fill(inserted);
            }
            if self.block.len() > 0 {
                return Ok(Some(&self.block));
            }
        }
        Ok(None)
    }

    /// Goes on with the rows of another prefix. Ascending prefixes share reads of the file.
    pub fn seek(&mut self, prefix: &[u32]) {
        prefix.clone_into(&mut self.prefix);
        (self.pages, self.is_ahead) = (self.segment.pages(self.table, prefix), false);
        self.confine_pages();
    }

    /// As [`Blocks::seek`], through the cache of rows: for keys that are likely to be asked for
    /// again.
    pub fn seek_cached(&mut self, prefix: &[u32]) -> Result<()> {
        if self.table.is_past() || self.wanted != Lifetimes::ALL || self.rows != ALL_ROWS {
            self.seek(prefix);
            return Ok(());
        }
        let ids = std::array::from_fn(|i| prefix.get(i).copied().unwrap_or(0));
        let key = Key::Rows((self.table.number() as u8, prefix.len() as u8, ids));
        if let Some(cached) = self.segment.account.get::<KeyRows>(&key) {
            let (first, rows) = &*cached;
            self.block.columns(self.table).for_each(Vec::clear);
            rows.iter().for_each(|(ids, inserted)| self.block.push(*ids, *inserted));
            (self.block.first, self.pages, self.is_ahead) = (*first, 0..0, !rows.is_empty());
            return Ok(());
        }
        self.seek(prefix);
        if self.pages.len() == 1 {
            let count = self.read()?.map_or(0, Block::len);
            self.is_ahead = count > 0;
            if count <= KEY_ROWS_MAX {
                let rows: Box<[_]> =
                    (0..count).map(|i| (self.block.row(i), self.block.inserted[i])).collect();
                let bytes = size_of_val(&*rows);
                self.segment.account.keep::<KeyRows>(
                    key,
                    Arc::new((self.block.first, rows)),
                    bytes,
                );
            }
        }
        Ok(())
    }

    /// No row that is still to be read has a lower position.
    pub fn position(&self) -> u64 {
        if self.is_ahead { self.block.first } else { (self.pages.start * PAGE_ROWS) as u64 }
    }

    /// Skips the pages before the one with the row at a position.
    pub fn skip_to_position(&mut self, position: u64) {
        self.pages.start = self.pages.start.max(position as usize / PAGE_ROWS);
    }

    /// Skips the pages before the one in which a row would be.
    pub fn skip_to(&mut self, row: [u32; 4]) {
        self.skip_to_position(self.segment.position_before(self.table, row));
    }
}
