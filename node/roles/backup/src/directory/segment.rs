//! Pieces of a base as segments of the first format: either live facts, in the order of their
//! subjects, or terms.

use super::base::Piece;
use beam_segments::first_format::{self, Value};
use beam_segments::{Memory, Order, SegmentError};
use beam_wire::TermId;
use bytes::Bytes;
use std::iter::empty;

/// More than the dictionary of a piece takes.
const MEMORY_BYTES: u64 = 128 << 20;

/// The bytes of the segment; none for a piece that segments cannot hold.
pub(super) fn write(piece: &Piece) -> Result<Option<Vec<u8>>, SegmentError> {
    let mut file = Vec::new();
    match piece {
        Piece::Facts(facts) if facts.iter().all(|(_, _, deleted)| deleted.is_none()) => {
            first_format::write(
                facts.iter().map(|(fact, inserted, _)| (fact, *inserted)),
                empty(),
                &mut file,
            )?;
        }
        Piece::Terms(terms) => {
            first_format::write(empty(), terms.iter().map(|(id, term)| (id, &term[..])), &mut file)?
        }
        Piece::Facts(_) | Piece::Checkpoint(_) => return Ok(None),
    }
    Ok(Some(file))
}

/// Reads what [`write`] returned.
pub(super) fn read(file: Vec<u8>) -> Result<Piece, SegmentError> {
    let (segment, lowest) =
        (first_format::open(file, &Memory::new(MEMORY_BYTES))?, TermId::DEFAULT_GRAPH);
    if segment.terms() > 0 {
        let terms = segment
            .terms_from(&lowest)?
            .map(|term| term.map(|(id, term)| (id, Bytes::copy_from_slice(&term))));
        return terms.collect::<Result<_, _>>().map(Piece::Terms);
    }
    let version = |(terms, value)| match value {
        Value::Live(inserted) => Ok((Order::Spog.restore(terms), inserted, None)),
        Value::Deleted | Value::Hot => {
            Err(SegmentError::Damaged("it has a fact that is not live".into()))
        }
    };
    let rows = first_format::rows(&segment, Order::Spog, &[], &[lowest; 4])?.into_iter().flatten();
    rows.map(|row| version(row?)).collect::<Result<_, _>>().map(Piece::Facts)
}
