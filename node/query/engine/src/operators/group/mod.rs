//! GROUP BY: hybrid hash aggregation.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a [hash table](table) numbers the cities,
//! and each row adds its weight to the count with that number. Groups come after the last row. When
//! it runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a
//! new input. The groups that stay in memory may still grow if their aggregates hold texts. Those
//! [defer](super::deferred) their rows.
//!
//! In a view, each thread first reduces its batches to [partial rows](partial), if their keys
//! repeat. What is left goes to one table if it is little, and otherwise to
//! [partitions](super::parallel::partitions).

pub mod partial;
pub mod table;

use super::parallel::partitions::{self, PARTITIONS, Round};
use super::parallel::{self, Outputs};
use super::reduce::keys_repeat;
use crate::Result;
use crate::context::Cx;
use crate::context::spill::Overflow;
use crate::plan::expression::Expression;
use crate::plan::{Aggregation, Group};
use crate::rows::batch::{Batch, Rows, later};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use async_fn_stream::try_fn_stream;
use futures::FutureExt;
use futures::stream::{self, StreamExt, TryStreamExt};
use table::{GroupTable, Yields};

/// With fewer keys than this fraction of the rows, the distinct values of a group are divided among
/// the partitions.
const FEW_KEYS_ONE_IN: usize = 8;

impl Group {
    /// Without keys, there is one group even if there are no rows: the input bindings.
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        self.run_by(cx, self.keys.clone(), input, bindings)
    }

    /// The same with some of its keys. The others have one value in all rows.
    pub(super) fn run_by<'a>(
        &'a self,
        cx: Cx<'a>,
        keys: Bits,
        input: Rows<'a>,
        bindings: Batch,
    ) -> Rows<'a> {
        let partials: Bits =
            self.aggregates.iter().filter_map(|aggregation| aggregation.partial).collect();
        let parts = input
            .map_ok(move |batch| stream::iter(batch.split(&partials)).map(Result::Ok))
            .try_flatten();
        Grouping { cx, group: self, keys, bindings, yields: Yields::Results }.run(parts.boxed())
    }

    /// The [partial rows](partial) of all groups.
    pub(super) fn run_partially<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>) -> Rows<'a> {
        let (keys, bindings) = (self.keys.clone(), Batch::start());
        Grouping { cx, group: self, keys, bindings, yields: Yields::PartialRows }.run(input)
    }

    /// Whether a batch has partial rows.
    fn is_merged(&self, batch: &Batch) -> bool {
        self.aggregates.iter().any(|aggregation| aggregation.is_merged(batch))
    }

    /// Rows that have the same groups as those of a batch: partial rows if these are fewer, and
    /// else the rows with their slow arguments.
    pub async fn reduce(&self, cx: Cx<'_>, mut batch: Batch) -> Result<Batch> {
        if self.is_merged(&batch) {
            return Ok(batch);
        }
        let can_merge = |aggregation: &Aggregation| {
            aggregation.distinct.is_none() && aggregation.has_partial_results()
        };
        if self.aggregates.iter().all(can_merge) && keys_repeat(cx, &batch, &self.keys) {
            return GroupTable::reduce(cx, &self.keys, self.aggregates.iter().collect(), batch)
                .await;
        }
        for aggregation in
            self.aggregates.iter().filter(|aggregation| aggregation.distinct.is_none())
        {
            if aggregation.argument.as_ref().is_some_and(Expression::is_slow) {
                let ids = aggregation.ids(cx, &batch).await?;
                batch = aggregation.with_terms(batch, ids);
            }
        }
        Ok(batch)
    }
}

/// One run of GROUP BY.
#[derive(Clone)]
struct Grouping<'a> {
    cx: Cx<'a>,
    group: &'a Group,
    keys: Bits,
    bindings: Batch,
    yields: Yields,
}

impl<'a> Grouping<'a> {
    fn run(self, mut input: Rows<'a>) -> Rows<'a> {
        let values = self.divisible_values();
        if !self.cx.divides() || self.keys.is_empty() && values.is_none() {
            return self.in_one_table(vec![input]);
        }
        later(async move {
            let mut first = Round::read(self.cx, &mut input, partitions::rows_min(self.cx)).await?;
            let is_partial = |batch: &Batch| self.group.is_merged(batch);
            let divides_values = values.is_some()
                && !first.batches.iter().any(is_partial)
                && self.has_few_keys(&first);
            let values = if divides_values { values } else { None };
            if first.is_last || self.keys.is_empty() && values.is_none() {
                let read = stream::iter(std::mem::take(&mut first.batches)).map(Ok);
                let all = if first.is_last { read.boxed() } else { read.chain(input).boxed() };
                return Ok(self.in_one_table(vec![all]));
            }
            Ok(match values {
                None => self.clone().in_partitions(first, input, self.keys),
                Some(values) => {
                    let of_values = Grouping { yields: Yields::PartialRows, ..self.clone() };
                    let partial_rows = of_values.in_partitions(first, input, &self.keys | &values);
                    self.run(partial_rows)
                }
            })
        })
    }

    /// The variables of its DISTINCT aggregates, if these are the same for all. Each partition can
    /// then have some values of each group.
    fn divisible_values(&self) -> Option<Bits> {
        let aggregates = &self.group.aggregates;
        let values = aggregates.iter().find_map(|aggregation| aggregation.distinct.as_ref())?;
        let is_divisible = |aggregation: &Aggregation| {
            aggregation.has_partial_results()
                && aggregation.distinct.as_ref().is_none_or(|own| own == values)
                && aggregation.bitmap(self.cx, &self.keys).is_none()
        };
        (!self.cx.options.repeatable && aggregates.iter().all(is_divisible)).then(|| values.clone())
    }

    fn has_few_keys(&self, round: &Round) -> bool {
        let mut keys = KeySet::new(&self.keys);
        round.batches.iter().for_each(|batch| drop(keys.insert(batch)));
        keys.len() <= round.rows.div_ceil(FEW_KEYS_ONE_IN)
    }

    fn table(&self) -> GroupTable<'a> {
        GroupTable::new(self.cx, &self.keys, self.group.aggregates.iter().collect(), self.yields)
    }

    /// Reads each input into a table of its own. No key is in two of them.
    fn in_one_table(self, mut inputs: Vec<Rows<'a>>) -> Rows<'a> {
        let cx = self.cx;
        Box::pin(try_fn_stream(move |out| async move {
            while let Some(input) = inputs.pop() {
                let mut table = self.table();
                let mut overflow = Overflow::default();
                table.add_all(cx, input, &mut overflow).await?;
                if self.keys.is_empty() && self.yields == Yields::Results {
                    table.set_only_group(self.bindings.clone());
                }
                let mut rows = table.into_rows(cx);
                while let Some(batch) = rows.try_next().await? {
                    out.emit(batch).await;
                }
                inputs.extend(overflow.read());
            }
            Ok(())
        }))
    }

    /// Divides the rows by some variables. `round` has the first ones.
    fn in_partitions(self, mut round: Round, mut input: Rows<'a>, vars: Bits) -> Rows<'a> {
        let cx = self.cx;
        later(async move {
            let mut tables =
                Vec::from_iter((0..PARTITIONS).map(|_| (self.table(), Overflow::default())));
            loop {
                let mut jobs = Vec::new();
                for ((table, overflow), batches) in
                    tables.iter_mut().zip(round.split(cx, &vars).await?)
                {
                    let adding = async move {
                        let cx = cx.for_partition(PARTITIONS);
                        table.add_all(&cx, stream::iter(batches).map(Ok).boxed(), overflow).await?;
                        cx.end_task();
                        Ok(())
                    };
                    jobs.push(adding.boxed());
                }
                parallel::all(cx, jobs).await?;
                if round.is_last {
                    break;
                }
                round = Round::read(cx, &mut input, usize::MAX).await?;
            }

            let (tables, overflows): (Vec<_>, Vec<_>) = tables.into_iter().unzip();
            let finished = stream::iter(tables).map(move |table| Ok(rows_of_partition(cx, table)));
            let rest = self.in_one_table(overflows.into_iter().flat_map(Overflow::read).collect());
            Ok(parallel::chain(cx, finished.boxed()).chain(rest).boxed())
        })
    }
}

fn rows_of_partition<'a>(cx: Cx<'a>, table: GroupTable<'a>) -> Outputs<'a, Batch> {
    Box::pin(try_fn_stream(move |out| async move {
        let cx = cx.for_partition(PARTITIONS);
        let mut rows = table.into_rows(&cx);
        while let Some(batch) = rows.try_next().await? {
            out.emit(batch).await;
        }
        drop(rows);
        cx.end_task();
        Ok(())
    }))
}
