//! Writes the rows of a table.

use crate::column::{self, VALUES_MAX as PAGE_ROWS};
use crate::error::Result;
use crate::lifetimes::{Lifetimes, NEVER, span};
use crate::page::PageWriter;
use crate::table::{Block, Table, TableIndex};
use crate::threads::Threads;

/// The local ids of a row, and the indexes of its insertion and deletion. Only a table of past
/// versions stores the last.
pub(crate) type NewRow = ([u32; 4], u64, u64);

/// Writes ascending rows.
pub(crate) struct TableWriter<'a> {
    table: Table,
    threads: &'a Threads,
    index: TableIndex,
    /// The rows of the next round.
    waiting: Vec<NewRow>,
}

struct EncodedPage {
    content: Vec<u8>,
    lifetimes: Lifetimes,
    rows_ending_in_0: usize,
}

impl<'a> TableWriter<'a> {
    pub fn new(table: Table, threads: &'a Threads) -> TableWriter<'a> {
        TableWriter { table, threads, index: TableIndex::default(), waiting: Vec::new() }
    }

    /// Writes a whole table.
    pub fn write(
        mut self,
        pages: &mut PageWriter<'_>,
        rows: impl Iterator<Item = NewRow>,
    ) -> Result<TableIndex> {
        self.add(pages, rows)?;
        self.finish(pages)
    }

    pub fn add(
        &mut self,
        pages: &mut PageWriter<'_>,
        mut rows: impl Iterator<Item = NewRow>,
    ) -> Result<()> {
        let round_rows = self.task_rows() * self.threads.round_tasks();
        loop {
            self.waiting.extend(rows.by_ref().take(round_rows - self.waiting.len()));
            if self.waiting.len() < round_rows {
                return Ok(());
            }
            self.write_round(pages)?;
        }
    }

    pub fn finish(mut self, pages: &mut PageWriter<'_>) -> Result<TableIndex> {
        self.write_round(pages)?;
        Ok(self.index)
    }

    fn task_rows(&self) -> usize {
        self.threads.task_rows.next_multiple_of(PAGE_ROWS)
    }

    fn write_round(&mut self, pages: &mut PageWriter<'_>) -> Result<()> {
        let encoded = self.threads.cores.map(self.waiting.chunks(self.task_rows()), |rows| {
            let mut block = Block::default();
            Vec::from_iter(rows.chunks(PAGE_ROWS).map(|rows| encode(self.table, rows, &mut block)))
        });

        let index = &mut self.index;
        for (page, rows) in encoded.into_iter().flatten().zip(self.waiting.chunks(PAGE_ROWS)) {
            index.lifetimes = index.lifetimes.union(&page.lifetimes);
            if self.table.has_lifetimes_of_pages() {
                index.lifetimes_of_pages.push(page.lifetimes);
            }
            index.rows += rows.len() as u64;
            index.rows_ending_in_0 += page.rows_ending_in_0 as u64;
            index.first.push(rows[0].0);
            pages.write(&mut index.section, &page.content)?;
        }
        self.waiting.clear();
        Ok(())
    }
}

/// `block` is empty before and after.
fn encode(table: Table, rows: &[NewRow], block: &mut Block) -> EncodedPage {
    for (column, values) in block.ids.iter_mut().enumerate() {
        values.extend(rows.iter().map(|(ids, ..)| u64::from(ids[column])));
    }
    block.inserted.extend(rows.iter().map(|(_, inserted, _)| inserted));
    if table.is_past() {
        block.deleted.extend(rows.iter().map(|(.., deleted)| deleted));
    }

    let inserted = span(&block.inserted).expect("a page has rows");
    let lifetimes = Lifetimes { inserted, deleted: span(&block.deleted).unwrap_or([NEVER; 2]) };
    let rows_ending_in_0 = block.ids[3].iter().filter(|id| **id == 0).count();
    let mut content = Vec::with_capacity(8 * rows.len());
    for values in block.columns(table) {
        column::encode(values, &mut content);
        values.clear();
    }
    EncodedPage { content, lifetimes, rows_ending_in_0 }
}
