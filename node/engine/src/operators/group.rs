//! GROUP BY: hybrid hash aggregation.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a hash table numbers the cities, and each row adds its weight to the count with
//! that number. It holds each distinct key, with a [`State`] for each aggregate. Groups come
//! after the last row. When it runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a new input.
//!
//! The groups that stay in memory may still grow if their aggregates hold texts. Those [defer](super::deferred) their rows.

use super::aggregate::State;
use crate::Result;
use crate::context::Cx;
use crate::context::spill::{Overflow, in_portions};
use crate::limits::memory::Held;
use crate::plan::Group;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::keys::{Inserted, KeySet};
use async_fn_stream::try_fn_stream;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;

impl Group {
    /// Without keys, there is one group even if there are no rows: the input bindings.
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        self.run_by(cx, self.keys.clone(), input, bindings)
    }

    /// The same with some of its keys. The others have one value in all rows.
    pub(super) fn run_by<'a>(&'a self, cx: Cx<'a>, keys: Bits, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        let partials: Bits = self.aggregates.iter().filter_map(|aggregation| aggregation.partial).collect();
        let parts = input.map_ok(move |batch| stream::iter(batch.split(&partials)).map(Result::Ok)).try_flatten();
        let input = parts.boxed();
        Box::pin(try_fn_stream(move |out| async move {
            let mut inputs = vec![input];
            while let Some(input) = inputs.pop() {
                let (mut table, overflow) = self.read(cx, &keys, input).await?;
                if keys.is_empty() {
                    table.groups = bindings.clone();
                }
                for first in (0..table.groups.len).step_by(cx.setup.batch_rows) {
                    out.emit(table.results(cx, first..table.groups.len.min(first + cx.setup.batch_rows)).await?).await;
                }
                inputs.extend(overflow.read());
            }
            Ok(())
        }))
    }

    /// Returns the groups that fit into memory, and the rows of the others.
    async fn read<'a>(&'a self, cx: Cx<'a>, keys: &Bits, input: Rows<'a>) -> Result<(GroupTable<'a>, Overflow)> {
        let mut table = GroupTable::new(cx, self, keys);
        let mut overflow = Overflow::default();
        let mut input = in_portions(cx, input, KeySet::ROW_BYTES + self.aggregates.len() * State::ROW_BYTES);
        while let Some(batch) = input.try_next().await? {
            cx.work(batch.len).await;
            table.add(cx, batch, &mut overflow).await?;
        }
        table.complete(cx).await?;
        Ok((table, overflow))
    }
}

/// The groups that are in memory.
struct GroupTable<'a> {
    keys: KeySet,
    /// The key of each group.
    groups: Batch,
    states: Vec<State<'a>>,
    held: Held,
}

impl<'a> GroupTable<'a> {
    fn new(cx: Cx<'_>, group: &'a Group, keys: &Bits) -> GroupTable<'a> {
        GroupTable {
            keys: KeySet::new(keys),
            groups: Batch::default(),
            states: group.aggregates.iter().map(|aggregation| State::new(cx, aggregation, keys)).collect(),
            held: cx.resources.memory.hold("its groups"),
        }
    }

    async fn add(&mut self, cx: Cx<'_>, batch: Batch, overflow: &mut Overflow) -> Result<()> {
        let bytes = self.bytes();
        let (batch, Inserted { numbers, firsts }) = overflow.insert(cx, batch, &mut self.keys, bytes)?;
        self.groups.append(batch.gather_only(&firsts, self.keys.vars()));
        self.held.resize(self.bytes())?;

        for state in &mut self.states {
            state.grow(self.groups.len);
            state.add(cx, &batch, &numbers).await?;
            cx.work(batch.len / 8).await;
        }
        Ok(())
    }

    /// The bytes of the keys and of the cells of all groups. Each aggregate counts its distinct values and accumulators itself.
    fn bytes(&self) -> usize {
        let of_group: usize = self.states.iter().map(State::group_bytes).sum();
        self.keys.bytes() + self.groups.bytes() + self.groups.len * of_group
    }

    /// After the last row, adds what the aggregates have in files.
    async fn complete(&mut self, cx: Cx<'_>) -> Result<()> {
        self.keys = KeySet::new(self.keys.vars());
        self.held.resize(self.bytes())?;
        for state in &mut self.states {
            state.complete(cx).await?;
        }
        Ok(())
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
