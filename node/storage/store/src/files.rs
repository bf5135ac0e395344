//! The immutable files of a view: segments, tombstones, and pieces of the verdict checkpoint.
//!
//! A file is synced before a manifest names it, and removed once no state has it any more, not even
//! the durable one. It is hashed in *blocks*, the unit in which it is scanned for damage and sent
//! to replicas.

use super::error::StorageError;
use super::indexes::IndexFile;
use super::store::lock;
use beam_disk::{Disk, DiskFile};
use beam_segments::{Memory, Pieces, ReadAt, Segment, SegmentError, Tombstones};
use beam_wire::message::view::FileHashes;
use beam_wire::probe::{Bug, is_planted};
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use xxhash_rust::xxh3::xxh3_64;

/// A long file is synced after this many blocks, so that other syncs on the disk never wait for all
/// of it.
pub(super) const UNSYNCED_BLOCKS_MAX: usize = 32;

/// What the names of files end with. Layout 3 has `text` for its indexes, and layout 2 has
/// `history`.
const KINDS: [&str; 6] =
    [Segment::KIND, Tombstones::KIND, Pieces::KIND, IndexFile::KIND, "text", "history"];

/// Says whether the writing of a file is to be given up.
pub(super) type Cancelled<'a> = &'a dyn Fn() -> bool;

/// What a file can have.
pub(super) trait Content {
    /// What its name ends with.
    const KIND: &str;

    fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Self>, SegmentError>;
}

impl Content for Segment {
    const KIND: &str = "segment";

    fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Self>, SegmentError> {
        Segment::open(file, memory)
    }
}

impl Content for Tombstones {
    const KIND: &str = "tombstones";

    fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Self>, SegmentError> {
        Tombstones::open(file, memory)
    }
}

impl Content for Pieces {
    const KIND: &str = "checkpoint";

    fn open(file: impl ReadAt, _: &Memory) -> Result<Arc<Self>, SegmentError> {
        Pieces::open(file).map(Arc::new)
    }
}

/// The content of a file, or of its bytes in memory.
pub(super) struct Held<T> {
    pub content: Arc<T>,
    /// The file; none while the content is only in memory.
    pub file: Option<Arc<StoredFile>>,
}

impl<T> Clone for Held<T> {
    fn clone(&self) -> Self {
        Held { content: self.content.clone(), file: self.file.clone() }
    }
}

/// The directory of the files.
pub(super) struct Files {
    pub disk: Arc<dyn Disk>,
    pub memory: Memory,
    block_bytes: u32,
    next: AtomicU64,
    /// All that are open.
    open: Mutex<Vec<Arc<StoredFile>>>,
    /// See [`Files::note_strays_except`].
    strays: Mutex<Vec<String>>,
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
    is_synced: AtomicBool,
}

impl Files {
    pub fn open(disk: Arc<dyn Disk>, memory: Memory, block_bytes: u32) -> io::Result<Files> {
        let last = disk.list()?.iter().filter_map(|name| number_of(name)).max();
        Ok(Files {
            disk,
            memory,
            block_bytes,
            next: AtomicU64::new(last.unwrap_or(0) + 1),
            open: Mutex::default(),
            strays: Mutex::default(),
        })
    }

    pub fn new_name(&self, kind: &str) -> String {
        format!("{:08}.{kind}", self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Writes new content, and opens it. Without `on_disk` it stays in memory.
    pub fn hold<T: Content>(
        &self,
        on_disk: Option<Cancelled<'_>>,
        write: impl FnOnce(&mut dyn Write) -> Result<(), SegmentError>,
    ) -> Result<Held<T>, StorageError> {
        let Some(is_cancelled) = on_disk else {
            let mut bytes = Vec::new();
            write(&mut bytes)?;
            return Ok(Held { content: T::open(bytes, &self.memory)?, file: None });
        };
        let name = self.new_name(T::KIND);
        let hashes = FileHashes { bytes: 0, block_bytes: self.block_bytes, blocks: Vec::new() };
        let mut writer =
            BlockWriter { file: self.disk.create(&name)?, hashes, block: Vec::new(), is_cancelled };
        if let Err(error) = write(&mut writer).and_then(|()| Ok(writer.write_block()?)) {
            if let Err(why) = self.disk.remove(&name) {
                tracing::warn!("an incomplete file stays until the view is next opened: {why}");
            }
            return Err(error.into());
        }
        self.content_of(self.add(FileRecord { name, hashes: writer.hashes }, writer.file, false))
    }

    pub fn content_of<T: Content>(&self, file: Arc<StoredFile>) -> Result<Held<T>, StorageError> {
        Ok(Held { content: T::open(file.clone(), &self.memory)?, file: Some(file) })
    }

    /// Opens a file that is synced.
    pub fn read(&self, record: FileRecord) -> Result<Arc<StoredFile>, StorageError> {
        let FileRecord { name, hashes } = &record;
        let file = self.disk.open(name).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => StorageError::Damaged(format!("{name} is missing")),
            _ => error.into(),
        })?;
        match file.len()? {
            bytes if bytes == hashes.bytes => Ok(self.add(record, file, true)),
            bytes => Err(StorageError::Damaged(format!(
                "{name} has {bytes} bytes instead of {}",
                hashes.bytes
            ))),
        }
    }

    fn add(&self, record: FileRecord, file: DiskFile, is_synced: bool) -> Arc<StoredFile> {
        let file = Arc::new(StoredFile {
            id: record.hashes.id(),
            record,
            file,
            is_synced: is_synced.into(),
        });
        lock(&self.open).push(file.clone());
        file
    }

    /// Removes the files that nothing has open any more.
    pub fn remove_unused(&self) -> io::Result<()> {
        let unused: Vec<_> =
            lock(&self.open).extract_if(.., |file| Arc::strong_count(file) == 1).collect();
        unused.iter().try_for_each(|file| self.disk.remove(&file.record.name))
    }

    /// Whether the directory has any such file, open or not.
    pub fn has_any(&self) -> io::Result<bool> {
        Ok(self.disk.list()?.iter().any(|name| number_of(name).is_some()))
    }

    /// Notes the files that are neither open nor `kept`. No file may be written meanwhile.
    ///
    /// A crash leaves such files. But so does a manifest that is older than its segments, and then
    /// they may have the last copy of some facts. So they stay until the view has got its next
    /// entry, which shows that the log still has all that they hold.
    pub fn note_strays_except(&self, kept: &[&str]) -> io::Result<()> {
        let open = lock(&self.open);
        let is_stray = |name: &String| {
            let is_open = open.iter().any(|file| file.record.name == *name);
            number_of(name).is_some() && !is_open && !kept.contains(&name.as_str())
        };
        *lock(&self.strays) = self.disk.list()?.into_iter().filter(is_stray).collect();
        Ok(())
    }

    /// Removes the files of [`Files::note_strays_except`].
    pub fn remove_strays(&self) -> io::Result<()> {
        let mut strays = lock(&self.strays);
        while let Some(name) = strays.last() {
            self.disk.remove(name)?;
            strays.pop();
        }
        Ok(())
    }

    /// All that are open.
    pub fn all(&self) -> Vec<Weak<StoredFile>> {
        lock(&self.open).iter().map(Arc::downgrade).collect()
    }

    /// The size of all open files.
    pub fn bytes(&self) -> u64 {
        lock(&self.open).iter().map(|file| file.record.hashes.bytes).sum()
    }
}

/// The number in a name that [`Files::new_name`] has given.
fn number_of(name: &str) -> Option<u64> {
    name.split_once('.').filter(|(_, kind)| KINDS.contains(kind))?.0.parse().ok()
}

impl StoredFile {
    /// Makes its content durable. Returns whether it was not before: its directory must then be
    /// synced.
    pub(super) fn sync(&self) -> io::Result<bool> {
        if self.is_synced.load(Ordering::Relaxed) {
            return Ok(false);
        }
        if !is_planted(Bug::SegmentNotSynced) {
            self.file.sync_data()?;
        }
        self.is_synced.store(true, Ordering::Relaxed);
        Ok(true)
    }

    /// See [`FileHashes::id`].
    pub fn id(&self) -> &[u8; 32] {
        &self.id
    }

    /// Returns the size of the file, and the hashes of its blocks.
    pub fn hashes(&self) -> &FileHashes {
        &self.record.hashes
    }

    /// Reads one of its blocks, and checks it.
    pub fn block(&self, number: usize) -> Result<Vec<u8>, StorageError> {
        self.checked_block(number, Source::Cache)
    }

    /// As [`StoredFile::block`], but from the disk. A file that is not synced yet need not be
    /// there, and the log still has its content.
    pub fn block_on_disk(&self, number: usize) -> Result<Vec<u8>, StorageError> {
        if is_planted(Bug::ScanReadsCache) {
            return self.block(number);
        }
        let is_synced = self.is_synced.load(Ordering::Relaxed);
        self.checked_block(number, if is_synced { Source::Disk } else { Source::Cache })
    }

    fn checked_block(&self, number: usize, source: Source) -> Result<Vec<u8>, StorageError> {
        let damaged = || {
            StorageError::Damaged(format!(
                "{}: block {number} has a wrong checksum",
                self.record.name
            ))
        };
        read_block(&self.file, self.hashes(), number, source)?.ok_or_else(damaged)
    }
}

/// Where a block is read from.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The page cache, if that has the block.
    Cache,
    Disk,
}

/// Reads a block; none if it does not have its hash.
pub(super) fn read_block(
    file: &DiskFile,
    hashes: &FileHashes,
    number: usize,
    source: Source,
) -> io::Result<Option<Vec<u8>>> {
    let bytes = hashes.block(number);
    let mut block = vec![0; (bytes.end - bytes.start) as usize];
    match source {
        Source::Cache => file.read(bytes.start, &mut block)?,
        Source::Disk => file.read_uncached(bytes.start, &mut block)?,
    }
    Ok(is_block(hashes, number, &block).then_some(block))
}

pub fn is_block(hashes: &FileHashes, number: usize, bytes: &[u8]) -> bool {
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
        self.file
            .read(offset, out)
            .map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", self.record.name)))
    }

    fn prefetch(&self, ranges: &mut dyn Iterator<Item = std::ops::Range<u64>>) {
        self.file.prefetch(ranges);
    }
}

struct BlockWriter<'a> {
    file: DiskFile,
    hashes: FileHashes,
    block: Vec<u8>,
    is_cancelled: Cancelled<'a>,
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
        if self.hashes.blocks.len().is_multiple_of(UNSYNCED_BLOCKS_MAX) {
            self.file.sync_data()
        } else {
            Ok(())
        }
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
