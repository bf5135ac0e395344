//! Reads the distinct objects of a predicate in one layer, by ascending local id.

use super::TABLES;
use crate::{Layer, Result, Snapshot};
use beam_segments::{Blocks, Segment, TextReader};
use beam_wire::TermId;
use beam_wire::settings::IndexDefinition;
use beam_wire::term::LOWEST_LITERAL;
use bytes::Bytes;
use std::collections::VecDeque;

/// Gets the number of rows that were read for an index, and may end the work with an error.
pub(super) type Report<'a> = &'a dyn Fn(u64) -> Result<()>;

/// Merges the objects of the live and the past table.
pub(super) struct Objects<'s> {
    snapshot: &'s Snapshot,
    segment: &'s Segment,
    predicate: Option<u32>,
    /// The local ids below this one are no literals.
    first_literal: u32,
    /// The local id from which on objects are left; none at the end.
    next: Option<u32>,
    /// Each table with the objects of its current page.
    tables: [(Blocks, VecDeque<u32>); 2],
    texts: TextReader,
}

impl<'s> Objects<'s> {
    /// A text index has only literals, and a spatial index has all objects.
    pub fn of(
        snapshot: &'s Snapshot,
        layer: &'s Layer,
        index: IndexDefinition,
    ) -> Result<Objects<'s>> {
        let segment = layer.segment();
        let (Ok(first_literal) | Err(first_literal)) = segment.search(&LOWEST_LITERAL)?;
        let first = if index.text().is_some() { first_literal } else { 0 };
        let mut tables = TABLES.map(|table| (segment.blocks(table, &[]), VecDeque::new()));
        tables.iter_mut().for_each(|(blocks, _)| blocks.skip_to([first, 0, 0, 0]));

        let predicate = segment.local_id(&index.predicate())?;
        let texts = TextReader::default();
        Ok(Objects {
            snapshot,
            segment,
            predicate,
            first_literal,
            next: Some(first),
            tables,
            texts,
        })
    }

    /// The local id of the next object.
    pub fn read(&mut self) -> Result<Option<u32>> {
        let Some(next) = self.next else { return Ok(None) };
        for (blocks, objects) in &mut self.tables {
            while objects.front().is_some_and(|object| *object < next) {
                objects.pop_front();
            }
            while objects.is_empty()
                && let Some(block) = blocks.read()?
            {
                let rows = (0..block.len()).map(|i| block.row(i));
                objects.extend(
                    rows.filter(|row| Some(row[1]) == self.predicate && row[0] >= next)
                        .map(|row| row[0]),
                );
            }
        }
        let first = self.tables.iter().filter_map(|(_, objects)| objects.front().copied()).min();
        self.next = first.map(|first| first + 1);
        Ok(first)
    }

    /// Whether [`Objects::read`] has come to the end.
    pub fn is_done(&self) -> bool {
        self.next.is_none()
    }

    pub fn rows_read(&self) -> u64 {
        self.tables.iter().map(|(blocks, _)| blocks.position()).sum()
    }

    /// The encoded term of the object that was read last. It is empty unless the object is a
    /// literal. See also [`term_elsewhere`].
    pub fn literal(&mut self, local: u32) -> Result<Option<Bytes>> {
        if local < self.first_literal {
            Ok(Some(Bytes::new()))
        } else if self.segment.is_stored(local)? {
            Ok(Some(Bytes::from_owner(self.texts.term(self.segment, local)?)))
        } else {
            term_elsewhere(self.snapshot, &self.segment.term_id(local)?)
        }
    }
}

/// A literal that its own layer does not store is in its id, or in a layer that lends it. Only a
/// faulty writer leaves it in none.
pub(super) fn term_elsewhere(snapshot: &Snapshot, id: &TermId) -> Result<Option<Bytes>> {
    let mut inline = Vec::new();
    if id.encode_inline(&mut inline) { Ok(Some(inline.into())) } else { snapshot.term(id) }
}
