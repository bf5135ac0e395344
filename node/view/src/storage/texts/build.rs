//! Reads the literals of a predicate in one layer, and indexes them part by part.

use super::{Label, TABLES, TextFile};
use crate::storage::files::{Cancelled, Held};
use crate::storage::store::lock;
use crate::storage::{Layer, Result, Snapshot};
use beam_engine::{IdRange, literal_text};
use beam_segments::{Blocks, Packed, Pieces, Segment, SegmentError, TextReader};
use beam_text::IndexBuilder;
use beam_wire::env::Size;
use beam_wire::settings::TextIndex;
use beam_wire::{TermId, codec};
use std::collections::VecDeque;
use std::io;

/// A part has so many bytes of texts for each row of [`Size::SmallSegmentRows`]: 16 MiB. Building it takes about five times that.
const PART_BYTES_PER_ROW: usize = 256;
/// A part must fit into the cache several times.
const PARTS_CACHED_MIN: usize = 4;
/// What a text takes in a part, however short it is.
const TEXT_BYTES: usize = 32;

impl Snapshot {
    /// Writes the files that a layer lacks. The layer need not be one of the snapshot.
    pub(in crate::storage) fn write_text_files(
        &self,
        layer: &Layer,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Vec<Held<TextFile>>> {
        let missing = self.store.missing_text_indexes(&self.state, layer)?;
        missing.into_iter().map(|index| self.write_text_file(layer, index, is_cancelled)).collect()
    }

    fn write_text_file(&self, layer: &Layer, index: TextIndex, is_cancelled: Cancelled<'_>) -> Result<Held<TextFile>> {
        let label = Label::of(layer, index);
        let report = |rows| {
            lock(&self.store.indexing).building = Some((label, rows));
            if is_cancelled() { Err(io::Error::other("the view is closing").into()) } else { Ok(()) }
        };
        let bytes_max = (PART_BYTES_PER_ROW * self.sizes().get(Size::SmallSegmentRows))
            .min(layer.segment().derived_bytes_max() / PARTS_CACHED_MIN);
        let mut literals = Literals::of(self, layer, index)?;
        let mut failure = None;
        let parts = std::iter::from_fn(|| {
            let part = (!literals.is_done)
                .then(|| literals.next_part(bytes_max, &report))?
                .map_err(|error| failure = Some(error))
                .ok()?;
            Some(part.encode().map(|bytes| (Vec::new(), Packed::bytes(&bytes))).map_err(SegmentError::from))
        });
        let mut pieces = parts.chain([Ok((codec::encode(&label), Packed::bytes(&[])))]);
        let file = self.store.files.hold(Some(is_cancelled), |out| Pieces::write(&mut pieces, out));
        failure.map_or(file, Err)
    }
}

/// Merges the objects of the live and the past table.
pub(super) struct Literals<'s> {
    snapshot: &'s Snapshot,
    segment: &'s Segment,
    index: TextIndex,
    predicate: Option<u32>,
    /// The local id from which on literals are left.
    next: u32,
    /// Each with the objects of its current page.
    tables: [(Blocks, VecDeque<u32>); 2],
    texts: TextReader,
    is_done: bool,
}

impl<'s> Literals<'s> {
    pub fn of(snapshot: &'s Snapshot, layer: &'s Layer, index: TextIndex) -> Result<Literals<'s>> {
        let segment = layer.segment();
        let (Ok(next) | Err(next)) = segment.search(&IdRange::literals().first)?;
        let mut tables = TABLES.map(|table| (segment.blocks(table, &[]), VecDeque::new()));
        tables.iter_mut().for_each(|(blocks, _)| blocks.skip_to([next, 0, 0, 0]));
        let predicate = segment.local_id(&index.predicate)?;
        Ok(Literals { snapshot, segment, index, predicate, next, tables, texts: TextReader::default(), is_done: false })
    }

    /// `report` gets the number of rows that are done.
    pub fn next_part(&mut self, bytes_max: usize, report: &dyn Fn(u64) -> Result<()>) -> Result<IndexBuilder> {
        let mut builder = IndexBuilder::new(self.index.analyzer);
        let mut bytes = 0;
        while bytes <= bytes_max
            && let Some(local) = self.next_literal()?
        {
            report(self.tables.iter().map(|(blocks, _)| blocks.position()).sum())?;
            let stored = self.segment.is_stored(local)?.then(|| self.texts.term(self.segment, local)).transpose()?;
            with_text(self.snapshot, &self.segment.term_id(local)?, stored.as_deref(), |text, tag| {
                bytes += TEXT_BYTES + text.len();
                builder.add(local, text, tag);
            })?;
        }
        Ok(builder)
    }

    fn next_literal(&mut self) -> Result<Option<u32>> {
        for (blocks, objects) in &mut self.tables {
            objects.drain(..objects.partition_point(|object| *object < self.next));
            while objects.is_empty()
                && let Some(block) = blocks.read()?
            {
                let rows = (0..block.len()).map(|i| block.row(i));
                objects
                    .extend(rows.filter(|row| Some(row[1]) == self.predicate && row[0] >= self.next).map(|row| row[0]));
            }
        }
        let first = self.tables.iter().filter_map(|(_, objects)| objects.front().copied()).min();
        self.next = first.map_or(u32::MAX, |first| first + 1);
        self.is_done = first.is_none();
        Ok(first)
    }
}

/// A literal is in its id, in its own layer, or in one that lends it. Only a faulty writer leaves it in none: it then has no words.
pub(super) fn with_text<T>(
    snapshot: &Snapshot,
    id: &TermId,
    stored: Option<&[u8]>,
    read: impl FnOnce(&str, &str) -> T,
) -> Result<T> {
    let mut elsewhere = Vec::new();
    if stored.is_none() && !id.encode_inline(&mut elsewhere) {
        elsewhere.extend(snapshot.term(id)?.unwrap_or_default());
    }
    let (text, tag) = literal_text(stored.unwrap_or(&elsewhere)).unwrap_or_default();
    Ok(read(&text, &tag))
}
