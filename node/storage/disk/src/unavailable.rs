//! A directory that could not be opened because of its disk: one that is full, fails, or has become
//! read-only.

use super::{Directory, Disk, DiskFile, DiskSpace};
use futures::future::BoxFuture;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// As [`Directory::open`]. If the disk is at fault, and not the node's setup, each use of the
/// result tries again, and fails until the disk works: that takes the role out of service, and lets
/// the node start.
pub fn open_or_unavailable(path: &Path) -> io::Result<Arc<dyn Disk>> {
    use ErrorKind::{AlreadyExists, NotADirectory, NotFound, PermissionDenied, ResourceBusy};
    match Directory::open(path) {
        Ok(directory) => Ok(Arc::new(directory)),
        Err(e)
            if matches!(
                e.kind(),
                AlreadyExists | NotADirectory | NotFound | PermissionDenied | ResourceBusy
            ) =>
        {
            Err(e)
        }
        Err(_) => Ok(Arc::new(Unopened { path: path.to_owned(), directory: OnceLock::new() })),
    }
}

#[derive(Debug)]
struct Unopened {
    path: PathBuf,
    directory: OnceLock<Directory>,
}

impl Unopened {
    fn directory(&self) -> io::Result<&Directory> {
        if let Some(directory) = self.directory.get() {
            return Ok(directory);
        }
        let opened = Directory::open(&self.path)?;
        Ok(self.directory.get_or_init(|| opened))
    }
}

impl Disk for Unopened {
    fn list(&self) -> io::Result<Vec<String>> {
        self.directory()?.list()
    }
    fn create(&self, name: &str) -> io::Result<DiskFile> {
        self.directory()?.create(name)
    }
    fn open(&self, name: &str) -> io::Result<DiskFile> {
        self.directory()?.open(name)
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.directory()?.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.directory()?.remove(name)
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.directory()?.sync_dir()
    }
    fn space(&self) -> io::Result<DiskSpace> {
        self.directory()?.space()
    }
    fn len(&self, name: &str) -> io::Result<u64> {
        self.directory()?.len(name)
    }
    fn allocated(&self, name: &str) -> io::Result<u64> {
        self.directory()?.allocated(name)
    }
    fn allocate(&self, name: &str, bytes: u64) -> io::Result<()> {
        self.directory()?.allocate(name, bytes)
    }
    fn evict(&self, name: &str) -> io::Result<()> {
        self.directory()?.evict(name)
    }
    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
}
