//! The sorted term ids of a segment, 128 a page.
//!
//! ```text
//! page   a bit for each id whose term is stored(16)  shared(1)  each id without its first `shared` bytes
//! ```
//!
//! The shared bytes are those of the page's first id, which is in the index.

use crate::error::Result;
use crate::filter::FilterWriter;
use crate::page::{
    PREFETCHED_PAGES, PREFETCHED_PAGES_MIN, PageReader, PageWriter, Section, damaged,
};
use crate::segment::{Index, Segment};
use beam_model::TermId;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(crate) const PAGE_IDS: usize = 128;
/// Binary searches that take their steps in turn, so that the processor waits for their memory at
/// once.
const SEARCHES: usize = 32;
const ID_BYTES: usize = size_of::<TermId>();
const PAGE_BYTES: usize = PAGE_IDS * ID_BYTES;

/// An id, and whether the segment stores its term.
pub(crate) type Entry = (TermId, bool);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct DictionaryIndex {
    pub ids: u32,
    pub section: Section,
    first: Vec<TermId>,
}

impl DictionaryIndex {
    pub fn is_valid(&self) -> bool {
        [self.section.pages(), self.first.len()] == [(self.ids as usize).div_ceil(PAGE_IDS); 2]
    }

    /// Returns whether the dictionary has the default graph, which has the lowest of all ids.
    pub fn has_default_graph(&self) -> bool {
        self.first.first() == Some(&TermId::DEFAULT_GRAPH)
    }
}

#[derive(Clone, Default)]
pub(crate) struct DictionaryPage {
    ids: Arc<[TermId]>,
    stored: [u8; PAGE_IDS / 8],
}

impl DictionaryPage {
    #[inline]
    fn entry(&self, i: usize) -> Entry {
        (self.ids[i], has_bit(&self.stored, i))
    }
}

#[inline]
fn has_bit(bits: &[u8; PAGE_IDS / 8], i: usize) -> bool {
    bits[i / 8] >> (i % 8) & 1 == 1
}

/// Writes `count` ascending entries, and their filter.
pub(crate) fn write(
    pages: &mut PageWriter<'_>,
    index: &mut Index,
    count: u32,
    mut entries: impl Iterator<Item = Result<Entry>>,
) -> Result<()> {
    let mut filter = FilterWriter::new(count);
    loop {
        let page: Vec<Entry> = entries.by_ref().take(PAGE_IDS).collect::<Result<_>>()?;
        let (Some((first, _)), Some((last, _))) = (page.first(), page.last()) else { break };
        let shared =
            first.0.iter().zip(&last.0).take(ID_BYTES - 1).take_while(|(a, b)| a == b).count();
        let mut content = vec![0; PAGE_IDS / 8];
        content.reserve(1 + PAGE_IDS * ID_BYTES);
        content.push(shared as u8);
        for (i, (id, stored)) in page.iter().enumerate() {
            content[i / 8] |= u8::from(*stored) << (i % 8);
            content.extend_from_slice(&id.0[shared..]);
            filter.add(id);
        }
        index.dictionary.ids += page.len() as u32;
        index.dictionary.first.push(*first);
        pages.write(&mut index.dictionary.section, &content)?;
    }
    assert_eq!(index.dictionary.ids, count, "the filter is sized by the count");
    index.filter = filter.write(pages)?;
    Ok(())
}

impl Segment {
    /// The term id that has a local id.
    #[inline]
    pub fn term_id(&self, local: u32) -> Result<TermId> {
        self.check_local(local)?;
        let position = local as usize % PAGE_IDS;
        self.with_page(
            local as usize / PAGE_IDS,
            |page| page.ids[position],
            |page| page.id(position),
        )
    }

    /// The local id of a term id; none if the segment does not have it.
    pub fn local_id(&self, id: &TermId) -> Result<Option<u32>> {
        Ok(if self.may_have(id)? { self.search(id)?.ok() } else { None })
    }

    /// The local ids of up to four terms; none if the dictionary lacks one.
    pub fn local_ids(&self, terms: &[TermId]) -> Result<Option<[u32; 4]>> {
        for term in terms {
            if !self.may_have(term)? {
                return Ok(None);
            }
        }
        let mut ids = [0; 4];
        for (id, term) in ids.iter_mut().zip(terms) {
            let Ok(found) = self.search(term)? else { return Ok(None) };
            *id = found;
        }
        Ok(Some(ids))
    }

    /// The terms of a row.
    pub fn terms_of_row(&self, [a, b, c, d]: [u32; 4]) -> Result<[TermId; 4]> {
        Ok([self.term_id(a)?, self.term_id(b)?, self.term_id(c)?, self.term_id(d)?])
    }

    /// The lowest row whose terms would not be below these.
    pub fn lower_bound(&self, terms: &[TermId; 4]) -> Result<[u32; 4]> {
        let mut row = [0; 4];
        for (local, term) in row.iter_mut().zip(terms) {
            let found = self.search(term)?;
            *local = found.unwrap_or_else(|next| next);
            if found.is_err() {
                break;
            }
        }
        Ok(row)
    }

    /// Whether the segment stores the term of a local id.
    #[inline]
    pub fn is_stored(&self, local: u32) -> Result<bool> {
        self.check_local(local)?;
        let stored =
            self.with_page(local as usize / PAGE_IDS, |page| page.stored, |page| page.stored)?;
        Ok(has_bit(&stored, local as usize % PAGE_IDS))
    }

    /// As [`Segment::term_id`] for many. Local ids beyond the dictionary give the id of the default
    /// graph.
    pub fn term_ids(&self, locals: &[u32]) -> Result<Vec<TermId>> {
        let cached = self.dictionary.snapshot();
        let place_of = |local: &u32| {
            cached.get(*local as usize / PAGE_IDS)?.ids.get(*local as usize % PAGE_IDS)
        };
        let places: Vec<Option<&TermId>> = locals.iter().map(place_of).collect();
        let mut ids: Vec<TermId> =
            places.iter().map(|place| *place.unwrap_or(&TermId::DEFAULT_GRAPH)).collect();
        let mut missing: Vec<_> =
            (0..locals.len()).filter(|i| places[*i].is_none() && locals[*i] < self.ids()).collect();
        drop(cached);

        // Each page that is not cached is read once.
        missing.sort_unstable_by_key(|i| locals[*i]);
        let page_of = |i: &usize| locals[*i] as usize / PAGE_IDS;
        self.fetch_pages(&missing, page_of, |_, page, of_page| {
            of_page.iter().for_each(|i| ids[*i] = page.id(locals[*i] as usize % PAGE_IDS))
        })?;
        Ok(ids)
    }

    /// Writes the term id of each local id to the next place. The ids of cached pages are first
    /// read in a loop that does nothing else, so that the processor waits for many of them at once.
    #[inline]
    pub(crate) fn translate<'a>(
        &self,
        locals: impl Iterator<Item = u32> + Clone,
        places: impl Iterator<Item = &'a mut TermId>,
    ) -> Result<()> {
        let cached = self.dictionary.snapshot();
        let cached_id =
            |local: u32| cached.get(local as usize / PAGE_IDS)?.ids.get(local as usize % PAGE_IDS);
        std::hint::black_box(
            locals
                .clone()
                .filter_map(cached_id)
                .fold(0, |all, id| all | id.0[0] | id.0[ID_BYTES - 1]),
        );
        let mut last = None;
        for (local, place) in locals.zip(places) {
            *place = match last {
                Some((same, id)) if same == local => id,
                _ => {
                    last.insert((
                        local,
                        cached_id(local).map_or_else(|| self.term_id(local), |id| Ok(*id))?,
                    ))
                    .1
                }
            };
        }
        Ok(())
    }

    /// As [`Segment::local_id`] for many.
    pub fn search_all(&self, ids: &[TermId]) -> Result<Vec<Option<u32>>> {
        let mut found = Vec::with_capacity(ids.len());
        // For ids that would be in a page that is not cached: its number, and their position.
        let mut postponed = Vec::new();
        let (groups, rest) = ids.as_chunks::<SEARCHES>();
        for ids in groups {
            let first = &self.index.dictionary.first;
            let numbers = search_together(&[&first[..]; SEARCHES], first.len(), ids);
            let cached = self.dictionary.snapshot();
            let pages = numbers.map(|number| cached.get(number).map_or(&[][..], |page| &page.ids));
            for (i, position) in search_together(&pages, PAGE_IDS, ids).into_iter().enumerate() {
                found.push(match pages[i].get(position) {
                    Some(near) if prefix(near) != prefix(&ids[i]) => None,
                    Some(near) if *near == ids[i] => {
                        Some((numbers[i] * PAGE_IDS + position) as u32)
                    }
                    None if first
                        .get(numbers[i])
                        .is_some_and(|first| prefix(first) < prefix(&ids[i])) =>
                    {
                        postponed
                            .extend(self.may_have(&ids[i])?.then_some((numbers[i], found.len())));
                        None
                    }
                    _ => self.local_id(&ids[i])?,
                });
            }
        }
        rest.iter().try_for_each(|id| self.local_id(id).map(|local| found.push(local)))?;
        self.search_by_page(postponed, ids, &mut found)?;
        Ok(found)
    }

    /// Searches the ids at some positions, each in the page with a given number. It reads each page
    /// once, in the order of the file.
    fn search_by_page(
        &self,
        mut wanted: Vec<(usize, usize)>,
        ids: &[TermId],
        found: &mut [Option<u32>],
    ) -> Result<()> {
        wanted.sort_unstable();
        self.fetch_pages(
            &wanted,
            |(number, _)| *number,
            |number, page, of_page| {
                for (_, i) in of_page {
                    found[*i] = page
                        .search(&ids[*i])
                        .ok()
                        .map(|position| (number * PAGE_IDS + position) as u32);
                }
            },
        )
    }

    /// Reads each page that some items need, which are sorted by their pages. `read` gets its
    /// number, the page, and its items.
    fn fetch_pages<T>(
        &self,
        items: &[T],
        page_of: impl Fn(&T) -> usize,
        mut read: impl FnMut(usize, &EncodedPage<'_>, &[T]),
    ) -> Result<()> {
        let by_page = Vec::from_iter(
            items.chunk_by(|a, b| page_of(a) == page_of(b)).map(|own| (page_of(&own[0]), own)),
        );
        let mut reader = PageReader::default();
        for pages in by_page.chunks(PREFETCHED_PAGES) {
            if pages.len() >= PREFETCHED_PAGES_MIN {
                self.index
                    .dictionary
                    .section
                    .prefetch(&*self.file, pages.iter().map(|(number, _)| *number));
            }
            for (number, own) in pages {
                self.fetch_page(&mut reader, *number, |page| read(*number, page, own))?;
            }
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn check_local(&self, local: u32) -> Result<()> {
        if local < self.ids() {
            Ok(())
        } else {
            Err(damaged(&*self.file, "a local id is not in the dictionary"))
        }
    }

    /// The local id of a term id, or else that of the next higher one.
    pub fn search(&self, id: &TermId) -> Result<std::result::Result<u32, u32>> {
        let Some(number) =
            self.index.dictionary.first.partition_point(|first| first <= id).checked_sub(1)
        else {
            return Ok(Err(0));
        };
        let local = |i| (number * PAGE_IDS + i) as u32;
        let found =
            self.with_page(number, |page| page.ids.binary_search(id), |page| page.search(id))?;
        Ok(found.map(local).map_err(local))
    }

    /// Reads a page in the cache, or else as the file has it.
    #[inline]
    fn with_page<T>(
        &self,
        number: usize,
        in_cache: impl FnOnce(&DictionaryPage) -> T,
        in_file: impl FnOnce(&EncodedPage<'_>) -> T,
    ) -> Result<T> {
        if let Some(page) = self.dictionary.snapshot().get(number) {
            return Ok(in_cache(page));
        }
        self.fetch_page(&mut PageReader::default(), number, in_file)
    }

    /// Reads a page that is not cached, and offers it to the cache.
    #[inline(never)]
    fn fetch_page<T>(
        &self,
        reader: &mut PageReader,
        number: usize,
        read: impl FnOnce(&EncodedPage<'_>) -> T,
    ) -> Result<T> {
        if !self.account.has_room() {
            self.dictionary_misses.fetch_add(1, Relaxed);
        }
        self.read_encoded_page(reader, number, |page| {
            if self.account.admits(PAGE_BYTES) {
                self.dictionary.keep(&self.account, number, page.decode(), page.count * ID_BYTES);
            }
            read(page)
        })
    }

    /// The term ids of ascending local ids of the dictionary. It reads the file in order, past the
    /// cache.
    pub(crate) fn read_term_ids(&self, locals: &[u32]) -> Result<Vec<TermId>> {
        let (mut reader, mut ids) = (PageReader::default(), Vec::with_capacity(locals.len()));
        for of_page in locals.chunk_by(|a, b| *a as usize / PAGE_IDS == *b as usize / PAGE_IDS) {
            let positions = of_page.iter().map(|local| *local as usize % PAGE_IDS);
            let number = of_page[0] as usize / PAGE_IDS;
            self.read_encoded_page(&mut reader, number, |page| {
                ids.extend(positions.map(|i| page.id(i)))
            })?;
        }
        Ok(ids)
    }

    fn read_encoded_page<T>(
        &self,
        reader: &mut PageReader,
        number: usize,
        read: impl FnOnce(&EncodedPage<'_>) -> T,
    ) -> Result<T> {
        let index = &self.index.dictionary;
        let count = (index.ids as usize - number * PAGE_IDS).min(PAGE_IDS);
        reader.read(&*self.file, &index.section, number, |content| {
            Some(read(&EncodedPage::new(content, index.first[number], count)?))
        })
    }
}

/// A page as the file has it.
struct EncodedPage<'a> {
    content: &'a [u8],
    first: TermId,
    count: usize,
    stored: [u8; PAGE_IDS / 8],
    /// The number of bytes that each id has beyond the shared ones.
    own: usize,
    /// The bits that these take in the last 16 bytes of an id.
    own_bits: u128,
}

impl EncodedPage<'_> {
    /// Returns the page, or none if the content is not that of so many ids.
    fn new(content: &[u8], first: TermId, count: usize) -> Option<EncodedPage<'_>> {
        let (stored, rest) = content.split_first_chunk()?;
        let own = ID_BYTES.checked_sub(usize::from(*rest.first()?)).filter(|own| *own > 0)?;
        let own_bits = u128::MAX << (8 * (ID_BYTES - 1).saturating_sub(own));
        (rest.len() == 1 + count * own).then_some(EncodedPage {
            content,
            first,
            count,
            stored: *stored,
            own,
            own_bits,
        })
    }

    fn decode(&self) -> DictionaryPage {
        DictionaryPage { ids: (0..self.count).map(|i| self.id(i)).collect(), stored: self.stored }
    }

    /// The position of an id, or else that of the next higher one.
    fn search(&self, id: &TermId) -> std::result::Result<usize, usize> {
        let mut candidates = 0..self.count;
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            match self.id(middle).cmp(id) {
                Ordering::Less => candidates.start = middle + 1,
                Ordering::Equal => return Ok(middle),
                Ordering::Greater => candidates.end = middle,
            }
        }
        Err(candidates.start)
    }

    #[inline]
    fn id(&self, position: usize) -> TermId {
        // The 17 bytes that end with an id's own ones are read at once. The header is long enough
        // to precede the first.
        let [kind, rest @ ..]: [u8; ID_BYTES] = *self.content[(position + 1) * self.own..]
            .first_chunk()
            .expect("the length is checked");
        let TermId([first_kind, first_rest @ ..]) = self.first;
        let rest = u128::from_le_bytes(rest) & self.own_bits
            | u128::from_le_bytes(first_rest) & !self.own_bits;
        let mut id = [if self.own == ID_BYTES { kind } else { first_kind }; ID_BYTES];
        id[1..].copy_from_slice(&rest.to_le_bytes());
        TermId(id)
    }
}

#[inline]
fn prefix(TermId([prefix @ .., _]): &TermId) -> u128 {
    u128::from_be_bytes(*prefix)
}

/// For each id, the last position in its list whose prefix is not higher, or 0.
fn search_together(
    lists: &[&[TermId]; SEARCHES],
    longest: usize,
    ids: &[TermId; SEARCHES],
) -> [usize; SEARCHES] {
    let (mut positions, mut left, wanted) = ([0; SEARCHES], longest, ids.each_ref().map(prefix));
    while left > 1 {
        let half = left / 2;
        for ((position, list), wanted) in positions.iter_mut().zip(lists).zip(&wanted) {
            if let Some(middle) = list.get(*position + half) {
                *position = std::hint::select_unpredictable(
                    prefix(middle) <= *wanted,
                    *position + half,
                    *position,
                );
            }
        }
        left -= half;
    }
    positions
}

/// Reads the entries of one segment in ascending order, past the cache.
#[derive(Default)]
pub(crate) struct DictionaryReader {
    reader: PageReader,
    number: Option<usize>,
    page: DictionaryPage,
}

impl DictionaryReader {
    /// The entry of a local id that the segment has.
    #[inline]
    pub fn entry(&mut self, segment: &Segment, local: u32) -> Result<Entry> {
        let number = local as usize / PAGE_IDS;
        if self.number != Some(number) {
            self.page =
                segment.read_encoded_page(&mut self.reader, number, |page| page.decode())?;
            self.number = Some(number);
        }
        Ok(self.page.entry(local as usize % PAGE_IDS))
    }
}
