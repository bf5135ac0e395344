//! A Bloom filter of a segment's dictionary, so that a look-up skips the segments that lack one of
//! its terms.
//!
//! Each id sets five bits in one word of 64, so a test reads one word. With 12.8 bits an id, about
//! 1 % of absent ids pass.

use crate::error::Result;
use crate::page::{PageReader, PageWriter, Section};
use crate::segment::Segment;
use beam_model::TermId;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

const IDS_PER_WORD: u32 = 5;
const PAGE_WORDS: usize = 256;
const PAGE_BYTES: usize = 8 * PAGE_WORDS;
/// A filter that takes at most this fraction of the limit stays in memory while it is in use.
const SMALL_ONE_IN: u64 = 8;

pub(crate) type FilterPage = Arc<[u64]>;

pub(crate) struct FilterWriter(Vec<u64>);

impl FilterWriter {
    pub fn new(ids: u32) -> FilterWriter {
        FilterWriter(vec![0; words(ids)])
    }

    pub fn add(&mut self, id: &TermId) {
        let (hash, words) = (xxh3_64(&id.0), self.0.len());
        self.0[position(hash, words)] |= bits(hash);
    }

    pub fn write(self, pages: &mut PageWriter<'_>) -> Result<Section> {
        let mut section = Section::default();
        for words in self.0.chunks(PAGE_WORDS) {
            pages.write(
                &mut section,
                words.iter().map(|word| word.to_le_bytes()).collect::<Vec<_>>().as_flattened(),
            )?;
        }
        Ok(section)
    }
}

/// Which segments of a list may have an id: a bit for each position, modulo 64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holders(u64);

impl Holders {
    /// No segment has the id.
    pub const NONE: Holders = Holders(0);

    /// For each id. Testing many ids in one filter is faster than one id in many.
    pub fn of<'a>(
        ids: impl Iterator<Item = TermId>,
        segments: impl Iterator<Item = &'a Arc<Segment>>,
    ) -> Result<Vec<Holders>> {
        let hashes: Vec<u64> = ids.map(|id| xxh3_64(&id.0)).collect();
        let mut marks = vec![Holders::NONE; hashes.len()];
        segments
            .enumerate()
            .try_for_each(|(i, segment)| segment.mark(&hashes, &mut marks, 1 << (i % 64)))?;
        Ok(marks)
    }

    /// These segments of the same list.
    pub fn among<T>(self, segments: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        let positions = (0..).take_while(move |_| self != Holders::NONE);
        positions
            .zip(segments)
            .filter(move |(i, _)| self.0 >> (i % 64) & 1 == 1)
            .map(|(_, segment)| segment)
    }
}

impl Segment {
    /// Sets `bit` in the marks of the ids that the dictionary may have.
    fn mark(&self, hashes: &[u64], marks: &mut [Holders], bit: u64) -> Result<()> {
        let (count, mut found) = (words(self.ids()), [0; 64]);
        for (hashes, marks) in hashes.chunks(found.len()).zip(marks.chunks_mut(found.len())) {
            // In a loop of their own, the processor waits for many words at once.
            let cached = self.filter.snapshot();
            for (word, hash) in found.iter_mut().zip(hashes) {
                let (number, word_of_page) = place(*hash, count);
                *word = match cached.get(number) {
                    Some(page) => page[word_of_page],
                    None => self.filter_page(number)?[word_of_page],
                };
            }
            for ((word, hash), mark) in found.iter().zip(hashes).zip(marks) {
                mark.0 |= bit * u64::from(!word & bits(*hash) == 0);
            }
        }
        Ok(())
    }

    /// False if the dictionary does not have the id. It does not ask a page that would have to be
    /// read each time, because the page of the dictionary costs no more.
    #[inline]
    pub(crate) fn may_have(&self, id: &TermId) -> Result<bool> {
        let hash = xxh3_64(&id.0);
        let (number, word_of_page) = place(hash, words(self.ids()));
        let word = match self.filter.snapshot().get(number) {
            Some(page) => page[word_of_page],
            None if self.would_keep_filter() => self.filter_page(number)?[word_of_page],
            None => return Ok(true),
        };
        Ok(!word & bits(hash) == 0)
    }

    fn would_keep_filter(&self) -> bool {
        self.account.has_room()
            || (PAGE_BYTES * self.filter.len()) as u64 <= self.account.limit() / SMALL_ONE_IN
    }

    /// A page is kept even if memory is full: applying reads these for every fact.
    #[cold]
    fn filter_page(&self, number: usize) -> Result<FilterPage> {
        if let Some(page) = self.filter.snapshot().get(number) {
            return Ok(page.clone());
        }
        let length = (words(self.ids()) - number * PAGE_WORDS).min(PAGE_WORDS);
        let page: FilterPage =
            PageReader::default().read(&*self.file, &self.index.filter, number, |content| {
                Some(
                    content
                        .as_chunks()
                        .0
                        .get(..length)?
                        .iter()
                        .copied()
                        .map(u64::from_le_bytes)
                        .collect(),
                )
            })?;
        self.filter.keep(&self.account, number, page.clone(), 8 * length);
        Ok(page)
    }
}

pub(crate) fn pages(ids: u32) -> usize {
    words(ids).div_ceil(PAGE_WORDS)
}

fn words(ids: u32) -> usize {
    (ids / IDS_PER_WORD + 1) as usize
}

/// The word of an id.
#[inline]
fn position(hash: u64, words: usize) -> usize {
    (((hash >> 32) * words as u64) >> 32) as usize
}

/// The page that has that word, and its position there.
#[inline]
fn place(hash: u64, words: usize) -> (usize, usize) {
    let position = position(hash, words);
    (position / PAGE_WORDS, position % PAGE_WORDS)
}

/// The bits of an id in its word.
#[inline]
fn bits(hash: u64) -> u64 {
    (0..5).fold(0, |bits, i| bits | 1 << (hash >> (6 * i) & 63))
}
