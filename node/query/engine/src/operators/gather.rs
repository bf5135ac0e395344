//! Gathers the batches between two steps of a join, so that a [predicate scan](super::adjacency)
//! serves many keys at once.
//!
//! With 20 million facts of `:name`, one scan takes as long as finding 150,000 keys, but a usual
//! batch has a tenth of that. So once a view has refused the adjacency lists for half a batch of
//! keys, all joins of the query pass on larger batches. They take only memory that the query can
//! spare. Unless the query needs all rows, they grow with what the step has returned, so that a
//! LIMIT ends it early.
//!
//! Only patterns, and steps that hand their keys to a pattern, run for a gathered batch. All other
//! steps get it in usual parts, and so does whatever reads the join.

use crate::context::Cx;
use crate::context::table::Table;
use crate::limits::lock;
use crate::rows::batch::{Batch, Rows};
use crate::rows::ids::Id;
use async_fn_stream::try_fn_stream;
use futures::{StreamExt, TryStreamExt};

/// Batches grow to a row for so many bytes of the query's memory: a million rows by default. A step
/// that gets a gathered batch may unite twice its rows, beyond that.
const MEMORY_BYTES_PER_ROW: usize = 512;
/// No memory limit makes a batch wait for more rows than these, because its table is built without
/// a pause.
const ROWS_MAX: usize = 1 << 22;
/// A batch has up to this many times the rows of all earlier ones of its step.
const GROWTH: usize = 4;

/// Notes that a pattern has had so many keys, and still has no adjacency lists.
pub fn note_refusal(cx: Cx<'_>, keys: usize) {
    if keys >= cx.full_rows() / 2 {
        cx.experience().begin_gathering();
    }
}

/// Notes that the query's terms come from so many rows of its first step. Those of one batch should
/// stay within `bytes_max`.
pub fn note_terms(cx: Cx<'_>, rows: usize, bytes_max: usize) {
    if rows > 0 {
        *lock(&cx.state.kept.gathered_rows_max) =
            Some(bytes_max / cx.ids.bytes().div_ceil(rows).max(1));
    }
}

/// Whether a batch has more rows than one that was not gathered can have.
pub fn is_gathered(cx: Cx<'_>, rows: usize) -> bool {
    rows > 2 * cx.full_rows()
}

/// Unites what a step returns for so many rows.
pub fn gather<'a>(cx: Cx<'a>, mut rows: Rows<'a>, input_rows: usize) -> Rows<'a> {
    // The rows of a query with very many variables are too wide.
    if !cx.setup.site.is_local() || cx.setup.batch_rows < cx.full_rows() {
        return rows;
    }
    Box::pin(try_fn_stream(move |out| async move {
        let (mut united, mut returned) = (Batch::default(), 0);
        while let Some(batch) = rows.try_next().await? {
            // Rows that bind different variables widen each other.
            let widens = united.len > 0 && united.vars() != batch.vars();
            if widens
                && !can_hold(cx, united.len + batch.len, united.columns.len() + batch.columns.len())
            {
                returned += united.len;
                out.emit(std::mem::take(&mut united)).await;
            }
            united.append(batch);
            if united.len >= wanted_rows(cx, input_rows, returned)
                || !can_hold(cx, united.len, united.columns.len())
            {
                returned += united.len;
                out.emit(std::mem::take(&mut united)).await;
            }
        }
        if united.len > 0 {
            out.emit(united).await;
        }
        Ok(())
    }))
}

/// Whether the query can spare the memory for a batch and its table.
fn can_hold(cx: Cx<'_>, rows: usize, columns: usize) -> bool {
    cx.resources.memory.can_spare(rows * (columns * size_of::<Id>() + Table::ROW_BYTES))
}

/// The rows to which a batch is gathered after so many earlier ones. Zero unless the task gathers.
pub fn gathered_rows(cx: Cx<'_>, returned: usize) -> usize {
    if !cx.experience().gathers() {
        return 0;
    }
    let grown = if cx.setup.reads_all { usize::MAX } else { GROWTH * returned.max(1) };
    let by_terms = lock(&cx.state.kept.gathered_rows_max).unwrap_or(usize::MAX);
    grown.min(by_terms).min(cx.resources.memory.max / MEMORY_BYTES_PER_ROW).clamp(1, ROWS_MAX)
}

/// The size of a step's next batch, given the rows of its input and of its earlier batches.
fn wanted_rows(cx: Cx<'_>, input_rows: usize, returned: usize) -> usize {
    let wanted = gathered_rows(cx, returned);
    if wanted == 0 {
        return 0;
    }
    // Most steps return about as many rows as they get. If they end before the next step begins,
    // their memory is free for that.
    let wanted = if is_gathered(cx, input_rows) { wanted.max(2 * input_rows) } else { wanted };
    wanted.min(ROWS_MAX)
}

/// Runs something for each usual part of a gathered batch.
pub fn in_parts<'a>(
    cx: Cx<'a>,
    batch: Batch,
    run: impl FnMut(Batch) -> Rows<'a> + Send + 'a,
) -> Rows<'a> {
    batch.into_rows_of(cx.full_rows()).map_ok(run).try_flatten().boxed()
}
