//! A Bloom filter of a segment's dictionary, so that a look-up skips the segments that lack one of its terms.
//!
//! Each id sets five bits in one word of 64, so a test reads one word. With 12.8 bits an id, about 1 % of absent ids pass.

use crate::error::Result;
use crate::memory::Share;
use crate::page::{PageReader, PageWriter, Section};
use crate::segment::Segment;
use beam_wire::TermId;
use xxhash_rust::xxh3::xxh3_64;

const IDS_PER_WORD: u32 = 5;
const PAGE_WORDS: usize = 256;

pub(crate) type FilterPage = Box<[u64]>;

pub(crate) struct FilterWriter(Vec<u64>);

impl FilterWriter {
    pub fn new(ids: u32) -> FilterWriter {
        FilterWriter(vec![0; words(ids)])
    }

    pub fn add(&mut self, id: &TermId) {
        let (word, bits) = place(id, self.0.len());
        self.0[word] |= bits;
    }

    pub fn write(self, pages: &mut PageWriter<'_>) -> Result<Section> {
        let mut section = Section::default();
        for words in self.0.chunks(PAGE_WORDS) {
            pages
                .write(&mut section, words.iter().map(|word| word.to_le_bytes()).collect::<Vec<_>>().as_flattened())?;
        }
        Ok(section)
    }
}

impl Segment {
    /// Sets the marks of the ids that the dictionary may have. Testing many ids in one filter is faster than one id in many.
    pub fn mark(&self, ids: &[TermId], marks: &mut [bool]) -> Result<()> {
        for (id, mark) in ids.iter().zip(marks) {
            *mark |= self.may_have(id)?;
        }
        Ok(())
    }

    /// False if the dictionary does not have the id.
    #[inline]
    pub(crate) fn may_have(&self, id: &TermId) -> Result<bool> {
        let (word, bits) = place(id, words(self.ids()));
        let (number, word) = (word / PAGE_WORDS, word % PAGE_WORDS);
        let word = self.filter[number].get().map_or_else(|| self.read_word(number, word), |page| Ok(page[word]))?;
        Ok(word & bits == bits)
    }

    #[cold]
    fn read_word(&self, number: usize, word: usize) -> Result<u64> {
        let length = (words(self.ids()) - number * PAGE_WORDS).min(PAGE_WORDS);
        let page: FilterPage = PageReader::default().read(&*self.file, &self.index.filter, number, |content| {
            Some(content.as_chunks().0.get(..length)?.iter().copied().map(u64::from_le_bytes).collect())
        })?;
        let word = page[word];
        self.account.keep(&self.filter[number], page, 8 * length, Share::Filters);
        Ok(word)
    }
}

pub(crate) fn pages(ids: u32) -> usize {
    words(ids).div_ceil(PAGE_WORDS)
}

fn words(ids: u32) -> usize {
    (ids / IDS_PER_WORD + 1) as usize
}

/// The word of an id, and its bits there.
#[inline]
fn place(id: &TermId, words: usize) -> (usize, u64) {
    let hash = xxh3_64(&id.0);
    let bits = (0..5).fold(0, |bits, i| bits | 1 << (hash >> (6 * i) & 63));
    ((((hash >> 32) * words as u64) >> 32) as usize, bits)
}
