//! How much memory a store takes, and where it keeps its files.

use crate::disk_space::{room, space};
use beam_cores::Cores;
use beam_disk::budget::Budget;
use beam_disk::{Directory, Disk, DiskSpace};
use beam_wire::env::Sizes;
use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The options of a store.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// [Memory](beam_segments::Memory) for reading. A merge takes at most as much again.
    pub cache_bytes: u64,
    /// The sizes of its batches, slices and chunks.
    pub sizes: Sizes,
    /// The size of the blocks in which files are hashed and sent.
    pub block_bytes: u32,
    /// Where its files are kept.
    pub disks: Arc<dyn Disks>,
    /// The disk space for temporary files and uncommitted parts. All views of a node share it.
    pub budget: Budget,
    /// The cores on which its view applies, merges and answers queries.
    pub cores: Cores,
}

impl Default for StoreOptions {
    /// Memory is taken only as the data grows, so a dozen views can share one process on a
    /// developer's machine.
    fn default() -> Self {
        StoreOptions {
            cache_bytes: 512 << 20,
            sizes: Sizes::default(),
            block_bytes: 512 << 10,
            disks: Arc::new(FileSystem),
            budget: Budget::new(room),
            cores: Cores::default(),
        }
    }
}

impl StoreOptions {
    /// For tests: a few dozen facts are in several files, which are merged, and sent in several
    /// blocks.
    pub fn tiny() -> StoreOptions {
        StoreOptions {
            cache_bytes: 1 << 20,
            sizes: Sizes::tiny(),
            block_bytes: 512,
            ..StoreOptions::default()
        }
    }
}

/// The disks of views: real ones, or simulated ones.
pub trait Disks: Debug + Send + Sync {
    /// Opens a directory of segments, and creates it if it is missing.
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>>;

    /// Renames a file or a directory, with all segments below it. Does nothing if it does not
    /// exist.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.exists() { std::fs::rename(from, to) } else { Ok(()) }
    }

    /// Deletes a directory of segments. Does nothing if it does not exist.
    fn remove(&self, directory: &Path) -> io::Result<()> {
        crate::open::remove_if_present(directory)
    }

    /// The space of the disk that has a view's directory; none if it is unknown, or has no limit.
    fn space(&self, directory: &Path) -> Option<DiskSpace> {
        space(directory)
    }
}

#[derive(Debug)]
struct FileSystem;

impl Disks for FileSystem {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(Directory::open(directory)?.plain()))
    }
}
