//! The memory that the files of one view share.
//!
//! Pages of filters and dictionaries are read at random, up to four times a row, and a cache with locks would take most of the
//! time of a scan. So such a page becomes *resident* when it is first read, if there is room, and stays until its segment is
//! closed. The others share a cache with the pages of tombstones, and with the last pages from which single terms were taken.
//! Decoded pages of terms become resident in a share of their own. Further terms and the rows of single keys have a cache each, and
//! adjacency lists share one with excerpts of dictionaries.
//! Everything else is read from the page cache of the operating system each time.

use crate::blocks::{KeyRows, Prefix};
use crate::error::Result;
use crate::excerpt::{Excerpt, Stretch};
use crate::texts::TextPage;
use foldhash::fast::FixedState;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use std::any::{Any, TypeId};
use std::hash::Hash;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// The cache of rows is searched when a large segment is closed, so it stays small.
const ROW_BYTES_MAX: u64 = 32 << 20;
/// The memory of an entry in a cache, without its content.
const ENTRY_BYTES: usize = 96;

/// Sixteenths of the limit. Pages of dictionaries become resident up to the first, and those of filters up to the second:
/// applying reads these for every fact.
const DICTIONARY_SHARE: u64 = 5;
const FILTER_SHARE: u64 = 8;
const PAGE_SHARE: u64 = 1;
const TEXT_AND_ROW_SHARE: u64 = 4;
const LIST_SHARE: u64 = 3;

/// What a closed file has cached is removed at once if it is this fraction of the limit. Less is left to be evicted: most files are
/// tiny and short-lived, and searching the caches would take longer than writing them.
const REMOVED_ONE_IN: u64 = 256;

/// A limit on the memory of open files. Clones share it.
#[derive(Clone)]
pub struct Memory(Arc<Shared>);

struct Shared {
    limit: u64,
    /// The memory for decoded terms: half for resident pages, and half for the cache.
    text_bytes_max: u64,
    resident: AtomicU64,
    resident_texts: AtomicU64,
    opened: AtomicU64,
    pages: FileCache<(PageKind, usize), Arc<dyn Any + Send + Sync>>,
    texts: FileCache<TextKey, Arc<TextPage>>,
    rows: FileCache<Prefix, KeyRows>,
    lists: FileCache<ListOf, Arc<dyn Any + Send + Sync>>,
}

/// Values with their sizes, by the number of a file and a key.
type FileCache<K, V> = Cache<(u64, K), (V, usize), ByBytes, FixedState>;

fn file_cache<K: Eq + Hash, V: Clone>(items: u64, bytes: u64) -> FileCache<K, V> {
    Cache::with(items.max(1) as usize, bytes, ByBytes, FixedState::default(), DefaultLifecycle::default())
}

/// What a page has.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum PageKind {
    Dictionary,
    Filter,
    Tombstones,
    /// No page of the file, but the digests of the terms of a page of the dictionary.
    Digests,
    /// Of a segment whose terms are cached singly. It is kept for the neighbours of a term, which often follow.
    Texts,
    /// No page of the file, but the number of dictionary pages that were read for a stretch.
    Misses,
}

/// What the cache of terms has.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum TextKey {
    /// The terms of the page with this number.
    Page(u32),
    /// Only the term with this local id.
    Term(u32),
}

/// What a large list is made from.
#[derive(Clone, PartialEq, Eq, Hash)]
enum ListOf {
    Stretch(Stretch),
    /// What a reader has made, by its type and a key.
    Derived(TypeId, u128),
}

impl Memory {
    /// Files keep at most this many bytes. Their indexes, 2 % of their size on disk, are kept even beyond it.
    pub fn new(limit: u64) -> Memory {
        let (share, row_bytes) = (limit / 16, (limit / 32).min(ROW_BYTES_MAX));
        let text_bytes_max = (TEXT_AND_ROW_SHARE * share).saturating_sub(row_bytes);
        Memory(Arc::new(Shared {
            limit,
            text_bytes_max,
            resident: AtomicU64::new(0),
            resident_texts: AtomicU64::new(0),
            opened: AtomicU64::new(0),
            pages: file_cache(limit >> 14, PAGE_SHARE * share),
            texts: file_cache(limit >> 14, text_bytes_max / 2),
            rows: file_cache(row_bytes / ENTRY_BYTES as u64, row_bytes),
            // For so few items it has one shard, so that an item may take most of it.
            lists: file_cache(16, LIST_SHARE * share),
        }))
    }

    /// The memory for decoded terms, in bytes.
    pub(crate) fn text_bytes_max(&self) -> u64 {
        self.0.text_bytes_max
    }

    /// The bytes in use.
    pub fn used(&self) -> u64 {
        let Shared { resident, resident_texts, pages, texts, rows, lists, .. } = &*self.0;
        let cached = pages.weight() + texts.weight() + rows.weight() + lists.weight();
        resident.load(Relaxed) + resident_texts.load(Relaxed) + cached
    }
}

/// The memory of one file. It is returned when this is dropped.
pub(crate) struct Account {
    memory: Arc<Shared>,
    number: u64,
    resident_bytes: AtomicU64,
    resident_text_bytes: AtomicU64,
    /// All that it has ever put into caches.
    cached_bytes: AtomicU64,
    dictionary_misses: AtomicU64,
}

impl Account {
    pub fn open(Memory(memory): &Memory, index_bytes: u64) -> Account {
        memory.resident.fetch_add(index_bytes, Relaxed);
        let number = memory.opened.fetch_add(1, Relaxed);
        Account {
            memory: memory.clone(),
            number,
            resident_bytes: index_bytes.into(),
            resident_text_bytes: AtomicU64::new(0),
            cached_bytes: AtomicU64::new(0),
            dictionary_misses: AtomicU64::new(0),
        }
    }

    /// The limit that it shares with the other files, in bytes.
    pub fn limit(&self) -> u64 {
        self.memory.limit
    }

    /// How often a page of the dictionary was read that could not become resident.
    #[inline]
    pub fn dictionary_misses(&self) -> u64 {
        self.dictionary_misses.load(Relaxed)
    }

    /// Reads a page that is not resident. It becomes so if there is room, and is cached otherwise.
    pub fn with_page<P: Send + Sync + 'static, T>(
        &self,
        slot: &OnceLock<P>,
        (kind, number): (PageKind, usize),
        bytes: usize,
        from_file: impl FnOnce() -> Result<P>,
        read: impl FnOnce(&P) -> T,
    ) -> Result<T> {
        if !self.has_room_for(kind, bytes) {
            return Ok(read(&*self.cached_page(kind, number, |_| bytes, from_file)?));
        }
        let page = from_file()?;
        Ok(read(slot.get_or_init(|| {
            self.memory.resident.fetch_add(bytes as u64, Relaxed);
            self.resident_bytes.fetch_add(bytes as u64, Relaxed);
            page
        })))
    }

    /// Whether a page can become resident.
    pub fn has_room_for(&self, kind: PageKind, bytes: usize) -> bool {
        let share = if kind == PageKind::Filter { FILTER_SHARE } else { DICTIONARY_SHARE };
        self.memory.resident.load(Relaxed) + bytes as u64 <= self.memory.limit / 16 * share
    }

    /// Whether a page of a filter with so many pages is likely to stay in memory once it is read.
    pub fn would_keep_filter_page(&self, bytes: usize, pages: usize) -> bool {
        self.has_room_for(PageKind::Filter, bytes) || (bytes * pages) as u64 <= self.memory.limit / 16 * PAGE_SHARE
    }

    pub fn cached_page<P: Send + Sync + 'static>(
        &self,
        kind: PageKind,
        number: usize,
        bytes_of: impl FnOnce(&P) -> usize,
        from_file: impl FnOnce() -> Result<P>,
    ) -> Result<Arc<P>> {
        if let Some((page, _)) = self.memory.pages.get(&(self.number, (kind, number))) {
            return Ok(page.downcast().expect("each kind of page has one type"));
        }
        if kind == PageKind::Dictionary {
            self.dictionary_misses.fetch_add(1, Relaxed);
        }
        let page = Arc::new(from_file()?);
        self.memory.pages.insert((self.number, (kind, number)), (page.clone(), self.count_cached(bytes_of(&page))));
        Ok(page)
    }

    pub fn excerpt(&self, stretch: Stretch) -> Option<Arc<Excerpt>> {
        let (excerpt, _) = self.memory.lists.get(&(self.number, ListOf::Stretch(stretch)))?;
        Some(excerpt.downcast().expect("a stretch has an excerpt"))
    }

    /// Of several callers at once, one reads it, and the others wait.
    pub fn keep_excerpt(&self, stretch: Stretch, read: impl FnOnce() -> Result<Excerpt>) -> Result<()> {
        let read = || read().map(|excerpt| self.sized_list(excerpt.bytes(), excerpt));
        self.memory.lists.get_or_insert_with(&(self.number, ListOf::Stretch(stretch)), read).map(drop)
    }

    pub fn remove_excerpt(&self, stretch: Stretch) {
        self.memory.lists.remove(&(self.number, ListOf::Stretch(stretch)));
    }

    pub fn derived<T: Any + Send + Sync>(&self, key: u128) -> Option<Arc<T>> {
        let (list, _) = self.memory.lists.get(&(self.number, ListOf::Derived(TypeId::of::<T>(), key)))?;
        Some(list.downcast().expect("its type is part of the key"))
    }

    pub fn keep_derived<T: Any + Send + Sync>(&self, key: u128, list: Arc<T>, bytes: usize) {
        self.memory
            .lists
            .insert((self.number, ListOf::Derived(TypeId::of::<T>(), key)), (list, self.count_cached(bytes)));
    }

    fn sized_list(&self, bytes: usize, list: impl Any + Send + Sync) -> (Arc<dyn Any + Send + Sync>, usize) {
        (Arc::new(list), self.count_cached(bytes))
    }

    pub fn rows(&self, prefix: Prefix) -> Option<KeyRows> {
        self.memory.rows.get(&(self.number, prefix)).map(|(rows, _)| rows)
    }

    pub fn keep_rows(&self, prefix: Prefix, rows: KeyRows) {
        let bytes = self.count_cached(size_of_val(&*rows.1));
        self.memory.rows.insert((self.number, prefix), (rows, bytes));
    }

    /// Reads a page of terms that is not resident. It becomes so if there is room, and is cached otherwise.
    pub fn text_page(
        &self,
        slot: &OnceLock<Arc<TextPage>>,
        number: usize,
        from_file: impl FnOnce() -> Result<TextPage>,
    ) -> Result<Arc<TextPage>> {
        let key = TextKey::Page(number as u32);
        if let Some(page) = self.texts(key) {
            return Ok(page);
        }

        let page = from_file()?;
        let bytes = page.memory_bytes() as u64;
        if self.memory.resident_texts.load(Relaxed) + bytes > self.memory.text_bytes_max / 2 {
            return Ok(self.keep_texts(key, page));
        }
        let resident = slot.get_or_init(|| {
            self.memory.resident_texts.fetch_add(bytes, Relaxed);
            self.resident_text_bytes.fetch_add(bytes, Relaxed);
            Arc::new(page)
        });
        Ok(resident.clone())
    }

    pub fn texts(&self, key: TextKey) -> Option<Arc<TextPage>> {
        self.memory.texts.get(&(self.number, key)).map(|(texts, _)| texts)
    }

    pub fn keep_texts(&self, key: TextKey, texts: TextPage) -> Arc<TextPage> {
        let texts = Arc::new(texts);
        self.memory.texts.insert((self.number, key), (texts.clone(), self.count_cached(texts.memory_bytes())));
        texts
    }

    /// Returns the size of an entry with so many bytes of content.
    fn count_cached(&self, bytes: usize) -> usize {
        self.cached_bytes.fetch_add((ENTRY_BYTES + bytes) as u64, Relaxed);
        ENTRY_BYTES + bytes
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.memory.resident.fetch_sub(*self.resident_bytes.get_mut(), Relaxed);
        self.memory.resident_texts.fetch_sub(*self.resident_text_bytes.get_mut(), Relaxed);
        if *self.cached_bytes.get_mut() > self.memory.limit / REMOVED_ONE_IN {
            self.memory.pages.retain(|(file, _), _| *file != self.number);
            self.memory.texts.retain(|(file, _), _| *file != self.number);
            self.memory.rows.retain(|(file, _), _| *file != self.number);
            self.memory.lists.retain(|(file, _), _| *file != self.number);
        }
    }
}

#[derive(Clone)]
struct ByBytes;

impl<K, V> Weighter<K, (V, usize)> for ByBytes {
    fn weight(&self, _: &K, (_, bytes): &(V, usize)) -> u64 {
        *bytes as u64
    }
}
