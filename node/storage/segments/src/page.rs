//! Files of checksummed pages.
//!
//! ```text
//! file   page…  index(a page, postcard)  offset of the index(8)  magic(8)
//! page   content  checksum(4)
//! ```
//!
//! The checksum is the low half of XXH3-64, seeded with the offset of the page, so a page at the
//! wrong place is noticed too.

use crate::error::{Result, SegmentError};
use beam_model::codec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The most that a sequential reader reads at once. More is not faster from the page cache.
const READ_AHEAD_BYTES_MAX: u64 = 64 << 10;
/// A reader that skips so few bytes counts as sequential: copying them takes no longer than another
/// system call.
const GAP_BYTES_MAX: u64 = 4 << 10;
/// A disk gets so many pages to read at once. One after the other, each would wait for the whole
/// latency of the disk.
pub(crate) const PREFETCHED_PAGES: usize = 512;
/// Fewer pages are not worth a further system call.
pub(crate) const PREFETCHED_PAGES_MIN: usize = 8;

/// An immutable file.
pub trait ReadAt: Send + Sync + 'static {
    /// Returns the name of the file, for errors.
    fn name(&self) -> &str;

    /// Returns the size of the file in bytes.
    fn bytes(&self) -> u64;

    /// Fills `out` with the bytes from `offset` on.
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;

    /// Says that some bytes will be read soon, in this order. It changes no result, and need not
    /// look at all of them.
    fn prefetch(&self, _ranges: &mut dyn Iterator<Item = Range<u64>>) {}
}

impl ReadAt for Vec<u8> {
    fn name(&self) -> &str {
        "the segment"
    }

    fn bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        io::Read::read_exact(&mut self.get(offset as usize..).unwrap_or_default(), out)
    }
}

impl<F: ReadAt + ?Sized> ReadAt for Arc<F> {
    fn name(&self) -> &str {
        F::name(self)
    }

    fn bytes(&self) -> u64 {
        F::bytes(self)
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        F::read_at(self, offset, out)
    }

    fn prefetch(&self, ranges: &mut dyn Iterator<Item = Range<u64>>) {
        F::prefetch(self, ranges)
    }
}

/// Consecutive pages: the offset of each, and the end of the last.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<u64>", into = "Vec<u64>")]
pub(crate) struct Section(Vec<u64>);

impl Section {
    pub fn pages(&self) -> usize {
        self.0.len().saturating_sub(1)
    }

    /// The size of a page in the file.
    pub fn bytes_of(&self, page: usize) -> u64 {
        self.0[page + 1] - self.0[page]
    }

    /// Announces the reads of some ascending pages. Those that a [`PageReader`] would read together
    /// become one range.
    pub fn prefetch(&self, file: &dyn ReadAt, pages: impl Iterator<Item = usize>) {
        let mut ranges =
            pages.filter_map(|page| Some(*self.0.get(page)?..*self.0.get(page + 1)?)).peekable();
        let mut joined = std::iter::from_fn(|| {
            let Range { start, mut end } = ranges.next()?;
            while end - start < READ_AHEAD_BYTES_MAX
                && let Some(next) = ranges.next_if(|next| next.start <= end + GAP_BYTES_MAX)
            {
                end = end.max(next.end);
            }
            Some(start..end)
        });
        file.prefetch(&mut joined);
    }
}

/// On disk, each offset is stored as its distance from the one before.
impl From<Vec<u64>> for Section {
    fn from(mut offsets: Vec<u64>) -> Section {
        (1..offsets.len()).for_each(|i| offsets[i] = offsets[i].saturating_add(offsets[i - 1]));
        Section(offsets)
    }
}

impl From<Section> for Vec<u64> {
    fn from(Section(mut offsets): Section) -> Vec<u64> {
        (1..offsets.len()).rev().for_each(|i| offsets[i] -= offsets[i - 1]);
        offsets
    }
}

/// Writes the sections of a file, one after the other.
pub(crate) struct PageWriter<'a> {
    out: &'a mut dyn Write,
    offset: u64,
}

impl PageWriter<'_> {
    pub fn new(out: &mut dyn Write) -> PageWriter<'_> {
        PageWriter { out, offset: 0 }
    }

    pub fn write(&mut self, section: &mut Section, content: &[u8]) -> Result<()> {
        if section.0.is_empty() {
            section.0.push(self.offset);
        }
        assert_eq!(
            section.0.last(),
            Some(&self.offset),
            "sections are written one after the other"
        );
        self.out.write_all(content)?;
        self.out.write_all(&checksum(content, self.offset))?;
        self.offset += content.len() as u64 + 4;
        section.0.push(self.offset);
        Ok(())
    }

    pub fn finish(mut self, index: &impl Serialize, magic: &[u8; 8]) -> Result<()> {
        let offset = self.offset;
        self.write(&mut Section::default(), &codec::encode(index))?;
        Ok(self.out.write_all(&[offset.to_le_bytes(), *magic].concat())?)
    }
}

/// Reads pages of one file. It reads further ahead the longer pages are asked for in order.
#[derive(Default)]
pub(crate) struct PageReader {
    offset: u64,
    buffer: Vec<u8>,
}

impl PageReader {
    /// Reads a page, and decodes its content. `decode` returns none if that is invalid.
    pub fn read<T>(
        &mut self,
        file: &dyn ReadAt,
        section: &Section,
        number: usize,
        decode: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<T> {
        let Some(&[start, end]) =
            section.0.get(number..number + 2).filter(|page| page[1] <= file.bytes())
        else {
            return Err(damaged(file, "it refers to a page that it does not have"));
        };
        let buffered = self.offset..=self.offset + self.buffer.len() as u64;
        if !buffered.contains(&start) || !buffered.contains(&end) {
            let follows = (self.offset..=buffered.end() + GAP_BYTES_MAX).contains(&start);
            let ahead = if follows { 2 * self.buffer.len() as u64 } else { 0 };
            let until = (start + ahead.min(READ_AHEAD_BYTES_MAX)).clamp(end, file.bytes());
            self.offset = start;
            self.buffer.resize((until - start) as usize, 0);
            file.read_at(start, &mut self.buffer).inspect_err(|_| self.buffer.clear())?;
        }
        match self.buffer[(start - self.offset) as usize..(end - self.offset) as usize]
            .split_last_chunk()
        {
            Some((content, stored)) if *stored == checksum(content, start) => decode(content)
                .ok_or_else(|| damaged(file, &format!("the page at byte {start} is invalid"))),
            _ => Err(damaged(file, &format!("the page at byte {start} has a wrong checksum"))),
        }
    }
}

/// Reads the index that [`PageWriter::finish`] has written, of a file that must have this magic.
pub(crate) fn read_index<T: DeserializeOwned>(file: &dyn ReadAt, magic: &[u8; 8]) -> Result<T> {
    let end = file.bytes().checked_sub(16).ok_or_else(|| damaged(file, "it is truncated"))?;
    let mut footer = [[0; 8]; 2];
    file.read_at(end, footer.as_flattened_mut())?;
    let start = u64::from_le_bytes(footer[0]);
    if footer[1] != *magic || start > end {
        return Err(damaged(file, "its footer is invalid"));
    }
    PageReader::default()
        .read(file, &Section(vec![start, end]), 0, |content| codec::decode(content).ok())
}

/// Whether a file ends with this magic.
pub(crate) fn has_magic(file: &dyn ReadAt, magic: &[u8; 8]) -> Result<bool> {
    let mut found = [0; 8];
    let Some(start) = file.bytes().checked_sub(found.len() as u64) else { return Ok(false) };
    file.read_at(start, &mut found)?;
    Ok(found == *magic)
}

pub(crate) fn damaged(file: &dyn ReadAt, what: &str) -> SegmentError {
    SegmentError::Damaged(format!("{}: {what}", file.name()))
}

fn checksum(content: &[u8], offset: u64) -> [u8; 4] {
    (xxh3_64_with_seed(content, offset) as u32).to_le_bytes()
}
