//! An open segment, and its index.

use crate::Order;
use crate::dictionary::{DictionaryIndex, DictionaryPage};
use crate::error::Result;
use crate::filter::{self, FilterPage};
use crate::lifetimes::Lifetimes;
use crate::memory::{Account, Key, Memory, Slots};
use crate::page::{PageWriter, ReadAt, Section, damaged, has_magic, read_index};
use crate::symbols::Symbols;
use crate::table::{Table, TableIndex};
use crate::texts::{TextIndex, TextPage};
use beam_model::TermId;
use serde::{Deserialize, Serialize};
use std::any::{Any, TypeId};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

/// The last bytes of a segment without tables of symbols, and of one whose index is followed by
/// those.
const MAGIC: &[u8; 8] = b"BEAMSEG2";
const CODED_MAGIC: &[u8; 8] = b"BEAMSEG3";

/// Where the pages of a segment are, and what each begins with.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Index {
    pub dictionary: DictionaryIndex,
    pub filter: Section,
    pub texts: TextIndex,
    pub tables: [TableIndex; Table::COUNT],
}

impl Index {
    /// Ends the file of a segment.
    pub fn write(&self, pages: PageWriter<'_>) -> Result<()> {
        match &self.texts.symbols[..] {
            [] => pages.finish(self, MAGIC),
            symbols => pages.finish(&(self, symbols), CODED_MAGIC),
        }
    }

    fn read(file: &dyn ReadAt) -> Result<Index> {
        if !has_magic(file, CODED_MAGIC)? {
            return read_index(file, MAGIC);
        }
        let (mut index, symbols): (Index, _) = read_index(file, CODED_MAGIC)?;
        index.texts.symbols = symbols;
        Ok(index)
    }
}

/// An open segment.
pub struct Segment {
    pub(crate) file: Box<dyn ReadAt>,
    pub(crate) index: Index,
    pub(crate) account: Account,
    /// See [`Segment::set_inserted`].
    inserted: OnceLock<u64>,
    pub(crate) dictionary: Slots<DictionaryPage>,
    pub(crate) filter: Slots<FilterPage>,
    pub(crate) digests: Slots<Arc<[TermId]>>,
    pub(crate) texts: Slots<Arc<TextPage>>,
    /// How often a page of the dictionary was read while memory was nearly full.
    pub(crate) dictionary_misses: AtomicU64,
}

impl Segment {
    /// Reads the index of a file. Damage elsewhere is found when that page is read.
    pub fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Segment>> {
        let index = Index::read(&file)?;
        Segment::with_index(Box::new(file), index, memory)
    }

    pub(crate) fn with_index(
        file: Box<dyn ReadAt>,
        index: Index,
        memory: &Memory,
    ) -> Result<Arc<Segment>> {
        if !(index.dictionary.is_valid()
            && index.texts.is_valid()
            && index.tables.iter().all(TableIndex::is_valid))
        {
            return Err(damaged(&*file, "its index is invalid"));
        }
        let (dictionary_pages, text_pages) =
            (index.dictionary.section.pages(), index.texts.section.pages());
        let tables: usize = index.tables.iter().map(TableIndex::bytes).sum();
        let symbols: usize = index.texts.symbols.iter().map(Symbols::bytes).sum();
        // An offset and a first key for each page.
        let index_bytes = 25 * dictionary_pages + 12 * text_pages + tables + symbols;
        Ok(Arc::new(Segment {
            account: Account::open(memory, index_bytes as u64),
            inserted: OnceLock::new(),
            dictionary: Slots::new(dictionary_pages),
            filter: Slots::new(filter::pages(index.dictionary.ids)),
            digests: Slots::new(dictionary_pages),
            texts: Slots::new(text_pages),
            dictionary_misses: AtomicU64::new(0),
            file,
            index,
        }))
    }

    /// The size of its file.
    pub fn bytes(&self) -> u64 {
        self.file.bytes()
    }

    /// The number of ids in its dictionary.
    #[inline]
    pub fn ids(&self) -> u32 {
        self.index.dictionary.ids
    }

    /// The number of terms that it stores.
    pub fn terms(&self) -> u32 {
        self.index.texts.terms
    }

    /// The number of rows in all tables.
    pub fn rows(&self) -> u64 {
        self.index.tables.iter().map(|table| table.rows).sum()
    }

    /// The number of rows in one table.
    pub fn rows_in(&self, table: Table) -> u64 {
        self.table(table).rows
    }

    /// Whether its dictionary has the default graph. Its local id is then 0.
    pub fn has_default_graph(&self) -> bool {
        self.index.dictionary.has_default_graph()
    }

    /// The number of rows of a live table that are in the default graph.
    pub fn rows_in_default_graph(&self, order: Order) -> u64 {
        let has_any = self.has_default_graph() && order != Order::Gspo;
        if has_any { self.table(Table::Live(order)).rows_ending_in_0 } else { 0 }
    }

    /// When the rows of a table were inserted and deleted.
    pub fn lifetimes(&self, table: Table) -> Lifetimes {
        let stored = self.table(table).lifetimes;
        match self.inserted_in(table) {
            Some(index) if stored != Lifetimes::NONE => {
                Lifetimes { inserted: [index; 2], ..stored }
            }
            _ => stored,
        }
    }

    /// Makes all live rows count as inserted at an index, whatever the file says. So a segment can
    /// be written before that index is known. It must be called before anything is cached of the
    /// rows, and only the first call counts.
    pub fn set_inserted(&self, index: u64) {
        self.inserted.get_or_init(|| index);
    }

    /// What [`Segment::keep_derived`] was given for this type and key, unless it was evicted.
    pub fn derived<T: Any + Send + Sync>(&self, key: u128) -> Option<Arc<T>> {
        self.account.get(&Key::Derived(TypeId::of::<T>(), key.to_le_bytes()))
    }

    /// Caches something of so many bytes that a reader has computed from the segment.
    pub fn keep_derived<T: Any + Send + Sync>(&self, key: u128, list: Arc<T>, bytes: usize) {
        self.account.keep(Key::Derived(TypeId::of::<T>(), key.to_le_bytes()), list, bytes)
    }

    /// Anything larger would evict too much else.
    pub fn derived_bytes_max(&self) -> usize {
        (self.account.limit() / 8) as usize
    }

    /// The index of [`Segment::set_inserted`].
    pub fn inserted(&self) -> Option<u64> {
        self.inserted.get().copied()
    }

    #[inline]
    pub(crate) fn inserted_in(&self, table: Table) -> Option<u64> {
        self.inserted().filter(|_| matches!(table, Table::Live(_)))
    }

    #[inline]
    pub(crate) fn table(&self, table: Table) -> &TableIndex {
        &self.index.tables[table.number()]
    }
}
