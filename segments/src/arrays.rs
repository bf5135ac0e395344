//! A file of arrays of numbers, packed like the columns of a segment.
//!
//! ```text
//! page   length of the array(LEB128)  a column for each 256 numbers
//! ```

use crate::column::{decode_array, encode_array};
use crate::error::Result;
use crate::page::{Footer, PageReader, PageWriter, ReadAt, Section};
use std::io::Write;

const MAGIC: &[u8; 8] = b"BEAMARR1";

/// An open file of arrays.
pub struct Arrays {
    file: Box<dyn ReadAt>,
    section: Section,
}

impl Arrays {
    /// Writes arrays of numbers up to [`VALUE_MAX`](crate::VALUE_MAX).
    pub fn write(arrays: &mut dyn Iterator<Item = Vec<u64>>, out: &mut dyn Write) -> Result<()> {
        let (mut pages, mut section, mut content) = (PageWriter::new(out), Section::default(), Vec::new());
        for array in arrays {
            content.clear();
            encode_array(&array, &mut content);
            pages.write(&mut section, &content)?;
        }
        pages.finish(&section, MAGIC)
    }

    /// Reads the index of a file.
    pub fn open(file: impl ReadAt) -> Result<Arrays> {
        Ok(Arrays { section: Footer::read(&file)?.index(&file, MAGIC)?, file: Box::new(file) })
    }

    /// The number of arrays.
    pub fn len(&self) -> usize {
        self.section.pages()
    }

    /// One array, as little-endian numbers of eight bytes.
    pub fn read(&self, number: usize) -> Result<Vec<u8>> {
        let array = PageReader::default().read(&*self.file, &self.section, number, decode_array)?;
        Ok(array.into_iter().map(u64::to_le_bytes).collect::<Vec<_>>().into_flattened())
    }
}
