//! DISTINCT: a hash table of the rows so far. A row is returned when it first comes.
//!
//! When the table is full, the rows that it lacks go to [files](Overflow), each of which is then a new input. If the order
//! of the input matters, rows take their positions along. What is left of each file ascends by these, and is merged.

use crate::Result;
use crate::context::Cx;
use crate::context::spill::{Overflow, Spilled, in_portions};
use crate::rows::batch::{Batch, KEY, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::{Inserted, KeySet};
use async_fn_stream::try_fn_stream;
use futures::{StreamExt, TryStreamExt};

pub fn distinct<'a>(cx: Cx<'a>, input: Rows<'a>, vars: &'a Bits, ordered: bool) -> Rows<'a> {
    if !ordered {
        return first_rows(cx, input, vars.clone(), vars.clone());
    }
    let mut next = 0u32;
    let with_positions = move |batch: Result<Batch>| {
        let batch = batch?.keep(vars);
        let first = next;
        let too_many =
            || crate::QueryError::Limit("DISTINCT has billions of sorted rows; make it more selective".into());
        next = first.checked_add(batch.len as u32).ok_or_else(too_many)?;
        Ok(batch.with(KEY, (first..next).collect()))
    };
    let rows = first_rows(cx, input.map(with_positions).boxed(), vars.clone(), vars.with(KEY));
    rows.map_ok(|batch| batch.keep(vars)).boxed()
}

/// The `kept` columns of the first row for each value of `vars`. If [`KEY`] is kept, the rows ascend by it.
pub fn first_rows<'a>(cx: Cx<'a>, input: Rows<'a>, vars: Bits, kept: Bits) -> Rows<'a> {
    let mut input = in_portions(cx, input, KeySet::ROW_BYTES);
    Box::pin(try_fn_stream(move |out| async move {
        let mut seen = KeySet::new(&vars);
        let mut overflow = Overflow::default();
        let mut held = cx.resources.memory.hold("its distinct rows");
        while let Some(batch) = input.try_next().await? {
            cx.work(batch.len).await;
            let bytes = seen.bytes();
            let (batch, Inserted { firsts: new, .. }) = overflow.insert(cx, batch.keep(&kept), &mut seen, bytes)?;
            held.resize(seen.bytes())?;
            if !new.is_empty() {
                out.emit(batch.gather(&new)).await;
            }
        }
        drop((input, seen, held));

        let parts = Vec::from_iter(overflow.read().map(|part| first_rows(cx, part, vars.clone(), kept.clone())));
        let is_ordered = kept.contains(KEY) && !vars.contains(KEY);
        let mut rest = if is_ordered { merged(cx, parts) } else { futures::stream::iter(parts).flatten().boxed() };
        while let Some(batch) = rest.try_next().await? {
            out.emit(batch).await;
        }
        Ok(())
    }))
}

/// Merges streams that ascend by [`KEY`]. Each first runs to its end, so that only one holds its table at a time.
fn merged<'a>(cx: Cx<'a>, parts: Vec<Rows<'a>>) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        // Each run with the position of the last row that was read of it.
        let mut runs = Vec::new();
        for mut part in parts {
            let mut file = Spilled::create(cx)?;
            while let Some(batch) = part.try_next().await? {
                file.write(&batch)?;
            }
            runs.push((file.read(), 0));
        }

        let mut heads = Batch::default();
        while let Some((run, last)) = runs.iter_mut().filter(|(_, last)| *last != UNBOUND).min_by_key(|(_, last)| *last)
        {
            let batch = run.try_next().await?.unwrap_or_default();
            *last = batch.column(KEY).last().copied().unwrap_or(UNBOUND);
            heads.append(batch);
            cx.work(heads.len).await;

            let complete_until = runs.iter().map(|(_, last)| *last).min().unwrap_or(UNBOUND);
            let positions = heads.column(KEY).into_owned();
            let mut ready = heads.rows_where(|row| positions[row] <= complete_until);
            ready.sort_unstable_by_key(|row| positions[*row as usize]);
            for rows in ready.chunks(cx.full_rows()) {
                out.emit(heads.gather(rows)).await;
            }
            heads = heads.filter(|row| positions[row] > complete_until);
        }
        Ok(())
    }))
}
