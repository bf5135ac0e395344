//! DISTINCT: a hash table of the rows so far. A row is returned when it first comes.
//!
//! When the table is full, the rows that it lacks go to [files](Overflow), each of which is then a
//! new input. If the order of the input matters, rows take their positions along. What is left of
//! each file ascends by these, and is merged.
//!
//! In a view, a table that has grown large is divided into
//! [partitions](super::parallel::partitions), unless the order matters.

use super::parallel;
use super::parallel::partitions::{self, PARTITIONS, Round};
use crate::Result;
use crate::context::Cx;
use crate::context::spill::{Overflow, Spilled, in_portions};
use crate::limits::memory::Held;
use crate::rows::batch::{Batch, KEY, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::{Inserted, KeySet};
use async_fn_stream::try_fn_stream;
use futures::{FutureExt, StreamExt, TryStreamExt};

pub fn distinct<'a>(cx: Cx<'a>, input: Rows<'a>, vars: &'a Bits, ordered: bool) -> Rows<'a> {
    if !ordered && cx.divides() {
        return in_partitions(cx, input, vars);
    }
    if !ordered {
        return first_rows(cx, input, vars.clone(), vars.clone());
    }
    let mut next = 0u32;
    let with_positions = move |batch: Result<Batch>| {
        let batch = batch?.keep(vars);
        let first = next;
        let too_many = || {
            crate::QueryError::Limit(
                "DISTINCT has billions of sorted rows; make it more selective".into(),
            )
        };
        next = first.checked_add(batch.len as u32).ok_or_else(too_many)?;
        Ok(batch.with(KEY, (first..next).collect()))
    };
    let rows = first_rows(cx, input.map(with_positions).boxed(), vars.clone(), vars.with(KEY));
    rows.map_ok(|batch| batch.keep(vars)).boxed()
}

/// The `kept` columns of the first row for each value of `vars`. If [`KEY`] is kept, the rows
/// ascend by it.
pub fn first_rows<'a>(cx: Cx<'a>, input: Rows<'a>, vars: Bits, kept: Bits) -> Rows<'a> {
    let mut input = in_portions(cx, input, KeySet::ROW_BYTES);
    Box::pin(try_fn_stream(move |out| async move {
        let mut table = DistinctRows::new(cx, &vars);
        while let Some(batch) = input.try_next().await? {
            let new = table.add(cx, batch.keep(&kept)).await?;
            if new.len > 0 {
                out.emit(new).await;
            }
        }
        drop(input);

        let overflow = table.into_overflow();
        let parts = Vec::from_iter(
            overflow.read().map(|part| first_rows(cx, part, vars.clone(), kept.clone())),
        );
        let is_ordered = kept.contains(KEY) && !vars.contains(KEY);
        let mut rest = if is_ordered {
            merged(cx, parts)
        } else {
            futures::stream::iter(parts).flatten().boxed()
        };
        while let Some(batch) = rest.try_next().await? {
            out.emit(batch).await;
        }
        Ok(())
    }))
}

/// The keys so far.
struct DistinctRows {
    seen: KeySet,
    overflow: Overflow,
    held: Held,
}

impl DistinctRows {
    fn new(cx: Cx<'_>, vars: &Bits) -> DistinctRows {
        let held = cx.resources.memory.hold("its distinct rows");
        DistinctRows { seen: KeySet::new(vars), overflow: Overflow::default(), held }
    }

    /// Returns the rows whose keys are new, unless they go to the overflow.
    async fn add(&mut self, cx: Cx<'_>, batch: Batch) -> Result<Batch> {
        cx.work(batch.len).await;
        let bytes = self.seen.bytes();
        let (batch, Inserted { firsts: new, .. }) =
            self.overflow.insert(cx, batch, &mut self.seen, bytes)?;
        self.held.resize(self.seen.bytes())?;
        Ok(if new.len() == batch.len { batch } else { batch.gather(&new) })
    }

    /// Adds rows that another table has had. In the overflow, they would be returned again.
    fn add_returned(&mut self, batch: &Batch) -> Result<()> {
        self.seen.insert(batch);
        self.held.resize(self.seen.bytes())
    }

    fn into_overflow(self) -> Overflow {
        self.overflow
    }
}

/// The distinct values of some variables, in any order. It begins with one table, so that the first
/// rows come at once.
fn in_partitions<'a>(cx: Cx<'a>, input: Rows<'a>, vars: &'a Bits) -> Rows<'a> {
    let mut input =
        in_portions(cx, input.map_ok(|batch| batch.keep(vars)).boxed(), KeySet::ROW_BYTES);
    Box::pin(try_fn_stream(move |out| async move {
        let mut first = DistinctRows::new(cx, vars);
        let mut returned = Round::empty(cx);
        while returned.has_room(cx, partitions::rows_min(cx)) || !first.overflow.is_empty() {
            let Some(batch) = input.try_next().await? else {
                returned.is_last = true;
                break;
            };
            let new = first.add(cx, batch).await?;
            if new.len > 0 {
                returned.push(new.clone())?;
                out.emit(new).await;
            }
        }

        let mut overflows = vec![first.into_overflow()];
        if !returned.is_last {
            let mut tables = Vec::from_iter((0..PARTITIONS).map(|_| DistinctRows::new(cx, vars)));
            add_round(cx, &mut tables, &mut returned, vars, Are::Returned).await?;
            // Rounds grow with the input so far, because a LIMIT may need no more.
            let mut rows = returned.rows;
            let mut round = returned;
            while !round.is_last {
                round = Round::read(cx, &mut input, rows).await?;
                rows += round.rows;
                for new in add_round(cx, &mut tables, &mut round, vars, Are::Unknown).await? {
                    for batch in new.chunks(cx.full_rows()) {
                        out.emit(batch).await;
                    }
                }
            }
            overflows.extend(tables.into_iter().map(DistinctRows::into_overflow));
        }
        drop(input);

        for part in Vec::from_iter(overflows.into_iter().flat_map(Overflow::read)) {
            let mut rest = first_rows(cx, part, vars.clone(), vars.clone());
            while let Some(batch) = rest.try_next().await? {
                out.emit(batch).await;
            }
        }
        Ok(())
    }))
}

/// What is known of the rows of a round.
#[derive(Clone, Copy)]
enum Are {
    Returned,
    Unknown,
}

/// Returns the new rows of each partition.
async fn add_round(
    cx: Cx<'_>,
    tables: &mut [DistinctRows],
    round: &mut Round,
    vars: &Bits,
    are: Are,
) -> Result<Vec<Batch>> {
    let mut jobs = Vec::new();
    for (table, batches) in tables.iter_mut().zip(round.split(cx, vars).await?) {
        let adding = async move {
            let cx = cx.for_partition(PARTITIONS);
            let mut new = Batch::default();
            for batch in batches {
                match are {
                    Are::Returned => table.add_returned(&batch)?,
                    Are::Unknown => new.append(table.add(&cx, batch).await?),
                }
            }
            cx.end_task();
            Ok(new)
        };
        jobs.push(adding.boxed());
    }
    parallel::all(cx, jobs).await
}

/// Merges streams that ascend by [`KEY`]. Each first runs to its end, so that only one holds its
/// table at a time.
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
        while let Some((run, last)) =
            runs.iter_mut().filter(|(_, last)| *last != UNBOUND).min_by_key(|(_, last)| *last)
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
