//! A file without the locks that redb takes, and whose cached bytes can be read without waiting.

use redb::{BackendError, StorageBackend};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// A file without redb's locks. Its clones share one descriptor.
#[derive(Clone, Debug)]
pub(crate) struct PlainFile(pub Arc<File>);

impl PlainFile {
    /// Whether the operating system had all of these bytes in memory. An ordinary read reports
    /// whatever has gone wrong.
    #[cfg(target_os = "linux")]
    pub fn read_cached(&self, offset: u64, out: &mut [u8]) -> bool {
        use rustix::io::{ReadWriteFlags, preadv2};
        let bytes = out.len();
        preadv2(&*self.0, &mut [io::IoSliceMut::new(out)], offset, ReadWriteFlags::NOWAIT)
            == Ok(bytes)
    }

    #[cfg(not(target_os = "linux"))]
    pub fn read_cached(&self, _offset: u64, _out: &mut [u8]) -> bool {
        false
    }

    /// Has the operating system begin to read some bytes into its cache. The read that follows
    /// reports whatever has gone wrong.
    #[cfg(target_os = "linux")]
    pub fn prefetch(&self, bytes: Range<u64>) {
        let Some(length) = std::num::NonZeroU64::new(bytes.end.saturating_sub(bytes.start)) else {
            return;
        };
        let _only_advice =
            rustix::fs::fadvise(&*self.0, bytes.start, Some(length), rustix::fs::Advice::WillNeed);
    }

    #[cfg(not(target_os = "linux"))]
    pub fn prefetch(&self, _bytes: Range<u64>) {}
}

impl StorageBackend for PlainFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_all_at(data, offset)?)
    }
}

#[cfg(test)]
mod tests {
    use crate::{Directory, Disk};

    #[test]
    fn bytes_are_the_same_from_the_cache_and_from_the_disk() {
        let path = tempfile::tempdir().unwrap();
        let disk = Directory::open(path.path()).unwrap().plain();
        let (file, content) =
            (disk.create("file").unwrap(), Vec::from_iter((0..100_000).map(|byte| byte as u8)));
        file.write(0, &content).unwrap();

        for _cached_and_not in 0..2 {
            let mut found = vec![0; 50_000];
            file.read(7, &mut found).unwrap();
            assert_eq!(found, content[7..50_007]);
            assert_eq!(
                file.read(60_000, &mut found).unwrap_err().kind(),
                std::io::ErrorKind::UnexpectedEof
            );
            disk.reload("file").unwrap();
        }
    }
}
