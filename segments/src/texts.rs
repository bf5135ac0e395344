//! The encoded terms of a segment, by local id.
//!
//! ```text
//! page   size of the rest when decompressed(LEB128)  zstd(for each term: distance from the local id before(LEB128)
//!        length(LEB128)  bytes)
//! ```
//!
//! The terms that a query needs are spread over all pages. So whole pages are cached only if a good part of them fits. Of a larger segment,
//! just the terms that were asked for are cached, and the same memory serves twenty times as many.

use crate::column::{read_number, write_number};
use crate::dictionary::DictionaryReader;
use crate::error::Result;
use crate::memory::{PageKind, TextKey};
use crate::page::{PageReader, PageWriter, Section, damaged};
use crate::segment::Segment;
use beam_model::TermId;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::hint::black_box;
use std::ops::{Deref, Range};
use std::sync::Arc;
use zstd::bulk::{Compressor, Decompressor};

/// The size of a page without its last term, before compression. A term that is not cached costs a whole page.
const PAGE_BYTES: usize = 4 << 10;

/// More than a page with the longest term, so that an invalid size cannot take all memory.
const PAGE_BYTES_MAX: u64 = 256 << 20;

/// Whole pages are cached if at least one in so many of a segment fits.
const CACHED_ONE_IN: u64 = 2;

/// Terms are compressed again in every merge.
const LEVEL: i32 = 1;

thread_local! {
    /// Creating one takes longer than decompressing a page.
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
    /// The same holds for the few terms of a small transaction.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(LEVEL).expect("it is a level"));
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct TextIndex {
    pub terms: u32,
    pub section: Section,
    /// The first local id of each page.
    first: Vec<u32>,
}

impl TextIndex {
    pub fn is_valid(&self) -> bool {
        self.first.len() == self.section.pages()
    }

    fn page_of(&self, local: u32) -> usize {
        self.first.partition_point(|first| *first <= local).saturating_sub(1)
    }
}

/// An encoded term. It keeps its page in memory.
#[derive(Clone)]
pub struct Text {
    page: Arc<TextPage>,
    position: usize,
}

impl Deref for Text {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.page.term(self.position)
    }
}

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

#[derive(Default)]
pub(crate) struct TextPage {
    bytes: Vec<u8>,
    terms: Vec<(u32, Range<u32>)>,
}

impl TextPage {
    pub fn memory_bytes(&self) -> usize {
        size_of::<TextPage>() + self.bytes.len() + size_of_val(&*self.terms)
    }

    fn decode(mut content: &[u8], mut local: u32) -> Option<TextPage> {
        let size = read_number(&mut content).filter(|size| *size <= PAGE_BYTES_MAX)?;
        let bytes = DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(content, size as usize)).ok()?;
        let (mut rest, mut terms) = (&bytes[..], Vec::with_capacity(128));
        while !rest.is_empty() {
            local = local.checked_add(read_number(&mut rest)?.try_into().ok()?)?;
            let length = read_number(&mut rest)? as usize;
            let start = bytes.len() - rest.len();
            rest.split_off(..length)?;
            terms.push((local, start as u32..(start + length) as u32));
        }
        terms.shrink_to_fit();
        Some(TextPage { bytes, terms })
    }

    fn of_one(local: u32, term: &[u8]) -> TextPage {
        TextPage { bytes: term.to_vec(), terms: vec![(local, 0..term.len() as u32)] }
    }

    fn find(self: Arc<Self>, segment: &Segment, local: u32) -> Result<Text> {
        Ok(Text { position: self.position(segment, local)?, page: self })
    }

    fn position(&self, segment: &Segment, local: u32) -> Result<usize> {
        let found = self.terms.binary_search_by_key(&local, |(local, _)| *local);
        found.map_err(|_| damaged(&*segment.file, "a term of the dictionary is missing"))
    }

    #[inline]
    fn term(&self, position: usize) -> &[u8] {
        let (_, bytes) = &self.terms[position];
        &self.bytes[bytes.start as usize..bytes.end as usize]
    }
}

/// Writes terms by ascending local id.
pub(crate) fn write<T: Deref<Target = [u8]>>(
    pages: &mut PageWriter<'_>,
    terms: impl Iterator<Item = Result<(u32, T)>>,
) -> Result<TextIndex> {
    let (mut index, mut terms, mut plain, mut previous) = (TextIndex::default(), terms.peekable(), Vec::new(), 0);
    while let Some((local, term)) = terms.next().transpose()? {
        if plain.is_empty() {
            index.first.push(local);
            previous = local;
        }
        write_number((local - previous).into(), &mut plain);
        write_number(term.len() as u64, &mut plain);
        plain.extend_from_slice(&term);
        (previous, index.terms) = (local, index.terms + 1);
        if plain.len() >= PAGE_BYTES || terms.peek().is_none() {
            let mut content = Vec::new();
            write_number(plain.len() as u64, &mut content);
            content.extend(COMPRESSOR.with_borrow_mut(|zstd| zstd.compress(&plain))?);
            pages.write(&mut index.section, &content)?;
            plain.clear();
        }
    }
    Ok(index)
}

impl Segment {
    /// Whether the segment stores the term of an id.
    pub fn has_term(&self, id: &TermId) -> Result<bool> {
        self.local_id(id)?.map_or(Ok(false), |local| self.is_stored(local))
    }

    /// The term of an id, if the segment stores it.
    pub fn term(&self, id: &TermId) -> Result<Option<Text>> {
        self.local_id(id)?.map_or(Ok(None), |local| self.term_at(local))
    }

    /// The stored terms from an id on.
    pub fn terms_from(self: &Arc<Self>, id: &TermId) -> Result<Terms> {
        let (dictionary, texts) = Default::default();
        let next = if self.terms() == 0 { self.ids() } else { self.search(id)?.unwrap_or_else(|next| next) };
        Ok(Terms { segment: self.clone(), next, dictionary, texts })
    }

    /// The term of a local id, if the segment stores it.
    pub fn term_at(&self, local: u32) -> Result<Option<Text>> {
        if !self.caches_pages() {
            return self.single_term(local, || {
                let number = self.index.texts.page_of(local);
                let from_file = || self.read_text_page(&mut PageReader::default(), number);
                self.account.cached_page(PageKind::Texts, number, TextPage::memory_bytes, from_file)?.find(self, local)
            });
        }
        if !self.is_stored(local)? {
            return Ok(None);
        }
        self.cached_text_page(self.index.texts.page_of(local))?.find(self, local).map(Some)
    }

    /// As [`Segment::term_at`] for ascending local ids. `each` gets the position of an id, and its term.
    pub fn terms_at(&self, locals: &[u32], mut each: impl FnMut(usize, &[u8])) -> Result<()> {
        if !self.caches_pages() {
            let mut reader = TextReader::default();
            for (i, local) in locals.iter().enumerate() {
                if let Some(text) = self.single_term(*local, || reader.term(self, *local))? {
                    each(i, &text);
                }
            }
            return Ok(());
        }
        let (index, mut pages, mut found) = (&self.index.texts, Vec::new(), Vec::with_capacity(locals.len()));
        let mut ids = 0..0;
        for (i, local) in locals.iter().copied().enumerate() {
            if !self.is_stored(local)? {
                continue;
            }
            if !ids.contains(&local) {
                let number = index.page_of(local);
                pages.push(self.cached_text_page(number)?);
                ids = index.first[number]..index.first.get(number + 1).copied().unwrap_or(self.ids());
            }
            // Stored terms are spread evenly.
            let guess =
                local.saturating_sub(ids.start) as usize * pages[pages.len() - 1].terms.len() / ids.len().max(1);
            found.push((i, pages.len() - 1, guess));
        }
        // In loops without branches, the processor loads many of them at once.
        let guessed =
            || found.iter().filter_map(|(_, page, guess)| Some((&pages[*page], pages[*page].terms.get(*guess)?)));
        black_box(guessed().fold(0, |all, (_, (local, _))| all ^ local));
        black_box(guessed().fold(0, |all, (page, (_, bytes))| {
            all ^ page.bytes[bytes.start as usize - 1] ^ page.bytes[bytes.end as usize - 1]
        }));
        for (i, page, guess) in found {
            let page = &pages[page];
            let is_right = page.terms.get(guess).is_some_and(|(local, _)| *local == locals[i]);
            each(i, page.term(if is_right { guess } else { page.position(self, locals[i])? }));
        }
        Ok(())
    }

    fn caches_pages(&self) -> bool {
        (self.index.texts.section.pages() * PAGE_BYTES) as u64 <= CACHED_ONE_IN * self.account.text_bytes_max()
    }

    fn cached_text_page(&self, number: usize) -> Result<Arc<TextPage>> {
        let key = TextKey::Page(number as u32);
        match self.account.texts(key) {
            Some(page) => Ok(page),
            None => Ok(self.account.keep_texts(key, self.read_text_page(&mut PageReader::default(), number)?)),
        }
    }

    /// Reads a term through the cache of terms, which does not get the rest of its page.
    fn single_term(&self, local: u32, from_page: impl FnOnce() -> Result<Text>) -> Result<Option<Text>> {
        let key = TextKey::Term(local);
        let page = match self.account.texts(key) {
            Some(page) => page,
            None if !self.is_stored(local)? => return Ok(None),
            None => self.account.keep_texts(key, TextPage::of_one(local, &from_page()?)),
        };
        Ok(Some(Text { page, position: 0 }))
    }

    fn read_text_page(&self, reader: &mut PageReader, number: usize) -> Result<TextPage> {
        let index = &self.index.texts;
        reader.read(&*self.file, &index.section, number, |content| TextPage::decode(content, index.first[number]))
    }
}

/// Reads the terms of one segment in ascending order, past the cache.
#[derive(Default)]
pub struct TextReader {
    reader: PageReader,
    page: Arc<TextPage>,
}

impl TextReader {
    /// The term of a local id that has one.
    pub fn term(&mut self, segment: &Segment, local: u32) -> Result<Text> {
        if self.page.terms.last().is_none_or(|(last, _)| *last < local) {
            self.page = Arc::new(segment.read_text_page(&mut self.reader, segment.index.texts.page_of(local))?);
        }
        self.page.clone().find(segment, local)
    }
}

/// Terms by ascending id.
pub struct Terms {
    segment: Arc<Segment>,
    next: u32,
    dictionary: DictionaryReader,
    texts: TextReader,
}

impl Terms {
    fn read(&mut self) -> Result<Option<(TermId, Text)>> {
        while self.next < self.segment.ids() {
            let local = self.next;
            self.next += 1;
            if let (id, true) = self.dictionary.entry(&self.segment, local)? {
                return Ok(Some((id, self.texts.term(&self.segment, local)?)));
            }
        }
        Ok(None)
    }
}

impl Iterator for Terms {
    type Item = Result<(TermId, Text)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
