//! Large hash tables that several threads fill: partitioned aggregation, as in DuckDB.
//!
//! Rows are taken in *rounds*. The batches of a round are first split by the hashes of their keys,
//! and then each partition adds its share to a table of its own. Both happen on all threads. A
//! partition gets its rows in their order, so its table does not depend on the threads.

use super::all;
use crate::Result;
use crate::context::Cx;
use crate::limits::memory::Held;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use futures::{FutureExt, TryStreamExt};

/// More partitions would make the batches of each too short.
pub const PARTITIONS: usize = 16;
/// The full batches of the largest round, which keep 16 threads busy for half a millisecond.
const ROUND_BATCHES_MAX: usize = 32;
/// A round takes at most this fraction of the query's memory.
const ROUND_ONE_IN: usize = 32;

/// An input of so many rows is worth partitioning.
pub fn rows_min(cx: Cx<'_>) -> usize {
    2 * cx.full_rows()
}

/// Some consecutive batches.
pub struct Round {
    pub batches: Vec<Batch>,
    pub rows: usize,
    /// The input has ended, and must not be read again.
    pub is_last: bool,
    bytes: usize,
    held: Held,
}

impl Round {
    pub fn empty(cx: Cx<'_>) -> Round {
        let held = cx.resources.memory.for_buffer().hold("the rows between its steps");
        Round { batches: Vec::new(), rows: 0, is_last: false, bytes: 0, held }
    }

    /// Reads about so many rows, or as many as one round takes.
    pub async fn read(cx: Cx<'_>, input: &mut Rows<'_>, rows_wanted: usize) -> Result<Round> {
        let mut round = Round::empty(cx);
        while !round.is_last && round.has_room(cx, rows_wanted) {
            match input.try_next().await? {
                Some(batch) => round.push(batch)?,
                None => round.is_last = true,
            }
        }
        Ok(round)
    }

    /// Whether it takes another batch, if so many rows are wanted.
    pub fn has_room(&self, cx: Cx<'_>, rows_wanted: usize) -> bool {
        self.rows < rows_wanted.min(ROUND_BATCHES_MAX * cx.full_rows())
            && self.bytes <= cx.resources.memory.max / ROUND_ONE_IN
    }

    pub fn push(&mut self, batch: Batch) -> Result<()> {
        self.rows += batch.len;
        self.bytes += size_of::<Batch>() + batch.bytes();
        self.batches.push(batch);
        self.held.resize(self.bytes)
    }

    /// Takes its batches, and returns those of each partition. Rows that agree in some variables
    /// are in the same one.
    pub async fn split(&mut self, cx: Cx<'_>, vars: &Bits) -> Result<Vec<Vec<Batch>>> {
        let first_own = cx.ids.first_own();
        let mut jobs = Vec::new();
        let mut batches = std::mem::take(&mut self.batches).into_iter();
        loop {
            let mut some = Vec::new();
            let mut rows = 0;
            while rows < cx.full_rows()
                && let Some(batch) = batches.next()
            {
                rows += batch.len;
                some.push(batch);
            }
            if some.is_empty() {
                break;
            }
            jobs.push(async move { Ok(split_all(some, vars, first_own)) }.boxed());
        }

        let mut partitions = vec![Vec::new(); PARTITIONS];
        for parts in all(cx, jobs).await? {
            partitions.iter_mut().zip(parts).for_each(|(all, more)| all.extend(more));
        }
        cx.work(self.rows / 4).await;
        Ok(partitions)
    }
}

/// The batches of each partition. Neighbours with the same columns are united.
fn split_all(batches: Vec<Batch>, vars: &Bits, first_own: u32) -> Vec<Vec<Batch>> {
    let mut partitions: Vec<Vec<Batch>> = vec![Vec::new(); PARTITIONS];
    for batch in batches {
        for (parts, rows) in partitions.iter_mut().zip(rows_by_partition(&batch, vars, first_own)) {
            match parts.last_mut() {
                _ if rows.is_empty() => {}
                Some(last) if last.vars() == batch.vars() => last.append(batch.gather(&rows)),
                _ => parts.push(batch.gather(&rows)),
            }
        }
    }
    partitions
}

/// Threads give computed terms their ids in any order, so all ids from `first_own` on count as one.
fn rows_by_partition(batch: &Batch, vars: &Bits, first_own: u32) -> Vec<Vec<u32>> {
    let mut hashes = vec![0u32; batch.len];
    for var in vars.iter() {
        for (hash, id) in hashes.iter_mut().zip(batch.column(var).iter()) {
            // The tables hash the same ids with other factors.
            *hash = (hash.rotate_left(15) ^ first_own.min(*id)).wrapping_mul(0x27d4_eb2f);
        }
    }
    let mut rows =
        Vec::from_iter((0..PARTITIONS).map(|_| Vec::with_capacity(batch.len / PARTITIONS * 5 / 4)));
    for (row, hash) in (0..).zip(hashes) {
        rows[(hash >> (u32::BITS - PARTITIONS.ilog2())) as usize].push(row);
    }
    rows
}
