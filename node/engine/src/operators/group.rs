//! GROUP BY: hybrid hash aggregation.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a hash table numbers the cities, and each row adds its weight to the count with
//! that number. It holds each distinct key, with a [`State`] for each aggregate. Groups come
//! after the last row. When it runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a new input.
//!
//! The groups that stay in memory may still grow if they have GROUP_CONCAT. So the ids of their rows are
//! kept. If they grow too far, they are dropped, and those rows go to the files as well.

use super::aggregate::State;
use crate::Result;
use crate::batch::{Batch, Rows};
use crate::bits::Bits;
use crate::context::Cx;
use crate::memory::Held;
use crate::plan::{Function, Group};
use crate::spill::Overflow;
use crate::table::KeySet;
use async_fn_stream::try_fn_stream;
use beam_functions::Aggregate;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;

/// Memory is checked after one row for so many bytes of the query's limit. Each row may add a text.
const MEMORY_PER_ROW: usize = 16 << 10;

impl Group {
    /// Without keys, there is one group even if there are no rows: the input bindings.
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        let partials: Bits = self.aggregates.iter().filter_map(|aggregation| aggregation.partial).collect();
        let parts = input.map_ok(move |batch| stream::iter(batch.split(&partials)).map(Result::Ok)).try_flatten();
        let input = parts
            .map_ok(|batch| batch.into_rows_of(cx.memory.max.div_ceil(MEMORY_PER_ROW).max(1)))
            .try_flatten()
            .boxed();
        Box::pin(try_fn_stream(move |out| async move {
            let mut inputs = vec![input];
            while let Some(input) = inputs.pop() {
                let (mut table, overflow) = self.read(cx, input).await?;
                if self.keys.is_empty() {
                    table.groups = bindings.clone();
                }
                for first in (0..table.groups.len).step_by(cx.batch_rows) {
                    out.emit(table.results(cx, first..table.groups.len.min(first + cx.batch_rows)).await?).await;
                }
                inputs.extend(overflow.read());
            }
            Ok(())
        }))
    }

    /// Returns the groups that fit into memory, and the rows of the others.
    async fn read(&self, cx: Cx<'_>, mut input: Rows<'_>) -> Result<(GroupTable<'_>, Overflow)> {
        let mut table = GroupTable::new(cx, self);
        let mut overflow = Overflow::default();
        while let Some(batch) = input.try_next().await? {
            cx.work(batch.len).await;
            let batch = overflow.divert(cx, batch, &table.keys, &self.keys, table.bytes)?;
            table.add(cx, batch).await?;

            if let Some(rows) = table.take_rows_if_outgrown(cx) {
                let no_keys = KeySet::new(&self.keys);
                overflow.begin(cx)?;
                for batch in rows {
                    cx.work(batch.len).await;
                    overflow.divert(cx, batch, &no_keys, &self.keys, 0)?;
                }
                table = GroupTable::new(cx, self);
            }
        }
        table.add_spilled_values(cx).await?;
        Ok((table, overflow))
    }
}

/// The groups that are in memory.
struct GroupTable<'a> {
    vars: &'a Bits,
    keys: KeySet,
    /// The key of each group.
    groups: Batch,
    states: Vec<State<'a>>,
    /// All rows so far, if the groups may have to be dropped, and their memory.
    rows: Option<Vec<Batch>>,
    row_bytes: usize,
    bytes: usize,
    held: Held,
}

impl<'a> GroupTable<'a> {
    fn new(cx: Cx<'_>, group: &'a Group) -> GroupTable<'a> {
        let grows = group
            .aggregates
            .iter()
            .any(|aggregation| matches!(aggregation.function, Function::Other(Aggregate::GroupConcat(_))));
        GroupTable {
            vars: &group.keys,
            keys: KeySet::new(&group.keys),
            groups: Batch::default(),
            states: group.aggregates.iter().map(State::new).collect(),
            rows: (grows && !group.keys.is_empty() && cx.scratch.is_some()).then(Vec::new),
            row_bytes: 0,
            bytes: 0,
            held: cx.memory.hold("its groups"),
        }
    }

    async fn add(&mut self, cx: Cx<'_>, batch: Batch) -> Result<()> {
        let (numbers, added) = self.keys.insert(&batch);
        self.groups.append(batch.gather_only(&added, self.vars));
        if batch.len > 0
            && let Some(rows) = &mut self.rows
        {
            self.row_bytes += batch.bytes();
            rows.push(batch.clone());
        }

        let count = self.groups.len;
        let of_states: usize = self.states.iter().map(|state| state.bytes(count)).sum();
        self.bytes = self.keys.bytes() + self.groups.bytes() + self.row_bytes + of_states;
        for state in &mut self.states {
            self.held.resize(self.bytes)?;
            state.grow(count);
            self.bytes -= state.bytes(count);
            state.add(cx, &batch, &numbers).await?;
            self.bytes += state.bytes(count);
            cx.work(batch.len / 8).await;
        }
        self.held.resize(self.bytes)
    }

    /// All its rows, once half of the memory is used. A single group cannot be divided, and only gives its rows up.
    fn take_rows_if_outgrown(&mut self, cx: Cx<'_>) -> Option<Vec<Batch>> {
        let is_outgrown = cx.memory.should_free(self.bytes) && cx.memory.used() > cx.memory.max / 2;
        if !is_outgrown {
            return None;
        }

        let rows = self.rows.take()?;
        self.row_bytes = 0;
        (self.groups.len > 1).then_some(rows)
    }

    /// After the last row, adds the values that aggregates with DISTINCT have in files.
    async fn add_spilled_values(&mut self, cx: Cx<'_>) -> Result<()> {
        for state in &mut self.states {
            self.bytes -= state.bytes(self.groups.len);
            self.held.resize(self.bytes)?;
            state.add_overflow(cx).await?;
            self.bytes += state.bytes(self.groups.len);
        }
        self.held.resize(self.bytes)
    }

    /// The rows of the groups with some numbers.
    async fn results(&mut self, cx: Cx<'_>, numbers: Range<usize>) -> Result<Batch> {
        let mut batch = self.groups.slice(numbers.clone());
        for state in &mut self.states {
            state.grow(self.groups.len);
            let results = state.finish(cx, numbers.clone()).await?;
            cx.work(results.len() / 8).await;
            batch = batch.with(state.aggregation.result, results);
        }
        Ok(batch)
    }
}
