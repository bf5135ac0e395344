//! Gathers the batches between two steps of a join, so that a [predicate scan](super::adjacency) serves many keys at once.
//!
//! With 20 million facts of `:name`, one scan takes as long as finding 150,000 keys, but a usual batch has a tenth of that. So once a
//! view has refused the adjacency lists for a full batch of keys, all joins of the query pass on larger batches. They grow with the
//! keys that were read, so that a LIMIT still ends the query early. They take only memory that the query can spare.
//!
//! Only patterns, and steps that hand their keys to a pattern, run for a gathered batch. All other steps get it in usual parts, and so does
//! whatever reads the join.

use crate::batch::{Batch, Rows};
use crate::context::Cx;
use crate::table::Table;
use async_fn_stream::try_fn_stream;
use futures::{StreamExt, TryStreamExt};

/// A gathered batch has a row for so many bytes of the query's memory at most: a million rows by default.
const MEMORY_BYTES_PER_ROW: usize = 512;
/// Batches grow to this many times the keys that a pattern has had.
const GROWTH: usize = 4;

/// Notes that a pattern has had so many keys, and still has no adjacency lists.
pub fn note_refusal(cx: Cx<'_>, keys: usize) {
    if keys >= cx.full_rows() / 2 {
        let wanted = if cx.reads_all { usize::MAX } else { GROWTH * keys };
        cx.kept.gather_at_least(wanted.min(cx.memory.max / MEMORY_BYTES_PER_ROW));
    }
}

/// Whether a batch has more rows than one that was not gathered can have.
pub fn is_gathered(cx: Cx<'_>, rows: usize) -> bool {
    rows > 2 * cx.full_rows()
}

/// Unites what a step returns for so many rows.
pub fn gather<'a>(cx: Cx<'a>, mut rows: Rows<'a>, input_rows: usize) -> Rows<'a> {
    // The rows of a query with very many variables are too wide.
    if !cx.site.is_local() || cx.batch_rows < cx.full_rows() {
        return rows;
    }
    // Most steps return about as many rows as they get. If they end before the next step begins, their memory is free for that.
    let least = if is_gathered(cx, input_rows) { 2 * input_rows } else { 0 };
    Box::pin(try_fn_stream(move |out| async move {
        let mut united = Batch::default();
        while let Some(batch) = rows.try_next().await? {
            united.append(batch);
            let is_full = united.len >= least.max(cx.kept.gathered_rows());
            if is_full || !cx.memory.can_spare(united.bytes() + united.len * Table::ROW_BYTES) {
                out.emit(std::mem::take(&mut united)).await;
            }
        }
        if united.len > 0 {
            out.emit(united).await;
        }
        Ok(())
    }))
}

/// Runs something for each usual part of a gathered batch.
pub fn in_parts<'a>(cx: Cx<'a>, batch: Batch, run: impl FnMut(Batch) -> Rows<'a> + Send + 'a) -> Rows<'a> {
    batch.into_rows_of(cx.full_rows()).map_ok(run).try_flatten().boxed()
}
