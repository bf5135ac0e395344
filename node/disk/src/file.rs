//! An open file of a real or a simulated disk.

use crate::plain::PlainFile;
use redb::{BackendError, StorageBackend};
use std::io;
use std::ops::{Bound, Range};

/// An open file. It can also hold a database of redb.
#[derive(Debug)]
pub struct DiskFile {
    backend: Box<dyn StorageBackend>,
    /// The same file, if it is a plain one.
    plain: Option<PlainFile>,
}

impl DiskFile {
    /// A file that is stored in this backend.
    pub fn new(file: impl StorageBackend) -> Self {
        Self { backend: Box::new(file), plain: None }
    }

    pub(crate) fn plain(file: PlainFile) -> Self {
        Self { backend: Box::new(file.clone()), plain: Some(file) }
    }

    /// The length in bytes.
    pub fn len(&self) -> io::Result<u64> {
        Ok(self.backend.len()?)
    }

    /// Fills `out` with the bytes from `offset` on, and fails if the file has fewer.
    pub fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        // Handing the network over to another thread takes longer than a read from memory.
        if self.plain.as_ref().is_some_and(|file| file.read_cached(offset, out)) {
            return Ok(());
        }
        Ok(beam_wire::env::off_network(|| self.backend.read(offset, out))?)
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
    /// After a failed sync, written data may be lost without a later sync failing too. So its error
    /// is never treated as a full disk, from which the log recovers.
    pub fn sync_data(&self) -> io::Result<()> {
        self.backend
            .sync_data()
            .map_err(|e| io::Error::other(format!("sync failed, written data may be lost: {e}")))
    }

    /// Releases the locks of the file.
    pub fn close(&self) -> io::Result<()> {
        Ok(self.backend.close()?)
    }

    /// Has the disk read some ranges at once, which are needed next. If the first one is in memory,
    /// the others are taken to be there, too.
    pub fn prefetch(&self, mut ranges: impl Iterator<Item = Range<u64>>) {
        let Some((file, first)) = self.plain.as_ref().zip(ranges.next()) else { return };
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
