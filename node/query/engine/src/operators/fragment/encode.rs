//! Rows between nodes. Ids mean nothing to another node, so each cell is a position in a list of
//! term ids.

use crate::Result;
use crate::context::Cx;
use crate::rows::batch::{Batch, KEY, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::{Inserted, KeySet};
use beam_wire::env::Size;
use beam_wire::message::query::PieceRows;
use beam_wire::{CallError, Code, TermId};

/// If only one in so many of the first cells is a repetition, most terms of a full batch are
/// different.
const REPEATED_ONE_IN: usize = 64;

/// Some columns of a batch, with its keys and weights.
pub fn encode(cx: Cx<'_>, batch: &Batch, returned: &[Var]) -> Result<PieceRows> {
    let mut terms = Vec::new();
    let mut columns = Vec::new();
    for var in returned {
        let column = batch.column(*var);
        let (positions, listed) = dictionary(cx, &column);
        let first = terms.len() as u32;
        terms.extend(cx.ids.term_ids(&listed)?.into_iter().map(|term| term.0));
        let cell =
            |(position, id): (u32, &Id)| if *id == UNBOUND { u32::MAX } else { first + position };
        columns.push(positions.into_iter().zip(column.iter()).map(cell).collect());
    }

    let keys = batch.get(KEY).map_or_else(|| vec![0; batch.len], <[_]>::to_vec);
    let counts = batch.get(WEIGHT).unwrap_or_default().to_vec();
    Ok(PieceRows { ids: terms.into_flattened().into(), keys, columns, counts })
}

/// The rows of a reply, each beside its key. `vars` are the variables of its columns.
pub fn decode(cx: Cx<'_>, rows: PieceRows, keys: &Batch, vars: &[Var]) -> Result<Batch> {
    if rows.columns.len() != vars.len() {
        return Err(CallError::elsewhere(
            Code::Internal,
            "the view sent other columns than those of the fragment",
        )
        .into());
    }
    let ids = cx.ids.number(rows.ids.as_chunks().0.iter().copied().map(TermId))?;
    let id_at = |position: u32| ids.get(position as usize).copied().unwrap_or(UNBOUND);

    let mut batch = keys.gather(&rows.keys);
    for (var, positions) in vars.iter().zip(rows.columns) {
        batch = batch.with(*var, positions.into_iter().map(id_at).collect());
    }
    Ok(if rows.counts.is_empty() { batch } else { batch.with(WEIGHT, rows.counts) })
}

/// The position of each cell of a column in a list of its terms, and that list. If its first terms
/// rarely come again, only equal neighbours share a position.
fn dictionary(cx: Cx<'_>, column: &[Id]) -> (Vec<u32>, Vec<Id>) {
    let mut listed = column.to_vec();
    listed.dedup();
    let numbered = |ids: &[Id]| {
        KeySet::new(&Bits::from_iter([KEY])).insert(&Batch::of(ids.len()).with(KEY, ids.to_vec()))
    };
    let probed = cx.sizes().limit(Size::ProbedCells, listed.len());
    if listed.len() > probed
        && numbered(&listed[..probed]).firsts.len() + probed / REPEATED_ONE_IN >= probed
    {
        let steps =
            std::iter::once(0).chain(column.windows(2).map(|pair| u32::from(pair[0] != pair[1])));
        let positions = steps.scan(0, |position, step| {
            *position += step;
            Some(*position)
        });
        return (positions.collect(), listed);
    }
    let Inserted { numbers: positions, firsts } = numbered(column);
    (positions, firsts.iter().map(|row| column[*row as usize]).collect())
}
