//! The parts of a text index. Each is an inverted index of some literals, whose
//! [facts](super::facts) a search counts.

use super::IndexFile;
use super::objects::{Objects, Report, term_elsewhere};
use crate::{Layer, Result, Snapshot, StorageError};
use beam_text::{IndexBuilder, InvertedIndex, literal_text};
use beam_wire::codec;
use beam_wire::env::Size;
use beam_wire::settings::{Analyzer, IndexDefinition, TextIndex};
use bytes::Bytes;
use serde::Serialize;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_128;

/// A part has so many bytes of texts for each row of [`Size::SmallSegmentRows`]: 16 MiB. Building
/// it takes about five times that.
const PART_BYTES_PER_ROW: usize = 256;
/// A part must fit into the cache several times.
const PARTS_CACHED_MIN: usize = 4;
/// What a text takes in a part, however short it is.
const TEXT_BYTES: usize = 32;

/// A part of an index in a snapshot.
pub struct TextPart<'s> {
    pub(super) snapshot: &'s Snapshot,
    pub(super) layer: &'s Layer,
    index: TextIndex,
    /// The local id of the predicate.
    pub(super) predicate: u32,
    /// The file of the part, and its number in that file. Without a file, the part has the whole
    /// layer.
    stored: Option<(&'s IndexFile, usize)>,
}

impl Snapshot {
    /// All parts of an index; none if a large layer has no file for it.
    pub fn text_parts(&self, index: TextIndex) -> Result<Option<Vec<TextPart<'_>>>> {
        let mut parts = Vec::new();
        for layer in &self.state.layers {
            let Some(predicate) = layer.segment().local_id(&index.predicate)? else { continue };
            let part = |stored| TextPart { snapshot: self, layer, index, predicate, stored };
            match self
                .state
                .index_file(layer, IndexDefinition::Text(index))
                .map(|file| &*file.content)
            {
                Some(file) => parts.extend(
                    (0..file.pieces.keys().len() - 1).map(|number| part(Some((file, number)))),
                ),
                None if self.is_small(layer) => parts.push(part(None)),
                None => return Ok(None),
            }
        }
        Ok(Some(parts))
    }
}

impl TextPart<'_> {
    /// Returns the content of the part, whose keys are local ids. This function pauses before it
    /// reads or builds the content.
    pub async fn open(&self) -> Result<Arc<InvertedIndex>> {
        let (segment, key) = (self.layer.segment(), self.cache_key(&()));
        if let Some(cached) = segment.derived(key) {
            return Ok(cached);
        }
        tokio::task::yield_now().await;
        let inverted = Arc::new(match self.stored {
            Some((file, number)) => InvertedIndex::decode(&file.pieces.read(number)?.unpack()?)
                .ok_or_else(|| StorageError::Damaged("a part of a text index is invalid".into()))?,
            None => {
                let mut objects =
                    Objects::of(self.snapshot, self.layer, IndexDefinition::Text(self.index))?;
                next_part(&mut objects, self.index.analyzer, usize::MAX, &|_| Ok(()))?.finish()
            }
        });
        segment.keep_derived(key, inverted.clone(), inverted.bytes());
        Ok(inverted)
    }

    /// Calls `read` with the text and the language of a key.
    pub fn with_text<T>(&self, key: u32, read: impl FnOnce(&str, &str) -> T) -> Result<T> {
        let segment = self.layer.segment();
        let term = match segment.term_at(key)? {
            Some(stored) => Some(Bytes::from_owner(stored)),
            None => term_elsewhere(self.snapshot, &segment.term_id(key)?)?,
        };
        let (text, tag) = term.as_deref().and_then(literal_text).unwrap_or_default();
        Ok(read(text, tag))
    }

    pub(super) fn cache_key(&self, more: &impl Serialize) -> u128 {
        xxh3_128(&codec::encode(&(self.index, self.stored.map(|(_, number)| number), more)))
    }
}

/// The bytes of texts in one part of a layer's file.
pub(super) fn part_bytes_max(snapshot: &Snapshot, layer: &Layer) -> usize {
    let usual = PART_BYTES_PER_ROW * snapshot.sizes().get(Size::SmallSegmentRows);
    usual.min(layer.segment().derived_bytes_max() / PARTS_CACHED_MIN)
}

/// Indexes the next literals. A literal whose term is missing has no words.
pub(super) fn next_part(
    objects: &mut Objects<'_>,
    analyzer: Analyzer,
    bytes_max: usize,
    report: Report<'_>,
) -> Result<IndexBuilder> {
    let mut builder = IndexBuilder::new(analyzer);
    let mut bytes = 0;
    while bytes <= bytes_max
        && let Some(local) = objects.read()?
    {
        report(objects.rows_read())?;
        let term = objects.literal(local)?;
        let (text, tag) = term.as_deref().and_then(literal_text).unwrap_or_default();
        bytes += TEXT_BYTES + text.len();
        builder.add(local, text, tag);
    }
    Ok(builder)
}
