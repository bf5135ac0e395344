//! What only tests do with a store.

use super::error::StorageError;
use super::store::Store;
use beam_segments::keys;
use beam_segments::keys::Order;
use beam_wire::LogIndex;
use fjall::AbstractTree;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

impl Store {
    /// Writes the memtables of facts to tables and compacts these.
    pub fn compact(&self) -> Result<(), StorageError> {
        for keyspace in self.past.values().chain(&self.snapshot().layers().active().keyspaces) {
            keyspace.rotate_memtable_and_wait()?;
            keyspace.major_compact()?;
        }
        self.writer().publish(None)
    }

    /// The most new tables of one keyspace. fjall slows commits down from 20 on.
    pub fn new_tables(&self) -> usize {
        self.snapshot().keyspaces().map(|keyspace| keyspace.tree.l0_run_count()).max().unwrap_or(0)
    }

    /// The size of the largest memtable in bytes.
    pub fn largest_memtable(&self) -> u64 {
        self.snapshot().keyspaces().map(|keyspace| keyspace.tree.active_memtable().size()).max().unwrap_or(0)
    }

    /// How many rows were written to its generations.
    pub fn fresh_rows(&self) -> u64 {
        self.snapshot().layers().fresh().map(|generation| generation.rows()).sum()
    }

    /// The indexes at which the past versions of an order were deleted.
    pub fn past_deletions(&self, order: Order) -> BTreeSet<LogIndex> {
        let keys = self.past[&order].iter().map(|row| row.key().expect("the disk works"));
        keys.map(|key| keys::deleted_at(&key).expect("a past key")).collect()
    }

    /// The number of past versions of an order.
    pub fn past_count(&self, order: Order) -> usize {
        self.past[&order].iter().count()
    }

    /// From now on, the result has the length of the journal that a power cut would leave at least.
    pub fn track_syncs(&self) -> Arc<AtomicU64> {
        self.synced_bytes.lock().unwrap().insert(Arc::new(Store::journal(&self.directory).1.into())).clone()
    }

    pub(super) fn note_sync(&self) {
        if let Some(synced) = &*self.synced_bytes.lock().unwrap() {
            synced.store(Store::journal(&self.directory).1, Ordering::Relaxed);
        }
    }

    /// The first journal of a view, and its length without the zeros that it is preallocated with.
    pub fn journal(directory: &Path) -> (PathBuf, u64) {
        const PIECE: usize = 64 << 10;
        let (path, mut end) = (directory.join("facts/0.jnl"), 0);
        let (file, mut pieces) = (std::fs::File::open(&path).unwrap(), Vec::new());
        loop {
            let mut piece = Vec::new();
            (&file).take(PIECE as u64).read_to_end(&mut piece).unwrap();
            if piece == [0; PIECE][..piece.len()] {
                break;
            }
            pieces.push(piece);
        }
        if let Some(last) = pieces.pop() {
            end = pieces.len() * PIECE + last.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        }
        (path, end as u64)
    }
}
