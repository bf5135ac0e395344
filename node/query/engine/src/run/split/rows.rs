//! The rows of a range on their way to another view. Replicas number their terms differently, so
//! the rows have term ids.

use crate::context::Cx;
use crate::operators::group::partial::has_numbers;
use crate::rows::batch::{Batch, Var};
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use beam_wire::env::Size;
use beam_wire::{CallError, Code, TermId, codec};
use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// One batch. The batches of a range follow one another.
#[derive(Serialize, Deserialize)]
struct Sent {
    len: usize,
    columns: Vec<(Var, Column)>,
    /// The encoded terms that the query has computed, which another view may lack.
    texts: Texts,
}

#[derive(Serialize, Deserialize)]
enum Column {
    /// Weights, or the cells of partial rows.
    Numbers(Vec<u32>),
    Terms(Vec<Option<TermId>>),
}

/// Encodes batches up to a size.
pub struct Encoder {
    bytes: BytesMut,
    bytes_max: usize,
}

impl Encoder {
    pub fn within(bytes_max: usize) -> Encoder {
        Encoder { bytes: BytesMut::new(), bytes_max }
    }

    /// Declines the range if the batch does not fit.
    pub fn add(&mut self, cx: Cx<'_>, batch: &Batch) -> Result<()> {
        let mut columns = Vec::new();
        let mut bound = Vec::new();
        for (var, ids) in &batch.columns {
            if has_numbers(*var) {
                columns.push((*var, Column::Numbers(ids.clone())));
                continue;
            }
            let cells = ids.iter().copied().zip(cx.ids.term_ids(ids)?);
            let cells =
                Vec::from_iter(cells.map(|(id, term)| (id != UNBOUND).then_some((id, term))));
            bound.extend(cells.iter().flatten().copied());
            columns
                .push((*var, Column::Terms(cells.into_iter().map(|cell| Some(cell?.1)).collect())));
        }

        let (texts, are_all) = self.computed(cx, bound)?;
        codec::append(&Sent { len: batch.len, columns, texts }, &mut self.bytes);
        if !are_all || self.bytes.len() > self.bytes_max {
            cx.sizes().note_reached(Size::SplitBytes);
            return Err(QueryError::range_declined());
        }
        Ok(())
    }

    /// Returns the texts that the query keeps for some terms, and whether all of these have fitted.
    fn computed(&self, cx: Cx<'_>, mut terms: Vec<(Id, TermId)>) -> Result<(Texts, bool)> {
        terms.sort_unstable();
        terms.dedup();
        let mut found = EncodedTerms::within(self.bytes_max);
        cx.ids.read_kept(&mut terms.clone(), &mut found)?;
        let texts =
            terms.into_iter().filter_map(|(id, term)| Some((term, found.get(id)?.to_vec())));
        Ok((texts.collect(), !found.is_full()))
    }

    pub fn into_bytes(self) -> Bytes {
        self.bytes.freeze()
    }
}

type Texts = Vec<(TermId, Vec<u8>)>;

/// The batches of a range, with the ids of this run.
pub fn decode(cx: Cx<'_>, mut bytes: &[u8]) -> Result<Vec<Batch>> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let (Sent { len, columns, texts }, rest) = codec::take(bytes).map_err(CallError::from)?;
        bytes = rest;
        for (term, text) in texts {
            cx.ids.add_encoded(term, || text)?;
        }

        let columns = columns.into_iter().map(|(var, column)| Ok((var, ids_of(cx, column)?)));
        let batch = Batch::of_columns(len, columns.collect::<Result<_>>()?);
        if !batch.is_well_formed() {
            return Err(CallError::never(Code::Invalid, "the rows of a range are malformed").into());
        }
        batches.extend((len > 0).then_some(batch));
    }
    Ok(batches)
}

fn ids_of(cx: Cx<'_>, column: Column) -> Result<Vec<Id>> {
    match column {
        Column::Numbers(numbers) => Ok(numbers),
        Column::Terms(terms) => {
            let mut ids = cx.ids.number(terms.iter().flatten().copied())?.into_iter();
            Ok(terms.iter().map(|term| term.and_then(|_| ids.next()).unwrap_or(UNBOUND)).collect())
        }
    }
}
