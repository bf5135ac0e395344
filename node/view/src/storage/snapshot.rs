//! Reading one version of the disk.

use super::error::StorageError;
use super::files::StoredFile;
use super::generation::Table;
use super::hot::{self, Found};
use super::layers::Layers;
use super::progress::{Progress, count_key, read_count, read_progress};
use super::row::Row;
use super::store::{META_PROGRESS, Store};
use super::term::StoredTerm;
use beam_segments::Holders;
use beam_segments::keys::{Key, Order};
use beam_wire::env::Sizes;
use beam_wire::message::view::KeyInterval;
use beam_wire::{Fact, LogIndex, TermId};
use bytes::Bytes;
use fjall::{Database, Keyspace, Readable};
use smallvec::SmallVec;
use std::ops::Bound;
use std::sync::Arc;

/// One version of the disk. Cheap to clone.
#[derive(Clone)]
pub struct Snapshot {
    committed: Arc<Committed>,
    pub(super) store: Store,
}

/// The store after a commit.
pub(super) struct Committed {
    engine: fjall::Snapshot,
    pub layers: Arc<Layers>,
    pub progress: Progress,
}

impl Committed {
    /// No batch may be committed meanwhile.
    pub fn read(db: &Database, meta: &Keyspace, layers: Arc<Layers>) -> Result<Arc<Committed>, StorageError> {
        Ok(Arc::new(Committed { engine: db.snapshot(), layers, progress: read_progress(meta.get(META_PROGRESS)?)? }))
    }
}

impl Store {
    /// The current content of the disk. Later writes do not change it.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { committed: self.committed().clone(), store: self.clone() }
    }
}

impl Snapshot {
    /// The sizes of its store.
    pub fn sizes(&self) -> &Sizes {
        self.store.sizes()
    }

    /// How far the log was applied.
    pub fn progress(&self) -> &Progress {
        &self.committed.progress
    }

    /// Looks up a fact by its row in one order.
    pub fn find(&self, order: Order, fact: &Fact) -> Result<Found, StorageError> {
        self.find_in(order, fact, Holders::ALL)
    }

    /// For each id, the segments that may have it.
    pub fn holders(&self, ids: impl Iterator<Item = TermId>) -> Result<Vec<Holders>, StorageError> {
        Ok(Holders::of(ids, self.segments())?)
    }

    /// As [`Snapshot::find`], given the holders of one of its terms.
    pub fn find_in(&self, order: Order, fact: &Fact, holders: Holders) -> Result<Found, StorageError> {
        let row = match self.fresh(Table::Facts(order), &Key::live(order, fact))? {
            Some(value) => Row::from_bytes(&value)?,
            None => self.layers().folded_row(order, fact, holders)?,
        };
        Ok(Found { live: self.inserted(fact, row)?, hot: row == Row::Hot })
    }

    /// The index at which the fact with this row was inserted; none if it is not live.
    #[inline]
    pub fn inserted(&self, fact: &Fact, row: Row) -> Result<Option<LogIndex>, StorageError> {
        match row {
            Row::Deleted => Ok(None),
            Row::Live(inserted) => Ok(Some(inserted)),
            Row::Hot => hot::inserted(self.engine().get(&self.store.hot, hot::key(fact))?.as_deref()),
        }
    }

    /// An encoded term.
    pub fn term(&self, id: &TermId) -> Result<Option<StoredBytes>, StorageError> {
        if let Some(term) = self.fresh(Table::Terms, &Key::prefix(&[*id]))? {
            return Ok(Some(StoredTerm::from_bytes(term)?.text));
        }
        let folded = self.layers().folded().find_map(|segment| segment.term(id).transpose()).transpose()?;
        Ok(folded.map(|term| term[..].into()))
    }

    /// Whether a term is stored.
    pub fn has_term(&self, id: &TermId, holders: Holders) -> Result<bool, StorageError> {
        // A term is stored in the oldest segment that has its id.
        for segment in holders.among(self.segments()).collect::<SmallVec<[_; 8]>>().into_iter().rev() {
            if segment.has_term(id)? {
                return Ok(true);
            }
        }
        Ok(self.fresh(Table::Terms, &Key::prefix(&[*id]))?.is_some())
    }

    /// The newest value of a key in the generations.
    pub(super) fn fresh(&self, table: Table, key: &Key) -> fjall::Result<Option<StoredBytes>> {
        self.layers().fresh().find_map(|generation| generation.get(self.engine(), table, key).transpose()).transpose()
    }

    /// The past versions whose keys begin with `prefix`, from `from` on.
    pub fn past_from(&self, order: Order, prefix: &Key, from: &Key) -> Scan {
        self.range(&self.store.past[&order], from.as_ref(), Some(&prefix.end_of_prefix()))
    }

    /// The past versions of facts whose keys are in an interval. The key of one fact is a prefix of another's only if
    /// the two differ in their graph. In a past key, the fact's key is followed by a 0, which sorts before any graph.
    pub fn past_range(&self, order: Order, keys: &KeyInterval) -> Scan {
        self.range(&self.store.past[&order], &keys.from, keys.to.as_deref())
    }

    /// The rows of hot facts, by their keys in [`Order::Spog`].
    pub fn hot_rows(&self) -> Scan {
        self.range(&self.store.hot, &[], None)
    }

    /// All counters, to be read with [`read_counter`](super::read_counter).
    pub fn counters(&self) -> Scan {
        self.range(&self.store.counts, &[], None)
    }

    /// One piece of the newest verdict checkpoint, other than a chunk of the write history.
    pub fn checkpoint_piece(&self, key: &[u8]) -> Result<Option<StoredBytes>, StorageError> {
        Ok(self.engine().get(&self.store.checkpoint, key)?)
    }

    /// The pieces of the newest verdict checkpoint whose keys have a prefix, without the file of the write history.
    pub fn checkpoint_rows(&self, prefix: &[u8]) -> Scan {
        Scan::new(self, self.engine().prefix(&self.store.checkpoint, prefix).map(|row| Ok(row.into_inner()?)))
    }

    /// As [`Store::prunable`]: the snapshot does not protect past versions from compaction.
    pub fn prunable(&self) -> LogIndex {
        self.store.prunable()
    }

    /// As [`Store::count`].
    pub fn count(&self, predicate: &TermId, named: bool) -> Result<u64, StorageError> {
        read_count(self.engine().get(&self.store.counts, count_key(predicate, named))?.as_deref())
    }

    /// Its segments, oldest first, and the file of the write history.
    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.layers().files()
    }

    /// Its segments, newest first. Rows of generations hide theirs.
    pub fn segments(&self) -> impl Iterator<Item = &Arc<beam_segments::Segment>> {
        self.layers().folded()
    }

    pub(super) fn engine(&self) -> &fjall::Snapshot {
        &self.committed.engine
    }

    pub(super) fn layers(&self) -> &Layers {
        &self.committed.layers
    }

    pub(super) fn range(&self, keyspace: &Keyspace, from: &[u8], to: Option<&[u8]>) -> Scan {
        let keys = (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded));
        Scan::new(self, self.engine().range::<&[u8], _>(keyspace, keys).map(|row| Ok(row.into_inner()?)))
    }
}

/// A key or a value, as the engine returns it.
pub type StoredBytes = fjall::Slice;

type KeyAndValue = Result<(StoredBytes, StoredBytes), StorageError>;

/// Keys and values, in the order of the keys' bytes.
pub struct Scan {
    rows: Box<dyn Iterator<Item = KeyAndValue> + Send>,
    /// Keeps what it reads on the disk.
    _snapshot: Option<Snapshot>,
}

impl Scan {
    /// Keys in memory, without values.
    pub fn of_keys(keys: Vec<Key>) -> Scan {
        let rows = keys.into_iter().map(|key| Ok((key.as_ref().into(), StoredBytes::empty())));
        Scan { rows: Box::new(rows), _snapshot: None }
    }

    /// The next rows, to be sent: about this many bytes of them, and none at the end.
    pub fn chunk(&mut self, bytes_min: usize) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while bytes < bytes_min
            && let Some((key, value)) = self.next().transpose()?
        {
            bytes += key.len() + value.len();
            chunk.push((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)));
        }
        Ok(chunk)
    }

    pub(super) fn new(snapshot: &Snapshot, rows: impl Iterator<Item = KeyAndValue> + Send + 'static) -> Scan {
        Scan { rows: Box::new(rows.fuse()), _snapshot: Some(snapshot.clone()) }
    }
}

impl Iterator for Scan {
    type Item = KeyAndValue;

    fn next(&mut self) -> Option<KeyAndValue> {
        self.rows.next()
    }
}
