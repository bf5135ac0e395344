//! One aggregate of all groups.
//!
//! [Sums](sum) and extremes are [values](crate::rows::values) in a column. What these cannot take,
//! such as a long text or a number of a hundred digits, goes to an accumulator of `beam-functions`
//! for its group. In the end, the value joins that accumulator, if there is one. Accumulators take
//! no further rows once they have filled the memory. Those rows are [deferred](super::deferred).

mod sum;

use super::deferred::by_group;
use super::distinct::first_rows;
use super::group::table::Yields;
use super::seen::SeenIds;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::context::spill::{Overflow, Spilled};
use crate::limits::memory::Held;
use crate::limits::meter::Meter;
use crate::plan::expression::{Code, Expression};
use crate::plan::{Aggregation, Function};
use crate::rows::batch::{Batch, KEY, UNDECIDED, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::KeySet;
use crate::rows::terms::EncodedTerms;
use crate::rows::values::Scalar;
use beam_functions::{Accumulator, Aggregate, FloatSum};
use beam_segments::numbering::ABSENT;
use foldhash::{HashMap, HashSet};
use futures::TryStreamExt;
use oxrdf::Term;
use std::cmp::Ordering;
use std::ops::Range;

/// The memory of an accumulator without the terms that it keeps.
const ACCUMULATOR_BYTES: usize = 192;
/// The work of decoding a term for an accumulator, in nanoseconds.
const ELEMENT_STEPS: usize = 100;

/// The rows for accumulators have a term in this column, the number of their group as [`KEY`], and
/// a [`WEIGHT`].
const ELEMENT: Var = UNDECIDED + 1;

/// Each column has a cell for each group, if the function needs it.
pub struct State<'a> {
    pub aggregation: &'a Aggregation,
    yields: Yields,
    distinct: Option<DistinctValues>,
    counts: Vec<i128>,
    /// The sample, the term of the extreme value, or the result of an accumulator.
    ids: Vec<Id>,
    /// Unknown before the first value, and an error once the aggregate has failed.
    values: Vec<Scalar>,
    /// The finite floats and doubles of a sum. The column is empty until a group has one.
    floats: Vec<Option<FloatSum>>,
    accumulators: Vec<Option<Box<Accumulator>>>,
    /// For MIN and MAX, the term that each accumulator has chosen.
    chosen: Vec<Id>,
    accumulator_bytes: usize,
    held: Held,
    deferred: Option<Spilled>,
}

/// For DISTINCT, the values so far.
enum DistinctValues {
    /// Each is there with the number of its group as [`KEY`]. Those that did not fit are in files.
    InTable {
        seen: KeySet,
        overflow: Overflow,
        held: Held,
    },
    OfOneGroup {
        seen: SeenIds,
        held: Held,
    },
}

impl DistinctValues {
    fn new(cx: Cx<'_>, aggregation: &Aggregation, keys: &Bits) -> Option<DistinctValues> {
        let vars = aggregation.distinct.as_ref()?;
        let held = cx.resources.memory.hold("its groups");
        if let Some(seen) = aggregation.bitmap(cx, keys) {
            return Some(DistinctValues::OfOneGroup { seen, held });
        }
        Some(DistinctValues::InTable {
            seen: KeySet::new(&vars.with(KEY)),
            overflow: Overflow::default(),
            held,
        })
    }
}

impl<'a> State<'a> {
    /// What one more row may add to its memory, apart from an accumulator.
    pub const ROW_BYTES: usize = 96 + KeySet::ROW_BYTES;

    /// `keys` are the variables that tell its groups apart.
    pub fn new(cx: Cx<'_>, aggregation: &'a Aggregation, keys: &Bits, yields: Yields) -> State<'a> {
        State {
            aggregation,
            yields,
            distinct: DistinctValues::new(cx, aggregation, keys),
            counts: Vec::new(),
            ids: Vec::new(),
            values: Vec::new(),
            floats: Vec::new(),
            accumulators: Vec::new(),
            chosen: Vec::new(),
            accumulator_bytes: 0,
            held: cx.resources.memory.hold(aggregation.accumulated()),
            deferred: None,
        }
    }

    pub fn grow(&mut self, groups: usize) {
        self.counts.resize(groups, 0);
        self.ids.resize(groups, UNBOUND);
        if let Function::Other(_) = self.aggregation.function {
            self.values.resize(groups, Scalar::Unknown);
            self.accumulators.resize_with(groups, || None);
            self.chosen.resize(groups, UNBOUND);
        }
    }

    /// The memory of its cells for one group. It counts its distinct values and its accumulators by
    /// itself.
    pub fn group_bytes(&self) -> usize {
        let of_value = match self.aggregation.function {
            Function::Other(_) => size_of::<Scalar>() + size_of::<usize>() + size_of::<Id>(),
            Function::Count | Function::Sample => 0,
        };
        let of_floats = if self.floats.is_empty() { 0 } else { size_of::<Option<FloatSum>>() };
        size_of::<i128>() + size_of::<Id>() + of_value + of_floats
    }

    /// Adds rows, each to the group with its number.
    pub async fn add(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        debug_assert_eq!(groups.len(), batch.len);
        let (seen, overflow, held) = match &mut self.distinct {
            None => return self.add_all(cx, batch, groups).await,
            Some(_) if self.aggregation.is_merged(batch) => {
                return self.add_all(cx, batch, groups).await;
            }
            Some(DistinctValues::OfOneGroup { seen, held }) => {
                if let [count] = &mut self.counts[..] {
                    *count += seen.count_new(batch) as i128;
                }
                return held.resize(seen.bytes());
            }
            Some(DistinctValues::InTable { seen, overflow, held }) => (seen, overflow, held),
        };

        let values = batch.clone().keep(&self.aggregation.reads()).with(KEY, groups.to_vec());
        let bytes = seen.bytes();
        let new = if !self.aggregation.is_distinct_concat() {
            let (values, inserted) = overflow.insert(cx, values, seen, bytes)?;
            values.gather(&inserted.firsts)
        } else if self.deferred.is_none()
            && (self.accumulators.len() == 1 || !Spilled::is_due(cx, bytes))
        {
            seen.unseen(&values)
        } else {
            // The files of an overflow would lose the order of the rows. Deferred rows keep it, and
            // are made distinct later.
            if self.deferred.is_none() {
                self.deferred = Some(Spilled::create(cx)?);
            }
            let numbers = seen.find(&values);
            values.filter(|row| numbers[row] == ABSENT)
        };
        held.resize(seen.bytes())?;
        self.add_all(cx, &new, &new.column(KEY)).await
    }

    /// After the last row, adds all that is in files.
    pub async fn complete(&mut self, cx: Cx<'_>) -> Result<()> {
        let overflow_of = |distinct| match distinct {
            DistinctValues::InTable { overflow, .. } => Some(overflow),
            DistinctValues::OfOneGroup { .. } => None,
        };
        if let Some(overflow) = self.distinct.take().and_then(overflow_of) {
            self.add_overflow(cx, overflow).await?;
        }
        if self.aggregation.function.extreme().is_some() {
            self.accumulate_extremes(cx).await?;
        }
        match self.deferred.take() {
            Some(file) => self.add_deferred(cx, file).await,
            None => Ok(()),
        }
    }

    async fn add_overflow(&mut self, cx: Cx<'_>, overflow: Overflow) -> Result<()> {
        let vars = self.aggregation.reads().with(KEY);
        for part in Vec::from_iter(overflow.read()) {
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
            Function::Other(aggregate) if aggregate.is_sum() => self.sum(cx, batch, groups).await?,
            function => match function.extreme().filter(|_| cx.optimizes(Optimization::Kernels)) {
                Some(better) => {
                    let Some(rows) = aggregation.contenders(cx, batch, groups, better).await?
                    else {
                        return self.extreme(cx, batch, groups, better).await;
                    };
                    let groups = Vec::from_iter(rows.iter().map(|row| groups[*row as usize]));
                    return self.extreme(cx, &batch.gather(&rows), &groups, better).await;
                }
                None => batch.rows_where(|_| true),
            },
        };
        if rows.is_empty() {
            return Ok(());
        }
        let rest = batch.gather(&rows);
        let groups = Vec::from_iter(rows.iter().map(|row| groups[*row as usize]));
        let weights = if aggregation.function.extreme().is_some() {
            vec![1; rest.len]
        } else {
            rest.weights()
        };
        self.accumulate(cx, elements(aggregation.ids(cx, &rest).await?, groups, weights)).await
    }

    async fn count(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        if self.add_counts(batch, groups) {
            return Ok(());
        }
        let mut weights = batch.weights();
        if let Some(partial) = self.aggregation.partial_of(batch) {
            for ((group, weight), count) in
                groups.iter().zip(weights).zip(cx.values_at_hand(partial)?)
            {
                self.counts[*group as usize] +=
                    i128::from(weight) * count.to_exact().map_or(0, |(count, _)| count);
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

    /// Adds the counts of partial rows. Returns false for other rows.
    fn add_counts(&mut self, batch: &Batch, groups: &[u32]) -> bool {
        let Some(counts) = self.aggregation.counts_in(batch) else { return false };
        groups
            .iter()
            .zip(counts)
            .for_each(|(group, count)| self.counts[*group as usize] += i128::from(count));
        true
    }

    fn add_weights(&mut self, groups: &[u32], weights: &[u32]) {
        match &mut self.counts[..] {
            [only] => *only += i128::from(weights.iter().copied().map(u64::from).sum::<u64>()),
            counts => groups
                .iter()
                .zip(weights)
                .for_each(|(group, weight)| counts[*group as usize] += i128::from(*weight)),
        }
    }

    /// Keeps the best value of each group, and passes the terms that it cannot compare to the
    /// accumulators.
    ///
    /// The first IRI or text of a group is kept like a value. If it stays the only one, its text is
    /// never read.
    async fn extreme(
        &mut self,
        cx: Cx<'_>,
        batch: &Batch,
        groups: &[u32],
        better: Ordering,
    ) -> Result<()> {
        let ids = self.aggregation.ids(cx, batch).await?;
        let values = cx.values(&ids).await?;
        let mut passed_ids = Vec::new();
        let mut passed_groups = Vec::new();

        for ((id, value), group) in ids.into_iter().zip(values).zip(groups) {
            let best = &mut self.values[*group as usize];
            let best_id = &mut self.ids[*group as usize];
            let passed = match (value.is_better(*best, better), value, *best) {
                (Some(false), ..) => None,
                (Some(true), ..) | (None, Scalar::Term(_), Scalar::Unknown) => {
                    (*best, *best_id) = (value, id);
                    None
                }
                (None, Scalar::Term(_), _) if id == *best_id => None,
                // Further values can then be compared without their texts.
                (None, Scalar::Value(_), Scalar::Term(_)) if value.order(value).is_some() => {
                    *best = value;
                    Some(std::mem::replace(best_id, id))
                }
                (None, ..) => Some(id),
            };
            if let Some(id) = passed {
                passed_ids.push(id);
                passed_groups.push(*group);
            }
        }

        if passed_ids.is_empty() {
            return Ok(());
        }
        let weights = vec![1; passed_ids.len()];
        self.accumulate(cx, elements(passed_ids, passed_groups, weights)).await
    }

    /// Adds [`elements`] to their accumulators, or defers them.
    async fn accumulate(&mut self, cx: Cx<'_>, rows: Batch) -> Result<()> {
        let mut slices = Slices::new(&rows, Bits::from_iter([ELEMENT]));
        let mut meter = cx.meter(self.aggregation.accumulated());
        let mut added = 0;
        while self.deferred.is_none()
            && let Some((slice, terms)) = slices.next(cx).await?
        {
            while added < slice.end && self.deferred.is_none() {
                self.add_element(cx, &mut meter, &rows, added, &terms).await?;
                added += 1;
                // A single group would be no smaller later.
                if self.accumulators.len() > 1 && Spilled::is_due(cx, self.accumulator_bytes) {
                    self.deferred = Some(Spilled::create(cx)?);
                }
            }
        }
        cx.work_steps(meter.take_steps()).await;

        match &mut self.deferred {
            Some(file) => file.write(&rows.slice(added..rows.len)),
            None => Ok(()),
        }
    }

    /// Adds the extreme value of each group to its accumulator, if it has one or may get one.
    async fn accumulate_extremes(&mut self, cx: Cx<'_>) -> Result<()> {
        for first in (0..self.ids.len()).step_by(cx.full_rows()) {
            let has_both = |group: &usize| {
                self.ids[*group] != UNBOUND
                    && (self.accumulators[*group].is_some() || self.deferred.is_some())
            };
            let groups = Vec::from_iter(
                (first..self.ids.len().min(first + cx.full_rows())).filter(has_both),
            );
            if !groups.is_empty() {
                let ids = groups.iter().map(|group| self.ids[*group]).collect();
                let weights = vec![1; groups.len()];
                self.accumulate(
                    cx,
                    elements(ids, groups.into_iter().map(|group| group as u32).collect(), weights),
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Finishes each group of some deferred rows before the next begins.
    async fn add_deferred(&mut self, cx: Cx<'_>, file: Spilled) -> Result<()> {
        let mut batches = by_group(cx, file, 0..self.accumulators.len());
        let mut meter = cx.meter(self.aggregation.accumulated());
        let mut current = None;
        let mut seen = HashSet::default();
        let mut seen_held = cx.resources.memory.hold("its groups");
        while let Some(rows) = batches.try_next().await? {
            let mut slices = Slices::new(&rows, Bits::from_iter([ELEMENT]));
            while let Some((slice, terms)) = slices.next(cx).await? {
                for row in slice {
                    let group = rows.cell(KEY, row) as usize;
                    if let Some(last) = current.replace(group).filter(|last| *last != group) {
                        self.finish_accumulator(cx, last).await?;
                        seen = HashSet::default();
                    }
                    if !self.aggregation.is_distinct_concat()
                        || seen.insert(rows.cell(ELEMENT, row))
                    {
                        self.add_element(cx, &mut meter, &rows, row, &terms).await?;
                    }
                }
                seen_held.resize(2 * seen.capacity() * size_of::<Id>())?;
            }
        }
        Ok(())
    }

    async fn add_element(
        &mut self,
        cx: Cx<'_>,
        meter: &mut Meter<'_>,
        rows: &Batch,
        row: usize,
        terms: &EncodedTerms,
    ) -> Result<()> {
        let group = rows.cell(KEY, row) as usize;
        let id = rows.cell(ELEMENT, row);
        if id == UNBOUND || matches!(self.values[group], Scalar::Error) {
            self.values[group] = Scalar::Error;
            return Ok(());
        }

        for _ in 0..rows.cell(WEIGHT, row) {
            let slot = &mut self.accumulators[group];
            let before = bytes_of(slot.as_deref());
            let accumulator = slot.get_or_insert_with(|| self.aggregation.accumulator(self.yields));
            meter.transient(|meter| accumulate(accumulator, terms.term(id)?, meter)).await?;
            if accumulator.is_last_extreme() {
                self.chosen[group] = id;
            }

            let after = bytes_of(Some(accumulator));
            if after != before {
                // The growth must not count twice.
                meter.release()?;
                self.accumulator_bytes = self.accumulator_bytes + after - before;
                self.held.resize(self.accumulator_bytes)?;
            }
            if meter.is_pause_due() {
                cx.work_steps(meter.take_steps()).await;
            }
        }
        Ok(())
    }

    /// The results of some groups.
    pub async fn finish(&mut self, cx: Cx<'_>, groups: Range<usize>) -> Result<Vec<Id>> {
        let mut results = match &self.aggregation.function {
            Function::Count => {
                return cx
                    .number(self.counts[groups].iter().map(|count| Scalar::integer(*count).id()));
            }
            Function::Sample => return Ok(self.ids[groups].to_vec()),
            Function::Other(Aggregate::Min | Aggregate::Max) => vec![UNBOUND; groups.len()],
            Function::Other(_) => {
                cx.number(groups.clone().map(|group| self.inline_result(group)))?
            }
        };
        for (group, result) in groups.zip(&mut results) {
            let has_result = *result != UNBOUND || self.ids[group] != UNBOUND;
            if self.accumulators[group].is_some() || !has_result {
                self.finish_accumulator(cx, group).await?;
            }
            if matches!(self.values[group], Scalar::Error) {
                *result = UNBOUND;
            } else if self.ids[group] != UNBOUND {
                *result = self.ids[group];
            }
        }
        Ok(results)
    }

    /// Adds its cells to the [partial rows](super::group::partial) of some groups.
    pub async fn add_partial_results(
        &mut self,
        cx: Cx<'_>,
        rows: Batch,
        groups: Range<usize>,
    ) -> Result<Batch> {
        let aggregation = self.aggregation;
        let is_sum = matches!(&aggregation.function, Function::Other(own) if own.is_sum());
        if !is_sum && !matches!(aggregation.function, Function::Count) {
            return Ok(aggregation.with_terms(rows, self.finish(cx, groups).await?));
        }
        // A count stays below 2⁶⁴ for the first four billion rows, whatever their weights are.
        let counts = self.counts[groups.clone()]
            .iter()
            .map(|count| u64::try_from(*count).unwrap_or(u64::MAX));
        let rows = aggregation.with_counts(rows, counts);
        if is_sum { self.add_partial_sums(cx, rows, groups).await } else { Ok(rows) }
    }

    /// Replaces the accumulator of a group by the id of its result. A group without one gets the
    /// result of no rows.
    async fn finish_accumulator(&mut self, cx: Cx<'_>, group: usize) -> Result<()> {
        let accumulator = self.accumulators[group].take();
        self.accumulator_bytes -= bytes_of(accumulator.as_deref());
        self.held.resize(self.accumulator_bytes)?;
        if matches!(self.values[group], Scalar::Error) {
            return Ok(());
        }

        self.ids[group] = if self.aggregation.function.extreme().is_some() {
            self.chosen[group]
        } else {
            let accumulator =
                accumulator.unwrap_or_else(|| self.aggregation.accumulator(self.yields));
            cx.work_steps(2 * accumulator.heap_bytes()).await;
            self.term_result(cx, *accumulator, group)
                .await?
                .map_or(Ok(UNBOUND), |term| cx.ids.add(term))?
        };
        if self.ids[group] == UNBOUND {
            self.values[group] = Scalar::Error;
        }
        Ok(())
    }
}

impl Aggregation {
    fn is_distinct_concat(&self) -> bool {
        self.distinct.is_some()
            && matches!(self.function, Function::Other(Aggregate::GroupConcat(_)))
    }

    /// The bitmap for its distinct values, if it counts those of a variable in a single group.
    pub fn bitmap(&self, cx: Cx<'_>, keys: &Bits) -> Option<SeenIds> {
        let Code::Variable(var) = self.argument.as_ref()?.code else { return None };
        let is_one_count = keys.is_empty() && matches!(self.function, Function::Count);
        let has_only_var = self.distinct.as_ref()?.iter().eq([var]);
        if is_one_count && has_only_var && cx.optimizes(Optimization::Kernels) {
            SeenIds::new(cx, var)
        } else {
            None
        }
    }

    /// What it aggregates in each row.
    pub async fn ids(&self, cx: Cx<'_>, batch: &Batch) -> Result<Vec<Id>> {
        if let Some(values) = self.values_in(batch) {
            let ids = cx.number(values.iter().map(|value| value.id()))?;
            let Some(terms) = self.terms_in(batch) else { return Ok(ids) };
            let is_term = |row: usize| matches!(values[row], Scalar::Unknown);
            return Ok((0..batch.len)
                .map(|row| if is_term(row) { terms[row] } else { ids[row] })
                .collect());
        }
        match self.evaluated_in(batch) {
            Some(ids) => Ok(ids.to_vec()),
            None => self.argument.as_ref().expect("only COUNT has none").ids(cx, batch).await,
        }
    }

    /// The same as values.
    pub async fn values(&self, cx: Cx<'_>, batch: &Batch) -> Result<Vec<Scalar>> {
        if let Some(values) = self.values_in(batch) {
            return Ok(values);
        }
        match self.evaluated_in(batch) {
            Some(ids) => cx.values(ids).await,
            None => self.argument.as_ref().expect("only COUNT has none").values(cx, batch).await,
        }
    }

    /// The terms that a view or a morsel has put in the place of the argument.
    fn evaluated_in<'b>(&self, batch: &'b Batch) -> Option<&'b [Id]> {
        self.partial_of(batch).or_else(|| self.terms_in(batch))
    }

    /// For MIN and MAX of a formula, the rows that no other one of their group is known to beat.
    /// Only their results then get ids.
    async fn contenders(
        &self,
        cx: Cx<'_>,
        batch: &Batch,
        groups: &[u32],
        better: Ordering,
    ) -> Result<Option<Vec<u32>>> {
        let is_computed = |argument: &&Expression| {
            argument.formula.is_some() && !matches!(argument.code, Code::Variable(_))
        };
        let (Some(argument), None) =
            (self.argument.as_ref().filter(is_computed), self.evaluated_in(batch))
        else {
            return Ok(None);
        };
        let values = argument.known_values(cx, batch).await?;

        let mut rows = Vec::new();
        let mut leaders: HashMap<u32, u32> = HashMap::default();
        let mut row = 0;
        for run in groups.chunk_by(|a, b| a == b) {
            let leader = leaders.entry(run[0]).or_insert(row);
            for own in row..row + run.len() as u32 {
                match values[own as usize].order(values[*leader as usize]) {
                    Some(order) if order == better => *leader = own,
                    Some(_) => {}
                    None if own == *leader => {}
                    None => rows.push(std::mem::replace(leader, own)),
                }
            }
            row += run.len() as u32;
        }
        rows.extend(leaders.into_values());
        rows.sort_unstable();
        Ok(Some(rows))
    }

    fn partial_of<'b>(&self, batch: &'b Batch) -> Option<&'b [Id]> {
        batch.get(self.partial?)
    }

    /// What its accumulators count as, in the memory of a query.
    fn accumulated(&self) -> &'static str {
        match self.function {
            Function::Other(Aggregate::GroupConcat(_)) => "the texts of GROUP_CONCAT",
            Function::Other(Aggregate::Statistic(_)) => "the numbers of its groups",
            Function::Other(Aggregate::Spatial(_)) => "the geometries of its groups",
            _ => "its groups",
        }
    }

    /// Returns a new accumulator. The accumulator of an average only adds.
    fn accumulator(&self, yields: Yields) -> Box<Accumulator> {
        Box::new(match (&self.function, yields) {
            (Function::Other(own), Yields::PartialRows) if own.is_sum() => {
                Aggregate::PartialSum.start()
            }
            (Function::Other(own), _) if *own != Aggregate::Avg => own.start(),
            _ => Aggregate::Sum.start(),
        })
    }
}

/// Rows for accumulators.
fn elements(ids: Vec<Id>, groups: Vec<u32>, weights: Vec<u32>) -> Batch {
    Batch::of(ids.len()).with(ELEMENT, ids).with(KEY, groups).with(WEIGHT, weights)
}

/// Zero for a group without one.
fn bytes_of(accumulator: Option<&Accumulator>) -> usize {
    accumulator.map_or(0, |accumulator| ACCUMULATOR_BYTES + accumulator.heap_bytes())
}

fn accumulate(accumulator: &mut Accumulator, term: Term, meter: &Meter<'_>) -> Result<()> {
    meter.spend(ELEMENT_STEPS)?;
    accumulator.accumulate(term, meter).or_else(|error| meter.failure(error).map_or(Ok(()), Err))
}
