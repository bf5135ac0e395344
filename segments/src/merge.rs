//! Merges segments into one.
//!
//! Merging the dictionaries gives each input a rising map from its local ids to the new ones. So rows keep their order, and are
//! merged without sorting. Only these maps and the new filter are held in memory: [`MERGE_BYTES_PER_ID`].
//!
//! Live rows that were deleted since their segment was written move to the tables of past versions. A merge that *sweeps* drops
//! old versions, and then the ids and terms that no row has any more.

mod cut;

pub use cut::{Cut, Pinning, Placement, cut};

use crate::Order;
use crate::blocks::Blocks;
use crate::column::VALUES_MAX as PAGE_ROWS;
use crate::dictionary::{self, DictionaryReader};
use crate::error::Result;
use crate::id_map::IdMap;
use crate::lifetimes::{Lifetimes, NEVER};
use crate::page::PageWriter;
use crate::segment::{Index, Segment};
use crate::table::{Block, LocalKey, Table, TableIndex, TableWriter, join, split};
use crate::texts::{self, TextReader};
use crate::tournament::Tournament;
use beam_model::{LogIndex, TermId};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io::Write;
use std::sync::Arc;

/// About how much memory a merge takes for each id of its inputs.
pub const MERGE_BYTES_PER_ID: u64 = 5;

/// What a merge must know that its inputs do not say.
pub trait Surroundings {
    /// Whether any row of an input's live table was deleted since.
    fn has_deleted(&self, input: usize, order: Order) -> bool;

    /// Replaces `deleted` by the index of deletion of each row in a block of that table, or empties it if all are live.
    fn read_deleted(&self, input: usize, order: Order, block: &Block, deleted: &mut Vec<u64>) -> Result<()>;

    /// Whether a term must stay although no row of the result has it.
    fn needs_term(&self, id: &TermId) -> Result<bool>;

    /// The pairs of object and predicate whose rows in [`Order::Opsg`] are dropped, as local ids of an input.
    fn dropped_pairs(&self, _input: usize) -> &[[u32; 2]] {
        &[]
    }
}

/// Writes one segment with the rows and terms of `inputs`. With `sweep_until`, it drops the versions that were deleted at or
/// before that index.
///
/// # Panics
/// If there are more than 256 inputs, or they have 2³¹ ids together.
pub fn merge(
    inputs: &[Arc<Segment>],
    surroundings: &dyn Surroundings,
    sweep_until: Option<LogIndex>,
    out: &mut dyn Write,
) -> Result<()> {
    let kept_versions = sweep_until.map_or(Lifetimes::ALL, Lifetimes::outliving);
    let mut merged = Merged::of(inputs, surroundings, kept_versions, drop)?;
    let kept_ids = sweep_until.map(|_| merged.drop_unused()).transpose()?;

    let mut pages = PageWriter::new(out);
    let mut index = merged.write_terms(&mut pages)?;
    for table in Table::all() {
        index.tables[table.number()] =
            merged.write_table(&mut pages, table, merged.cursors(table), kept_ids.as_ref())?;
    }
    index.write(pages)
}

/// The inputs, with their dictionaries merged.
struct Merged<'a> {
    inputs: &'a [Arc<Segment>],
    surroundings: &'a dyn Surroundings,
    kept_versions: Lifetimes,
    /// Rows that were inserted after this index are dropped, and those that were deleted after it are live.
    as_of: u64,
    /// For each input, the merged id of each local id.
    maps: Vec<IdMap>,
    /// For each merged id.
    origins: Vec<Origin>,
}

/// The input that an id is taken from.
#[derive(Clone, Copy)]
struct Origin {
    input: u8,
    keep: Keep,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    Nothing,
    Id,
    Term,
}

/// A row, by merged ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    key: LocalKey,
    inserted: u64,
    deleted: u64,
}

impl Row {
    /// It follows all rows, because merged ids are below 2³¹.
    const END: Row = Row { key: LocalKey::MAX, inserted: 0, deleted: 0 };
}

impl<'a> Merged<'a> {
    /// `on_id` is called with the term id of each merged id, in their order.
    fn of(
        inputs: &'a [Arc<Segment>],
        surroundings: &'a dyn Surroundings,
        kept_versions: Lifetimes,
        mut on_id: impl FnMut(TermId),
    ) -> Result<Self> {
        let ids: u64 = inputs.iter().map(|input| u64::from(input.ids())).sum();
        assert!(inputs.len() <= 256 && ids <= i32::MAX as u64, "too much for one segment");
        let mut maps: Vec<IdMap> = inputs.iter().map(|input| IdMap::with_capacity(input.ids() as usize)).collect();
        let mut readers: Vec<DictionaryReader> = inputs.iter().map(|_| Default::default()).collect();
        let mut read = |input: usize, local: usize| -> Result<_> {
            if local == inputs[input].ids() as usize {
                return Ok(None);
            }
            let (id, stored) = readers[input].entry(&inputs[input], local as u32)?;
            Ok(Some(Reverse((id, input as u8, stored))))
        };
        let mut heads = (0..inputs.len()).filter_map(|i| read(i, 0).transpose()).collect::<Result<BinaryHeap<_>>>()?;
        let (mut origins, mut previous) = (Vec::new(), None);
        while let Some(mut head) = heads.peek_mut() {
            let Reverse((id, input, stored)) = *head;
            if previous.replace(id) != Some(id) {
                origins.push(Origin { input, keep: Keep::Id });
                on_id(id);
            }
            let (merged, map) = (origins.len() - 1, &mut maps[usize::from(input)]);
            if stored && origins[merged].keep == Keep::Id {
                origins[merged] = Origin { input, keep: Keep::Term };
            }
            map.push(merged as u32);
            match read(input.into(), map.len())? {
                Some(next) => *head = next,
                None => drop(PeekMut::pop(head)),
            }
        }
        Ok(Merged { inputs, surroundings, kept_versions, as_of: NEVER, maps, origins })
    }

    /// Writes the dictionary and the terms.
    fn write_terms(&self, pages: &mut PageWriter<'_>) -> Result<Index> {
        let inputs = self.inputs;
        let mut index = Index::default();
        let mut readers: Vec<(DictionaryReader, TextReader)> = inputs.iter().map(|_| Default::default()).collect();
        let kept = || self.sources().filter(|(.., keep)| *keep != Keep::Nothing);

        let entries = kept().map(|(input, local, keep)| {
            let (id, _) = readers[input].0.entry(&inputs[input], local)?;
            Ok((id, keep == Keep::Term))
        });
        let count = self.origins.iter().filter(|origin| origin.keep != Keep::Nothing).count();
        dictionary::write(pages, &mut index, count as u32, entries)?;

        let stored = (0..).zip(kept()).filter(|(_, (.., keep))| *keep == Keep::Term);
        let terms = stored.map(|(id, (input, local, _))| Ok((id, readers[input].1.term(&inputs[input], local)?)));
        index.texts = texts::write(pages, texts::Compression::WithSymbols, terms)?;
        Ok(index)
    }

    /// Writes the rows of some cursors as a table. Without `kept_ids`, the merged ids are the new local ids.
    fn write_table(
        &self,
        pages: &mut PageWriter<'_>,
        table: Table,
        cursors: Vec<Cursor<'_>>,
        kept_ids: Option<&KeptIds>,
    ) -> Result<TableIndex> {
        let mut writer = TableWriter::new(table);
        for_each_row(cursors, |Row { key, inserted, deleted }| {
            let ids = kept_ids.map_or(split(key), |kept| split(key).map(|id| kept.rank(id)));
            writer.add(pages, ids, inserted, deleted)
        })?;
        writer.finish(pages)
    }

    /// Drops the ids that no row has, unless their terms are needed elsewhere. Returns the others.
    fn drop_unused(&mut self) -> Result<KeptIds> {
        let mut used = IdBits::with_capacity(self.origins.len());
        for mut cursor in Table::all().flat_map(|table| self.cursors(table)) {
            while let Some(row) = cursor.next()? {
                split(row.key).into_iter().for_each(|id| used.insert(id));
            }
        }

        let mut readers: Vec<DictionaryReader> = self.inputs.iter().map(|_| Default::default()).collect();
        for (id, (input, local, keep)) in (0..).zip(self.sources()) {
            if keep == Keep::Term && !used.contains(id) {
                let (term, _) = readers[input].entry(&self.inputs[input], local)?;
                if self.surroundings.needs_term(&term)? {
                    used.insert(id);
                }
            }
        }
        Ok(self.keep_only(used))
    }

    fn keep_only(&mut self, kept: IdBits) -> KeptIds {
        for (id, origin) in (0..).zip(&mut self.origins) {
            if !kept.contains(id) {
                origin.keep = Keep::Nothing;
            }
        }
        let IdBits(bits) = kept;
        let before = bits.iter().scan(0, |sum, word| Some(std::mem::replace(sum, *sum + word.count_ones()))).collect();
        KeptIds { bits, before }
    }

    /// For each merged id, its input and its local id there.
    fn sources(&self) -> impl Iterator<Item = (usize, u32, Keep)> {
        let mut locals = vec![0; self.inputs.len()];
        (0..).zip(&self.origins).map(move |(id, origin)| {
            let input = usize::from(origin.input);
            while self.maps[input].get(locals[input]) < id {
                locals[input] += 1;
            }
            (input, locals[input], origin.keep)
        })
    }

    /// All that has rows for a table of the result.
    fn cursors(&self, table: Table) -> Vec<Cursor<'_>> {
        let wanted = match table {
            Table::Past(_) => Lifetimes { deleted: [self.kept_versions.deleted[0], NEVER - 1], ..Lifetimes::ALL },
            Table::Live(_) | Table::Pins => Lifetimes::LIVE,
        };
        let wanted = Lifetimes { inserted: [0, self.as_of], ..wanted };
        let mut cursors = Vec::new();
        for (input, segment) in self.inputs.iter().enumerate() {
            let changed = match table {
                Table::Live(order) | Table::Past(order) if self.surroundings.has_deleted(input, order) => Some(order),
                _ => None,
            };
            let mut add = |table, changed| {
                let (blocks, rows, deleted) = (segment.blocks(table, &[]), Vec::new(), Vec::new());
                cursors.push(Cursor { merged: self, input, blocks, changed, wanted, centres: None, deleted, rows });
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
fn for_each_row(mut cursors: Vec<Cursor<'_>>, mut each: impl FnMut(Row) -> Result<()>) -> Result<()> {
    let head = |cursor: &mut Cursor<'_>| Ok(cursor.next()?.unwrap_or(Row::END));
    let Some(mut heads) = Tournament::of(cursors.iter_mut().map(head).collect::<Result<_>>()?) else {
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
            each(row)?;
        }
        heads.advance(head(&mut cursors[number])?);
    }
}

/// A set of merged ids.
struct IdBits(Vec<u64>);

impl IdBits {
    fn with_capacity(ids: usize) -> IdBits {
        IdBits(vec![0; ids.div_ceil(64)])
    }

    #[inline]
    fn insert(&mut self, id: u32) {
        self.0[id as usize / 64] |= 1 << (id % 64);
    }

    #[inline]
    fn contains(&self, id: u32) -> bool {
        self.0[id as usize / 64] >> (id % 64) & 1 == 1
    }
}

/// The merged ids that the new segment has.
struct KeptIds {
    bits: Vec<u64>,
    /// The number of members before each word.
    before: Vec<u32>,
}

impl KeptIds {
    /// The number of members below an id: its local id in the new segment.
    fn rank(&self, id: u32) -> u32 {
        self.before[id as usize / 64] + (self.bits[id as usize / 64] & ((1 << (id % 64)) - 1)).count_ones()
    }
}

/// The wanted rows of one table of one input.
struct Cursor<'a> {
    merged: &'a Merged<'a>,
    input: usize,
    blocks: Blocks,
    /// The order of a live table in which rows were deleted since.
    changed: Option<Order>,
    wanted: Lifetimes,
    /// A column, and the merged ids that a wanted row has in it.
    centres: Option<(usize, &'a IdBits)>,
    deleted: Vec<u64>,
    /// What is left of the current block. The next row is last.
    rows: Vec<Row>,
}

impl Cursor<'_> {
    #[inline(always)]
    fn next(&mut self) -> Result<Option<Row>> {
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
            self.blocks.segment().check_local(locals.iter().fold(0, |highest, id| highest.max(*id as u32)))?;
            merged.iter_mut().zip(locals).for_each(|(merged, local)| *merged = map.get(*local as u32));
        }
        match self.changed {
            Some(order) => self.merged.surroundings.read_deleted(self.input, order, block, &mut self.deleted)?,
            None => self.deleted.clone_from(&block.deleted),
        }
        let dropped = match self.blocks.table() {
            Table::Live(Order::Opsg) | Table::Past(Order::Opsg) => self.merged.surroundings.dropped_pairs(self.input),
            _ => &[],
        };
        for i in (0..block.len()).rev() {
            if self.centres.is_some_and(|(column, centres)| !centres.contains(ids[column][i])) {
                continue;
            }
            let inserted = block.inserted[i];
            let deleted = self.deleted.get(i).copied().filter(|at| *at <= self.merged.as_of).unwrap_or(NEVER);
            if self.wanted.contain(inserted, deleted) && !block.begins_with_any(i, dropped) {
                self.rows.push(Row { key: join([ids[0][i], ids[1][i], ids[2][i], ids[3][i]]), inserted, deleted });
            }
        }
        Ok(())
    }
}
