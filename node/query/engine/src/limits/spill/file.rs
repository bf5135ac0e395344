//! Temporary files, and their limits.

use crate::limits::account::Account;
use crate::limits::{Limits, MEMORY_BYTES};
use crate::{QueryError, Result};
use beam_disk::budget::{Budget, Share};
use beam_wire::{CallError, Code};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::xxh3_64;

/// The files of a query may have this many times its limit of memory.
const DISK_FACTOR: usize = 32;
/// A term takes up to this many times the space of its id in a row.
const TERM_FACTOR: usize = 16;

/// Where the queries of a node keep temporary files.
#[derive(Clone, Debug)]
pub struct ScratchSpace {
    /// A directory that exists.
    pub directory: Arc<Path>,
    /// What the files of all queries count against.
    pub budget: Budget,
}

/// The room that one query has for one kind of files. Clones share it.
#[derive(Clone)]
pub struct Scratch {
    space: ScratchSpace,
    /// The subject of "need more than".
    what: &'static str,
    used: Arc<AtomicUsize>,
    max: usize,
    accounts: Arc<[Arc<Account>]>,
}

/// A file that is only appended to.
pub struct ScratchFile {
    file: File,
    bytes: usize,
    share: Share,
    scratch: Scratch,
}

/// Some bytes of a file.
#[derive(Clone, Copy)]
pub struct Extent {
    pub offset: u64,
    pub length: u32,
    pub checksum: u32,
}

impl Extent {
    pub fn of(offset: u64, bytes: &[u8]) -> Extent {
        Extent { offset, length: bytes.len() as u32, checksum: xxh3_64(bytes) as u32 }
    }
}

impl Scratch {
    pub fn for_rows(limits: &Limits) -> Option<Scratch> {
        Scratch::new(limits, "its rows", limits.memory_bytes_max)
    }

    /// A lower limit of memory does not shrink this room, as it does not shrink the dictionary of a
    /// view.
    pub fn for_buffers(limits: &Limits) -> Option<Scratch> {
        Scratch::new(
            limits,
            "its terms",
            limits.memory_bytes_max.max(MEMORY_BYTES).saturating_mul(TERM_FACTOR),
        )
    }

    fn new(limits: &Limits, what: &'static str, memory_bytes: usize) -> Option<Scratch> {
        let max = memory_bytes.saturating_mul(DISK_FACTOR);
        Some(Scratch {
            space: limits.resources.scratch.clone()?,
            what,
            used: Arc::default(),
            max,
            accounts: limits.resources.pool.accounts.clone(),
        })
    }

    pub fn create(&self) -> Result<ScratchFile> {
        let ScratchSpace { directory, budget } = &self.space;
        let file = tempfile::tempfile_in(directory).map_err(failed)?;
        Ok(ScratchFile { file, bytes: 0, share: budget.share(directory), scratch: self.clone() })
    }
}

impl ScratchFile {
    /// The offset of the next bytes.
    pub fn end(&self) -> u64 {
        self.bytes as u64
    }

    pub fn append(&mut self, bytes: &[u8]) -> Result<Extent> {
        let Scratch { what, used, max, accounts, .. } = &self.scratch;
        if used.load(Relaxed) > *max {
            return Err(QueryError::TooLarge {
                what: format!("{what} need more than {} MiB of temporary files", max >> 20),
                advice: "make it more selective, or raise [query] memory_mib",
            });
        }
        if !self
            .share
            .grow_within(bytes.len() as u64, accounts.iter().map(|account| account.files()))
        {
            return Err(no_room());
        }

        let extent = Extent::of(self.end(), bytes);
        self.file.write_all_at(bytes, extent.offset).map_err(failed)?;
        used.fetch_add(bytes.len(), Relaxed);
        for account in accounts.iter() {
            account.file_bytes.fetch_add(bytes.len(), Relaxed);
        }
        self.bytes += bytes.len();
        Ok(extent)
    }

    pub fn read(&self, extent: Extent) -> Result<Vec<u8>> {
        let mut bytes = vec![0; extent.length as usize];
        self.file.read_exact_at(&mut bytes, extent.offset).map_err(failed)?;
        if Extent::of(extent.offset, &bytes).checksum != extent.checksum {
            return Err(failed(io::Error::other("wrong checksum")));
        }
        Ok(bytes)
    }

    /// Reads an encoded value.
    pub fn decode<T: serde::de::DeserializeOwned>(&self, extent: Extent) -> Result<T> {
        beam_wire::codec::decode(&self.read(extent)?)
            .map_err(|error| failed(io::Error::other(error)))
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        self.scratch.used.fetch_sub(self.bytes, Relaxed);
        for account in self.scratch.accounts.iter() {
            account.file_bytes.fetch_sub(self.bytes, Relaxed);
        }
    }
}

/// Not retried: the query would fill the disks of the other replicas, too.
fn no_room() -> QueryError {
    QueryError::TooLarge {
        what: "its temporary files need more disk space than the node can spare".into(),
        advice: "make it more selective, run fewer such queries at once, or free space on the \
                 node's disk",
    }
}

fn failed(error: io::Error) -> QueryError {
    if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
        return no_room();
    }
    CallError::elsewhere(Code::Storage, format!("a temporary file of the query failed: {error}"))
        .into()
}
