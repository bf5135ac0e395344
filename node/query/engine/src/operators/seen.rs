//! The values that `COUNT(DISTINCT ?x)` of a single group has had, as a bit for each id of a view's
//! dictionary.
//!
//! A hash table takes some 20 bytes for each value, and soon needs files. The bitmap for 75 million
//! terms takes 9 MB.

use crate::context::Cx;
use crate::rows::batch::{Batch, Var};
use crate::rows::ids::UNBOUND;

/// The bitmap is made in pages of so many ids, so that a few values take little memory.
const PAGE_IDS: usize = 4096;
/// A bitmap cannot spill, so all its pages together may take only this fraction of the query's
/// memory.
const MEMORY_ONE_IN: usize = 16;

type Page = [u64; PAGE_IDS / 64];

/// The ids that one variable has had.
pub struct SeenIds {
    var: Var,
    pages: Vec<Option<Box<Page>>>,
    page_count: usize,
}

impl SeenIds {
    /// Returns an empty set of ids for a variable. Returns none at an api node, or if the view has
    /// too many ids.
    pub fn new(cx: Cx<'_>, var: Var) -> Option<SeenIds> {
        let bytes = cx.data.dictionary()?.ids() as usize / 8;
        (bytes <= cx.resources.memory.max / MEMORY_ONE_IN).then(|| SeenIds {
            var,
            pages: Vec::new(),
            page_count: 0,
        })
    }

    pub fn bytes(&self) -> usize {
        self.pages.capacity() * size_of::<Option<Box<Page>>>() + self.page_count * size_of::<Page>()
    }

    /// Adds the ids of a batch, and returns how many of them are new.
    pub fn count_new(&mut self, batch: &Batch) -> usize {
        let ids = batch.get(self.var).unwrap_or_default();
        ids.iter().filter(|id| **id != UNBOUND && self.insert(**id as usize)).count()
    }

    #[inline]
    fn insert(&mut self, id: usize) -> bool {
        let number = id / PAGE_IDS;
        if number >= self.pages.len() {
            self.pages.resize_with(number + 1, || None);
        }
        let page = self.pages[number].get_or_insert_with(|| {
            self.page_count += 1;
            Box::new([0; PAGE_IDS / 64])
        });

        let word = &mut page[id % PAGE_IDS / 64];
        let bit = 1 << (id % 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}
