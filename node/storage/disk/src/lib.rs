//! The directory of a log's files, or of a view's segments: a real one, or one in memory that
//! simulates crashes ([`sim`]).
//!
//! The way in is the trait [`Disk`], which [`Directory::open`] gives for a real path. [`budget`]
//! limits the space that temporary data may take, [`private`] creates files that only their owner
//! can read, and [`uncached`] reads past the page cache.
//!
//! A directory is open in one process at a time, and a failed sync is never mistaken for a full
//! disk. Nothing is durable before its caller has synced it. This crate never looks at the content
//! of a file.

pub mod budget;
mod file;
mod plain;
pub mod private;
pub mod sim;
mod unavailable;
pub mod uncached;

pub use file::DiskFile;
pub use unavailable::open_or_unavailable;

use futures::future::BoxFuture;
use plain::PlainFile;
use redb::backends::FileBackend;
use std::fmt::{self, Debug};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The space of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// What this process can still write.
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl fmt::Display for DiskSpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MiB of {} MiB are free", self.free_bytes >> 20, self.total_bytes >> 20)
    }
}

/// A flat directory of files.
pub trait Disk: Debug + Send + Sync + 'static {
    /// The names of all files, sorted.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file, replacing any of that name.
    fn create(&self, name: &str) -> io::Result<DiskFile>;
    /// Opens an existing file.
    fn open(&self, name: &str) -> io::Result<DiskFile>;
    /// Renames a file, replacing any of the new name. Durable after [`Disk::sync_dir`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Puts a draft in the place of a file, durably. The caller must have synced the draft, so that
    /// a crash leaves all of the old content or all of the new.
    fn replace(&self, draft: &str, name: &str) -> io::Result<()> {
        self.rename(draft, name)?;
        self.sync_dir()
    }
    /// Removes a file. Durable after [`Disk::sync_dir`].
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes created, renamed and removed names durable.
    fn sync_dir(&self) -> io::Result<()>;
    /// The free and total space.
    fn space(&self) -> io::Result<DiskSpace>;
    /// The size of a file in bytes.
    fn len(&self, name: &str) -> io::Result<u64>;
    /// The space that a file takes, in bytes. redb makes files longer in advance.
    fn allocated(&self, name: &str) -> io::Result<u64> {
        self.len(name)
    }
    /// Makes an existing file longer, and takes the space for all of it from the disk.
    fn allocate(&self, name: &str, bytes: u64) -> io::Result<()> {
        self.open(name)?.set_len(bytes)
    }
    /// Makes a file read as it would after a power failure. What a killed process has written is
    /// synced. What a failed sync has left in the page cache is dropped: Linux keeps such pages,
    /// and never writes them.
    fn reload(&self, name: &str) -> io::Result<()> {
        self.open(name)?.sync_data()?;
        self.evict(name)
    }
    /// Drops a file from the page cache, so that the next reads of its synced bytes reach the disk.
    fn evict(&self, name: &str) -> io::Result<()>;
    /// Waits until all earlier syncs are complete. On a real disk this is immediate, because a sync
    /// blocks. In simulation a sync returns at once, and this waits for its virtual duration.
    fn settled(&self) -> BoxFuture<'_, io::Result<()>>;
}

/// A real directory. While it is open no other process can open it.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    dir: File,
    /// Locked until this is dropped.
    _lock: File,
    files: Files,
}

/// How a directory opens its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Files {
    ForRedb,
    Plain,
    /// As plain ones, but existing files are not opened for writing.
    ReadOnly,
}

const LOCK: &str = "lock";

impl Directory {
    /// Creates the directory if it is missing, and locks it for this process.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref().to_path_buf();
        let at = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", path.display()));
        fs::create_dir_all(&path).map_err(at)?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join(LOCK))
            .map_err(at)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let message = format!(
                    "{} is in use by another process: one log node per directory",
                    path.display()
                );
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
            }
            Err(TryLockError::Error(e)) => return Err(at(e)),
        }
        let dir = File::open(&path).map_err(at)?;
        Ok(Self { path, dir, _lock: lock, files: Files::ForRedb })
    }

    /// For files that redb does not open. Their reads from memory are quicker.
    pub fn plain(self) -> Self {
        Self { files: Files::Plain, ..self }
    }

    /// Opens existing files for reading only.
    pub fn read_only(self) -> Self {
        Self { files: Files::ReadOnly, ..self }
    }

    fn at<T>(&self, name: &str, result: io::Result<T>) -> io::Result<T> {
        result.map_err(|e| {
            io::Error::new(e.kind(), format!("{}: {e}", self.path.join(name).display()))
        })
    }

    fn file(&self, name: &str, options: &OpenOptions) -> io::Result<DiskFile> {
        let file = self.at(name, options.open(self.path.join(name)))?;
        if self.files != Files::ForRedb {
            return Ok(DiskFile::plain(PlainFile(Arc::new(file))));
        }
        Ok(DiskFile::new(FileBackend::new(file)))
    }
}

impl Disk for Directory {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in self.at("", fs::read_dir(&self.path))? {
            // Our own file names are Unicode.
            if let Ok(name) = self.at("", entry)?.file_name().into_string()
                && name != LOCK
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<DiskFile> {
        self.file(name, OpenOptions::new().read(true).write(true).create(true).truncate(true))
    }

    fn open(&self, name: &str) -> io::Result<DiskFile> {
        self.file(name, OpenOptions::new().read(true).write(self.files != Files::ReadOnly))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.at(from, fs::rename(self.path.join(from), self.path.join(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.at(name, fs::remove_file(self.path.join(name)))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.at("", self.dir.sync_all())
    }

    fn space(&self) -> io::Result<DiskSpace> {
        let found = self.at("", rustix::fs::fstatvfs(&self.dir).map_err(io::Error::from))?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        // Blocks reserved for the superuser don't count, even if this process runs as root.
        Ok(DiskSpace { free_bytes: bytes(found.f_bavail), total_bytes: bytes(found.f_blocks) })
    }

    fn len(&self, name: &str) -> io::Result<u64> {
        Ok(self.at(name, fs::metadata(self.path.join(name)))?.len())
    }

    #[cfg(unix)]
    fn allocated(&self, name: &str) -> io::Result<u64> {
        use std::os::unix::fs::MetadataExt;
        // Blocks have 512 bytes, whatever those of the file system have.
        Ok(self.at(name, fs::metadata(self.path.join(name)))?.blocks() * 512)
    }

    fn allocate(&self, name: &str, bytes: u64) -> io::Result<()> {
        let mut file = self.at(name, OpenOptions::new().append(true).open(self.path.join(name)))?;
        #[cfg(target_os = "linux")]
        match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
            Err(rustix::io::Errno::OPNOTSUPP) => {}
            result => return self.at(name, result.map_err(io::Error::from)),
        }
        // Zeros would take no space on a file system that compresses.
        let noise = blake3::Hasher::new().finalize_xof();
        let missing = bytes.saturating_sub(self.len(name)?);
        self.at(name, io::copy(&mut io::Read::take(noise, missing), &mut file)).map(drop)
    }

    fn evict(&self, name: &str) -> io::Result<()> {
        self.at(name, File::open(self.path.join(name)).and_then(|file| uncached::evict(&file)))
    }

    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_that_is_not_written_to_does_not_count() {
        let path = tempfile::tempdir().unwrap();
        let disk = Directory::open(path.path()).unwrap();
        let file = disk.create("file").unwrap();
        file.set_len(1 << 20).unwrap();
        file.write(0, &[1; 4096]).unwrap();
        file.sync_data().unwrap();
        assert_eq!(disk.len("file").unwrap(), 1 << 20);
        assert!((4096..1 << 19).contains(&disk.allocated("file").unwrap()));
        disk.reload("file").unwrap();
        drop(disk.create("taken").unwrap());
        disk.allocate("taken", 1 << 20).unwrap();
        assert_eq!(disk.len("taken").unwrap(), 1 << 20);
        assert!(disk.allocated("taken").unwrap() >= 1 << 20);
    }
}
