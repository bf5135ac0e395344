//! The encoded terms of a segment, by local id.
//!
//! ```text
//! page   size of the rest when decompressed(LEB128)  zstd(for each term: distance from the local id before(LEB128)
//!        length(LEB128)  bytes)
//! ```

use crate::column::{read_number, write_number};
use crate::error::Result;
use crate::page::{PageReader, PageWriter, Section, damaged};
use crate::segment::Segment;
use beam_wire::TermId;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::ops::{Deref, Range};
use std::sync::Arc;
use zstd::bulk::{Compressor, Decompressor};

/// The size of a page without its last term, before compression. A term that is not cached costs a whole page.
const PAGE_BYTES: usize = 4 << 10;

/// More than a page with the longest term, so that an invalid size cannot take all memory.
const PAGE_BYTES_MAX: u64 = 256 << 20;

/// Terms are compressed again in every merge.
const LEVEL: i32 = 1;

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
        let (_, bytes) = &self.page.terms[self.position];
        &self.page.bytes[bytes.start as usize..bytes.end as usize]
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

    fn find(self: Arc<Self>, segment: &Segment, local: u32) -> Result<Text> {
        match self.terms.binary_search_by_key(&local, |(local, _)| *local) {
            Ok(position) => Ok(Text { page: self, position }),
            Err(_) => Err(damaged(&*segment.file, "a term of the dictionary is missing")),
        }
    }
}

/// Writes terms by ascending local id.
pub(crate) fn write<T: Deref<Target = [u8]>>(
    pages: &mut PageWriter<'_>,
    terms: impl Iterator<Item = Result<(u32, T)>>,
) -> Result<TextIndex> {
    let (mut index, mut zstd) = (TextIndex::default(), Compressor::new(LEVEL)?);
    let (mut terms, mut plain, mut previous) = (terms.peekable(), Vec::new(), 0);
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
            content.extend(zstd.compress(&plain)?);
            pages.write(&mut index.section, &content)?;
            plain.clear();
        }
    }
    Ok(index)
}

impl Segment {
    /// Whether the segment stores the term of an id.
    pub fn has_term(&self, id: &TermId) -> Result<bool> {
        self.local_id(id)?.map_or(Ok(false), |local| Ok(self.entry(local)?.1))
    }

    /// The term of an id, if the segment stores it.
    pub fn term(&self, id: &TermId) -> Result<Option<Text>> {
        self.local_id(id)?.map_or(Ok(None), |local| self.term_at(local))
    }

    /// The term of a local id, if the segment stores it.
    pub fn term_at(&self, local: u32) -> Result<Option<Text>> {
        if !self.entry(local)?.1 {
            return Ok(None);
        }
        let number = self.index.texts.page_of(local);
        let page = self.account.text_page(number, || self.read_text_page(&mut PageReader::default(), number))?;
        page.find(self, local).map(Some)
    }

    /// For many terms by ascending local id.
    pub fn texts(&self) -> Texts<'_> {
        Texts { segment: self, last: None }
    }

    fn read_text_page(&self, reader: &mut PageReader, number: usize) -> Result<TextPage> {
        let index = &self.index.texts;
        reader.read(&*self.file, &index.section, number, |content| TextPage::decode(content, index.first[number]))
    }
}

/// Reads terms through the cache, and stays on a page for as long as it has them.
pub struct Texts<'a> {
    segment: &'a Segment,
    last: Option<Text>,
}

impl Texts<'_> {
    /// As [`Segment::term_at`].
    pub fn term_at(&mut self, local: u32) -> Result<Option<&[u8]>> {
        let position = |text: &Text| text.page.terms.binary_search_by_key(&local, |(local, _)| *local).ok();
        match (self.last.as_ref().and_then(position), &mut self.last) {
            (Some(position), Some(last)) => last.position = position,
            _ => match self.segment.term_at(local)? {
                None => return Ok(None),
                found => self.last = found,
            },
        }
        Ok(self.last.as_deref())
    }
}

/// Reads the terms of one segment in ascending order, past the cache.
#[derive(Default)]
pub(crate) struct TextReader {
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
