//! A directory that could not be opened because of its disk: one that is full, fails, or has become read-only.

use super::{Directory, Disk, DiskFile, DiskSpace};
use futures::future::BoxFuture;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

/// As [`Directory::open`]. If the disk is at fault, and not the node's setup, each use of the result fails instead: that takes
/// the role out of service, and lets the node start.
pub fn open_or_unavailable(path: &Path) -> io::Result<Arc<dyn Disk>> {
    use ErrorKind::{AlreadyExists, NotADirectory, NotFound, PermissionDenied, ResourceBusy};
    match Directory::open(path) {
        Ok(directory) => Ok(Arc::new(directory)),
        Err(e) if matches!(e.kind(), AlreadyExists | NotADirectory | NotFound | PermissionDenied | ResourceBusy) => {
            Err(e)
        }
        Err(e) => Ok(Arc::new(Unavailable(e))),
    }
}

#[derive(Debug)]
struct Unavailable(io::Error);

impl Unavailable {
    fn fail<T>(&self) -> io::Result<T> {
        Err(io::Error::new(self.0.kind(), self.0.to_string()))
    }
}

impl Disk for Unavailable {
    fn list(&self) -> io::Result<Vec<String>> {
        self.fail()
    }
    fn create(&self, _: &str) -> io::Result<DiskFile> {
        self.fail()
    }
    fn open(&self, _: &str) -> io::Result<DiskFile> {
        self.fail()
    }
    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        self.fail()
    }
    fn remove(&self, _: &str) -> io::Result<()> {
        self.fail()
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.fail()
    }
    fn space(&self) -> io::Result<DiskSpace> {
        self.fail()
    }
    fn len(&self, _: &str) -> io::Result<u64> {
        self.fail()
    }
    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(self.fail()))
    }
}
