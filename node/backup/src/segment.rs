//! Pieces of a base as segments: either live facts, in the order of their subjects, or terms.

use super::base::Piece;
use beam_segments::{Builder, Memory, Order, Segment, SegmentError};
use beam_view::storage::Row;
use beam_wire::TermId;
use bytes::Bytes;

/// More than the dictionary of a piece takes.
const MEMORY_BYTES: u64 = 64 << 20;

/// The bytes of the segment; none for a piece that segments cannot hold.
pub(super) fn write(piece: &Piece) -> Result<Option<Vec<u8>>, SegmentError> {
    let (mut builder, mut file) = (Builder::default(), Vec::new());
    match piece {
        Piece::Facts(facts) if facts.iter().all(|(_, _, deleted)| deleted.is_none()) => {
            for (fact, inserted, _) in facts {
                builder.add_fact(fact, &[Order::Spog], Row::Live(*inserted).value());
            }
        }
        Piece::Terms(terms) => terms.iter().for_each(|(id, term)| builder.add_term(id, term, 0)),
        Piece::Facts(_) | Piece::Checkpoint(_) => return Ok(None),
    }
    builder.write(&mut file)?;
    Ok(Some(file))
}

/// Reads what [`write`] returned.
pub(super) fn read(file: Vec<u8>) -> Result<Piece, SegmentError> {
    let (segment, lowest) = (Segment::open(file, &Memory::new(MEMORY_BYTES))?, TermId::DEFAULT_GRAPH);
    if segment.terms() > 0 {
        let terms =
            segment.terms_from(&lowest)?.map(|term| term.map(|(id, term, _)| (id, Bytes::copy_from_slice(&term))));
        return terms.collect::<Result<_, _>>().map(Piece::Terms);
    }
    let version = |(terms, value)| match Row::from_value(value) {
        Row::Live(inserted) => Ok((Order::Spog.restore(terms), inserted, None)),
        Row::Deleted | Row::Hot => Err(SegmentError::Damaged("it has a fact that is not live".into())),
    };
    segment.rows_from(Order::Spog, &[lowest; 4])?.map(|row| version(row?)).collect::<Result<_, _>>().map(Piece::Facts)
}
