//! Batches of rows in temporary files.

use super::Cx;
use crate::Result;
use crate::limits::spill::{Extent, ScratchFile};
use crate::rows::batch::{Batch, Rows};
use crate::rows::ids::Id;
use crate::rows::keys::{Inserted, KeySet};
use beam_segments::numbering::ABSENT;
use beam_wire::codec;
use beam_wire::env::Size;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The files into which the keys that do not fit are divided.
const FILES: usize = 16;

/// Cuts the input of an operator that spills. One more batch then cannot take it past its limit,
/// whatever sizes the batches have at this site. `row_bytes` is what the operator holds for a row
/// beside its columns.
pub fn in_portions<'a>(cx: Cx<'a>, input: Rows<'a>, row_bytes: usize) -> Rows<'a> {
    let portions = move |batch: Batch| {
        let row_bytes = row_bytes + 2 * batch.columns.len() * size_of::<Id>();
        let rows = cx.resources.memory.portion_rows(cx.partitions() * row_bytes);
        batch.into_rows_of(rows)
    };
    input.map_ok(portions).try_flatten().boxed()
}

/// Batches in a file.
pub struct Spilled {
    file: ScratchFile,
    rows: usize,
    batches: Vec<Extent>,
}

impl Spilled {
    /// Whether an operator that holds this much should go on with files. Its other partitions are
    /// taken to hold as much.
    pub fn is_due(cx: Cx<'_>, held: usize) -> bool {
        let held = cx.partitions() * held;
        cx.resources.scratch.is_some()
            && (cx.resources.memory.should_free(held)
                || cx.sizes().is_reached(Size::SpilledBytes, held))
    }

    pub fn create(cx: Cx<'_>) -> Result<Spilled> {
        Ok(Spilled {
            file: cx.resources.scratch.as_ref().expect("it is due").create()?,
            rows: 0,
            batches: Vec::new(),
        })
    }

    pub fn write(&mut self, batch: &Batch) -> Result<()> {
        self.batches.push(self.file.append(&codec::encode(batch))?);
        self.rows += batch.len;
        Ok(())
    }

    /// The number of rows in the file.
    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn read<'a>(self) -> Rows<'a> {
        let Spilled { file, batches, .. } = self;
        stream::iter(batches.into_iter().map(move |extent| file.decode(extent))).boxed()
    }
}

/// Once a hash table is full, the rows of all keys that it lacks. Each file is then processed by
/// itself.
#[derive(Default)]
pub struct Overflow {
    files: Vec<Spilled>,
    /// Another one each time, or a file could not be divided again.
    seed: u64,
}

impl Overflow {
    /// Inserts the keys of a batch into a table, unless that is full. Returns the rows whose keys
    /// are in the table then. `held` is the memory that a full table would free: its own, and that
    /// of what belongs to its keys.
    pub fn insert(
        &mut self,
        cx: Cx<'_>,
        batch: Batch,
        keys: &mut KeySet,
        held: usize,
    ) -> Result<(Batch, Inserted)> {
        if self.files.is_empty() {
            let [all_held, growth] =
                [held, keys.growth(batch.len)].map(|bytes| cx.partitions() * bytes);
            let would_outgrow =
                cx.resources.scratch.is_some() && !cx.resources.memory.can_grow(all_held, growth);
            if keys.is_empty() || !(would_outgrow || Spilled::is_due(cx, held)) {
                let inserted = keys.insert(&batch);
                return Ok((batch, inserted));
            }
            self.files = (0..FILES.div_ceil(cx.partitions()))
                .map(|_| Spilled::create(cx))
                .collect::<Result<_>>()?;
            self.seed = cx.state.overflows.fetch_add(1, Relaxed);
        }

        let mut numbers = keys.find(&batch);
        let mut parts = vec![Vec::new(); self.files.len()];
        for row in batch.rows_where(|row| numbers[row] == ABSENT) {
            let mix =
                |hash, var| xxh3_64_with_seed(&batch.cell(var, row as usize).to_le_bytes(), hash);
            parts[(keys.vars().iter().fold(self.seed, mix) % self.files.len() as u64) as usize]
                .push(row);
        }
        for (file, rows) in self.files.iter_mut().zip(parts).filter(|(_, rows)| !rows.is_empty()) {
            file.write(&batch.gather(&rows))?;
        }

        let known = batch.filter(|row| numbers[row] != ABSENT);
        numbers.retain(|number| *number != ABSENT);
        Ok((known, Inserted { numbers, firsts: Vec::new() }))
    }

    /// Whether its table still takes new keys.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub fn read<'a>(self) -> impl Iterator<Item = Rows<'a>> {
        self.files.into_iter().filter(|file| file.rows > 0).map(Spilled::read)
    }
}
