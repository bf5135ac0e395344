//! The encoded terms of a segment, by local id.
//!
//! ```text
//! entries      for each term: distance from the local id before(LEB128)  length(LEB128)  bytes
//! coded page   entries, in which each term is compressed with the page's table of symbols
//! zstd page    size of the entries(LEB128)  zstd(entries)
//! ```
//!
//! The terms that a query needs are spread over all pages. So a coded page is cached as it is, and
//! each term is decoded by itself. Few terms are not worth a table of [symbols](crate::symbols),
//! and earlier formats have none. Such pages are cached decompressed.

mod write;

pub(crate) use write::{Compression, write};

use crate::column::read_number;
use crate::dictionary::DictionaryReader;
use crate::error::Result;
use crate::page::{PREFETCHED_PAGES, PREFETCHED_PAGES_MIN, PageReader, Section, damaged};
use crate::segment::Segment;
use crate::symbols::Symbols;
use beam_model::TermId;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::hint::{black_box, select_unpredictable};
use std::ops::{ControlFlow, Deref, Range};
use std::sync::Arc;
use zstd::bulk::Decompressor;

/// The size of a page without its last term, before compression.
const PAGE_BYTES: usize = 4 << 10;

/// More than a page with the longest term, so that an invalid size cannot take all memory.
const PAGE_BYTES_MAX: u64 = 256 << 20;

/// The terms for whose memory the processor waits at once.
const TERMS_TOGETHER: usize = 32;

thread_local! {
    /// Creating one takes longer than decompressing a page.
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct TextIndex {
    pub terms: u32,
    pub section: Section,
    /// The first local id of each page.
    first: Vec<u32>,
    /// Ascending by their pages. They follow the index in the file.
    #[serde(skip)]
    pub symbols: Vec<Symbols>,
}

impl TextIndex {
    pub fn is_valid(&self) -> bool {
        self.first.len() == self.section.pages()
    }

    fn page_of(&self, local: u32) -> usize {
        self.first.partition_point(|first| *first <= local).saturating_sub(1)
    }

    /// The pages of ascending local ids. The binary searches go in step, so that the processor
    /// waits for their memory at once.
    fn pages_of(&self, locals: &[u32]) -> Vec<usize> {
        let [Some(lowest), Some(highest)] = [locals.first(), locals.last()] else {
            return Vec::new();
        };
        let start = self.page_of(*lowest);
        let mut pages = vec![start; locals.len()];
        let mut candidates = (self.page_of(*highest) + 1).saturating_sub(start);
        while candidates > 1 {
            let half = candidates / 2;
            for (page, local) in pages.iter_mut().zip(locals) {
                *page =
                    select_unpredictable(self.first[*page + half] <= *local, *page + half, *page);
            }
            candidates -= half;
        }
        pages
    }

    /// Returns the symbols of a page, or none for a zstd page.
    fn symbols_of(&self, page: usize) -> Option<&Symbols> {
        let next = self.symbols.partition_point(|symbols| symbols.pages.end <= page);
        self.symbols.get(next).filter(|symbols| symbols.pages.contains(&page))
    }

    /// The local ids whose terms are in a page, if they are stored.
    fn ids_of(&self, page: usize) -> Range<u32> {
        self.first[page]..self.first.get(page + 1).copied().unwrap_or(u32::MAX)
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

/// The terms of a page, or their codes.
#[derive(Default)]
pub(crate) struct TextPage {
    bytes: Box<[u8]>,
    /// The local id of each term, and where it ends.
    terms: Box<[(u32, u32)]>,
}

impl TextPage {
    fn memory_bytes(&self) -> usize {
        size_of::<TextPage>() + self.bytes.len() + size_of_val(&*self.terms)
    }

    fn of_zstd(mut content: &[u8], first: u32) -> Option<TextPage> {
        let size = read_number(&mut content).filter(|size| *size <= PAGE_BYTES_MAX)?;
        let entries =
            DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(content, size as usize)).ok()?;
        TextPage::of_entries(&entries, first, None)
    }

    /// With symbols, it decodes the terms.
    fn of_entries(entries: &[u8], first: u32, symbols: Option<&Symbols>) -> Option<TextPage> {
        let mut bytes = Vec::with_capacity(entries.len().max(2 * PAGE_BYTES));
        let mut terms = Vec::with_capacity(128);
        let mut entries = Entries { rest: entries, local: first };
        while !entries.rest.is_empty() {
            let stored = entries.read()?;
            match symbols {
                Some(symbols) => symbols.decode(stored, &mut bytes)?,
                None => bytes.extend_from_slice(stored),
            }
            terms.push((entries.local, bytes.len() as u32));
        }
        // An allocator may keep the whole capacity of a vector that shrinks.
        Some(TextPage { bytes: bytes[..].into(), terms: terms[..].into() })
    }

    fn of_one(local: u32, term: &[u8]) -> TextPage {
        TextPage { bytes: term.into(), terms: Box::new([(local, term.len() as u32)]) }
    }

    fn find(self: Arc<Self>, segment: &Segment, local: u32) -> Result<Text> {
        let missing = || damaged(&*segment.file, "a term of the dictionary is missing");
        Ok(Text { position: self.position(local).ok_or_else(missing)?, page: self })
    }

    fn position(&self, local: u32) -> Option<usize> {
        self.terms.binary_search_by_key(&local, |(local, _)| *local).ok()
    }

    #[inline]
    fn term(&self, position: usize) -> &[u8] {
        &self.bytes[self.start_of(position)..self.terms[position].1 as usize]
    }

    #[inline]
    fn start_of(&self, position: usize) -> usize {
        self.terms.get(position.wrapping_sub(1)).map_or(0, |(_, end)| *end as usize)
    }
}

/// Reads the entries of a page.
struct Entries<'a> {
    rest: &'a [u8],
    /// The local id of the last entry that was read. Before that, it is that of the first.
    local: u32,
}

impl<'a> Entries<'a> {
    /// The bytes of the next entry; none if it is invalid.
    #[inline]
    fn read(&mut self) -> Option<&'a [u8]> {
        self.local = self.local.checked_add(read_number(&mut self.rest)?.try_into().ok()?)?;
        let length = read_number(&mut self.rest)? as usize;
        self.rest.split_off(..length)
    }
}

/// Gets the position of a local id among the wanted ones, and its term. It may end the read.
type Each<'a> = dyn FnMut(usize, &[u8]) -> ControlFlow<()> + 'a;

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
        let next = if self.terms() == 0 {
            self.ids()
        } else {
            self.search(id)?.unwrap_or_else(|next| next)
        };
        Ok(Terms { segment: self.clone(), next, dictionary, texts })
    }

    /// The term of a local id, if the segment stores it.
    pub fn term_at(&self, local: u32) -> Result<Option<Text>> {
        if !self.is_stored(local)? {
            return Ok(None);
        }
        let mut page = TextPage::default();
        self.terms_at(&[local], &mut |_, term| {
            page = TextPage::of_one(local, term);
            ControlFlow::Break(())
        })?;
        Arc::new(page).find(self, local).map(Some)
    }

    /// Gives `each` the stored terms of distinct, ascending local ids, with the positions of these.
    /// It reads the file in order, and nothing of the dictionary.
    pub fn terms_at(&self, locals: &[u32], each: &mut Each<'_>) -> Result<()> {
        let index = &self.index.texts;
        let Some(lowest) = index.first.first() else { return Ok(()) };
        let done = locals.partition_point(|local| local < lowest);
        let mut wanted = Wanted { locals, done, prefetched: 0, term: Vec::new(), each };
        let mut reader = PageReader::default();
        while !wanted.rest().is_empty() {
            self.next_terms(&mut reader, &mut wanted)?;
        }
        Ok(())
    }

    /// Reads the next [`TERMS_TOGETHER`] terms, and the others of their pages.
    fn next_terms(&self, reader: &mut PageReader, wanted: &mut Wanted<'_>) -> Result<()> {
        let index = &self.index.texts;
        let (first, locals) =
            (wanted.done, &wanted.rest()[..wanted.rest().len().min(TERMS_TOGETHER)]);
        let numbers = index.pages_of(locals);

        // In loops that do little else, the processor loads many things at once: the pages, then
        // what each step needs.
        let cached = self.texts.snapshot();
        let mut places = [None; TERMS_TOGETHER];
        for (place, number) in places.iter_mut().zip(&numbers) {
            *place = cached.get(*number).map(|page| (&**page, 0));
        }
        for ((place, number), local) in places.iter_mut().zip(&numbers).zip(locals) {
            if let Some((page, guess)) = place {
                // Stored terms are spread evenly.
                let ids = index.ids_of(*number);
                *guess = (local - ids.start) as usize * page.terms.len() / ids.len().max(1);
            }
        }
        let guessed = || places.iter().flatten();
        black_box(guessed().fold(0, |all, (page, guess)| all ^ page.start_of(*guess)));
        black_box(guessed().fold(0, |all, (page, guess)| {
            all ^ page.bytes.get(page.start_of(*guess)).unwrap_or(&0)
        }));

        while let Some(number) = numbers.get(wanted.done - first).copied() {
            match places[wanted.done - first] {
                Some((page, guess)) => self.give_term(number, page, guess, wanted)?,
                None => {
                    self.prefetch_terms(wanted, |page| cached.get(page).is_some());
                    self.terms_in_file(reader, number, wanted)?;
                }
            }
        }
        Ok(())
    }

    /// Announces the reads of the next wanted terms, unless that is done.
    fn prefetch_terms(&self, wanted: &mut Wanted<'_>, is_cached: impl Fn(usize) -> bool) {
        let (index, next) =
            (&self.index.texts, &wanted.rest()[..wanted.rest().len().min(PREFETCHED_PAGES)]);
        if wanted.done < wanted.prefetched || next.len() < PREFETCHED_PAGES_MIN {
            return;
        }
        let pages = next.iter().map(|local| index.page_of(*local));
        index.section.prefetch(&*self.file, pages.filter(|page| !is_cached(*page)));
        wanted.prefetched = wanted.done + next.len();
    }

    /// Gives the next wanted term, from a page as the cache has it. `guess` is where it probably
    /// is.
    #[inline]
    fn give_term(
        &self,
        number: usize,
        page: &TextPage,
        guess: usize,
        wanted: &mut Wanted<'_>,
    ) -> Result<()> {
        let local = wanted.rest()[0];
        let is_right = page.terms.get(guess).is_some_and(|(found, _)| *found == local);
        let position = if is_right { Some(guess) } else { page.position(local) };
        wanted
            .give(position.map(|position| page.term(position)), self.index.texts.symbols_of(number))
            .ok_or_else(|| damaged(&*self.file, "the codes of a term are invalid"))
    }

    /// Gives the wanted terms of a page that is not cached, and offers that to the cache.
    fn terms_in_file(
        &self,
        reader: &mut PageReader,
        number: usize,
        wanted: &mut Wanted<'_>,
    ) -> Result<()> {
        let index = &self.index.texts;
        let (ids, symbols) = (index.ids_of(number), index.symbols_of(number));
        // The next id is in this page, unless the index is damaged.
        let mut is_next = true;
        let mut has_next = |wanted: &Wanted<'_>| {
            std::mem::take(&mut is_next)
                || wanted.rest().first().is_some_and(|local| ids.contains(local))
        };
        let is_kept = self.account.admits(PAGE_BYTES);
        if symbols.is_some() && !is_kept {
            // That is quicker than listing all terms of the page.
            return reader.read(&*self.file, &index.section, number, |content| {
                let mut entries = Entries { rest: content, local: ids.start };
                let mut codes = entries.read()?;
                while has_next(wanted) {
                    let local = wanted.rest()[0];
                    while entries.local < local && !entries.rest.is_empty() {
                        codes = entries.read()?;
                    }
                    wanted.give((entries.local == local).then_some(codes), symbols)?;
                }
                Some(())
            });
        }

        let page = Arc::new(self.read_text_page(reader, number, None)?);
        if is_kept {
            self.texts.keep(&self.account, number, page.clone(), page.memory_bytes());
        }
        while has_next(wanted) {
            self.give_term(number, &page, 0, wanted)?;
        }
        Ok(())
    }

    /// With the symbols of a coded page, it decodes its terms.
    fn read_text_page(
        &self,
        reader: &mut PageReader,
        number: usize,
        symbols: Option<&Symbols>,
    ) -> Result<TextPage> {
        let index = &self.index.texts;
        reader.read(&*self.file, &index.section, number, |content| match index.symbols_of(number) {
            Some(_) => TextPage::of_entries(content, index.first[number], symbols),
            None => TextPage::of_zstd(content, index.first[number]),
        })
    }
}

/// The terms that a read still has to give.
struct Wanted<'a> {
    locals: &'a [u32],
    done: usize,
    /// The pages of so many were announced to the file.
    prefetched: usize,
    /// Room for a decoded term.
    term: Vec<u8>,
    each: &'a mut Each<'a>,
}

impl<'a> Wanted<'a> {
    #[inline]
    fn rest(&self) -> &'a [u32] {
        self.locals.get(self.done..).unwrap_or_default()
    }

    /// Gives the next term, if it is stored. Returns none if its codes are invalid.
    #[inline]
    fn give(&mut self, stored: Option<&[u8]>, symbols: Option<&Symbols>) -> Option<()> {
        let flow = match (stored, symbols) {
            (None, _) => ControlFlow::Continue(()),
            (Some(term), None) => (self.each)(self.done, term),
            (Some(codes), Some(symbols)) => {
                self.term.clear();
                symbols.decode(codes, &mut self.term)?;
                (self.each)(self.done, &self.term)
            }
        };
        self.done = if flow.is_break() { self.locals.len() } else { self.done + 1 };
        Some(())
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
            let number = segment.index.texts.page_of(local);
            let symbols = segment.index.texts.symbols_of(number);
            self.page = Arc::new(segment.read_text_page(&mut self.reader, number, symbols)?);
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
