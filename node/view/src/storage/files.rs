//! The immutable files of a view: segments, and the write history.
//!
//! A file is written and synced before the manifest names it, and removed only after a manifest without it is durable. It
//! is hashed in *blocks*, the unit in which it is scanned for damage and sent to replicas.

use super::error::StorageError;
use beam_disk::{Disk, DiskFile};
use beam_segments::{ReadAt, SegmentError};
use beam_wire::message::view::FileHashes;
use beam_wire::probe::{Bug, is_planted};
use redb::StorageBackend;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use xxhash_rust::xxh3::xxh3_64;

/// A long file is synced after this many blocks, so that other syncs on the disk never wait for all of it.
pub(super) const UNSYNCED_BLOCKS_MAX: usize = 32;

pub(super) const SEGMENT: &str = "segment";
pub(super) const HISTORY: &str = "history";

/// The directory of the files.
pub(super) struct Files {
    pub disk: Arc<dyn Disk>,
    block_bytes: u32,
    next: AtomicU64,
}

/// A file in the manifest.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FileRecord {
    pub name: String,
    pub hashes: FileHashes,
}

/// An open file. It stays on the disk for as long as it is shared.
pub struct StoredFile {
    pub(super) record: FileRecord,
    id: [u8; 32],
    file: DiskFile,
}

impl Files {
    pub fn open(disk: Arc<dyn Disk>, block_bytes: u32) -> io::Result<Files> {
        let last = disk.list()?.iter().filter_map(|name| Files::number_of(name)).max();
        Ok(Files { disk, block_bytes, next: AtomicU64::new(last.unwrap_or(0) + 1) })
    }

    /// The number in a name that [`Files::new_name`] has given.
    pub fn number_of(name: &str) -> Option<u64> {
        name.split_once('.').filter(|(_, kind)| [SEGMENT, HISTORY].contains(kind))?.0.parse().ok()
    }

    pub fn new_name(&self, kind: &str) -> String {
        format!("{:08}.{kind}", self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Writes a new file, durably. Fails as soon as it `is_cancelled`.
    pub fn write(
        &self,
        kind: &str,
        is_cancelled: &dyn Fn() -> bool,
        content: impl FnOnce(&mut dyn Write) -> Result<(), SegmentError>,
    ) -> Result<Arc<StoredFile>, StorageError> {
        let name = self.new_name(kind);
        let hashes = FileHashes { bytes: 0, block_bytes: self.block_bytes, blocks: Vec::new() };
        let mut writer = BlockWriter { file: self.disk.create(&name)?, hashes, block: Vec::new(), is_cancelled };
        let written = content(&mut writer).and_then(|()| Ok(writer.finish().and_then(|()| self.disk.sync_dir())?));
        if let Err(error) = written {
            if let Err(why) = self.disk.remove(&name) {
                tracing::warn!("an incomplete file stays until the view is next opened: {why}");
            }
            return Err(error.into());
        }
        Ok(StoredFile::new(FileRecord { name, hashes: writer.hashes }, writer.file))
    }

    /// Opens a file that the manifest names.
    pub fn read(&self, record: FileRecord) -> Result<Arc<StoredFile>, StorageError> {
        let FileRecord { name, hashes } = &record;
        let file = self.disk.open(name).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => StorageError::Damaged(format!("{name} is missing")),
            _ => error.into(),
        })?;
        match file.len()? {
            bytes if bytes == hashes.bytes => Ok(StoredFile::new(record, file)),
            bytes => Err(StorageError::Damaged(format!("{name} has {bytes} bytes instead of {}", hashes.bytes))),
        }
    }
}

impl StoredFile {
    fn new(record: FileRecord, file: DiskFile) -> Arc<StoredFile> {
        Arc::new(StoredFile { id: record.hashes.id(), record, file })
    }

    /// See [`FileHashes::id`].
    pub fn id(&self) -> &[u8; 32] {
        &self.id
    }

    /// Its size, and the hashes of its blocks.
    pub fn hashes(&self) -> &FileHashes {
        &self.record.hashes
    }

    /// Reads one of its blocks from the disk, and checks it.
    pub fn block(&self, number: usize) -> Result<Vec<u8>, StorageError> {
        let damaged = || StorageError::Damaged(format!("{}: block {number} has a wrong checksum", self.record.name));
        read_block(&self.file, self.hashes(), number)?.ok_or_else(damaged)
    }
}

/// Reads a block; none if it does not have its hash.
pub(super) fn read_block(file: &DiskFile, hashes: &FileHashes, number: usize) -> io::Result<Option<Vec<u8>>> {
    let bytes = hashes.block(number);
    let mut block = vec![0; (bytes.end - bytes.start) as usize];
    file.read(bytes.start, &mut block)?;
    Ok(is_block(hashes, number, &block).then_some(block))
}

pub(super) fn is_block(hashes: &FileHashes, number: usize, bytes: &[u8]) -> bool {
    hashes.blocks[number] == xxh3_64(bytes)
}

impl ReadAt for StoredFile {
    fn name(&self) -> &str {
        &self.record.name
    }

    fn bytes(&self) -> u64 {
        self.record.hashes.bytes
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out).map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", self.record.name)))
    }
}

struct BlockWriter<'a> {
    file: DiskFile,
    hashes: FileHashes,
    block: Vec<u8>,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl BlockWriter<'_> {
    fn write_block(&mut self) -> io::Result<()> {
        if (self.is_cancelled)() {
            return Err(io::Error::other("the view is closing"));
        }
        self.file.write(self.hashes.bytes, &self.block)?;
        self.hashes.bytes += self.block.len() as u64;
        self.hashes.blocks.push(xxh3_64(&self.block));
        self.block.clear();
        if self.hashes.blocks.len().is_multiple_of(UNSYNCED_BLOCKS_MAX) { self.file.sync_data() } else { Ok(()) }
    }

    fn finish(&mut self) -> io::Result<()> {
        self.write_block()?;
        if is_planted(Bug::SegmentNotSynced) { Ok(()) } else { self.file.sync_data() }
    }
}

impl Write for BlockWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let block_bytes = self.hashes.block_bytes as usize;
        if self.block.len() == block_bytes {
            self.write_block()?;
        }
        let taken = bytes.len().min(block_bytes - self.block.len());
        self.block.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    /// Only whole blocks are written before the end.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
