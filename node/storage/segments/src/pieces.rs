//! A file of *pieces*: byte strings with keys, one a page. A view keeps its verdict checkpoint in
//! such files.
//!
//! ```text
//! piece   0  bytes
//!         1  number of integers(LEB128)  a column for each 256        stands for little-endian integers of eight bytes
//! ```

use crate::VALUE_MAX;
use crate::column::{decode_array, encode_array};
use crate::error::{Result, SegmentError};
use crate::page::{PageReader, PageWriter, ReadAt, Section, damaged, read_index};
use std::io::Write;

const MAGIC: &[u8; 8] = b"BEAMPCS1";

const BYTES: u8 = 0;
const INTEGERS: u8 = 1;

/// A piece as it is stored.
#[derive(Clone)]
pub struct Packed(Vec<u8>);

impl Packed {
    /// Any bytes.
    pub fn bytes(piece: &[u8]) -> Packed {
        Packed([&[BYTES], piece].concat())
    }

    /// The same, but small if they are little-endian indexes of the log.
    pub fn integers(piece: &[u8]) -> Packed {
        let (words, rest) = piece.as_chunks();
        let integers: Vec<u64> = words.iter().copied().map(u64::from_le_bytes).collect();
        if !rest.is_empty() || integers.iter().any(|integer| *integer > VALUE_MAX) {
            return Packed::bytes(piece);
        }
        let mut packed = vec![INTEGERS];
        encode_array(&integers, &mut packed);
        Packed(packed)
    }

    /// The inverse of [`Packed::into_stored`]. Invalid bytes fail when they are unpacked.
    pub fn from_stored(stored: Vec<u8>) -> Packed {
        Packed(stored)
    }

    /// Returns the bytes of the piece as a file has them.
    pub fn into_stored(self) -> Vec<u8> {
        self.0
    }

    /// Returns the size of the piece as it is stored.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The bytes that it was made from.
    pub fn unpack(&self) -> Result<Vec<u8>> {
        let piece = match self.0.split_first() {
            Some((&BYTES, bytes)) => Some(bytes.to_vec()),
            Some((&INTEGERS, array)) => integers_as_bytes(array),
            _ => None,
        };
        piece.ok_or_else(|| SegmentError::Damaged("a piece is invalid".into()))
    }
}

/// Decodes an array to little-endian integers of eight bytes.
pub(crate) fn integers_as_bytes(array: &[u8]) -> Option<Vec<u8>> {
    Some(
        decode_array(array)?.into_iter().map(u64::to_le_bytes).collect::<Vec<_>>().into_flattened(),
    )
}

/// An open file of pieces.
pub struct Pieces {
    file: Box<dyn ReadAt>,
    section: Section,
    keys: Vec<Vec<u8>>,
}

impl Pieces {
    /// Writes pieces with their keys. They are numbered from 0.
    pub fn write(
        pieces: &mut dyn Iterator<Item = Result<(Vec<u8>, Packed)>>,
        out: &mut dyn Write,
    ) -> Result<()> {
        let (mut pages, mut section, mut keys) =
            (PageWriter::new(out), Section::default(), Vec::new());
        for piece in pieces {
            let (key, Packed(content)) = piece?;
            pages.write(&mut section, &content)?;
            keys.push(key);
        }
        pages.finish(&(section, keys), MAGIC)
    }

    /// Reads the index of a file.
    pub fn open(file: impl ReadAt) -> Result<Pieces> {
        let (section, keys): (Section, Vec<Vec<u8>>) = read_index(&file, MAGIC)?;
        match section.pages() == keys.len() {
            true => Ok(Pieces { file: Box::new(file), section, keys }),
            false => Err(damaged(&file, "its index is invalid")),
        }
    }

    /// The key of each piece.
    pub fn keys(&self) -> &[Vec<u8>] {
        &self.keys
    }

    /// The size of a piece in the file.
    pub fn bytes_of(&self, number: usize) -> u64 {
        self.section.bytes_of(number)
    }

    /// Reads a piece.
    pub fn read(&self, number: usize) -> Result<Packed> {
        PageReader::default()
            .read(&*self.file, &self.section, number, |content| Some(Packed(content.to_vec())))
    }
}
