//! Reading a segment by term ids instead of local ids.

use crate::Order;
use crate::dictionary::DictionaryReader;
use crate::error::Result;
use crate::segment::Segment;
use crate::table::Blocks;
use crate::texts::{Text, TextReader};
use beam_wire::TermId;
use std::sync::Arc;

/// Rows that are translated together. The processor then waits for their dictionary entries at the same time.
const TRANSLATED: usize = 64;

/// The terms of a fact as [`Order::arrange`] returns them, and its value.
pub type Row = ([TermId; 4], u64);

impl Segment {
    /// The value of a row, if there is one.
    pub fn get(self: &Arc<Self>, order: Order, terms: &[TermId; 4]) -> Result<Option<u64>> {
        let Some(ids) = self.local_ids(terms)? else { return Ok(None) };
        Ok(self.blocks(order, &ids).read()?.map(|block| block.values[0]))
    }

    /// The rows that begin with up to four terms; none if the dictionary lacks one of these.
    pub fn rows_with(self: &Arc<Self>, order: Order, prefix: &[TermId]) -> Result<Option<Rows>> {
        let Some(ids) = self.local_ids(prefix)? else { return Ok(None) };
        let mut rows = Rows::new(self.blocks(order, &ids[..prefix.len()]));
        prefix.iter().enumerate().for_each(|(i, term)| rows.last[i] = Some((ids[i], *term)));
        Ok(Some(rows))
    }

    /// The rows from these terms on.
    pub fn rows_from(self: &Arc<Self>, order: Order, terms: &[TermId; 4]) -> Result<Rows> {
        let mut from = [0; 4];
        for (local, term) in from.iter_mut().zip(terms) {
            let found = self.search(term)?;
            *local = found.unwrap_or_else(|next| next);
            if found.is_err() {
                break;
            }
        }
        let mut rows = Rows::new(self.blocks(order, &[]));
        rows.blocks.skip_to(from);
        if let Some(block) = rows.blocks.read()? {
            rows.position = (0..block.values.len()).take_while(|i| block.row(*i) < from).count();
        }
        Ok(rows)
    }

    /// The stored terms from an id on.
    pub fn terms_from(self: &Arc<Self>, id: &TermId) -> Result<Terms> {
        let (dictionary, texts) = Default::default();
        let next = if self.terms() == 0 { self.ids() } else { self.search(id)?.unwrap_or_else(|next| next) };
        Ok(Terms { segment: self.clone(), next, dictionary, texts })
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
}

/// Rows in ascending order.
pub struct Rows {
    blocks: Blocks,
    /// The first row of the block that is not translated.
    position: usize,
    translated: Vec<Row>,
    returned: usize,
    /// The last translation in each column.
    last: [Option<(u32, TermId)>; 4],
}

impl Rows {
    fn new(blocks: Blocks) -> Rows {
        Rows { blocks, position: 0, translated: Vec::new(), returned: 0, last: [None; 4] }
    }

    fn translate(&mut self) -> Result<()> {
        self.translated.clear();
        self.returned = 0;
        if self.position >= self.blocks.block.values.len() {
            if self.blocks.read()?.is_none() {
                return Ok(());
            }
            self.position = 0;
        }
        let Blocks { block, segment, .. } = &self.blocks;
        let rows = self.position..(self.position + TRANSLATED).min(block.values.len());
        self.position = rows.end;
        self.translated.extend(block.values[rows.clone()].iter().map(|value| ([TermId::DEFAULT_GRAPH; 4], *value)));
        for (column, last) in self.last.iter_mut().enumerate() {
            for ((terms, _), local) in self.translated.iter_mut().zip(&block.ids[column][rows.clone()]) {
                let local = *local as u32;
                terms[column] = match *last {
                    Some((same, id)) if same == local => id,
                    _ => last.insert((local, segment.term_id(local)?)).1,
                };
            }
        }
        Ok(())
    }
}

impl Iterator for Rows {
    type Item = Result<Row>;

    #[inline]
    fn next(&mut self) -> Option<Result<Row>> {
        if self.returned == self.translated.len()
            && let Err(error) = self.translate()
        {
            self.translated.clear();
            return Some(Err(error));
        }
        let row = *self.translated.get(self.returned)?;
        self.returned += 1;
        Some(Ok(row))
    }
}

/// Terms by ascending id, each with its value.
pub struct Terms {
    segment: Arc<Segment>,
    next: u32,
    dictionary: DictionaryReader,
    texts: TextReader,
}

impl Terms {
    fn read(&mut self) -> Result<Option<(TermId, Text, u64)>> {
        while let Some((id, stored)) = self.dictionary.entry(&self.segment, self.next)? {
            self.next += 1;
            if stored {
                let (text, value) = self.texts.term(&self.segment, self.next - 1)?;
                return Ok(Some((id, text, value)));
            }
        }
        Ok(None)
    }
}

impl Iterator for Terms {
    type Item = Result<(TermId, Text, u64)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
