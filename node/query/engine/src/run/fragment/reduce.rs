//! Partial aggregation for an api node: rows that agree in the returned variables are sent once,
//! with their count as the weight.
//!
//! The groups are those of any [table](GroupTable). This module decides which rows a view can add
//! to them, and gives them their form on the wire. A group of `n` rows becomes two. The first has
//! the sum, and the second has 0 and the weight `n - 1`. Both have the minimum and the maximum. So
//! SUM, AVG and COUNT of these two rows are those of the group, also after further joins have
//! repeated them. A sum of floats is not rounded: what its first row cannot hold goes into further
//! rows, of which `n` always suffice. A row with a value that cannot be added or compared here is
//! undecided.

use crate::context::Cx;
use crate::operators::group::table::GroupTable;
use crate::operators::keys_repeat;
use crate::operators::parallel::division::SLOW_ROW_WEIGHT;
use crate::plan::expression::{Expression, LACKING};
use crate::plan::{Aggregation, Function};
use crate::rows::batch::{Batch, Rows, UNDECIDED, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::values::{FRACTION_DIGITS, Scalar};
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_functions::{FloatSum, Width};
use beam_wire::term::InlineValue;
use futures::TryStreamExt;

/// Groups are sent when there are this many batches of them. The api node adds up their parts.
const BATCHES_MAX: usize = 8;
/// Smaller sums certainly fit into an id, which is all that the api node gets of them.
const DECIMAL_SUM_MAX: f64 = 9e16;
const INTEGER_SUM_MAX: f64 = 1e37;
/// A sum of floats has at most so many binary digits, and stays below this power of two. So its
/// rounded part is finite, even as a float.
const FLOAT_DIGITS_MAX: i16 = 125;
const FLOAT_EXPONENT_MAX: i16 = 127;

/// The groups of one fragment.
pub struct Partials<'a> {
    /// The variables of the decided rows, and those of the undecided ones.
    vars: [Bits; 2],
    aggregates: &'a [&'a Aggregation],
    /// `COUNT(*)`, which becomes the weight.
    rows: Aggregation,
}

impl<'a> Partials<'a> {
    pub fn new(vars: [Bits; 2], aggregates: &'a [&'a Aggregation]) -> Partials<'a> {
        let rows = Aggregation {
            function: Function::Count,
            argument: None,
            partial: None,
            distinct: None,
            result: WEIGHT,
        };
        Partials { vars, aggregates, rows }
    }

    /// See [`Stage::row_weight`](crate::operators::parallel::Stage::row_weight).
    pub fn row_weight(&self) -> usize {
        let is_slow = |aggregation: &&Aggregation| {
            aggregation.argument.as_ref().is_some_and(Expression::is_slow)
        };
        if self.aggregates.iter().any(is_slow) {
            SLOW_ROW_WEIGHT
        } else {
            1 + self.aggregates.len()
        }
    }

    /// The decided rows of a batch, as partial rows if that makes them fewer, and then its
    /// undecided rows.
    pub async fn of_batch(&self, cx: Cx<'_>, batch: Batch) -> Result<Vec<Batch>> {
        let [own, mut undecided] = batch.by_decision();
        let (mut decided, refused) = self.evaluate(cx, own).await?;
        undecided.append(refused.undecided(|_| true));
        if decided.len as f64 >= cx.few_rows() && keys_repeat(cx, &decided, &self.vars[0]) {
            decided =
                GroupTable::reduce(cx, &self.vars[0], self.with_count(self.aggregates), decided)
                    .await?;
        }
        Ok([decided, undecided].into_iter().filter(|batch| batch.len > 0).collect())
    }

    /// The rows that all aggregates can take, with their arguments, and the other rows.
    async fn evaluate(&self, cx: Cx<'_>, batch: Batch) -> Result<(Batch, Batch)> {
        if self.aggregates.is_empty() || batch.len == 0 {
            return Ok((batch, Batch::default()));
        }
        let mut evaluated = batch.clone().keep(&self.vars[0].with(WEIGHT));
        let mut is_taken = vec![true; batch.len];
        for aggregation in self.aggregates {
            let are_known: Vec<bool>;
            if let Function::Count = aggregation.function {
                let ids = aggregation.ids(cx, &batch).await?;
                are_known = ids.iter().map(|id| *id != LACKING).collect();
                evaluated = aggregation.with_terms(evaluated, ids);
            } else if aggregation.function.extreme().is_some() {
                let mut ids = aggregation.ids(cx, &batch).await?;
                ids.iter_mut().filter(|id| **id == LACKING).for_each(|id| *id = UNBOUND);
                are_known = cx
                    .values(&ids)
                    .await?
                    .into_iter()
                    .map(|value| value.order(value).is_some())
                    .collect();
                evaluated = aggregation.with_terms(evaluated, ids);
            } else {
                let values = aggregation.values(cx, &batch).await?;
                let mut size = Magnitude::default();
                are_known = values
                    .iter()
                    .zip(batch.weights())
                    .map(|(value, weight)| size.takes(*value, weight))
                    .collect();
                evaluated = aggregation.with_values(evaluated, &values);
            }
            is_taken
                .iter_mut()
                .zip(are_known)
                .for_each(|(is_taken, is_known)| *is_taken &= is_known);
            cx.work(batch.len / 4).await;
        }
        Ok((evaluated.filter(|row| is_taken[row]), batch.filter(|row| !is_taken[row])))
    }

    fn with_count<'s>(&'s self, aggregates: &[&'s Aggregation]) -> Vec<&'s Aggregation> {
        [aggregates, &[&self.rows]].concat()
    }

    /// Merges the results of [`Partials::of_batch`], and returns the rows to send.
    pub fn merge(&'a self, cx: Cx<'a>, mut batches: Rows<'a>) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut decided = Groups::new(cx, self, &self.vars[0], self.aggregates);
            let mut undecided = Groups::new(cx, self, &self.vars[1], &[]);
            while let Some(batch) = batches.try_next().await? {
                let groups =
                    if batch.get(UNDECIDED).is_some() { &mut undecided } else { &mut decided };
                groups.add(cx, batch, &out).await?;
            }
            decided.send(cx, &out).await?;
            undecided.send(cx, &out).await
        }))
    }
}

/// The total of the numbers in some sums, without their signs. While that fits, so does each of the
/// sums.
#[derive(Clone, Copy, Default)]
struct Magnitude {
    total: f64,
    has_decimals: bool,
    /// The same for the floats and doubles.
    floats: Option<FloatSum>,
}

impl Magnitude {
    /// Adds a number so many times. Returns false if it is no number, or if the total would be too
    /// large.
    #[inline]
    fn takes(&mut self, value: Scalar, times: u32) -> bool {
        let (size, is_decimal) = match value {
            Scalar::Value(InlineValue::Integer(number)) => match i64::try_from(number) {
                Ok(small) => (small as f64, false),
                Err(_) => (number as f64, false),
            },
            Scalar::Value(InlineValue::Decimal(_, ..=FRACTION_DIGITS)) => {
                (value.to_double().unwrap_or(f64::MAX), true)
            }
            Scalar::Value(InlineValue::Float(_) | InlineValue::Double(_)) => {
                let Some(float) = value.to_float_sum() else { return true };
                return float.times(times).is_some_and(|floats| self.takes_floats(floats));
            }
            _ => return false,
        };
        let next = Magnitude {
            total: self.total + size.abs() * f64::from(times),
            has_decimals: self.has_decimals | is_decimal,
            ..*self
        };
        let fits = next.total < if next.has_decimals { DECIMAL_SUM_MAX } else { INTEGER_SUM_MAX };
        if fits {
            *self = next;
        }
        fits
    }

    /// The same for floats and doubles.
    #[inline]
    fn takes_floats(&mut self, floats: FloatSum) -> bool {
        let size = FloatSum { digits: floats.digits.abs(), width: Width::Double, ..floats };
        let fits = |total: &FloatSum| {
            let digits = (i128::BITS - total.digits.leading_zeros()) as i16;
            digits <= FLOAT_DIGITS_MAX && digits + total.exponent <= FLOAT_EXPONENT_MAX
        };
        let next = self.floats.map_or(Some(size), |total| total.plus(size)).filter(fits);
        self.floats = next.or(self.floats);
        next.is_some()
    }
}

/// The groups that have not been sent yet.
struct Groups<'a> {
    partials: &'a Partials<'a>,
    vars: &'a Bits,
    aggregates: &'a [&'a Aggregation],
    table: GroupTable<'a>,
    /// For each aggregate.
    magnitudes: Vec<Magnitude>,
    /// The rows that were added to the table.
    added: usize,
    /// No row came twice in a full batch, so few will. Each row is then a group.
    is_useless: bool,
}

type Out = TryStreamEmitter<Batch, QueryError>;

impl<'a> Groups<'a> {
    fn new(
        cx: Cx<'_>,
        partials: &'a Partials<'a>,
        vars: &'a Bits,
        aggregates: &'a [&'a Aggregation],
    ) -> Groups<'a> {
        let table = GroupTable::buffer(cx, vars, partials.with_count(aggregates));
        let magnitudes = vec![Magnitude::default(); aggregates.len()];
        Groups { partials, vars, aggregates, table, magnitudes, added: 0, is_useless: false }
    }

    async fn add(&mut self, cx: Cx<'_>, batch: Batch, out: &Out) -> Result<()> {
        if self.is_useless {
            return self.send_rows(cx, batch, out).await;
        }
        // Each batch fits by itself.
        if !self.takes_sums(&batch) {
            self.send(cx, out).await?;
            self.takes_sums(&batch);
        }
        self.added += batch.len;
        self.table.add(cx, batch).await?;

        self.is_useless = self.aggregates.is_empty()
            && self.added >= cx.full_rows()
            && self.added == self.table.len();
        if self.is_useless
            || self.table.len() >= BATCHES_MAX * cx.full_rows()
            || self.table.is_short_of_memory()
        {
            self.send(cx, out).await?;
        }
        Ok(())
    }

    /// Counts the numbers of a batch. Returns whether the sums of the table have room for them.
    fn takes_sums(&mut self, batch: &Batch) -> bool {
        self.aggregates.iter().zip(&mut self.magnitudes).all(|(aggregation, magnitude)| {
            let Some(values) = aggregation.values_in(batch) else { return true };
            let mut values = values.into_iter().zip(batch.weights());
            let mut floats = aggregation.floats_in(batch).into_iter().flatten().flatten();
            values.all(|(value, weight)| magnitude.takes(value, weight))
                && floats.all(|floats| magnitude.takes_floats(floats))
        })
    }

    /// Sends all groups so far.
    async fn send(&mut self, cx: Cx<'_>, out: &Out) -> Result<()> {
        let empty = Groups {
            is_useless: self.is_useless,
            ..Groups::new(cx, self.partials, self.vars, self.aggregates)
        };
        let rows = std::mem::replace(self, empty).table.into_batch(cx).await?;
        self.send_rows(cx, rows, out).await
    }

    /// Sends partial rows. Without aggregates, they may also be plain ones.
    async fn send_rows(&self, cx: Cx<'_>, partial: Batch, out: &Out) -> Result<()> {
        let weights = || partial.weights().into_iter().map(u64::from).collect();
        let mut counts = self.partials.rows.counts_in(&partial).unwrap_or_else(weights);
        let mut rows = partial.clone().keep(self.vars);
        if !self.aggregates.is_empty() && partial.len > 0 {
            let mut columns = Vec::new();
            for aggregation in self.aggregates {
                columns.push(parts(cx, aggregation, &partial).await?);
            }
            let depth = columns.iter().map(Vec::len).max().unwrap_or(1);
            let zeros = vec![cx.ids.number(Scalar::integer(0).id())?[0]; rows.len];
            let (keys, all) = (std::mem::take(&mut rows), std::mem::take(&mut counts));
            for layer in 0..=depth {
                let mut own = keys.clone();
                for (aggregation, parts) in self.aggregates.iter().zip(&columns) {
                    let part = if aggregation.function.extreme().is_some() { 0 } else { layer };
                    own = own.with(aggregation.result, parts.get(part).unwrap_or(&zeros).clone());
                }
                rows.append(own);
                let weight_max = if layer < depth { 1 } else { u64::MAX };
                let left = all.iter().map(|count| count.saturating_sub(layer as u64));
                counts.extend(left.map(|left| left.min(weight_max)));
            }
        }

        for weighted in rows.weighted(counts) {
            for batch in weighted.chunks(cx.full_rows()) {
                out.emit(batch).await;
            }
        }
        Ok(())
    }
}

/// The columns whose sum is the result of an aggregate in each partial row. Only a sum of floats
/// has several.
async fn parts(cx: Cx<'_>, aggregation: &Aggregation, partial: &Batch) -> Result<Vec<Vec<Id>>> {
    if let (Function::Count, Some(counts)) = (&aggregation.function, aggregation.counts_in(partial))
    {
        return Ok(vec![cx.number(counts.into_iter().map(|count| Scalar::integer(count).id()))?]);
    }
    let Some((values, floats)) = aggregation.values_in(partial).zip(aggregation.floats_in(partial))
    else {
        return Ok(vec![aggregation.ids(cx, partial).await?]);
    };

    let zero = Scalar::integer(0);
    let mut columns: Vec<Vec<Scalar>> = Vec::new();
    for (row, (value, floats)) in values.into_iter().zip(floats).enumerate() {
        let remainder = |sum: &FloatSum| sum.remainder().filter(|rest| rest.digits != 0);
        let of_floats = std::iter::successors(floats, remainder).map(Scalar::rounded);
        for (layer, part) in of_floats.chain((value != zero).then_some(value)).enumerate() {
            if layer == columns.len() {
                columns.push(vec![zero; partial.len]);
            }
            columns[layer][row] = part;
        }
    }
    columns.into_iter().map(|parts| cx.number(parts.into_iter().map(Scalar::id))).collect()
}
