//! Merges segments into one.
//!
//! Merging the dictionaries gives each input a rising map from its local ids to the new ones. So
//! rows keep their order, and are merged without sorting. Only these maps and the new filter are
//! held in memory: [`MERGE_BYTES_PER_ID`]. Ranges of keys are merged on several cores.
//!
//! Live rows that were deleted since their segment was written move to the tables of past versions.
//! A merge that *sweeps* drops old versions, and then the ids and terms that no row has any more.

mod cut;
mod rows;

pub use cut::{Cut, Pinning, Placement, cut};

use crate::Order;
use crate::dictionary::{self, DictionaryReader};
use crate::error::Result;
use crate::id_map::IdMap;
use crate::lifetimes::{Lifetimes, NEVER};
use crate::page::PageWriter;
use crate::segment::{Index, Segment};
use crate::table::{Block, Table, split};
use crate::texts::{self, TextReader};
use crate::threads::Threads;
use beam_model::{LogIndex, TermId};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io::Write;
use std::sync::Arc;

/// About how much memory a merge takes for each id of its inputs.
pub const MERGE_BYTES_PER_ID: u64 = 5;

/// What a merge must know that its inputs do not say.
pub trait Surroundings: Sync {
    /// Whether any row of an input's live table was deleted since.
    fn has_deleted(&self, input: usize, order: Order) -> bool;

    /// Replaces `deleted` by the index of deletion of each row in a block of that table, or empties
    /// it if all are live.
    fn read_deleted(
        &self,
        input: usize,
        order: Order,
        block: &Block,
        deleted: &mut Vec<u64>,
    ) -> Result<()>;

    /// Whether a term must stay although no row of the result has it.
    fn needs_term(&self, id: &TermId) -> Result<bool>;

    /// The pairs of object and predicate whose rows in [`Order::Opsg`] are dropped, as local ids of
    /// an input.
    fn dropped_pairs(&self, _input: usize) -> &[[u32; 2]] {
        &[]
    }
}

/// Writes one segment with the rows and terms of `inputs`. With `sweep_until`, it drops the
/// versions that were deleted at or before that index.
///
/// # Panics
/// If there are more than 256 inputs, or they have 2³¹ ids together.
pub fn merge(
    inputs: &[Arc<Segment>],
    surroundings: &dyn Surroundings,
    sweep_until: Option<LogIndex>,
    threads: &Threads,
    out: &mut dyn Write,
) -> Result<()> {
    let kept_versions = sweep_until.map_or(Lifetimes::ALL, Lifetimes::outliving);
    let mut merged = Merged::of(inputs, surroundings, threads, kept_versions, drop)?;
    let kept_ids = sweep_until.map(|_| merged.drop_unused()).transpose()?;

    let mut pages = PageWriter::new(out);
    let mut index = merged.write_terms(&mut pages)?;
    for table in Table::all() {
        index.tables[table.number()] =
            merged.write_table(&mut pages, table, None, kept_ids.as_ref())?;
    }
    index.write(pages)
}

/// The inputs, with their dictionaries merged.
struct Merged<'a> {
    inputs: &'a [Arc<Segment>],
    surroundings: &'a dyn Surroundings,
    threads: &'a Threads,
    kept_versions: Lifetimes,
    /// Rows that were inserted after this index are dropped, and those that were deleted after it
    /// are live.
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

impl<'a> Merged<'a> {
    /// `on_id` is called with the term id of each merged id, in their order.
    fn of(
        inputs: &'a [Arc<Segment>],
        surroundings: &'a dyn Surroundings,
        threads: &'a Threads,
        kept_versions: Lifetimes,
        mut on_id: impl FnMut(TermId),
    ) -> Result<Self> {
        let ids: u64 = inputs.iter().map(|input| u64::from(input.ids())).sum();
        assert!(inputs.len() <= 256 && ids <= i32::MAX as u64, "too much for one segment");
        let mut maps: Vec<IdMap> =
            inputs.iter().map(|input| IdMap::with_capacity(input.ids() as usize)).collect();
        let mut readers: Vec<DictionaryReader> =
            inputs.iter().map(|_| Default::default()).collect();
        let mut read = |input: usize, local: usize| -> Result<_> {
            if local == inputs[input].ids() as usize {
                return Ok(None);
            }
            let (id, stored) = readers[input].entry(&inputs[input], local as u32)?;
            Ok(Some(Reverse((id, input as u8, stored))))
        };
        let mut heads = (0..inputs.len())
            .filter_map(|i| read(i, 0).transpose())
            .collect::<Result<BinaryHeap<_>>>()?;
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
        Ok(Merged { inputs, surroundings, threads, kept_versions, as_of: NEVER, maps, origins })
    }

    /// Writes the dictionary and the terms.
    fn write_terms(&self, pages: &mut PageWriter<'_>) -> Result<Index> {
        let inputs = self.inputs;
        let mut index = Index::default();
        let mut readers: Vec<(DictionaryReader, TextReader)> =
            inputs.iter().map(|_| Default::default()).collect();
        let kept = || self.sources().filter(|(.., keep)| *keep != Keep::Nothing);

        let entries = kept().map(|(input, local, keep)| {
            let (id, _) = readers[input].0.entry(&inputs[input], local)?;
            Ok((id, keep == Keep::Term))
        });
        let count = self.origins.iter().filter(|origin| origin.keep != Keep::Nothing).count();
        dictionary::write(pages, &mut index, count as u32, entries)?;

        let stored = (0..).zip(kept()).filter(|(_, (.., keep))| *keep == Keep::Term);
        let terms = stored
            .map(|(id, (input, local, _))| Ok((id, readers[input].1.term(&inputs[input], local)?)));
        index.texts = texts::write(pages, self.threads, texts::Compression::WithSymbols, terms)?;
        Ok(index)
    }

    /// Drops the ids that no row has, unless their terms are needed elsewhere. Returns the others.
    fn drop_unused(&mut self) -> Result<KeptIds> {
        let mut used = IdBits::with_capacity(self.origins.len());
        for mut cursor in Table::all().flat_map(|table| self.cursors(table)) {
            while let Some(row) = cursor.next()? {
                split(row.key).into_iter().for_each(|id| used.insert(id));
            }
        }

        let mut readers: Vec<DictionaryReader> =
            self.inputs.iter().map(|_| Default::default()).collect();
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
        let before = bits
            .iter()
            .scan(0, |sum, word| Some(std::mem::replace(sum, *sum + word.count_ones())))
            .collect();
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
        self.before[id as usize / 64]
            + (self.bits[id as usize / 64] & ((1 << (id % 64)) - 1)).count_ones()
    }
}
