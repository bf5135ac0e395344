//! Writes the terms of a segment.
//!
//! Terms come in the order of their ids: by kind, and then by hash. So the first terms of a kind
//! are a random sample of all, from which a table of symbols is learnt without a second pass.

use super::{PAGE_BYTES, TextIndex};
use crate::column::write_number;
use crate::error::Result;
use crate::page::PageWriter;
use crate::symbols::Symbols;
use crate::threads::Threads;
use std::cell::RefCell;
use std::ops::Deref;

/// Fewer terms of a kind get no table. Learning one takes as long as compressing so many bytes with
/// zstd.
const SAMPLE_BYTES: usize = 512 << 10;
/// The terms of one table. Literals of several datatypes follow one another, so tables are renewed.
const RUN_BYTES: usize = 8 << 20;

/// A longer term has a page of its own, so that reading its neighbours does not decompress it.
const LONG_TERM_BYTES: usize = 64 << 10;
/// A task has at most so many bytes of terms for each of [`Threads::task_rows`].
const TASK_BYTES_PER_ROW: usize = 16;
/// Terms are compressed again in every merge.
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    /// Creating one takes longer than compressing the few terms of a small transaction.
    static ZSTD: RefCell<zstd::bulk::Compressor<'static>> =
        RefCell::new(zstd::bulk::Compressor::new(ZSTD_LEVEL).expect("it is a level"));
}

/// The pages that a file may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    ZstdOnly,
    WithSymbols,
}

/// Writes terms by ascending local id.
pub(crate) fn write<T: Deref<Target = [u8]> + Sync>(
    pages: &mut PageWriter<'_>,
    threads: &Threads,
    compression: Compression,
    terms: impl Iterator<Item = Result<(u32, T)>>,
) -> Result<TextIndex> {
    let (index, coder, uncoded, unzipped, waiting_bytes, entries, plain_bytes, last) =
        Default::default();
    let mut writer = Writer {
        pages,
        threads,
        index,
        coder,
        uncoded,
        unzipped,
        waiting_bytes,
        entries,
        plain_bytes,
        last,
    };
    let mut terms = terms.peekable();
    while let Some((local, first)) = terms.next().transpose()? {
        // The first byte of an encoded term is its kind.
        let kind = first.first().copied();
        let has_kind = |next: &Result<(u32, T)>| {
            next.as_ref().is_ok_and(|(_, term)| term.first().copied() == kind)
        };
        let mut bytes = first.len();
        let mut sample = vec![(local, first)];
        while bytes < SAMPLE_BYTES
            && let Some(Ok(next)) = terms.next_if(has_kind)
        {
            bytes += next.1.len();
            sample.push(next);
        }

        if bytes >= SAMPLE_BYTES && compression == Compression::WithSymbols {
            writer.begin_coding(&sample.iter().map(|(_, term)| &**term).collect())?;
        }
        sample.into_iter().try_for_each(|(local, term)| writer.add(local, term))?;
        while bytes < RUN_BYTES
            && let Some(Ok((local, term))) = terms.next_if(has_kind)
        {
            bytes += term.len();
            writer.add(local, term)?;
        }
        writer.end_coding()?;
    }
    writer.end_page()?;
    writer.write_zstd_pages()?;
    Ok(writer.index)
}

struct Writer<'a, 'b, T> {
    pages: &'a mut PageWriter<'b>,
    threads: &'a Threads,
    index: TextIndex,
    /// The table in use, and the number of its first page.
    coder: Option<(fsst::Compressor, usize)>,
    /// What waits for the next round: terms while a table is in use, and otherwise the entries of
    /// pages.
    uncoded: Vec<(u32, T)>,
    unzipped: Vec<Vec<u8>>,
    waiting_bytes: usize,
    /// The current page, its size without compression, and its last local id.
    entries: Vec<u8>,
    plain_bytes: usize,
    last: u32,
}

impl<T: Deref<Target = [u8]> + Sync> Writer<'_, '_, T> {
    fn begin_coding(&mut self, sample: &Vec<&[u8]>) -> Result<()> {
        // A page has few long terms anyway, and zstd compresses those far better.
        if sample.len() > 4 * SAMPLE_BYTES / PAGE_BYTES {
            self.end_page()?;
            self.write_zstd_pages()?;
            self.coder = Some((fsst::Compressor::train(sample), self.index.first.len()));
        }
        Ok(())
    }

    fn end_coding(&mut self) -> Result<()> {
        self.code_terms()?;
        if let Some((coder, first_page)) = &self.coder {
            self.index.symbols.push(Symbols::of(coder, *first_page..self.index.first.len()));
            self.end_page()?;
            self.coder = None;
        }
        Ok(())
    }

    fn add(&mut self, local: u32, term: T) -> Result<()> {
        if self.coder.is_none() {
            return self.add_entry(local, term.len(), &term);
        }
        self.waiting_bytes += term.len();
        self.uncoded.push((local, term));
        if self.is_round_full() { self.code_terms() } else { Ok(()) }
    }

    fn is_round_full(&self) -> bool {
        self.waiting_bytes >= self.task_bytes() * self.threads.round_tasks()
    }

    fn task_bytes(&self) -> usize {
        self.threads.task_rows * TASK_BYTES_PER_ROW
    }

    /// Ends a round of so many terms or pages, and returns how many of them one task takes.
    fn end_round(&mut self, items: usize) -> usize {
        let tasks = std::mem::take(&mut self.waiting_bytes).div_ceil(self.task_bytes());
        items.div_ceil(tasks.max(1)).max(1)
    }

    fn code_terms(&mut self) -> Result<()> {
        let terms = std::mem::take(&mut self.uncoded);
        if terms.is_empty() {
            return Ok(());
        }
        let tasks = terms.chunks(self.end_round(terms.len()));
        let (coder, _) = self.coder.as_ref().expect("terms wait only for a table");
        let coded = self.threads.cores.map(tasks.clone(), |terms| {
            let mut codes = Vec::new();
            let end_of = |(_, term): &(u32, T)| {
                codes.extend(coder.compress(term));
                codes.len()
            };
            (Vec::from_iter(terms.iter().map(end_of)), codes)
        });

        for (terms, (ends, codes)) in tasks.zip(coded) {
            let mut start = 0;
            for ((local, term), end) in terms.iter().zip(ends) {
                self.add_entry(*local, term.len(), &codes[start..end])?;
                start = end;
            }
        }
        Ok(())
    }

    /// Adds a term of some length as its page stores it.
    fn add_entry(&mut self, local: u32, length: usize, stored: &[u8]) -> Result<()> {
        if length > LONG_TERM_BYTES {
            self.end_page()?;
        }
        if self.entries.is_empty() {
            self.index.first.push(local);
            self.last = local;
        }

        let start = self.entries.len();
        write_number((local - self.last).into(), &mut self.entries);
        write_number(stored.len() as u64, &mut self.entries);
        self.plain_bytes += self.entries.len() - start + length;
        self.entries.extend_from_slice(stored);
        self.last = local;
        self.index.terms += 1;
        if self.plain_bytes >= PAGE_BYTES { self.end_page() } else { Ok(()) }
    }

    fn end_page(&mut self) -> Result<()> {
        if self.entries.is_empty() {
            return Ok(());
        }
        self.plain_bytes = 0;
        if self.coder.is_some() {
            self.pages.write(&mut self.index.section, &self.entries)?;
            self.entries.clear();
            return Ok(());
        }
        self.waiting_bytes += self.entries.len();
        self.unzipped.push(std::mem::take(&mut self.entries));
        if self.is_round_full() { self.write_zstd_pages() } else { Ok(()) }
    }

    fn write_zstd_pages(&mut self) -> Result<()> {
        let pages = std::mem::take(&mut self.unzipped);
        let tasks = pages.chunks(self.end_round(pages.len()));
        let contents: Vec<Vec<_>> = self
            .threads
            .cores
            .try_map(tasks, |pages| pages.iter().map(|entries| zstd_page(entries)).collect())?;
        contents
            .iter()
            .flatten()
            .try_for_each(|content| self.pages.write(&mut self.index.section, content))
    }
}

fn zstd_page(entries: &[u8]) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    write_number(entries.len() as u64, &mut content);
    content.extend(ZSTD.with_borrow_mut(|zstd| zstd.compress(entries))?);
    Ok(content)
}
