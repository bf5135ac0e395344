//! An open segment, and its index.

use crate::dictionary::{DictionaryIndex, DictionaryPage};
use crate::error::Result;
use crate::filter::{self, FilterPage};
use crate::memory::{Account, Memory};
use crate::page::{Footer, PageWriter, ReadAt, Section, damaged};
use crate::table::TableIndex;
use crate::texts::TextIndex;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, OnceLock};

/// The last bytes of a segment whose terms all have the value 0. Another format gets others.
const MAGIC: &[u8; 8] = b"BEAMSEG1";
/// The last bytes of a segment that also has pages with the values of its terms. Their section follows the index.
const MAGIC_WITH_VALUES: &[u8; 8] = b"BEAMSEG2";

/// Where the pages of a segment are, and what each begins with.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Index {
    pub dictionary: DictionaryIndex,
    pub filter: Section,
    pub texts: TextIndex,
    pub tables: [TableIndex; 3],
}

impl Index {
    /// Ends a file.
    pub fn write(&self, pages: PageWriter<'_>) -> Result<()> {
        match self.texts.has_values() {
            true => pages.finish(&(self, &self.texts.values), MAGIC_WITH_VALUES),
            false => pages.finish(self, MAGIC),
        }
    }

    fn read(file: &dyn ReadAt) -> Result<Index> {
        let footer = Footer::read(file)?;
        if footer.magic == *MAGIC {
            return footer.index(file, MAGIC);
        }
        let (mut index, values): (Index, Section) = footer.index(file, MAGIC_WITH_VALUES)?;
        index.texts.values = values;
        Ok(index)
    }
}

/// An open segment.
pub struct Segment {
    pub(crate) file: Box<dyn ReadAt>,
    pub(crate) index: Index,
    pub(crate) account: Account,
    /// Resident pages.
    pub(crate) dictionary: Box<[OnceLock<DictionaryPage>]>,
    pub(crate) filter: Box<[OnceLock<FilterPage>]>,
}

impl Segment {
    /// Reads the index of a file. Damage elsewhere is found when that page is read.
    pub fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Segment>> {
        let index = Index::read(&file)?;
        if !(index.dictionary.is_valid() && index.texts.is_valid() && index.tables.iter().all(TableIndex::is_valid)) {
            return Err(damaged(&file, "its index is invalid"));
        }
        let dictionary: Box<[_]> = (0..index.dictionary.section.pages()).map(|_| OnceLock::new()).collect();
        let filter: Box<[_]> = (0..filter::pages(index.dictionary.ids)).map(|_| OnceLock::new()).collect();
        let tables: usize = index.tables.iter().map(|table| table.section.pages()).sum();
        // An offset and a first key for each page.
        let listed = 25 * (dictionary.len() + index.texts.section.pages() + tables) + 8 * index.texts.values.pages();
        let account = Account::open(memory, (listed + size_of_val(&*dictionary) + size_of_val(&*filter)) as u64);
        Ok(Arc::new(Segment { file: Box::new(file), index, account, dictionary, filter }))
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

    /// The number of rows in all orders, with tombstones.
    pub fn rows(&self) -> u64 {
        self.index.tables.iter().map(|table| table.rows).sum()
    }

    /// The number of tombstones in all orders.
    pub fn tombstones(&self) -> u64 {
        self.index.tables.iter().map(|table| table.tombstones).sum()
    }
}
