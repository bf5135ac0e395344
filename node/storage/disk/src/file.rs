//! An open file of a real or a simulated disk.

use crate::plain::PlainFile;
use crate::sim::SimFile;
use crate::uncached;
use redb::{BackendError, StorageBackend};
use std::io;
use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// An open file. It can also hold a database of redb.
#[derive(Debug)]
pub struct DiskFile {
    backend: Box<dyn StorageBackend>,
    cache: Cache,
    has_failed_sync: AtomicBool,
}

/// The way to the page cache of a file.
#[derive(Debug)]
enum Cache {
    /// The backend keeps its descriptor to itself.
    Hidden,
    Plain(PlainFile),
    Simulated(SimFile),
}

impl DiskFile {
    /// A file that is stored in this backend.
    pub fn new(file: impl StorageBackend) -> Self {
        Self::with_cache(file, Cache::Hidden)
    }

    pub(crate) fn plain(file: PlainFile) -> Self {
        Self::with_cache(file.clone(), Cache::Plain(file))
    }

    pub(crate) fn simulated(file: SimFile) -> Self {
        Self::with_cache(file.clone(), Cache::Simulated(file))
    }

    fn with_cache(file: impl StorageBackend, cache: Cache) -> Self {
        Self { backend: Box::new(file), cache, has_failed_sync: AtomicBool::new(false) }
    }

    /// The length in bytes.
    pub fn len(&self) -> io::Result<u64> {
        Ok(self.backend.len()?)
    }

    /// Fills `out` with the bytes from `offset` on, and fails if the file has fewer.
    pub fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        // Handing the network over to another thread takes longer than a read from memory.
        if let Cache::Plain(file) = &self.cache
            && file.read_cached(offset, out)
        {
            return Ok(());
        }
        Ok(beam_wire::env::off_network(|| self.backend.read(offset, out))?)
    }

    /// As [`DiskFile::read`], but from the disk, whatever the page cache has. The files of redb
    /// cannot bypass the cache: [evict](crate::Disk::evict) those first.
    pub fn read_uncached(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        match &self.cache {
            Cache::Hidden => self.read(offset, out),
            Cache::Plain(file) => {
                beam_wire::env::off_network(|| uncached::read_at(&file.0, offset, out))
            }
            Cache::Simulated(file) => file.read_uncached(offset, out),
        }
    }

    /// Writes all of `data` at `offset`.
    pub fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        Ok(self.backend.write(offset, data)?)
    }

    /// Cuts the file, or extends it with zeros.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        Ok(self.backend.set_len(len)?)
    }

    /// Makes all writes durable.
    ///
    /// After a failed sync, written data may be lost although the kernel lets the next one succeed.
    /// So all later syncs of this handle fail, too, and the error is never treated as a full disk,
    /// from which the log recovers.
    pub fn sync_data(&self) -> io::Result<()> {
        if self.has_failed_sync.load(Relaxed) {
            return Err(io::Error::other("an earlier sync failed, written data may be lost"));
        }
        self.backend.sync_data().map_err(|error| {
            self.has_failed_sync.store(true, Relaxed);
            io::Error::other(format!("sync failed, written data may be lost: {error}"))
        })
    }

    /// Releases the locks of the file.
    pub fn close(&self) -> io::Result<()> {
        Ok(self.backend.close()?)
    }

    /// Has the disk read some ranges at once, which are needed next. If the first one is in memory,
    /// the others are taken to be there, too.
    pub fn prefetch(&self, mut ranges: impl Iterator<Item = Range<u64>>) {
        let (Cache::Plain(file), Some(first)) = (&self.cache, ranges.next()) else { return };
        if !file.read_cached(first.start, &mut [0]) {
            beam_wire::env::off_network(|| {
                [first].into_iter().chain(ranges).for_each(|bytes| file.prefetch(bytes))
            });
        }
    }
}

impl StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(DiskFile::len(self)?)
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(DiskFile::read(self, offset, out)?)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(DiskFile::set_len(self, len)?)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(DiskFile::sync_data(self)?)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(DiskFile::write(self, offset, data)?)
    }
    fn close(&self) -> Result<(), BackendError> {
        Ok(DiskFile::close(self)?)
    }
    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.try_lock_range(start, end)
    }
    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.backend.try_lock_shared_range(start, end)
    }
    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_range(start, end)
    }
    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_shared_range(start, end)
    }
    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.unlock_range(start, end)
    }
    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.query_lock_range(start, end)
    }
}
