//! Records of one size in a temporary file, found by their positions or by the term ids with which
//! they begin.

use super::{Extent, Scratch, ScratchFile};
use crate::Result;
use crate::limits::bloom;
use crate::limits::memory::{Held, Memory};
use beam_wire::TermId;
use bytes::Bytes;
use std::ops::Range;

/// The records of a page. Reading so few takes no longer than the system call.
const PAGE_RECORDS: usize = 64;
const PAGES_PER_WRITE: usize = 256;

/// A list that grows at its end.
pub struct Records<const BYTES: usize> {
    file: ScratchFile,
    /// One for each page in the file.
    checksums: Vec<u32>,
    /// The records that do not fill a page yet.
    tail: Vec<[u8; BYTES]>,
    /// The page that was read last, with its number.
    last_page: (usize, Vec<u8>),
}

impl<const BYTES: usize> Records<BYTES> {
    pub fn create(scratch: &Scratch) -> Result<Self> {
        Ok(Records {
            file: scratch.create()?,
            checksums: Vec::new(),
            tail: Vec::new(),
            last_page: (usize::MAX, Vec::new()),
        })
    }

    pub fn len(&self) -> usize {
        self.checksums.len() * PAGE_RECORDS + self.tail.len()
    }

    pub fn extend(&mut self, records: impl Iterator<Item = [u8; BYTES]>) -> Result<()> {
        let mut records = records.peekable();
        while records.peek().is_some() {
            self.tail.extend(records.by_ref().take(PAGES_PER_WRITE * PAGE_RECORDS));
            let (pages, _) = self.tail.as_chunks::<PAGE_RECORDS>();
            self.file.append(pages.as_flattened().as_flattened())?;
            self.checksums
                .extend(pages.iter().map(|page| Extent::of(0, page.as_flattened()).checksum));
            self.tail.drain(..pages.len() * PAGE_RECORDS);
        }
        Ok(())
    }

    /// Ascending positions share the reads of their pages.
    pub fn get(&mut self, position: usize) -> Result<[u8; BYTES]> {
        Ok(self.page(position / PAGE_RECORDS)?[position % PAGE_RECORDS])
    }

    fn page(&mut self, number: usize) -> Result<&[[u8; BYTES]]> {
        let Some(&checksum) = self.checksums.get(number) else { return Ok(&self.tail) };
        if self.last_page.0 != number {
            let length = PAGE_RECORDS * BYTES;
            let extent =
                Extent { offset: (number * length) as u64, length: length as u32, checksum };
            self.last_page = (number, self.file.read(extent)?);
        }
        Ok(self.last_page.1.as_chunks().0)
    }
}

/// A map from term ids to records, as the first level of a log-structured merge tree. The runs are
/// never merged, because that could not pause. Each has a Bloom filter instead, for as long as
/// there is memory for those.
pub struct SortedRuns<const BYTES: usize> {
    records: Records<BYTES>,
    /// The first term of each page.
    firsts: Vec<OrderedId>,
    runs: Vec<Run>,
    /// The memory of `firsts` and of the filters.
    held: Held,
}

struct Run {
    pages: Range<usize>,
    filter: Option<Bytes>,
}

impl<const BYTES: usize> SortedRuns<BYTES> {
    /// `memory` is that of the query.
    pub fn create(scratch: &Scratch, memory: &Memory) -> Result<Self> {
        let records = Records::create(scratch)?;
        let held = memory.for_file_index().hold("its terms");
        Ok(SortedRuns { records, firsts: Vec::new(), runs: Vec::new(), held })
    }

    /// Adds a run.
    pub fn add(&mut self, mut records: Vec<[u8; BYTES]>) -> Result<()> {
        records.sort_unstable_by_key(|record| as_number(&term_of(record)));
        let Some(last) = records.last().copied() else { return Ok(()) };
        let filter =
            self.held.memory().can_spare(0).then(|| bloom::build(records.iter().map(term_of)));
        let index_bytes =
            records.len().div_ceil(PAGE_RECORDS) * (size_of::<OrderedId>() + size_of::<u32>());
        self.held.grow(index_bytes + filter.as_ref().map_or(0, Bytes::len))?;

        let first_page = self.firsts.len();
        self.firsts
            .extend(records.iter().step_by(PAGE_RECORDS).map(|record| as_number(&term_of(record))));
        self.runs.push(Run { pages: first_page..self.firsts.len(), filter });
        // The last page is filled up, so that the next run begins with a page.
        let padding = records.len().next_multiple_of(PAGE_RECORDS) - records.len();
        self.records.extend(records.into_iter().chain(std::iter::repeat_n(last, padding)))
    }

    /// A record of each term that has one. It reads no page twice.
    pub fn find(&mut self, terms: &[TermId]) -> Result<Vec<Option<[u8; BYTES]>>> {
        let hashes = Vec::from_iter(terms.iter().map(bloom::hash));
        let mut found = vec![None; terms.len()];
        for Run { pages, filter } in &self.runs {
            let may_have = |i: &usize| {
                filter.as_ref().is_none_or(|filter| bloom::may_contain(filter, hashes[*i]))
            };
            let mut wanted =
                Vec::from_iter((0..terms.len()).filter(may_have).filter(|i| found[*i].is_none()));
            wanted.sort_unstable_by_key(|i| as_number(&terms[*i]));
            for i in wanted {
                let term = as_number(&terms[i]);
                let page = self.firsts[pages.clone()]
                    .partition_point(|first| *first <= term)
                    .saturating_sub(1);
                let records = self.records.page(pages.start + page)?;
                let position =
                    records.binary_search_by_key(&term, |record| as_number(&term_of(record)));
                found[i] = position.ok().map(|position| records[position]);
            }
        }
        Ok(found)
    }
}

/// A number with the order of a term id, which is compared faster.
type OrderedId = (u128, u8);

#[inline]
fn as_number(TermId([first @ .., last]): &TermId) -> OrderedId {
    (u128::from_be_bytes(*first), *last)
}

fn term_of<const BYTES: usize>(record: &[u8; BYTES]) -> TermId {
    TermId(*record.first_chunk().expect("a record begins with a term id"))
}
