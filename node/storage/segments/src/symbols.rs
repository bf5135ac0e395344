//! Compresses terms one by one with a table of symbols: FSST (Boncz, Neumann and Leis, VLDB 2020).
//!
//! Each byte of a compressed term is the number of a symbol of up to eight bytes, or 255 before a
//! byte that stands for itself. So a term is read without its neighbours, at the speed of copying.

use fsst::{Compressor, ESCAPE_CODE};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const SYMBOL_BYTES: usize = 8;

/// The symbols of some consecutive pages of terms.
#[derive(Serialize, Deserialize)]
pub(crate) struct Symbols {
    pub pages: Range<usize>,
    /// Each symbol, filled up with zeros, and its length.
    table: Vec<([u8; SYMBOL_BYTES], u8)>,
}

impl Symbols {
    pub fn of(compressor: &Compressor, pages: Range<usize>) -> Symbols {
        let symbols = compressor.symbol_table().iter().map(|symbol| symbol.to_u64().to_le_bytes());
        let table =
            symbols.zip(compressor.symbol_lengths().iter().copied()).take(compressor.n_symbols());
        Symbols { pages, table: table.collect() }
    }

    /// Returns the size of the symbols in memory.
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.table)
    }

    /// Appends a term; none if its codes are invalid. The library's decoder would panic then, and
    /// allocate for each term.
    #[inline]
    pub fn decode(&self, codes: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let mut end = out.len();
        out.resize(end + SYMBOL_BYTES * codes.len(), 0);
        let room = &mut out[..];
        let mut codes = codes.iter();
        while let Some(code) = codes.next() {
            let (symbol, length) = match *code {
                ESCAPE_CODE => ([*codes.next()?; SYMBOL_BYTES], 1),
                code => *self.table.get(usize::from(code))?,
            };
            *room.get_mut(end..)?.first_chunk_mut()? = symbol;
            end += usize::from(length);
        }
        out.truncate(end);
        Some(())
    }
}
