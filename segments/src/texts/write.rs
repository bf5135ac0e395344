//! Writes the terms of a segment.
//!
//! Terms come in the order of their ids: by kind, and then by hash. So the first terms of a kind are a random sample
//! of all, from which a table of symbols is learnt without a second pass.

use super::{PAGE_BYTES, TextIndex};
use crate::column::write_number;
use crate::error::Result;
use crate::page::PageWriter;
use crate::symbols::Symbols;
use std::cell::RefCell;
use std::ops::Deref;

/// Fewer terms of a kind get no table. Learning one takes as long as compressing so many bytes with zstd.
const SAMPLE_BYTES: usize = 512 << 10;
/// The terms of one table. Literals of several datatypes follow one another, so tables are renewed.
const RUN_BYTES: usize = 8 << 20;

/// A longer term has a page of its own, so that reading its neighbours does not decompress it.
const LONG_TERM_BYTES: usize = 64 << 10;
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
pub(crate) fn write<T: Deref<Target = [u8]>>(
    pages: &mut PageWriter<'_>,
    compression: Compression,
    terms: impl Iterator<Item = Result<(u32, T)>>,
) -> Result<TextIndex> {
    let mut writer =
        Writer { pages, index: TextIndex::default(), coder: None, entries: Vec::new(), plain_bytes: 0, last: 0 };
    let mut terms = terms.peekable();
    while let Some((local, first)) = terms.next().transpose()? {
        // The first byte of an encoded term is its kind.
        let kind = first.first().copied();
        let has_kind = |next: &Result<(u32, T)>| next.as_ref().is_ok_and(|(_, term)| term.first().copied() == kind);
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
        sample.into_iter().try_for_each(|(local, term)| writer.add(local, &term))?;
        while bytes < RUN_BYTES
            && let Some(Ok((local, term))) = terms.next_if(has_kind)
        {
            bytes += term.len();
            writer.add(local, &term)?;
        }
        writer.end_coding()?;
    }
    writer.end_page()?;
    Ok(writer.index)
}

struct Writer<'a, 'b> {
    pages: &'a mut PageWriter<'b>,
    index: TextIndex,
    /// The table in use, and the number of its first page.
    coder: Option<(fsst::Compressor, usize)>,
    /// The current page, its size without compression, and its last local id.
    entries: Vec<u8>,
    plain_bytes: usize,
    last: u32,
}

impl Writer<'_, '_> {
    fn begin_coding(&mut self, sample: &Vec<&[u8]>) -> Result<()> {
        // A page has few long terms anyway, and zstd compresses those far better.
        if sample.len() > 4 * SAMPLE_BYTES / PAGE_BYTES {
            self.end_page()?;
            self.coder = Some((fsst::Compressor::train(sample), self.index.first.len()));
        }
        Ok(())
    }

    fn end_coding(&mut self) -> Result<()> {
        if let Some((coder, first_page)) = &self.coder {
            self.index.symbols.push(Symbols::of(coder, *first_page..self.index.first.len()));
            self.end_page()?;
            self.coder = None;
        }
        Ok(())
    }

    fn add(&mut self, local: u32, term: &[u8]) -> Result<()> {
        if term.len() > LONG_TERM_BYTES {
            self.end_page()?;
        }
        if self.entries.is_empty() {
            self.index.first.push(local);
            self.last = local;
        }
        let codes = self.coder.as_ref().map(|(coder, _)| coder.compress(term));
        let stored = codes.as_deref().unwrap_or(term);

        let start = self.entries.len();
        write_number((local - self.last).into(), &mut self.entries);
        write_number(stored.len() as u64, &mut self.entries);
        self.plain_bytes += self.entries.len() - start + term.len();
        self.entries.extend_from_slice(stored);
        self.last = local;
        self.index.terms += 1;
        if self.plain_bytes >= PAGE_BYTES { self.end_page() } else { Ok(()) }
    }

    fn end_page(&mut self) -> Result<()> {
        if self.entries.is_empty() {
            return Ok(());
        }
        if self.coder.is_some() {
            self.pages.write(&mut self.index.section, &self.entries)?;
        } else {
            let mut content = Vec::new();
            write_number(self.entries.len() as u64, &mut content);
            content.extend(ZSTD.with_borrow_mut(|zstd| zstd.compress(&self.entries))?);
            self.pages.write(&mut self.index.section, &content)?;
        }
        self.entries.clear();
        self.plain_bytes = 0;
        Ok(())
    }
}
