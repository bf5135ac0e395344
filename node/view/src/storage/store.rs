//! The open disk of a view: reading single rows, syncing, and limits on memory.

use super::checksums::{Checksum, ChecksumRanges};
use super::engine::Engine;
use super::error::StorageError;
use super::files::Files;
use super::hot;
use super::options::StoreOptions;
use super::place::StoredPlace;
use super::progress::{Progress, count_key, read_count};
use super::snapshot::{Committed, Snapshot};
use super::writer::WriterState;
use crate::disk_space::Reserve;
use beam_disk::budget::Budget;
use beam_segments::keys;
use beam_segments::keys::Order;
use beam_segments::{Memory, Segment};
use beam_wire::env::{Size, Sizes};
use beam_wire::message::view::Served;
use beam_wire::{Fact, LogIndex, TermId, codec};
use fjall::{AbstractTree, Keyspace, PersistMode, Slice};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The open disk of one view. Cheap to clone. It closes when the last clone is dropped.
#[derive(Clone)]
pub struct Store(pub(super) Arc<OpenStore>);

/// What the clones of a [`Store`] share.
pub struct OpenStore {
    pub(super) options: StoreOptions,
    pub(super) directory: PathBuf,
    /// What new snapshots read.
    pub(super) committed: Mutex<Arc<Committed>>,
    pub(super) writer: Mutex<WriterState>,
    /// The inputs of running merges.
    pub(super) merging: Mutex<Vec<Arc<Segment>>>,
    /// Rows of facts and terms since it was opened.
    pub(super) written_rows: AtomicU64,
    /// The entries that were received from the log, from the last applied one on.
    pub(super) received: Mutex<VecDeque<StoredPlace>>,
    pub(super) files: Files,
    pub(super) memory: Memory,
    pub(super) meta: Keyspace,
    pub(super) checkpoint: Keyspace,
    pub(super) counts: Keyspace,
    pub(super) hot: Keyspace,
    pub(super) past: BTreeMap<Order, Keyspace>,
    /// Past versions that were deleted at or before this index may be removed.
    pub(super) prunable: Arc<AtomicU64>,
    /// See [`Store::track_syncs`].
    #[cfg(test)]
    pub(super) synced_bytes: Mutex<Option<Arc<AtomicU64>>>,
    /// It holds the lock of the directory, so it is dropped last.
    pub(super) db: Engine,
}

impl Deref for Store {
    type Target = OpenStore;

    fn deref(&self) -> &OpenStore {
        &self.0
    }
}

// Keys in `meta`.
pub(super) const META_PROGRESS: &[u8] = b"progress";
/// The layers.
pub(super) const META_MANIFEST: &[u8] = b"manifest";
/// Present while an image is received. Its value is empty.
pub(super) const META_IMAGE: &[u8] = b"image";
/// The state of a copy in progress.
pub(super) const META_UNFINISHED: &[u8] = b"unfinished";
/// Present while copied data has not been compared with other views. Its value is empty unless the data was an image.
pub(super) const META_UNCOMPARED: &[u8] = b"uncompared";
/// The format of the checksums, and the index that they are of.
pub(super) const META_SUMMED: &[u8] = b"summed";
const META_SUM: &[u8] = b"sum/";
/// The checksums of all ranges.
pub(super) const META_SUMS: &[u8] = b"sums";
/// Written with every batch. Its value is empty.
pub(super) const META_BATCH: &[u8] = b"batch";

/// The version of [`ChecksumRanges`] and of what is hashed. Checksums of another version are computed again.
pub(super) const CHECKSUM_FORMAT: u16 = 1;

/// fjall slows commits down from 20 runs of new tables of one order on, and stops them at 30.
const NEW_TABLES_MAX: usize = 16;

/// fjall blocks a commit at four sealed memtables or 30 runs of new tables, and goes on blocking if its worker fails. The store could
/// then never be closed. So commits wait here, a little earlier.
const SEALED_MAX: usize = 3;
const BLOCKING_TABLES: usize = 27;

impl Store {
    /// Where it is.
    pub fn directory(&self) -> &std::path::Path {
        &self.directory
    }

    pub(super) fn committed(&self) -> MutexGuard<'_, Arc<Committed>> {
        self.committed.lock().expect("no holder panics")
    }

    /// Whether so little was written since the last call that the view rests.
    pub fn has_rested(&self) -> bool {
        self.written_rows.swap(0, Ordering::Relaxed) < self.sizes().get(Size::DirectRows) as u64
    }

    /// Reads `count` hot facts, starting at a key. Returns those that have not changed since `oldest`, each with the
    /// index of its insertion if it is live; and the key to continue from, none at the end.
    pub fn cooled(&self, oldest: LogIndex, from: &[u8], count: usize) -> Result<Cooled, StorageError> {
        let mut cooled = Vec::new();
        for (number, row) in self.hot.range(from..).enumerate() {
            let (key, value) = row.into_inner()?;
            if number == count {
                return Ok((cooled, Some(key)));
            }
            let (live, since) = hot::read(&value)?;
            if since <= oldest {
                cooled.push((keys::read_live(Order::Spog, &key)?, live.then_some(since)));
            }
        }
        Ok((cooled, None))
    }

    /// The number of live facts in the subject space with this predicate, in the default graph or in named graphs.
    pub fn count(&self, predicate: &TermId, named: bool) -> Result<u64, StorageError> {
        read_count(self.counts.get(count_key(predicate, named))?.as_deref())
    }

    /// How far the view has applied the log.
    pub fn progress(&self) -> Progress {
        self.snapshot().progress().clone()
    }

    /// The stored checksums, if they are of this index. They are older if a program without checksums has applied
    /// entries since.
    pub fn checksums(&self, ranges: &ChecksumRanges, applied: LogIndex) -> Result<Option<Vec<Checksum>>, StorageError> {
        let damaged = |what: &str| StorageError::Damaged(what.into());
        let Some(summed) = self.meta.get(META_SUMMED)? else { return Ok(None) };
        let summed: (u16, LogIndex) = codec::decode(&summed).map_err(|_| damaged("the index of the checksums"))?;
        if summed != (CHECKSUM_FORMAT, applied) {
            return Ok(None);
        }
        let together = self.meta.get(META_SUMS)?;
        let read = |(position, served)| {
            let checksum = match (self.meta.get(checksum_key(served))?, &together) {
                (Some(row), _) => read_checksum(&row),
                (None, Some(all)) => all.chunks(CHECKSUM_BYTES).nth(position).and_then(read_checksum),
                (None, None) => Some(Checksum::default()),
            };
            checksum.ok_or_else(|| damaged("a range checksum"))
        };
        ranges.served().iter().enumerate().map(read).collect::<Result<_, StorageError>>().map(Some)
    }

    /// Syncs all committed batches to the disk.
    pub fn persist(&self) -> Result<(), StorageError> {
        #[cfg(test)]
        self.note_sync();
        self.db.persist(PersistMode::SyncData)?;
        self.options.disks.note_synced(&self.directory);
        Ok(())
    }

    /// Fails once the engine has failed to write anything. A commit that waits for the engine's worker would wait
    /// forever if that has died, so this must be called from another task.
    pub fn check_engine(&self) -> Result<(), StorageError> {
        Ok(self.db.persist(PersistMode::Buffer)?)
    }

    /// Whether nothing can be written until the store is opened again: the engine has failed, or a writer has panicked.
    pub fn is_broken(&self) -> bool {
        self.writer.is_poisoned() || self.merging.is_poisoned() || self.check_engine().is_err()
    }

    /// See [`StoreOptions::budget`].
    pub fn budget(&self) -> &Budget {
        &self.options.budget
    }

    /// The sizes of its batches, slices and chunks.
    pub fn sizes(&self) -> &Sizes {
        &self.options.sizes
    }

    /// Whether its disk has more free space than the reserve.
    pub fn has_room(&self, reserve: Reserve) -> bool {
        reserve.is_left_at(&*self.options.disks, &self.directory)
    }

    /// The size on disk, in bytes.
    pub fn disk_bytes(&self) -> Result<u64, StorageError> {
        let engine_bytes = self.options.disks.engine_bytes(self.db.disk_space()?);
        Ok(engine_bytes + self.snapshot().files().map(|file| file.hashes().bytes).sum::<u64>())
    }

    /// Allows past versions that were deleted at or before `oldest` to be removed. The caller has made durable that no
    /// older version can be read.
    pub fn allow_pruning(&self, oldest: LogIndex) {
        self.prunable.fetch_max(oldest.0, Ordering::AcqRel);
    }

    /// Past versions that were deleted at or before this index may have been removed.
    pub fn prunable(&self) -> LogIndex {
        LogIndex(self.prunable.load(Ordering::Acquire))
    }

    /// The orders that the view stores.
    pub fn orders(&self) -> impl Iterator<Item = Order> {
        self.past.keys().copied()
    }

    /// Seals memtables above `memtable_bytes`: fjall does so at the size that was set when the store was created, by another
    /// machine perhaps. Then waits while all of them are larger than `write_bytes`. fjall blocks writers at four sealed
    /// memtables of one keyspace, but its worker seals them, and may be compacting while writes continue.
    pub(super) fn throttle(&self) -> Result<(), StorageError> {
        let (snapshot, StoreOptions { memtable_bytes, write_bytes, .. }) = (self.snapshot(), &self.options);
        let active = |keyspace: &Keyspace| keyspace.tree.active_memtable().size();
        for keyspace in snapshot.keyspaces().filter(|keyspace| active(keyspace) > *memtable_bytes) {
            keyspace.rotate_memtable()?;
        }
        // The engine's own sum goes on counting the memtables of dropped generations.
        let sealed = || snapshot.keyspaces().map(|keyspace| keyspace.sealed_memtable_count() as u64).sum::<u64>();
        while snapshot.keyspaces().map(active).sum::<u64>() + sealed() * memtable_bytes > *write_bytes {
            if let Some(largest) =
                snapshot.keyspaces().max_by_key(|keyspace| active(keyspace)).filter(|_| sealed() == 0)
            {
                largest.rotate_memtable()?;
            }
            self.check_engine()?;
            std::thread::sleep(Duration::from_millis(5));
        }
        let would_block = |keyspace: &Keyspace| {
            keyspace.sealed_memtable_count() >= SEALED_MAX || keyspace.tree.l0_run_count() >= BLOCKING_TABLES
        };
        while snapshot.keyspaces().any(would_block) {
            self.check_engine()?;
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// Waits while an order has so many new tables that fjall would block the next commit until they are compacted: that takes
    /// a minute after a large copy, and a view that applies nothing falls behind.
    pub(super) fn await_compaction(&self, keyspace: &Keyspace) -> Result<(), StorageError> {
        while keyspace.tree.l0_run_count() >= NEW_TABLES_MAX {
            self.check_engine()?;
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl Snapshot {
    pub(super) fn keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        let OpenStore { meta, checkpoint, counts, hot, past, .. } = &*self.store;
        let fresh = self.layers().generations.iter().flat_map(|generation| &generation.keyspaces);
        fresh.chain(past.values()).chain([meta, checkpoint, counts, hot])
    }
}

/// Facts that are no longer hot, each with the index of its insertion if it is live; and the key to continue from.
pub type Cooled = (Vec<(Fact, Option<LogIndex>)>, Option<Slice>);

/// The key of the checksum of a range.
pub(super) fn checksum_key(Served { space, range }: &Served) -> Vec<u8> {
    [META_SUM, &[*space as u8], &range.first.0.to_be_bytes(), &range.last.0.to_be_bytes()].concat()
}

/// The hash, then the count.
const CHECKSUM_BYTES: usize = 40;

pub(super) fn write_checksum(Checksum { count, hash }: &Checksum) -> [u8; CHECKSUM_BYTES] {
    let mut bytes = [0; CHECKSUM_BYTES];
    bytes[..32].copy_from_slice(&<[u8; 32]>::from(*hash));
    bytes[32..].copy_from_slice(&count.to_le_bytes());
    bytes
}

fn read_checksum(bytes: &[u8]) -> Option<Checksum> {
    let (hash, count) = bytes.split_first_chunk::<32>()?;
    Some(Checksum { count: u64::from_le_bytes(count.try_into().ok()?), hash: (*hash).into() })
}
