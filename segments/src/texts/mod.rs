//! The encoded terms of a segment, by local id.
//!
//! ```text
//! entries      for each term: distance from the local id before(LEB128)  length(LEB128)  bytes
//! coded page   entries, in which each term is compressed with the page's table of symbols
//! zstd page    size of the entries(LEB128)  zstd(entries)
//! ```
//!
//! The terms that a query needs are spread over all pages. So pages are kept in memory, decoded, only if all of a segment fit.
//! Otherwise a term is taken from its coded page by itself, which is too quick to cache it. Few terms are not worth a
//! table of [symbols](crate::symbols), and earlier formats have none. Of such pages, the wanted terms are cached.

mod write;

pub(crate) use write::{Compression, write};

use crate::column::read_number;
use crate::dictionary::DictionaryReader;
use crate::error::Result;
use crate::memory::{Memory, PageKind, TextKey};
use crate::page::{PageReader, Section, damaged};
use crate::segment::Segment;
use crate::symbols::Symbols;
use beam_model::TermId;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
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

/// A group of terms ends once its pages have so many bytes. No query counts that memory, and a read may stop at its first term.
const BYTES_TOGETHER: usize = 1 << 20;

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

    /// How many decoded pages may be kept in memory: all of them, or none.
    pub fn pages_kept_in(&self, memory: &Memory) -> usize {
        let pages = self.section.pages();
        if (pages * PAGE_BYTES) as u64 <= memory.text_bytes_max() { pages } else { 0 }
    }

    fn page_of(&self, local: u32) -> usize {
        self.first.partition_point(|first| *first <= local).saturating_sub(1)
    }

    /// The pages of ascending local ids. The binary searches go in step, so that the processor waits for their memory at once.
    fn pages_of(&self, locals: &[u32]) -> Vec<usize> {
        let [Some(lowest), Some(highest)] = [locals.first(), locals.last()] else { return Vec::new() };
        let start = self.page_of(*lowest);
        let mut pages = vec![start; locals.len()];
        let mut candidates = (self.page_of(*highest) + 1).saturating_sub(start);
        while candidates > 1 {
            let half = candidates / 2;
            for (page, local) in pages.iter_mut().zip(locals) {
                *page = select_unpredictable(self.first[*page + half] <= *local, *page + half, *page);
            }
            candidates -= half;
        }
        pages
    }

    /// None for a zstd page.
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

#[derive(Default)]
pub(crate) struct TextPage {
    bytes: Vec<u8>,
    terms: Vec<(u32, Range<u32>)>,
}

impl TextPage {
    pub fn memory_bytes(&self) -> usize {
        size_of::<TextPage>() + self.bytes.len() + size_of_val(&*self.terms)
    }

    fn of_zstd(mut content: &[u8], first: u32) -> Option<TextPage> {
        let size = read_number(&mut content).filter(|size| *size <= PAGE_BYTES_MAX)?;
        let bytes = DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(content, size as usize)).ok()?;
        let mut entries = Entries { rest: &bytes, local: first };
        let mut terms = Vec::with_capacity(128);
        while !entries.rest.is_empty() {
            let length = entries.read()?.len();
            let end = bytes.len() - entries.rest.len();
            terms.push((entries.local, (end - length) as u32..end as u32));
        }
        terms.shrink_to_fit();
        Some(TextPage { bytes, terms })
    }

    fn of_codes(content: &[u8], first: u32, symbols: &Symbols) -> Option<TextPage> {
        let mut entries = Entries { rest: content, local: first };
        let mut bytes = Vec::with_capacity(2 * PAGE_BYTES);
        let mut terms = Vec::with_capacity(128);
        while !entries.rest.is_empty() {
            let start = bytes.len() as u32;
            symbols.decode(entries.read()?, &mut bytes)?;
            terms.push((entries.local, start..bytes.len() as u32));
        }
        terms.shrink_to_fit();
        // An allocator may keep the whole capacity of a vector that shrinks.
        Some(TextPage { bytes: bytes.to_vec(), terms })
    }

    fn of_one(local: u32, term: &[u8]) -> TextPage {
        TextPage { bytes: term.to_vec(), terms: vec![(local, 0..term.len() as u32)] }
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
        let (_, bytes) = &self.terms[position];
        &self.bytes[bytes.start as usize..bytes.end as usize]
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
        let next = if self.terms() == 0 { self.ids() } else { self.search(id)?.unwrap_or_else(|next| next) };
        Ok(Terms { segment: self.clone(), next, dictionary, texts })
    }

    /// The term of a local id, if the segment stores it.
    pub fn term_at(&self, local: u32) -> Result<Option<Text>> {
        if !self.is_stored(local)? {
            return Ok(None);
        }
        if self.caches_pages() {
            return self.cached_text_page(self.index.texts.page_of(local))?.into_owned().find(self, local).map(Some);
        }
        let mut page = TextPage::default();
        self.terms_at(&[local], &mut |_, term| {
            page = TextPage::of_one(local, term);
            ControlFlow::Break(())
        })?;
        Arc::new(page).find(self, local).map(Some)
    }

    /// Gives `each` the stored terms of distinct, ascending local ids, with the positions of these. It reads the file
    /// in order, and nothing of the dictionary.
    pub fn terms_at(&self, locals: &[u32], each: &mut Each<'_>) -> Result<()> {
        let index = &self.index.texts;
        let Some(lowest) = index.first.first() else { return Ok(()) };
        let mut reader = PageReader::default();
        let mut done = locals.partition_point(|local| local < lowest);
        while done < locals.len() {
            let rest = &locals[done..];
            let each = &mut |position, term: &[u8]| each(done + position, term);
            let (count, flow) = if self.caches_pages() {
                self.terms_of_cached_pages(&rest[..rest.len().min(TERMS_TOGETHER)], each)?
            } else {
                let page = index.page_of(rest[0]);
                let count = 1 + rest[1..].iter().take_while(|local| index.ids_of(page).contains(local)).count();
                (count, self.terms_of_page(&mut reader, page, &rest[..count], each)?)
            };
            if flow.is_break() {
                break;
            }
            done += count;
        }
        Ok(())
    }

    /// Reads the terms of some ids until their pages exceed [`BYTES_TOGETHER`]. Returns how many ids that has covered.
    fn terms_of_cached_pages(&self, locals: &[u32], each: &mut Each<'_>) -> Result<(usize, ControlFlow<()>)> {
        // In loops without branches, the processor loads many things at once: the slots of the pages, then what each step needs.
        let numbers = self.index.texts.pages_of(locals);
        black_box(
            numbers.iter().filter_map(|number| self.texts[*number].get()).fold(0, |all, page| all ^ page.terms.len()),
        );

        let mut pages = Vec::with_capacity(locals.len());
        // For each id, the position of its page among those, and where it probably is in that.
        let mut places = Vec::with_capacity(locals.len());
        let (mut ids, mut bytes) = (0..0, 0);
        for (local, number) in locals.iter().zip(numbers) {
            if !ids.contains(local) {
                if bytes > BYTES_TOGETHER {
                    break;
                }
                let page = self.cached_text_page(number)?;
                bytes += page.bytes.len();
                pages.push(page);
                ids = self.index.texts.ids_of(number);
            }
            // Stored terms are spread evenly.
            let guess = (local - ids.start) as usize * pages[pages.len() - 1].terms.len() / ids.len().max(1);
            places.push((pages.len() - 1, guess));
        }

        let guessed =
            || places.iter().filter_map(|(page, guess)| Some((&pages[*page], pages[*page].terms.get(*guess)?)));
        black_box(guessed().fold(0, |all, (_, (local, _))| all ^ local));
        let byte = |page: &TextPage, position: u32| page.bytes.get(position as usize).copied().unwrap_or(0);
        black_box(guessed().fold(0, |all, (page, (_, bytes))| all ^ byte(page, bytes.start) ^ byte(page, bytes.end)));

        let flow = places.iter().copied().enumerate().try_for_each(|(i, (page, guess))| {
            let page = &pages[page];
            let is_right = page.terms.get(guess).is_some_and(|(local, _)| *local == locals[i]);
            let position = if is_right { Some(guess) } else { page.position(locals[i]) };
            position.map_or(ControlFlow::Continue(()), |position| each(i, page.term(position)))
        });
        Ok((places.len(), flow))
    }

    /// Reads some terms of one page, in a segment whose pages are not cached.
    fn terms_of_page(
        &self,
        reader: &mut PageReader,
        page: usize,
        locals: &[u32],
        each: &mut Each<'_>,
    ) -> Result<ControlFlow<()>> {
        let index = &self.index.texts;
        let Some(symbols) = index.symbols_of(page) else { return self.terms_of_zstd_page(reader, page, locals, each) };
        reader.read(&*self.file, &index.section, page, |content| {
            let mut entries = Entries { rest: content, local: index.first[page] };
            let mut codes = entries.read()?;
            let mut term = Vec::new();
            for (i, local) in locals.iter().enumerate() {
                while entries.local < *local && !entries.rest.is_empty() {
                    codes = entries.read()?;
                }
                if entries.local == *local {
                    term.clear();
                    symbols.decode(codes, &mut term)?;
                    if each(i, &term).is_break() {
                        return Some(ControlFlow::Break(()));
                    }
                }
            }
            Some(ControlFlow::Continue(()))
        })
    }

    fn caches_pages(&self) -> bool {
        !self.texts.is_empty()
    }

    fn cached_text_page(&self, number: usize) -> Result<Cow<'_, Arc<TextPage>>> {
        let slot = &self.texts[number];
        let from_file = || self.read_text_page(&mut PageReader::default(), number);
        match slot.get() {
            Some(resident) => Ok(Cow::Borrowed(resident)),
            None => self.account.text_page(slot, number, from_file).map(Cow::Owned),
        }
    }

    /// Reads terms through the cache of terms, which does not get the rest of their page.
    fn terms_of_zstd_page(
        &self,
        reader: &mut PageReader,
        number: usize,
        locals: &[u32],
        each: &mut Each<'_>,
    ) -> Result<ControlFlow<()>> {
        for (i, local) in locals.iter().copied().enumerate() {
            let key = TextKey::Term(local);
            let single = match self.account.texts(key) {
                Some(single) => single,
                None => {
                    let from_file = || self.read_text_page(reader, number);
                    let page = self.account.cached_page(PageKind::Texts, number, TextPage::memory_bytes, from_file)?;
                    let Some(position) = page.position(local) else { continue };
                    self.account.keep_texts(key, TextPage::of_one(local, page.term(position)))
                }
            };
            if each(i, single.term(0)).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn read_text_page(&self, reader: &mut PageReader, number: usize) -> Result<TextPage> {
        let index = &self.index.texts;
        reader.read(&*self.file, &index.section, number, |content| match index.symbols_of(number) {
            Some(symbols) => TextPage::of_codes(content, index.first[number], symbols),
            None => TextPage::of_zstd(content, index.first[number]),
        })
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
