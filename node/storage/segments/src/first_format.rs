//! The first format of segments. Backups have it, and views of layout 2 had it.
//!
//! Its pages are those of today's format. It has only live tables, of three orders, and the last
//! column of a row is a [`Value`]. Views stacked such segments, and the newest row of a fact
//! counted.

use crate::Order;
use crate::blocks::Blocks;
use crate::build::Builder;
use crate::dictionary::DictionaryIndex;
use crate::error::Result;
use crate::lifetimes::{Lifetimes, NEVER};
use crate::memory::Memory;
use crate::page::{PageReader, PageWriter, ReadAt, Section, read_index};
use crate::pieces::integers_as_bytes;
use crate::segment::{Index, Segment};
use crate::table::{Table, TableIndex};
use crate::texts::{Compression, TextIndex};
use crate::threads::Threads;
use beam_model::{Fact, LogIndex, TermId};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"BEAMSEG1";
const HISTORY_MAGIC: &[u8; 8] = b"BEAMARR1";

/// What a live fact's value adds to the index of its insertion.
const FIRST_LIVE: u64 = 2;

/// What a row says about its fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value {
    /// The fact is deleted: 0.
    Deleted,
    /// The fact changes often, and the view has stored elsewhere whether it is live: 1.
    Hot,
    /// The fact was inserted at this index: the index plus 2.
    Live(LogIndex),
}

#[derive(Serialize, Deserialize)]
struct FirstIndex {
    dictionary: DictionaryIndex,
    filter: Section,
    texts: TextIndex,
    tables: [FirstTable; 3],
}

#[derive(Serialize, Deserialize)]
struct FirstTable {
    rows: u64,
    deleted_rows: u64,
    section: Section,
    first: Vec<[u32; 4]>,
}

/// Writes live facts, in the order of their subjects, and terms.
pub fn write<'a>(
    facts: impl Iterator<Item = (&'a Fact, LogIndex)>,
    terms: impl Iterator<Item = (&'a TermId, &'a [u8])>,
    out: &mut dyn Write,
) -> Result<()> {
    let (mut builder, mut pages) = (Builder::default(), PageWriter::new(out));
    facts.for_each(|(fact, inserted)| {
        builder.add_fact(fact, &[Order::Spog], inserted.0 + FIRST_LIVE, NEVER)
    });
    terms.for_each(|(id, term)| builder.add_term(id, term));
    let Index { dictionary, filter, texts, tables: [spog, posg, opsg, ..] } =
        builder.write_pages(&mut pages, &Threads::default(), Compression::ZstdOnly)?;
    let table = |TableIndex { rows, section, first, .. }| FirstTable {
        rows,
        deleted_rows: 0,
        section,
        first,
    };
    pages.finish(
        &FirstIndex { dictionary, filter, texts, tables: [spog, posg, opsg].map(table) },
        MAGIC,
    )
}

/// Opens such a segment. Its terms are read as those of any other, and its rows with [`rows`].
pub fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Segment>> {
    let FirstIndex { dictionary, filter, texts, tables } = read_index(&file, MAGIC)?;
    let mut index = Index { dictionary, filter, texts, ..Index::default() };
    for (table, FirstTable { rows, section, first, .. }) in index.tables.iter_mut().zip(tables) {
        *table =
            TableIndex { rows, section, first, lifetimes: Lifetimes::ALL, ..TableIndex::default() };
    }
    Segment::with_index(Box::new(file), index, memory)
}

/// The rows that begin with `prefix`, from the terms `from` on.
pub fn rows(
    segment: &Arc<Segment>,
    order: Order,
    prefix: &[TermId],
    from: &[TermId; 4],
) -> Result<Option<Rows>> {
    let Some(ids) = segment.local_ids(prefix)? else { return Ok(None) };
    let (mut blocks, from) =
        (segment.blocks(Table::Live(order), &ids[..prefix.len()]), segment.lower_bound(from)?);
    blocks.skip_to(from);
    Ok(Some(Rows { blocks, from, next: 0 }))
}

/// Rows in ascending order: their terms as [`Order::arrange`] returns them, and their values.
pub struct Rows {
    blocks: Blocks,
    from: [u32; 4],
    /// The next row of the current block.
    next: usize,
}

impl Rows {
    fn read(&mut self) -> Result<Option<([TermId; 4], Value)>> {
        while self.next >= self.blocks.current().len() {
            let Some(block) = self.blocks.read()? else {
                self.next = usize::MAX;
                return Ok(None);
            };
            self.next = (0..block.len()).take_while(|i| block.row(*i) < self.from).count();
        }
        let (block, row) = (self.blocks.current(), self.next);
        self.next += 1;
        let value = match block.inserted[row] {
            0 => Value::Deleted,
            1 => Value::Hot,
            live => Value::Live(LogIndex(live - FIRST_LIVE)),
        };
        Ok(Some((self.blocks.segment().terms_of_row(block.row(row))?, value)))
    }
}

impl Iterator for Rows {
    type Item = Result<([TermId; 4], Value)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// Reads the file in which a view of layout 2 kept its write history: each chunk, as little-endian
/// indexes.
pub fn history_chunks(file: impl ReadAt) -> Result<impl Iterator<Item = Result<Vec<u8>>>> {
    let (section, mut reader): (Section, _) =
        (read_index(&file, HISTORY_MAGIC)?, PageReader::default());
    Ok((0..section.pages())
        .map(move |number| reader.read(&file, &section, number, integers_as_bytes)))
}
