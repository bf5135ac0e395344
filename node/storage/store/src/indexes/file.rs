//! The file of one index of one layer. It is a file of pieces: the parts, and then an empty piece
//! whose key is the label.
//!
//! ```text
//! label   postcard: version of the method, number of the segment, predicate(17), method
//! method  0 words, 1 stemmed, 2 keyword, 3 boxes
//! ```

use super::objects::Objects;
use super::packing::{BOXES_VERSION, Packer, Summary};
use super::texts;
use crate::files::{Cancelled, Content, Held};
use crate::store::lock;
use crate::{Layer, Result, Snapshot};
use beam_segments::{Memory, Packed, Pieces, ReadAt, SegmentError};
use beam_text::ANALYSIS_VERSION;
use beam_wire::settings::{Analyzer, IndexDefinition, TextIndex};
use beam_wire::{TermId, codec};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

/// The key and the content of a piece.
type Piece = (Vec<u8>, Vec<u8>);

/// An open file.
pub(crate) struct IndexFile {
    pub label: Label,
    pub(super) pieces: Pieces,
    /// The keys of the parts of a spatial index.
    pub(super) summaries: Vec<Summary>,
}

/// What a file is the index of.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Label {
    /// The version of the method. Files of other versions are written again.
    version: u32,
    pub layer: u64,
    predicate: TermId,
    method: Method,
}

/// How objects are indexed. The first three have the numbers of their [`Analyzer`], which layout 3
/// has in this place.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Method {
    Words,
    Stemmed,
    Keyword,
    Boxes,
}

impl Label {
    pub(super) fn of(layer: &Layer, index: IndexDefinition) -> Label {
        let method = match index.text().map(|text| text.analyzer) {
            Some(Analyzer::Words) => Method::Words,
            Some(Analyzer::Stemmed) => Method::Stemmed,
            Some(Analyzer::Keyword) => Method::Keyword,
            None => Method::Boxes,
        };
        Label {
            version: method.version(),
            layer: layer.number,
            predicate: index.predicate(),
            method,
        }
    }

    pub(super) fn index(&self) -> IndexDefinition {
        let text =
            |analyzer| IndexDefinition::Text(TextIndex { predicate: self.predicate, analyzer });
        match self.method {
            Method::Words => text(Analyzer::Words),
            Method::Stemmed => text(Analyzer::Stemmed),
            Method::Keyword => text(Analyzer::Keyword),
            Method::Boxes => IndexDefinition::Spatial(self.predicate),
        }
    }

    /// Whether this release indexes as the writer of the file did.
    pub(super) fn is_current(&self) -> bool {
        self.version == self.method.version()
    }
}

impl Method {
    fn version(self) -> u32 {
        if self == Method::Boxes { BOXES_VERSION } else { ANALYSIS_VERSION }
    }
}

impl Content for IndexFile {
    const KIND: &str = "index";

    fn open(file: impl ReadAt, _: &Memory) -> std::result::Result<Arc<Self>, SegmentError> {
        let name = file.name().to_owned();
        let damaged = |what: &str| SegmentError::Damaged(format!("{name}: {what} is invalid"));
        let pieces = Pieces::open(file)?;
        let (label, keys) = pieces.keys().split_last().ok_or_else(|| damaged("its label"))?;
        let label: Label = codec::decode(label).map_err(|_| damaged("its label"))?;

        let mut summaries = Vec::new();
        for key in keys.iter().filter(|_| label.method == Method::Boxes && label.is_current()) {
            summaries.push(codec::decode(key).map_err(|_| damaged("the key of a part"))?);
        }
        Ok(Arc::new(IndexFile { label, pieces, summaries }))
    }
}

impl Snapshot {
    /// Writes the files that a layer lacks. The layer need not be one of the snapshot.
    pub(crate) fn write_index_files(
        &self,
        layer: &Layer,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Vec<Held<IndexFile>>> {
        let missing = self.store.missing_indexes(&self.state, layer)?;
        missing.into_iter().map(|index| self.write_index_file(layer, index, is_cancelled)).collect()
    }

    fn write_index_file(
        &self,
        layer: &Layer,
        index: IndexDefinition,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Held<IndexFile>> {
        let label = Label::of(layer, index);
        let report = |rows| {
            lock(&self.store.indexing).building = Some((label, rows));
            if is_cancelled() {
                Err(io::Error::other("the view is closing").into())
            } else {
                Ok(())
            }
        };
        let mut objects = Objects::of(self, layer, index)?;

        match index {
            IndexDefinition::Text(TextIndex { analyzer, .. }) => {
                let bytes_max = texts::part_bytes_max(self, layer);
                self.write_parts(label, is_cancelled, &mut || {
                    if objects.is_done() {
                        return Ok(None);
                    }
                    let part = texts::next_part(&mut objects, analyzer, bytes_max, &report)?;
                    Ok(Some((Vec::new(), part.encode()?)))
                })
            }
            IndexDefinition::Spatial(_) => {
                let mut packer = Packer::new(self, layer);
                let mut run = Vec::new().into_iter();
                self.write_parts(label, is_cancelled, &mut || {
                    if run.as_slice().is_empty() {
                        run = packer.next_run(&mut objects, &report)?.into_iter();
                    }
                    Ok(run.next().map(|(summary, tree)| (codec::encode(&summary), tree.encode())))
                })
            }
        }
    }

    fn write_parts(
        &self,
        label: Label,
        is_cancelled: Cancelled<'_>,
        next_part: &mut dyn FnMut() -> Result<Option<Piece>>,
    ) -> Result<Held<IndexFile>> {
        let mut failure = None;
        let parts =
            std::iter::from_fn(|| next_part().map_err(|error| failure = Some(error)).ok()?);
        let pieces = parts.chain([(codec::encode(&label), Vec::new())]);
        let mut pieces = pieces.map(|(key, content)| Ok((key, Packed::bytes(&content))));
        let file = self.store.files.hold(Some(is_cancelled), |out| Pieces::write(&mut pieces, out));
        failure.map_or(file, Err)
    }
}
