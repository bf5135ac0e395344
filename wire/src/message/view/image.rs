//! How a new replica copies the files of a view that holds the same ranges.

use super::Served;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Returns the *image* of a view at its newest version: the list of its files, and the rows that
/// are in none of them. The view keeps these files for as long as [`ViewBlock`] asks for one of
/// them every few minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewImage {
    /// Exactly the ranges of the view, ascending.
    pub serves: Vec<Served>,
    /// The layout of the caller's disk. A view with another one refuses.
    pub layout: u16,
}

/// A part of an image. `docs/internals/formats.md` describes the files.
///
/// From layout 3 on, each file is a `Segment`, the values of `Rows` are the manifest, and
/// `progress` is the index after which the image needs the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageChunk {
    /// A segment. Older ones come first.
    Segment(FileHashes),
    /// The file of the write history.
    History(FileHashes),
    /// Rows. A later one replaces an earlier one with the same key.
    Rows {
        /// The number of their table.
        table: u8,
        /// Keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// The last chunk.
    End {
        /// How far the log is applied in the image.
        progress: Bytes,
    },
}

call!(ViewImage -> ImageChunk);

/// The size of a file, and the hashes of its blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileHashes {
    /// The size of the file.
    pub bytes: u64,
    /// The size of each block but the last.
    pub block_bytes: u32,
    /// XXH3-64 of each block.
    pub blocks: Vec<u64>,
}

impl FileHashes {
    /// Identifies the file on every view that has it: BLAKE3 of this, in postcard.
    pub fn id(&self) -> [u8; 32] {
        blake3::hash(&crate::codec::encode(self)).into()
    }

    /// Whether it has one hash for each block.
    pub fn is_valid(&self) -> bool {
        self.block_bytes > 0
            && self.bytes.div_ceil(self.block_bytes.into()) == self.blocks.len() as u64
    }

    /// The bytes of the file that a block has.
    pub fn block(&self, number: usize) -> Range<u64> {
        let start = |number: usize| (number as u64 * u64::from(self.block_bytes)).min(self.bytes);
        start(number)..start(number + 1)
    }
}

/// Returns one block of a file. Any view that has the file answers; others fail with `NotHere`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewBlock {
    /// As in [`ViewImage`].
    pub serves: Vec<Served>,
    /// [`FileHashes::id`].
    pub file: [u8; 32],
    /// The number of the block, from 0.
    pub block: u32,
}

/// A block of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileBlock {
    /// The content of the block.
    pub bytes: Bytes,
}

call!(ViewBlock -> FileBlock);
