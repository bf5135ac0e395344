//! GROUP BY and DISTINCT: hybrid hash aggregation, the only algorithm for both.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a hash table numbers the cities, and each row adds its weight to the count with
//! that number. It holds each distinct key, with a [`State`] for each aggregate. DISTINCT returns a row when it first sees it; groups come
//! after the last row. When a view runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a new input.

use crate::Result;
use crate::batch::{Batch, Rows, WEIGHT};
use crate::bits::Bits;
use crate::context::Cx;
use crate::expression::Integers;
use crate::ids::{Id, UNBOUND};
use crate::meter::Meter;
use crate::plan::{Aggregation, Function, Group};
use crate::spill::Overflow;
use crate::table::KeySet;
use crate::terms::{Slices, borrow};
use async_fn_stream::try_fn_stream;
use beam_functions::{Accumulator, Aggregate};
use futures::TryStreamExt;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, Term, TermRef};
use std::borrow::Cow;

/// The memory of an accumulator without the terms that it keeps.
const ACCUMULATOR_BYTES: usize = 192;
/// The work of decoding a term for an accumulator, in nanoseconds.
const ELEMENT_STEPS: usize = 100;

/// Gives rows their counts as weights. A row is repeated if its count is too large for one.
pub fn weights(rows: Batch, counts: &[u64]) -> Batch {
    const MAX: u64 = UNBOUND as u64 - 1;
    let parts =
        |(row, count): (u32, u64)| (0..count.div_ceil(MAX)).map(move |i| (row, (count - i * MAX).min(MAX) as Id));
    let (repeated, weights): (Vec<u32>, _) = (0..).zip(counts.iter().copied()).flat_map(parts).unzip();
    rows.gather(&repeated).with(WEIGHT, weights)
}

pub fn distinct<'a>(cx: Cx<'a>, input: Rows<'a>, vars: &'a Bits, ordered: bool) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut inputs = vec![input];
        while let Some(mut input) = inputs.pop() {
            let mut seen = KeySet::new(vars);
            let mut overflow = Overflow::default();
            let mut held = cx.memory.hold("its distinct rows");
            while let Some(mut batch) = input.try_next().await? {
                cx.work(batch.len).await;
                if !ordered {
                    batch = overflow.divert(cx, batch, &seen, vars, seen.bytes())?;
                }
                let new = seen.unseen(&batch);
                held.resize(seen.bytes())?;
                if new.len > 0 {
                    out.emit(new).await;
                }
            }
            inputs.extend(overflow.read());
        }
        Ok(())
    }))
}

impl Group {
    /// Without keys, there is one group even if there are no rows: the input bindings.
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut inputs = vec![input];
            while let Some(mut input) = inputs.pop() {
                let mut keys = KeySet::new(&self.keys);
                let mut groups = Batch::default();
                let mut overflow = Overflow::default();
                let mut states: Vec<State<'_>> = self.aggregates.iter().map(|a| State::new(a, &self.keys)).collect();
                let mut held = cx.memory.hold("its groups");
                let mut bytes = 0;
                while let Some(batch) = input.try_next().await? {
                    cx.work(batch.len).await;
                    let batch = overflow.divert(cx, batch, &keys, &self.keys, bytes)?;
                    let (numbers, added) = keys.insert(&batch);
                    groups.append(batch.gather_only(&added, &self.keys));
                    bytes = keys.bytes()
                        + groups.bytes()
                        + states.iter().map(|state| state.bytes(groups.len)).sum::<usize>();
                    for state in &mut states {
                        held.resize(bytes)?;
                        state.grow(groups.len);
                        bytes -= state.bytes(groups.len);
                        state.add(cx, &batch, &numbers).await?;
                        bytes += state.bytes(groups.len);
                        cx.work(batch.len / 8).await;
                    }
                    held.resize(bytes)?;
                }
                if self.keys.is_empty() {
                    groups = bindings.clone();
                }
                for first in (0..groups.len).step_by(cx.batch_rows) {
                    let numbers = first..groups.len.min(first + cx.batch_rows);
                    let mut batch = groups.slice(numbers.clone());
                    for state in &mut states {
                        state.grow(groups.len);
                        let mut results = Vec::with_capacity(numbers.len());
                        for group in numbers.clone() {
                            let text_bytes = state.text_bytes;
                            results.push(state.finish(cx, group)?);
                            if matches!(state.aggregation.function, Function::Other(_)) {
                                cx.work_steps(2 * (text_bytes - state.text_bytes)).await;
                            }
                        }
                        cx.work(results.len() / 8).await;
                        batch = batch.with(state.aggregation.result, results);
                    }
                    out.emit(batch).await;
                }
                inputs.extend(overflow.read());
            }
            Ok(())
        }))
    }
}

/// One aggregate of all groups.
struct State<'a> {
    aggregation: &'a Aggregation,
    seen: Option<KeySet>,
    /// The count, the id of the sample, or the sum of the integers that fit.
    numbers: Vec<i64>,
    /// For all other terms. None after a row without a value.
    accumulators: Vec<Option<Accumulator>>,
    text_bytes: usize,
    integers: Integers,
}

impl<'a> State<'a> {
    fn new(aggregation: &'a Aggregation, keys: &Bits) -> State<'a> {
        let (numbers, accumulators, integers) = Default::default();
        let seen = aggregation.distinct.as_ref().map(|vars| KeySet::new(&(vars | keys)));
        State { aggregation, seen, numbers, accumulators, text_bytes: 0, integers }
    }

    fn grow(&mut self, groups: usize) {
        let function = &self.aggregation.function;
        self.numbers.resize(groups, if matches!(function, Function::Sample) { UNBOUND.into() } else { 0 });
        if let Function::Other(aggregate) = function {
            self.accumulators.resize_with(groups, || Some(aggregate.start()));
        }
    }

    /// Its memory once it has grown to so many groups.
    fn bytes(&self, groups: usize) -> usize {
        let accumulator = match &self.aggregation.function {
            Function::Other(Aggregate::GroupConcat(separator)) => ACCUMULATOR_BYTES + separator.len(),
            Function::Other(_) => ACCUMULATOR_BYTES,
            Function::Count | Function::Sample => 0,
        };
        self.seen.as_ref().map_or(0, KeySet::bytes) + groups * (size_of::<i64>() + accumulator) + self.text_bytes
    }

    async fn add(&mut self, cx: Cx<'_>, batch: &Batch, groups: &[u32]) -> Result<()> {
        debug_assert_eq!(groups.len(), batch.len);
        let argument: Bits = self.aggregation.argument.into_iter().collect();
        let (batch, groups): (Cow<'_, Batch>, Cow<'_, [u32]>) = match &mut self.seen {
            Some(seen) => {
                let (_, new) = seen.insert(batch);
                (Cow::Owned(batch.gather_only(&new, &argument)), new.iter().map(|row| groups[*row as usize]).collect())
            }
            None => (Cow::Borrowed(batch), groups.into()),
        };
        let weights = batch.weights();
        let values = self.aggregation.argument.map(|var| batch.column(var));
        let value = |row: usize| values.as_ref().map_or(0, |values| values[row]);
        let Function::Other(aggregate) = &self.aggregation.function else {
            let counts = matches!(self.aggregation.function, Function::Count);
            for row in (0..batch.len).filter(|row| value(*row) != UNBOUND) {
                match &mut self.numbers[groups[row] as usize] {
                    count if counts => *count += i64::from(weights[row]),
                    sample if *sample == i64::from(UNBOUND) => *sample = value(row).into(),
                    _ => {}
                }
            }
            return Ok(());
        };
        let mut slices = Slices::new(&batch, argument);
        let mut integers = foldhash::HashMap::default();
        let what = if let Aggregate::GroupConcat(_) = aggregate { "the texts of GROUP_CONCAT" } else { "its groups" };
        let mut meter = cx.meter(what);
        while let Some((rows, terms)) = slices.next(cx).await? {
            for row in rows {
                let (group, weight) = (groups[row] as usize, weights[row]);
                let (Some(encoded), Some(accumulator)) = (terms.get(value(row)), &mut self.accumulators[group]) else {
                    self.accumulators[group] = None;
                    continue;
                };
                let mut integer = || *integers.entry(value(row)).or_insert_with(|| positive_integer(encoded));
                let times = match aggregate {
                    Aggregate::Sum if add_integer(&mut self.numbers[group], integer(), weight).is_some() => continue,
                    Aggregate::Min | Aggregate::Max => 1,
                    _ => weight,
                };
                for _ in 0..times {
                    let before = accumulator.heap_bytes();
                    meter.transient(|meter| accumulate(accumulator, terms.term(value(row))?, meter)).await?;
                    // What has grown stays reserved here until the caller counts it.
                    let grown = accumulator.heap_bytes().saturating_sub(before);
                    self.text_bytes += grown;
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

    fn finish(&mut self, cx: Cx<'_>, group: usize) -> Result<Id> {
        let number = self.numbers[group];
        match self.aggregation.function {
            Function::Count => self.integers.id(cx, number),
            Function::Sample => Ok(number as Id),
            Function::Other(_) => {
                let Some(mut accumulator) = self.accumulators[group].take() else { return Ok(UNBOUND) };
                self.text_bytes = self.text_bytes.saturating_sub(accumulator.heap_bytes());
                if number > 0 {
                    accumulate(&mut accumulator, Literal::from(number).into(), &cx.meter("its groups"))?;
                }
                accumulator.finish().map_or(Ok(UNBOUND), |term| cx.ids.add(term))
            }
        }
    }
}

fn accumulate(accumulator: &mut Accumulator, term: Term, meter: &Meter<'_>) -> Result<()> {
    meter.spend(ELEMENT_STEPS)?;
    accumulator.accumulate(term, meter).or_else(|error| meter.failure(error).map_or(Ok(()), Err))
}

/// Only these are added as machine numbers, so that a sum of zero means that there was none.
fn positive_integer(encoded: &[u8]) -> Option<i64> {
    let TermRef::Literal(literal) = borrow(encoded)? else { return None };
    literal.value().parse().ok().filter(|number| *number > 0 && literal.datatype() == xsd::INTEGER)
}

fn add_integer(sum: &mut i64, number: Option<i64>, weight: u32) -> Option<()> {
    *sum = sum.checked_add(number?.checked_mul(weight.into())?)?;
    Some(())
}
