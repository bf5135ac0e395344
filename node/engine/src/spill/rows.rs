//! Batches of rows in temporary files.

use super::{Extent, ScratchFile};
use crate::Result;
use crate::batch::{Batch, Rows};
use crate::bits::Bits;
use crate::context::Cx;
use crate::table::KeySet;
use beam_segments::numbering::ABSENT;
use beam_wire::codec;
use beam_wire::env::Size;
use futures::stream::{self, StreamExt};
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The files into which the keys that do not fit are divided.
const PARTITIONS: u64 = 16;

/// Batches in a file.
pub struct Spilled {
    file: ScratchFile,
    batches: Vec<Extent>,
}

impl Spilled {
    /// Whether an operator that holds this much should go on with files.
    pub fn is_due(cx: Cx<'_>, held: usize) -> bool {
        cx.scratch.is_some() && (cx.memory.should_free(held) || cx.sizes().is_reached(Size::SpilledBytes, held))
    }

    pub fn create(cx: Cx<'_>) -> Result<Spilled> {
        Ok(Spilled { file: cx.scratch.as_ref().expect("it is due").create()?, batches: Vec::new() })
    }

    pub fn write(&mut self, batch: &Batch) -> Result<()> {
        self.batches.push(self.file.append(&codec::encode(batch))?);
        Ok(())
    }

    pub fn read<'a>(self) -> Rows<'a> {
        let Spilled { file, batches } = self;
        stream::iter(batches.into_iter().map(move |extent| file.decode(extent))).boxed()
    }
}

/// Once a hash table is full, the rows of all keys that it lacks. Each file is then processed by itself.
#[derive(Default)]
pub struct Overflow {
    files: Vec<Spilled>,
    /// Another one each time, or a file could not be divided again.
    seed: u64,
}

impl Overflow {
    /// From now on, it takes the rows of all new keys.
    pub fn begin(&mut self, cx: Cx<'_>) -> Result<()> {
        if self.files.is_empty() {
            self.files = (0..PARTITIONS).map(|_| Spilled::create(cx)).collect::<Result<_>>()?;
            self.seed = cx.overflows.fetch_add(1, Relaxed);
        }
        Ok(())
    }

    /// Returns the rows that stay in memory.
    pub fn divert(&mut self, cx: Cx<'_>, batch: Batch, keys: &KeySet, vars: &Bits, held: usize) -> Result<Batch> {
        if self.files.is_empty() && !Spilled::is_due(cx, held) {
            return Ok(batch);
        }
        self.begin(cx)?;

        let (numbers, mut parts) = (keys.find(&batch), vec![Vec::new(); self.files.len()]);
        for row in batch.rows_where(|row| numbers[row] == ABSENT) {
            let mix = |hash, var| xxh3_64_with_seed(&batch.cell(var, row as usize).to_le_bytes(), hash);
            parts[(vars.iter().fold(self.seed, mix) % PARTITIONS) as usize].push(row);
        }
        for (file, rows) in self.files.iter_mut().zip(parts).filter(|(_, rows)| !rows.is_empty()) {
            file.write(&batch.gather(&rows))?;
        }
        Ok(batch.filter(|row| numbers[row] != ABSENT))
    }

    pub fn read<'a>(self) -> impl Iterator<Item = Rows<'a>> {
        self.files.into_iter().filter(|file| !file.batches.is_empty()).map(Spilled::read)
    }
}
