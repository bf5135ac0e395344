//! The rows of one reply. Each is decoded only when it is asked for.

use crate::answer::Row;
use beam_wire::codec::{self, DecodeError};
use beam_wire::term::Term;
use bytes::{Buf, Bytes};

/// The numbers of the variants `Rows` and `Triples` of
/// [`QueryReply`](beam_wire::message::api::QueryReply).
const ROWS: u32 = 1;
const TRIPLES: u32 = 2;

/// Rows that were received, and not read yet.
#[derive(Default)]
pub(crate) struct EncodedRows {
    bytes: Bytes,
    count: usize,
    are_triples: bool,
}

impl EncodedRows {
    /// Returns the rows or triples of a reply, or none if it has neither.
    pub fn of(reply: &Bytes) -> Option<EncodedRows> {
        let ((variant, count), rest): ((u32, usize), _) = codec::take(reply).ok()?;
        let has_rows = matches!(variant, ROWS | TRIPLES) && count > 0;
        has_rows.then(|| EncodedRows {
            bytes: reply.slice_ref(rest),
            count,
            are_triples: variant == TRIPLES,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Replaces a row by the next one, which must exist.
    pub fn read_into(&mut self, row: &mut Row) -> Result<(), DecodeError> {
        let (width, mut rest) =
            if self.are_triples { (3, &self.bytes[..]) } else { codec::take(&self.bytes)? };
        row.truncate(width);
        // The row grows with the bytes that are there, so a wrong width takes no memory.
        row.reserve(width.min(rest.len()).saturating_sub(row.len()));
        for column in 0..width {
            let mut is_bound = true;
            if !self.are_triples {
                (is_bound, rest) = codec::take(rest)?;
            }
            if column == row.len() {
                row.push(None);
            }
            let old = row[column].take();
            if is_bound {
                let (term, after) = Term::take_reusing(rest, old)?;
                (row[column], rest) = (Some(term), after);
            }
        }
        self.bytes.advance(self.bytes.len() - rest.len());
        self.count -= 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::api::QueryReply;

    fn read_all(reply: &[u8]) -> Result<Vec<Row>, DecodeError> {
        let (mut encoded, mut row) =
            (EncodedRows::of(&Bytes::copy_from_slice(reply)).unwrap(), Row::new());
        (0..encoded.count).map(|_| encoded.read_into(&mut row).map(|()| row.clone())).collect()
    }

    #[test]
    fn rows_and_triples_are_read_into_one_row() {
        let [a, b] = [Term::Iri("urn:a".into()), Term::string("b")];
        let rows = vec![
            vec![Some(a.clone()), Some(b.clone())],
            vec![None, Some(a.clone())],
            vec![],
            vec![Some(b.clone()), None, Some(b.clone())],
        ];
        let reply = codec::encode(&QueryReply::Rows(rows.clone()));
        assert_eq!(read_all(&reply), Ok(rows));
        assert!(read_all(&reply[..reply.len() - 1]).is_err());

        let triples = vec![[a.clone(), a.clone(), b], [a.clone(), a.clone(), a]];
        let expected =
            Vec::from_iter(triples.iter().map(|triple| triple.clone().map(Some).to_vec()));
        assert_eq!(read_all(&codec::encode(&QueryReply::Triples(triples))), Ok(expected));

        for other in
            [QueryReply::Rows(Vec::new()), QueryReply::Reads { fine: vec![1], coarse: vec![] }]
        {
            assert!(EncodedRows::of(&codec::encode(&other).into()).is_none());
        }
    }
}
