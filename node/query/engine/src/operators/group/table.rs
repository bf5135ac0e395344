//! The hash table of GROUP BY: each distinct key, with a [`State`] for each aggregate.
//!
//! It is the only aggregator. A morsel, a partition, a fragment and a whole query differ in what
//! they add to it, and in what it yields.

use crate::Result;
use crate::context::Cx;
use crate::context::spill::{Overflow, in_portions};
use crate::limits::memory::Held;
use crate::operators::aggregate::State;
use crate::plan::Aggregation;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::keys::{Inserted, KeySet};
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;
use std::ops::Range;

/// What a table returns for each group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Yields {
    Results,
    /// A [row](super::partial) that another table can add.
    PartialRows,
}

/// The groups that are in memory.
pub struct GroupTable<'a> {
    keys: KeySet,
    /// The key of each group.
    groups: Batch,
    states: Vec<State<'a>>,
    yields: Yields,
    held: Held,
}

impl<'a> GroupTable<'a> {
    pub fn new(
        cx: Cx<'_>,
        keys: &Bits,
        aggregates: Vec<&'a Aggregation>,
        yields: Yields,
    ) -> GroupTable<'a> {
        GroupTable {
            keys: KeySet::new(keys),
            groups: Batch::default(),
            states: aggregates
                .into_iter()
                .map(|aggregation| State::new(cx, aggregation, keys, yields))
                .collect(),
            yields,
            held: cx.resources.memory.hold("its groups"),
        }
    }

    /// A table for partial rows that its owner keeps small. Where that exists depends on the site,
    /// so it takes no room from operators.
    pub fn buffer(cx: Cx<'_>, keys: &Bits, aggregates: Vec<&'a Aggregation>) -> GroupTable<'a> {
        let held = cx.resources.memory.for_buffer().hold("its groups");
        GroupTable { held, ..GroupTable::new(cx, keys, aggregates, Yields::PartialRows) }
    }

    /// The partial rows of a batch.
    pub async fn reduce(
        cx: Cx<'_>,
        keys: &Bits,
        aggregates: Vec<&'a Aggregation>,
        batch: Batch,
    ) -> Result<Batch> {
        let mut table = GroupTable::buffer(cx, keys, aggregates);
        table.add(cx, batch).await?;
        table.into_batch(cx).await
    }

    /// The number of its groups.
    pub fn len(&self) -> usize {
        self.groups.len
    }

    /// Whether the memory that it counts against has little left.
    pub fn is_short_of_memory(&self) -> bool {
        !self.held.memory().can_spare(0)
    }

    /// Adds the rows of a batch.
    pub async fn add(&mut self, cx: Cx<'_>, batch: Batch) -> Result<()> {
        let inserted = self.keys.insert(&batch);
        self.add_inserted(cx, batch, inserted).await
    }

    /// Adds the rows whose groups fit into memory. The others go to an overflow.
    pub async fn add_all(
        &mut self,
        cx: Cx<'_>,
        input: Rows<'_>,
        overflow: &mut Overflow,
    ) -> Result<()> {
        let mut input =
            in_portions(cx, input, KeySet::ROW_BYTES + self.states.len() * State::ROW_BYTES);
        while let Some(batch) = input.try_next().await? {
            cx.work(batch.len).await;
            let bytes = self.bytes();
            let (batch, inserted) = overflow.insert(cx, batch, &mut self.keys, bytes)?;
            self.add_inserted(cx, batch, inserted).await?;
        }
        Ok(())
    }

    async fn add_inserted(
        &mut self,
        cx: Cx<'_>,
        batch: Batch,
        Inserted { numbers, firsts }: Inserted,
    ) -> Result<()> {
        self.groups.append(batch.gather_only(&firsts, self.keys.vars()));
        self.held.resize(self.bytes())?;

        for state in &mut self.states {
            state.grow(self.groups.len);
            state.add(cx, &batch, &numbers).await?;
            cx.work(batch.len / 8).await;
        }
        Ok(())
    }

    /// The bytes of the keys and of the cells of all groups. Each aggregate counts its distinct
    /// values and accumulators itself.
    fn bytes(&self) -> usize {
        let of_group: usize = self.states.iter().map(State::group_bytes).sum();
        self.keys.bytes() + self.groups.bytes() + self.groups.len * of_group
    }

    /// Gives a table without keys its group, also if it has had no rows.
    pub fn set_only_group(&mut self, bindings: Batch) {
        self.groups = bindings;
    }

    /// The rows of all groups.
    pub fn into_rows<'r>(mut self, cx: Cx<'r>) -> Rows<'r>
    where
        'a: 'r,
    {
        Box::pin(try_fn_stream(move |out| async move {
            self.complete(cx).await?;
            for first in (0..self.groups.len).step_by(cx.setup.batch_rows) {
                out.emit(
                    self.rows(cx, first..self.groups.len.min(first + cx.setup.batch_rows)).await?,
                )
                .await;
            }
            Ok(())
        }))
    }

    /// The same as one batch.
    pub async fn into_batch(mut self, cx: Cx<'_>) -> Result<Batch> {
        self.complete(cx).await?;
        self.rows(cx, 0..self.groups.len).await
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
    async fn rows(&mut self, cx: Cx<'_>, numbers: Range<usize>) -> Result<Batch> {
        let mut batch = self.groups.slice(numbers.clone());
        for state in &mut self.states {
            state.grow(self.groups.len);
            batch = match self.yields {
                Yields::Results => {
                    batch.with(state.aggregation.result, state.finish(cx, numbers.clone()).await?)
                }
                Yields::PartialRows => {
                    state.add_partial_results(cx, batch, numbers.clone()).await?
                }
            };
            cx.work(numbers.len() / 8).await;
        }
        Ok(batch)
    }
}
