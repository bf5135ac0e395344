//! A file of arrays of numbers, packed like the columns of a segment.
//!
//! ```text
//! page   length of the array(LEB128)  a column for each 256 numbers
//! ```

use crate::column::{self, VALUES_MAX, read_number, write_number};
use crate::error::Result;
use crate::page::{PageReader, PageWriter, ReadAt, Section, read_index};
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
            write_number(array.len() as u64, &mut content);
            array.chunks(VALUES_MAX).for_each(|values| column::encode(values, &mut content));
            pages.write(&mut section, &content)?;
        }
        pages.finish(&section, MAGIC)
    }

    /// Reads the index of a file.
    pub fn open(file: impl ReadAt) -> Result<Arrays> {
        Ok(Arrays { section: read_index(&file, MAGIC)?, file: Box::new(file) })
    }

    /// The number of arrays.
    pub fn len(&self) -> usize {
        self.section.pages()
    }

    /// One array, as little-endian numbers of eight bytes.
    pub fn read(&self, number: usize) -> Result<Vec<u8>> {
        PageReader::default().read(&*self.file, &self.section, number, |mut content| {
            let (length, mut array, mut values) = (read_number(&mut content)? as usize, Vec::new(), Vec::new());
            while array.len() < length {
                let count = (length - array.len()).min(VALUES_MAX);
                column::decode(&mut content, count, 0..count, &mut values)?;
                array.extend(values.iter().map(|value| value.to_le_bytes()));
            }
            Some(array.into_flattened())
        })
    }
}
