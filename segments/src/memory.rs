//! The memory that the segments of one view share.
//!
//! Pages of filters and dictionaries are read at random, up to four times a row, and a cache with locks would take most of the
//! time of a scan. So such a page becomes *resident* when it is first read, if there is room, and stays until its segment is
//! closed. Decompressed terms, adjacency lists and the rows of single keys are cached. Everything else is read from the page cache of the operating
//! system each time.

use crate::adjacency::{Adjacency, Edges};
use crate::error::Result;
use crate::table::{KeyRows, Prefix};
use crate::texts::TextPage;
use foldhash::fast::FixedState;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// The cache of rows is searched whenever a segment is closed, so it stays small.
const ROW_BYTES_MAX: u64 = 32 << 20;
/// The memory of a key in it, without its rows.
const KEY_BYTES: usize = 96;

/// A limit on the memory of open segments. Clones share it.
#[derive(Clone)]
pub struct Memory(Arc<Shared>);

struct Shared {
    limit: u64,
    resident: AtomicU64,
    opened: AtomicU64,
    texts: TextCache,
    rows: Cache<(u64, Prefix), KeyRows, ByBytes, FixedState>,
    lists: Cache<(u64, Edges), Arc<Adjacency>, ByBytes, FixedState>,
}

/// By segment and page.
type TextCache = Cache<(u64, usize), Arc<TextPage>, ByBytes, FixedState>;

/// Eighths of the limit up to which pages become resident. Filters come first: applying reads them for every fact. Of the rest,
/// two eighths are for terms and rows, and one is for adjacency lists.
#[derive(Clone, Copy)]
pub(crate) enum Share {
    Dictionaries = 4,
    Filters = 5,
}

impl Memory {
    /// Segments keep at most this many bytes. Their indexes, 2 % of their size on disk, are kept even beyond it.
    pub fn new(limit: u64) -> Memory {
        let pages = (limit >> 14).max(1) as usize;
        let row_bytes = (limit / 32).min(ROW_BYTES_MAX);
        let texts =
            Cache::with(pages, limit / 4 - row_bytes, ByBytes, FixedState::default(), DefaultLifecycle::default());
        let keys = (row_bytes as usize / KEY_BYTES).max(1);
        let rows = Cache::with(keys, row_bytes, ByBytes, FixedState::default(), DefaultLifecycle::default());
        // For so few items it has one shard, so that an item may take most of it.
        let lists = Cache::with(16, limit / 8, ByBytes, FixedState::default(), DefaultLifecycle::default());
        Memory(Arc::new(Shared { limit, resident: AtomicU64::new(0), opened: AtomicU64::new(0), texts, rows, lists }))
    }

    /// The bytes in use.
    pub fn used(&self) -> u64 {
        self.0.resident.load(Relaxed) + self.0.texts.weight() + self.0.rows.weight() + self.0.lists.weight()
    }
}

/// The memory of one segment. It is returned when this is dropped.
pub(crate) struct Account {
    memory: Arc<Shared>,
    number: u64,
    bytes: AtomicU64,
}

impl Account {
    pub fn open(Memory(memory): &Memory, index_bytes: u64) -> Account {
        memory.resident.fetch_add(index_bytes, Relaxed);
        Account { memory: memory.clone(), number: memory.opened.fetch_add(1, Relaxed), bytes: index_bytes.into() }
    }

    /// Makes a page of this size resident if there is room.
    pub fn keep<T>(&self, slot: &OnceLock<T>, page: T, bytes: usize, share: Share) {
        let (bytes, limit) = (bytes as u64, self.memory.limit / 8 * share as u64);
        let add = |used: u64| Some(used + bytes).filter(|used| *used <= limit);
        if self.memory.resident.fetch_update(Relaxed, Relaxed, add).is_ok() {
            match slot.set(page) {
                Ok(()) => self.bytes.fetch_add(bytes, Relaxed),
                Err(_) => self.memory.resident.fetch_sub(bytes, Relaxed),
            };
        }
    }

    /// `decode` is told how large the lists may be.
    pub fn adjacency(
        &self,
        edges: Edges,
        decode: impl FnOnce(u64) -> Result<Option<Adjacency>>,
    ) -> Result<Option<Arc<Adjacency>>> {
        let decode = || decode(self.memory.limit / 12).map_err(Some)?.map(Arc::new).ok_or(None);
        self.memory
            .lists
            .get_or_insert_with(&(self.number, edges), decode)
            .map(Some)
            .or_else(|error| error.map_or(Ok(None), Err))
    }

    pub fn rows(&self, prefix: Prefix) -> Option<KeyRows> {
        self.memory.rows.get(&(self.number, prefix))
    }

    pub fn keep_rows(&self, prefix: Prefix, rows: KeyRows) {
        self.memory.rows.insert((self.number, prefix), rows);
    }

    pub fn text_page(&self, page: usize, read: impl FnOnce() -> Result<TextPage>) -> Result<Arc<TextPage>> {
        if let Some(cached) = self.memory.texts.get(&(self.number, page)) {
            return Ok(cached);
        }
        let read = Arc::new(read()?);
        self.memory.texts.insert((self.number, page), read.clone());
        Ok(read)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.memory.resident.fetch_sub(*self.bytes.get_mut(), Relaxed);
        self.memory.lists.retain(|(segment, _), _| *segment != self.number);
        self.memory.rows.retain(|(segment, _), _| *segment != self.number);
        self.memory.texts.retain(|(segment, _), _| *segment != self.number);
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<(u64, usize), Arc<TextPage>> for ByBytes {
    fn weight(&self, _: &(u64, usize), page: &Arc<TextPage>) -> u64 {
        page.memory_bytes() as u64
    }
}

impl Weighter<(u64, Edges), Arc<Adjacency>> for ByBytes {
    fn weight(&self, _: &(u64, Edges), item: &Arc<Adjacency>) -> u64 {
        item.bytes() as u64
    }
}

impl Weighter<(u64, Prefix), KeyRows> for ByBytes {
    fn weight(&self, _: &(u64, Prefix), rows: &KeyRows) -> u64 {
        (KEY_BYTES + size_of_val(&**rows)) as u64
    }
}
