//! The rows of an aggregate whose accumulators have filled the memory, as MIN, MAX and GROUP_CONCAT
//! of long texts do.
//!
//! The ids of those rows wait in a file. After the last row they are read group by group, so that
//! one more accumulator is enough. They are sorted for that by a radix sort, which keeps the order
//! within each group.

use crate::Result;
use crate::context::Cx;
use crate::context::spill::Spilled;
use crate::rows::batch::{Batch, KEY, Rows, later};
use beam_wire::env::Size;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;

/// The files into which the groups of a larger one are divided.
const PARTS: usize = 16;
/// A row has three columns, which are held twice, and a position.
const ROW_BYTES: usize = 28;

/// The rows of a file, ascending by the numbers of their groups. These are in the column [`KEY`],
/// and within `groups`.
pub fn by_group(cx: Cx<'_>, file: Spilled, groups: Range<usize>) -> Rows<'_> {
    if groups.len() == 1 || file.rows() == 0 {
        return file.read();
    }
    let is_large = cx.sizes().is_exceeded(Size::DeferredRows, file.rows())
        || file.rows() > cx.resources.memory.portion_rows(ROW_BYTES);
    if is_large { later(divided(cx, file, groups)) } else { later(sorted(cx, file)) }
}

async fn sorted(cx: Cx<'_>, file: Spilled) -> Result<Rows<'_>> {
    let mut rows = Batch::default();
    let mut batches = file.read();
    while let Some(batch) = batches.try_next().await? {
        cx.work(batch.len).await;
        rows.append(batch);
    }

    let groups = rows.column(KEY);
    let mut order = Vec::from_iter(0..rows.len as u32);
    order.sort_by_key(|row| groups[*row as usize]);
    Ok(rows.gather(&order).into_rows(cx))
}

async fn divided(cx: Cx<'_>, file: Spilled, groups: Range<usize>) -> Result<Rows<'_>> {
    let width = groups.len().div_ceil(PARTS);
    let mut parts = Vec::new();
    for first in groups.clone().step_by(width) {
        parts.push((Spilled::create(cx)?, first..groups.end.min(first + width)));
    }

    let mut batches = file.read();
    while let Some(batch) = batches.try_next().await? {
        cx.work(batch.len).await;
        let numbers = batch.column(KEY);
        for (part, own) in &mut parts {
            let rows = batch.rows_where(|row| own.contains(&(numbers[row] as usize)));
            if !rows.is_empty() {
                part.write(&batch.gather(&rows))?;
            }
        }
    }
    Ok(stream::iter(parts).flat_map(move |(part, own)| by_group(cx, part, own)).boxed())
}
