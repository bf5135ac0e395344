//! Rows that do not fit into memory, in files without a name: they vanish with the query, or with the process.

use super::Result;
use super::batch::{Batch, Rows};
use super::bits::Bits;
use super::context::Cx;
use super::table::KeySet;
use crate::QueryError;
use beam_disk::budget::Share;
use beam_segments::numbering::ABSENT;
use beam_wire::env::Size;
use beam_wire::{CallError, Code, codec};
use futures::stream::{self, StreamExt};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A query may write this many times its limit of memory.
const DISK_FACTOR: usize = 32;
/// An operator that holds less than this fraction of the query's memory frees too little by spilling.
const SMALL_DIVISOR: usize = 16;
/// The files into which the keys that do not fit are divided.
const PARTITIONS: u64 = 16;

/// Batches in a file.
pub struct Spilled {
    file: File,
    share: Share,
    end: u64,
    /// The offset, length and checksum of each.
    batches: Vec<(u64, usize, u64)>,
}

impl Spilled {
    /// Whether an operator that holds this much should go on with files.
    pub fn is_due(cx: Cx<'_>, held: usize) -> bool {
        let lacks_memory = held > cx.memory.max / SMALL_DIVISOR && !cx.memory.can_spare(0);
        cx.options.spill.is_some() && (lacks_memory || cx.sizes().is_reached(Size::SpilledBytes, held))
    }

    pub fn create(cx: Cx<'_>) -> Result<Spilled> {
        let (directory, budget) = cx.options.spill.as_ref().expect("it is due");
        let file = tempfile::tempfile_in(directory).map_err(failed)?;
        Ok(Spilled { file, share: budget.share(directory), end: 0, batches: Vec::new() })
    }

    pub fn write(&mut self, cx: Cx<'_>, batch: &Batch) -> Result<()> {
        let (bytes, max) = (codec::encode(batch), cx.memory.max.saturating_mul(DISK_FACTOR));
        if cx.spilled.fetch_add(bytes.len(), Relaxed) > max {
            return Err(QueryError::TooLarge {
                what: format!("its rows need more than {} MiB of temporary files", max >> 20),
                advice: "make it more selective, or raise [query] memory_mib",
            });
        }
        if !self.share.grow(bytes.len() as u64) {
            return Err(no_room());
        }
        self.file.write_all_at(&bytes, self.end).map_err(failed)?;
        self.batches.push((self.end, bytes.len(), xxh3_64(&bytes)));
        self.end += bytes.len() as u64;
        Ok(())
    }

    pub fn read<'a>(self) -> Rows<'a> {
        let Spilled { file, share, batches, .. } = self;
        let read = move |(offset, length, checksum)| {
            // The file counts for as long as it is open.
            let _share = &share;
            let mut bytes = vec![0; length];
            file.read_exact_at(&mut bytes, offset).map_err(failed)?;
            let batch = codec::decode(&bytes).ok().filter(|_| xxh3_64(&bytes) == checksum);
            batch.ok_or_else(|| failed(io::Error::other("wrong checksum")))
        };
        stream::iter(batches.into_iter().map(read)).boxed()
    }
}

/// Not retried: the query would fill the disks of the other replicas, too.
fn no_room() -> QueryError {
    QueryError::TooLarge {
        what: "its temporary files need more disk space than the view can spare".into(),
        advice: "make it more selective, run fewer such queries at once, or free space on the view's disk",
    }
}

fn failed(error: io::Error) -> QueryError {
    if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
        return no_room();
    }
    CallError::elsewhere(Code::Storage, format!("a temporary file of the query failed: {error}")).into()
}

/// Once a hash table is full, the rows of all keys that it lacks. Each file is then processed by itself.
#[derive(Default)]
pub struct Overflow {
    files: Vec<Spilled>,
    /// Another one each time, or a file could not be divided again.
    seed: u64,
}

impl Overflow {
    /// Returns the rows that stay in memory.
    pub fn divert(&mut self, cx: Cx<'_>, batch: Batch, keys: &KeySet, vars: &Bits, held: usize) -> Result<Batch> {
        if self.files.is_empty() {
            if !Spilled::is_due(cx, held) {
                return Ok(batch);
            }
            self.files = (0..PARTITIONS).map(|_| Spilled::create(cx)).collect::<Result<_>>()?;
            self.seed = cx.spilled.load(Relaxed) as u64;
        }
        let (numbers, mut parts) = (keys.find(&batch), vec![Vec::new(); self.files.len()]);
        for row in batch.rows_where(|row| numbers[row] == ABSENT) {
            let mix = |hash, var| xxh3_64_with_seed(&batch.cell(var, row as usize).to_le_bytes(), hash);
            parts[(vars.iter().fold(self.seed, mix) % PARTITIONS) as usize].push(row);
        }
        for (file, rows) in self.files.iter_mut().zip(parts).filter(|(_, rows)| !rows.is_empty()) {
            file.write(cx, &batch.gather(&rows))?;
        }
        Ok(batch.filter(|row| numbers[row] != ABSENT))
    }

    pub fn read<'a>(self) -> impl Iterator<Item = Rows<'a>> {
        self.files.into_iter().filter(|file| file.end > 0).map(Spilled::read)
    }
}
