//! How much memory a store takes, when it makes segments, and where it keeps them.

use crate::disk_space::{room, space};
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
    /// Memory for reading: an eighth for the engine's blocks, the rest for [segments](beam_segments::Memory). A merge takes
    /// at most as much again.
    pub cache_bytes: u64,
    /// The size at which a memtable is written to a table. Larger is not faster (measured).
    pub memtable_bytes: u64,
    /// The size of all memtables together, including those that are being written.
    pub write_bytes: u64,
    /// A generation is folded when it has this many rows. A fact has up to three, a term one.
    pub fold_rows: u64,
    /// The sizes of its batches, slices and chunks.
    pub sizes: Sizes,
    /// The size of the blocks in which files are hashed and sent.
    pub block_bytes: u32,
    /// Where segments are kept.
    pub disks: Arc<dyn Disks>,
    /// The disk space for temporary files and uncommitted parts. All views of a node share it.
    pub budget: Budget,
}

impl Default for StoreOptions {
    /// Memory is taken only as the data grows, so a dozen views can share one process on a developer's machine.
    fn default() -> Self {
        StoreOptions {
            cache_bytes: 512 << 20,
            memtable_bytes: 16 << 20,
            write_bytes: 96 << 20,
            fold_rows: 400_000,
            sizes: Sizes::default(),
            block_bytes: 512 << 10,
            disks: Arc::new(FileSystem),
            budget: Budget::new(room),
        }
    }
}

impl StoreOptions {
    /// For tests: a few dozen facts are folded, merged, written directly and sent in several blocks.
    pub fn tiny() -> StoreOptions {
        let (cache_bytes, memtable_bytes, write_bytes) = (1 << 20, 1 << 20, 4 << 20);
        let disks = Arc::new(FileSystem);
        StoreOptions {
            cache_bytes,
            memtable_bytes,
            write_bytes,
            fold_rows: 48,
            sizes: Sizes::tiny(),
            block_bytes: 512,
            disks,
            budget: Budget::new(room),
        }
    }

    /// Varies `memtable_bytes` and `fold_rows` by up to a quarter, by a random number below 1,000.
    ///
    /// While the engine registers a new table, look-ups wait for some milliseconds to tens of milliseconds. Replicas apply the
    /// same entries: with equal limits all of them would do so at the same entry, and none could answer for another.
    pub fn scattered(self, random: usize) -> StoreOptions {
        let vary = |limit: u64| limit * 3 / 4 + limit * random as u64 / 2000;
        StoreOptions { memtable_bytes: vary(self.memtable_bytes), fold_rows: vary(self.fold_rows), ..self }
    }
}

/// The disks of views: real ones, or simulated ones.
pub trait Disks: Debug + Send + Sync {
    /// Opens a directory of segments, and creates it if it is missing.
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>>;

    /// Renames a file or a directory, with all segments below it. Does nothing if it does not exist.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.exists() { std::fs::rename(from, to) } else { Ok(()) }
    }

    /// The space of the disk that has a view's directory; none if it is unknown, or has no limit.
    fn space(&self, directory: &Path) -> Option<DiskSpace> {
        space(directory)
    }

    /// The size of the engine's files, which it has measured. It compacts them on a thread of its own, so a simulation must answer
    /// with a size that does not depend on that thread.
    fn engine_bytes(&self, measured: u64) -> u64 {
        measured
    }

    /// Whether compactions may drop past versions that are too old. In a simulation, only the regular pass may: scans count the rows
    /// that are left, and no seed controls when the engine compacts.
    fn prunes_in_compactions(&self) -> bool {
        true
    }

    /// The engine in a view's directory has synced its journal. It always writes real files, so a simulation must know how much of
    /// them survives a power cut.
    fn note_synced(&self, _directory: &Path) {}
}

#[derive(Debug)]
struct FileSystem;

impl Disks for FileSystem {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(Directory::open(directory)?))
    }
}
