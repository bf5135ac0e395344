//! One aggregate of all groups.
//!
//! Sums and extremes are [values](crate::values) in a column. What these cannot take, such as a long text or a number of a hundred
//! digits, goes to an accumulator of `beam-functions` for its group. In the end, the value joins that accumulator, if there is one.

use super::distinct::first_rows;
use crate::Result;
use crate::batch::{Batch, KEY};
use crate::context::Cx;
use crate::ids::{Id, UNBOUND};
use crate::meter::Meter;
use crate::plan::{Aggregation, Function};
use crate::rewrite::Optimization;
use crate::spill::Overflow;
use crate::table::KeySet;
use crate::terms::Slices;
use crate::values::Scalar;
use beam_functions::{Accumulator, Aggregate, Cell, Operator};
use beam_wire::TermId;
use futures::TryStreamExt;
use oxrdf::{Literal, Term};
use std::cmp::Ordering;
use std::ops::Range;

/// The memory of an accumulator without the terms that it keeps.
const ACCUMULATOR_BYTES: usize = 192;
/// The work of decoding a term for an accumulator, in nanoseconds.
const ELEMENT_STEPS: usize = 100;

/// Each column has a cell for each group, if the function needs it.
pub struct State<'a> {
    pub aggregation: &'a Aggregation,
    /// For DISTINCT: the values so far, each with the number of its group as [`KEY`], and those that did not fit.
    seen: Option<KeySet>,
    overflow: Overflow,
    counts: Vec<i128>,
    /// The sample, or the term of the extreme value.
    ids: Vec<Id>,
    /// Unknown before the first value, and an error once the aggregate has failed.
    values: Vec<Scalar>,
    accumulators: Vec<Option<Box<Accumulator>>>,
    accumulator_bytes: usize,
}

impl<'a> State<'a> {
    pub fn new(aggregation: &'a Aggregation) -> State<'a> {
        let (counts, ids, values, accumulators) = Default::default();
        let seen = aggregation.distinct.as_ref().map(|vars| KeySet::new(&vars.with(KEY)));
        State {
            aggregation,
            seen,
            overflow: Overflow::default(),
            counts,
            ids,
            values,
            accumulators,
            accumulator_bytes: 0,
        }
    }

    pub fn grow(&mut self, groups: usize) {
        self.counts.resize(groups, 0);
        self.ids.resize(groups, UNBOUND);
        if let Function::Other(_) = self.aggregation.function {
            self.values.resize(groups, Scalar::Unknown);
            self.accumulators.resize_with(groups, || None);
        }
    }

    /// Its memory once it has grown to so many groups.
    pub fn bytes(&self, groups: usize) -> usize {
        let value = if let Function::Other(_) = self.aggregation.function {
            size_of::<Scalar>() + size_of::<usize>()
        } else {
            0
        };
        self.seen.as_ref().map_or(0, KeySet::bytes)
            + groups * (size_of::<i128>() + size_of::<Id>() + value)
            + self.accumulator_bytes
    }

    /// Adds rows, each to the group with its number.
    pub async fn add(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        debug_assert_eq!(groups.len(), batch.len);
        let Some(seen) = &mut self.seen else { return self.add_all(cx, batch, groups).await };
        let vars = self.aggregation.reads();
        let mut values = batch.clone().keep(&vars).with(KEY, groups.to_vec());
        // GROUP_CONCAT keeps the order of its input, and holds far more than these ids anyway.
        if !matches!(self.aggregation.function, Function::Other(Aggregate::GroupConcat(_))) {
            values = self.overflow.divert(cx, values, seen, &vars.with(KEY), seen.bytes())?;
        }
        let new = seen.unseen(&values);
        self.add_all(cx, &new, &new.column(KEY)).await
    }

    /// After the last row, adds the distinct values that are in files.
    pub async fn add_overflow(&mut self, cx: Cx<'_>) -> Result<()> {
        self.seen = None;
        let vars = self.aggregation.reads().with(KEY);
        for part in Vec::from_iter(std::mem::take(&mut self.overflow).read()) {
            let mut values = first_rows(cx, part, vars.clone(), vars.clone());
            while let Some(new) = values.try_next().await? {
                self.add_all(cx, &new, &new.column(KEY)).await?;
            }
        }
        Ok(())
    }

    async fn add_all(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        let aggregation = self.aggregation;
        let rows = match &aggregation.function {
            Function::Count => return self.count(cx, batch, groups).await,
            Function::Sample => {
                for (group, id) in groups.iter().zip(aggregation.ids(cx, batch).await?) {
                    let sample = &mut self.ids[*group as usize];
                    *sample = if *sample == UNBOUND { id } else { *sample };
                }
                return Ok(());
            }
            Function::Other(Aggregate::Sum | Aggregate::Avg) => self.sum(cx, batch, groups).await?,
            function => match function.extreme().filter(|_| cx.optimizes(Optimization::Kernels)) {
                Some(better) => self.extreme(cx, batch, groups, better).await?,
                None => batch.rows_where(|_| true),
            },
        };
        if rows.is_empty() {
            return Ok(());
        }
        let rest = batch.gather(&rows);
        let groups = Vec::from_iter(rows.iter().map(|row| groups[*row as usize]));
        let weights = if aggregation.function.extreme().is_some() { vec![1; rest.len] } else { rest.weights() };
        self.accumulate(cx, aggregation.ids(cx, &rest).await?, &groups, &weights).await
    }

    async fn count(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        let mut weights = batch.weights();
        if let Some(partial) = self.aggregation.partial_of(batch) {
            for ((group, weight), count) in groups.iter().zip(weights).zip(cx.values_at_hand(partial)?) {
                self.counts[*group as usize] += i128::from(weight) * count.to_exact().map_or(0, |(count, _)| count);
            }
            return Ok(());
        }
        if self.aggregation.argument.is_some() {
            weights
                .iter_mut()
                .zip(self.aggregation.ids(cx, batch).await?)
                .for_each(|(weight, id)| *weight *= u32::from(id != UNBOUND));
        }
        self.add_weights(groups, &weights);
        Ok(())
    }

    fn add_weights(&mut self, groups: &[u32], weights: &[u32]) {
        match &mut self.counts[..] {
            [only] => *only += i128::from(weights.iter().copied().map(u64::from).sum::<u64>()),
            counts => {
                groups.iter().zip(weights).for_each(|(group, weight)| counts[*group as usize] += i128::from(*weight))
            }
        }
    }

    /// Returns the rows that are left for accumulators.
    async fn sum(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<Vec<u32>> {
        let weights = batch.weights();
        self.add_weights(groups, &weights);
        if !cx.optimizes(Optimization::Kernels) {
            return Ok(batch.rows_where(|_| true));
        }
        let values = self.aggregation.values(cx, batch).await?;
        Ok(batch.rows_where(|row| {
            let sum = &mut self.values[groups[row] as usize];
            let has_failed = matches!(sum, Scalar::Error) || matches!(values[row], Scalar::Error | Scalar::Term(_));
            let added = if has_failed { Some(Scalar::Error) } else { values[row].add_to(*sum, weights[row]) };
            added.map(|added| *sum = added).is_none()
        }))
    }

    /// Returns the rows that are left for accumulators.
    async fn extreme(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32], better: Ordering) -> Result<Vec<u32>> {
        let ids = self.aggregation.ids(cx, batch).await?;
        let values = cx.values(&ids).await?;
        Ok(batch.rows_where(|row| {
            let group = groups[row] as usize;
            let is_better = values[row].is_better(self.values[group], better);
            if is_better == Some(true) {
                self.values[group] = values[row];
                self.ids[group] = ids[row];
            }
            is_better.is_none()
        }))
    }

    async fn accumulate(&mut self, cx: Cx<'_>, ids: Vec<Id>, groups: &[u32], weights: &[u32]) -> Result<()> {
        let batch = Batch::of(ids.len()).with(KEY, ids);
        let mut slices = Slices::new(&batch, batch.vars());
        let is_text = matches!(self.aggregation.function, Function::Other(Aggregate::GroupConcat(_)));
        let mut meter = cx.meter(if is_text { "the texts of GROUP_CONCAT" } else { "its groups" });
        while let Some((rows, terms)) = slices.next(cx).await? {
            for row in rows {
                let (group, id) = (groups[row] as usize, batch.cell(KEY, row));
                if id == UNBOUND || matches!(self.values[group], Scalar::Error) {
                    self.values[group] = Scalar::Error;
                    continue;
                }
                for _ in 0..weights[row] {
                    let slot = &mut self.accumulators[group];
                    let before = slot.as_ref().map_or(0, |accumulator| ACCUMULATOR_BYTES + accumulator.heap_bytes());
                    let accumulator = slot.get_or_insert_with(|| self.aggregation.accumulator());
                    meter.transient(|meter| accumulate(accumulator, terms.term(id)?, meter)).await?;
                    // What has grown stays reserved here until the caller counts it.
                    let grown = (ACCUMULATOR_BYTES + accumulator.heap_bytes()).saturating_sub(before);
                    self.accumulator_bytes += grown;
                    meter.take(grown)?;
                    if meter.is_pause_due() {
                        cx.work_steps(meter.take_steps()).await;
                    }
                }
            }
        }
        cx.work_steps(meter.take_steps()).await;
        Ok(())
    }

    /// The results of some groups.
    pub async fn finish(&mut self, cx: Cx<'_>, groups: Range<usize>) -> Result<Vec<Id>> {
        let function = &self.aggregation.function;
        let mut results = match function {
            Function::Count => return cx.number(self.counts[groups].iter().map(|count| Scalar::integer(*count).id())),
            Function::Sample => return Ok(self.ids[groups].to_vec()),
            Function::Other(Aggregate::Min | Aggregate::Max) => {
                let has_both = |group: &usize| self.accumulators[*group].is_some() && self.ids[*group] != UNBOUND;
                let (numbers, ids): (Vec<u32>, _) =
                    groups.clone().filter(has_both).map(|group| (group as u32, self.ids[group])).unzip();
                self.accumulate(cx, ids, &numbers, &vec![1; numbers.len()]).await?;
                self.ids[groups.clone()].to_vec()
            }
            Function::Other(_) => cx.number(groups.clone().map(|group| self.inline_result(group)))?,
        };
        for (group, result) in groups.zip(&mut results) {
            let accumulator = self.accumulators[group].take();
            if matches!(self.values[group], Scalar::Error) {
                *result = UNBOUND;
            } else if accumulator.is_some() || *result == UNBOUND {
                let accumulator = accumulator.unwrap_or_else(|| self.aggregation.accumulator());
                cx.work_steps(2 * accumulator.heap_bytes()).await;
                *result = self.term_result(cx, *accumulator, group)?.map_or(Ok(UNBOUND), |term| cx.ids.add(term))?;
            }
        }
        Ok(results)
    }

    /// The count by which the sum of a group is divided.
    fn divisor(&self, group: usize) -> Option<i128> {
        Some(self.counts[group])
            .filter(|count| *count > 0 && matches!(self.aggregation.function, Function::Other(Aggregate::Avg)))
    }

    fn inline_result(&self, group: usize) -> Option<TermId> {
        let sum = self.values[group];
        self.divisor(group).map_or(sum, |count| sum.compute(Operator::Divide, Scalar::integer(count))).id()
    }

    fn term_result(&self, cx: Cx<'_>, mut accumulator: Accumulator, group: usize) -> Result<Option<Term>> {
        let meter = cx.meter("its groups");
        if self.aggregation.function.extreme().is_none()
            && let Some(sum) = self.values[group].to_term()
        {
            accumulate(&mut accumulator, sum, &meter)?;
        }
        let Some(result) = accumulator.finish() else { return Ok(None) };
        let Some(count) = self.divisor(group) else { return Ok(Some(result)) };
        match beam_functions::binary(
            Operator::Divide,
            Cell::Owned(result),
            Cell::Owned(Literal::from(count).into()),
            &meter,
        ) {
            Ok(average) => Ok(Some(average.into_term())),
            Err(error) => meter.failure(error).map_or(Ok(None), Err),
        }
    }
}

impl Aggregation {
    /// What it aggregates in each row.
    pub async fn ids(&self, cx: Cx<'_>, batch: &Batch) -> Result<Vec<Id>> {
        match self.partial_of(batch) {
            Some(ids) => Ok(ids.to_vec()),
            None => self.argument.as_ref().expect("only COUNT has none").ids(cx, batch).await,
        }
    }

    /// The same as values.
    pub async fn values(&self, cx: Cx<'_>, batch: &Batch) -> Result<Vec<Scalar>> {
        match self.partial_of(batch) {
            Some(ids) => cx.values(ids).await,
            None => self.argument.as_ref().expect("only COUNT has none").values(cx, batch).await,
        }
    }

    fn partial_of<'b>(&self, batch: &'b Batch) -> Option<&'b [Id]> {
        batch.get(self.partial?)
    }

    /// That of an average only adds.
    fn accumulator(&self) -> Box<Accumulator> {
        Box::new(match &self.function {
            Function::Other(aggregate) if *aggregate != Aggregate::Avg => aggregate.start(),
            _ => Aggregate::Sum.start(),
        })
    }
}

fn accumulate(accumulator: &mut Accumulator, term: Term, meter: &Meter<'_>) -> Result<()> {
    meter.spend(ELEMENT_STEPS)?;
    accumulator.accumulate(term, meter).or_else(|error| meter.failure(error).map_or(Ok(()), Err))
}
