//! Merges segments into one.
//!
//! Merging the dictionaries gives each input a rising map from its local ids to the new ones. So rows keep their order, and are
//! merged without sorting. Only these maps are held in memory, about 7 bytes for each id of the inputs, and the packed values
//! of the terms.

use crate::dictionary::{self, DictionaryReader};
use crate::error::Result;
use crate::page::PageWriter;
use crate::segment::{Index, Segment};
use crate::table::{Blocks, LocalKey, TableWriter, join, split};
use crate::texts::{self, TextReader};
use crate::{Order, TOMBSTONE};
use beam_wire::probe::{Bug, is_planted};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io::Write;
use std::sync::Arc;

/// Writes one segment with the terms of `inputs`, and the newest of their rows for each fact. Tombstones are kept only if they
/// hide a row of the `older` segments. Both lists begin with the oldest segment.
///
/// # Panics
/// If there are more than 256 inputs, or they have 2³² ids together.
pub fn merge(older: &[Arc<Segment>], inputs: &[Arc<Segment>], out: &mut dyn Write) -> Result<()> {
    let mut merged = Merged::of(older, inputs)?;
    let kept = merged.drop_unused()?;
    let (mut pages, mut index) = (PageWriter::new(out), Index::default());

    let mut readers: Vec<(DictionaryReader, TextReader)> = inputs.iter().map(|_| Default::default()).collect();
    let entries = merged
        .sources()
        .map(|(input, local, _)| Ok(readers[input].0.entry(&inputs[input], local)?.expect("it was read before")));
    let count = merged.origins.iter().filter(|origin| origin.keep != Keep::Nothing).count();
    dictionary::write(&mut pages, &mut index, count as u32, entries)?;

    let stored = (0..).zip(merged.sources()).filter(|(_, (.., keep))| *keep == Keep::Term);
    let terms = stored.map(|(id, (input, local, _))| {
        let (text, value) = readers[input].1.term(&inputs[input], local)?;
        Ok((id, text, value))
    });
    index.texts = texts::write(&mut pages, terms)?;

    for order in Order::ALL {
        let mut table = TableWriter::default();
        merged.for_each_row(order, |ids, value| {
            table.add(&mut pages, kept.as_ref().map_or(ids, |kept| ids.map(|id| kept.rank(id))), value)
        })?;
        index.tables[order as usize] = table.finish(&mut pages)?;
    }
    index.write(pages)
}

/// The inputs, with their dictionaries merged.
struct Merged<'a> {
    older: &'a [Arc<Segment>],
    inputs: &'a [Arc<Segment>],
    /// For each input, the merged id of each local id.
    maps: Vec<Vec<u32>>,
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

impl<'a> Merged<'a> {
    fn of(older: &'a [Arc<Segment>], inputs: &'a [Arc<Segment>]) -> Result<Merged<'a>> {
        let ids: u64 = inputs.iter().map(|input| u64::from(input.ids())).sum();
        assert!(inputs.len() <= 256 && ids <= u32::MAX.into(), "too much for one segment");
        let mut maps: Vec<Vec<u32>> = inputs.iter().map(|input| Vec::with_capacity(input.ids() as usize)).collect();
        let mut readers: Vec<DictionaryReader> = inputs.iter().map(|_| Default::default()).collect();
        let mut read = |input: usize, local: usize| -> Result<_> {
            let entry = readers[input].entry(&inputs[input], local as u32)?;
            Ok(entry.map(|(id, stored)| Reverse((id, input as u8, stored))))
        };
        let mut heads = (0..inputs.len()).filter_map(|i| read(i, 0).transpose()).collect::<Result<BinaryHeap<_>>>()?;
        let (mut origins, mut previous) = (Vec::new(), None);
        while let Some(head) = heads.peek_mut() {
            let Reverse((id, input, stored)) = *head;
            if previous.replace(id) != Some(id) {
                origins.push(Origin { input, keep: Keep::Id });
            }
            let (merged, map) = (origins.len() - 1, &mut maps[usize::from(input)]);
            if stored {
                origins[merged] = Origin { input, keep: Keep::Term };
            }
            map.push(merged as u32);
            replace(head, read(input.into(), map.len())?);
        }
        Ok(Merged { older, inputs, maps, origins })
    }

    /// Drops the ids that only deleted facts had, unless their terms are stored. Returns the others; none if nothing was deleted.
    fn drop_unused(&mut self) -> Result<Option<Kept>> {
        if self.inputs.iter().all(|input| input.tombstones() == 0) {
            return Ok(None);
        }
        let mut bits = vec![0u64; self.origins.len().div_ceil(64)];
        for order in Order::ALL {
            self.for_each_row(order, |ids, _| {
                ids.iter().for_each(|id| bits[*id as usize / 64] |= 1 << (id % 64));
                Ok(())
            })?;
        }
        for (id, origin) in self.origins.iter_mut().enumerate() {
            bits[id / 64] |= u64::from(origin.keep == Keep::Term) << (id % 64);
            if bits[id / 64] >> (id % 64) & 1 == 0 {
                origin.keep = Keep::Nothing;
            }
        }
        let before = bits.iter().scan(0, |sum, word| Some(std::mem::replace(sum, *sum + word.count_ones()))).collect();
        Ok(Some(Kept { bits, before }))
    }

    /// For each id that is kept, its input and its local id there.
    fn sources(&self) -> impl Iterator<Item = (usize, u32, Keep)> {
        let mut locals = vec![0; self.inputs.len()];
        (0..).zip(&self.origins).filter(|(_, origin)| origin.keep != Keep::Nothing).map(move |(id, origin)| {
            let input = usize::from(origin.input);
            while self.maps[input][locals[input]] < id {
                locals[input] += 1;
            }
            (input, locals[input] as u32, origin.keep)
        })
    }

    /// Calls `each` with the merged ids and the value of each row that is kept, in ascending order.
    fn for_each_row(&self, order: Order, mut each: impl FnMut([u32; 4], u64) -> Result<()>) -> Result<()> {
        // The newest input has the lowest number, so its row comes first.
        let cursors = self.inputs.iter().zip(&self.maps).rev();
        let mut cursors: Vec<_> = cursors.map(|(input, map)| Cursor::new(input.blocks(order, &[]), map)).collect();
        let mut heads = BinaryHeap::new();
        for (number, cursor) in cursors.iter_mut().enumerate() {
            heads.extend(cursor.advance()?.map(|key| Reverse((key, number))));
        }
        let mut previous = None;
        while let Some(head) = heads.peek_mut() {
            let Reverse((key, number)) = *head;
            let cursor = &mut cursors[number];
            let value = cursor.blocks.block.values[cursor.position];
            if previous.replace(key) != Some(key) && (value != TOMBSTONE || self.hides_a_row(order, cursor)?) {
                each(split(key), value)?;
            }
            replace(head, cursor.advance()?.map(|key| Reverse((key, number))));
        }
        Ok(())
    }

    fn hides_a_row(&self, order: Order, cursor: &Cursor<'_>) -> Result<bool> {
        if self.older.is_empty() || is_planted(Bug::TombstoneLost) {
            return Ok(false);
        }
        let [a, b, c, d] = cursor.blocks.block.row(cursor.position).map(|local| cursor.blocks.segment.term_id(local));
        let terms = [a?, b?, c?, d?];
        let newest = self.older.iter().rev().find_map(|segment| segment.get(order, &terms).transpose()).transpose()?;
        Ok(newest.is_some_and(|value| value != TOMBSTONE))
    }
}

/// Replaces the top of a heap, or removes it.
#[inline]
fn replace<T: Ord>(mut top: PeekMut<'_, T>, next: Option<T>) {
    match next {
        Some(next) => *top = next,
        None => drop(PeekMut::pop(top)),
    }
}

/// A set of merged ids.
struct Kept {
    bits: Vec<u64>,
    /// The number of members before each word.
    before: Vec<u32>,
}

impl Kept {
    /// The number of members below an id: its local id in the new segment.
    fn rank(&self, id: u32) -> u32 {
        self.before[id as usize / 64] + (self.bits[id as usize / 64] & ((1 << (id % 64)) - 1)).count_ones()
    }
}

/// The rows of one input, by merged ids.
struct Cursor<'a> {
    blocks: Blocks,
    map: &'a [u32],
    keys: Vec<LocalKey>,
    position: usize,
}

impl Cursor<'_> {
    fn new(blocks: Blocks, map: &[u32]) -> Cursor<'_> {
        Cursor { blocks, map, keys: Vec::new(), position: 0 }
    }

    #[inline]
    fn advance(&mut self) -> Result<Option<LocalKey>> {
        self.position += 1;
        if self.position >= self.keys.len() && self.blocks.read()?.is_some() {
            let Blocks { block, segment, .. } = &self.blocks;
            segment.check_local(block.ids.iter().flatten().map(|id| *id as u32).max().unwrap_or(0))?;
            self.keys.clear();
            self.keys.extend((0..block.values.len()).map(|i| join(block.row(i).map(|id| self.map[id as usize]))));
            self.position = 0;
        }
        Ok(self.keys.get(self.position).copied())
    }
}
