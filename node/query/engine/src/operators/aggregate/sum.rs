//! SUM and AVG. The sum of a group has up to three parts, none of which is rounded: its value, its
//! floats and doubles, and its accumulator.

use super::{State, accumulate, elements};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::limits::meter::Meter;
use crate::operators::group::table::Yields;
use crate::plan::Function;
use crate::rows::batch::Batch;
use crate::rows::ids::UNBOUND;
use crate::rows::values::{Scalar, TAIL_DIGITS};
use beam_functions::{Accumulator, Aggregate, Cell, FloatSum, Operator};
use beam_wire::TermId;
use beam_wire::term::InlineValue;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, Term};
use std::collections::BTreeMap;
use std::ops::Range;

impl State<'_> {
    /// Returns the rows that are left for accumulators.
    pub(super) async fn sum(
        &mut self,
        cx: Cx<'_>,
        batch: &Batch,
        groups: &[u32],
    ) -> Result<Vec<u32>> {
        let weights = batch.weights();
        if !self.add_counts(batch, groups) {
            self.add_weights(groups, &weights);
        }
        if let Some(floats) = self.aggregation.floats_in(batch) {
            self.add_partial_floats(cx, floats, groups).await?;
        }
        // A view can send only those partial sums that no accumulator has.
        if !cx.optimizes(Optimization::Kernels) && self.yields == Yields::Results {
            return Ok(batch.rows_where(|_| true));
        }
        let values = self.aggregation.values(cx, batch).await?;
        let mut tails = BTreeMap::new();
        let left = batch.rows_where(|row| {
            let (head, tail) = values[row].without_tail();
            let is_added = self.add_value(groups[row], head, weights[row]).is_some();
            if is_added && tail != 0 {
                *tails.entry(groups[row]).or_default() += tail * i128::from(weights[row]);
            }
            !is_added
        });
        self.add_terms(
            cx,
            tails.into_iter().map(|(group, tail)| (group, tail_term(tail))).collect(),
        )
        .await?;
        Ok(left)
    }

    /// Returns none, and adds nothing, if the sum has no room for the value.
    #[inline]
    fn add_value(&mut self, group: u32, value: Scalar, weight: u32) -> Option<()> {
        if let Some(float) = value.to_float_sum() {
            return self.add_floats(group, float.times(weight)?);
        }
        let sum = &mut self.values[group as usize];
        let has_failed =
            matches!(sum, Scalar::Error) || matches!(value, Scalar::Error | Scalar::Term(_));
        *sum = if has_failed { Scalar::Error } else { value.add_to(*sum, weight)? };
        Some(())
    }

    /// As [`State::add_value`].
    #[inline]
    fn add_floats(&mut self, group: u32, floats: FloatSum) -> Option<()> {
        if group as usize >= self.floats.len() {
            self.floats.resize(self.values.len(), None);
        }
        let sum = &mut self.floats[group as usize];
        *sum = Some(sum.map_or(Some(floats), |sum| sum.plus(floats))?);
        Some(())
    }

    async fn add_partial_floats(
        &mut self,
        cx: Cx<'_>,
        cells: Vec<Option<FloatSum>>,
        groups: &[u32],
    ) -> Result<()> {
        let mut passed = Vec::new();
        for (floats, group) in cells.into_iter().zip(groups) {
            if let Some(floats) = floats
                && self.add_floats(*group, floats).is_none()
            {
                passed.push((*group, floats.to_term()));
            }
        }
        self.add_terms(cx, passed).await
    }

    /// Adds each term to the accumulator of its group.
    async fn add_terms(&mut self, cx: Cx<'_>, terms: Vec<(u32, Term)>) -> Result<()> {
        let (groups, terms): (Vec<_>, Vec<_>) = terms.into_iter().unzip();
        let ids = terms.into_iter().map(|term| cx.ids.add(term)).collect::<Result<Vec<_>>>()?;
        if ids.is_empty() {
            return Ok(());
        }
        let weights = vec![1; ids.len()];
        self.accumulate(cx, elements(ids, groups, weights)).await
    }

    fn floats_of(&self, group: usize) -> Option<FloatSum> {
        *self.floats.get(group)?
    }

    /// Adds the cells of the sums to the partial rows of some groups.
    pub(super) async fn add_partial_sums(
        &mut self,
        cx: Cx<'_>,
        rows: Batch,
        groups: Range<usize>,
    ) -> Result<Batch> {
        let mut floats = Vec::with_capacity(groups.len());
        for group in groups.clone() {
            if self.accumulators[group].is_some() {
                self.finish_accumulator(cx, group).await?;
            }
            let is_term = self.ids[group] != UNBOUND;
            let own = if is_term { None } else { self.floats_of(group) };
            match &mut self.values[group] {
                Scalar::Error => {}
                value if is_term => *value = Scalar::Unknown,
                value @ Scalar::Unknown if own.is_some() => *value = Scalar::integer(0),
                _ => {}
            }
            floats.push(own);
        }
        let rows = self.aggregation.with_values(rows, &self.values[groups.clone()]);
        let rows = self.aggregation.with_floats(rows, &floats);
        Ok(self.aggregation.with_terms(rows, self.ids[groups].to_vec()))
    }

    /// The count by which the sum of a group is divided.
    fn divisor(&self, group: usize) -> Option<i128> {
        let is_average = matches!(self.aggregation.function, Function::Other(Aggregate::Avg));
        (is_average && self.yields == Yields::Results && self.counts[group] > 0)
            .then(|| self.counts[group])
    }

    /// The result of a group without an accumulator, if it can be computed here and fits an id.
    pub(super) fn inline_result(&self, group: usize) -> Option<TermId> {
        let sum = match (self.floats_of(group), self.values[group]) {
            (None, value) => value,
            (Some(floats), Scalar::Unknown) => self.rounded(floats)?,
            (Some(floats), Scalar::Value(InlineValue::Integer(digits))) => {
                self.rounded(floats.plus(FloatSum { digits, exponent: 0, ..floats })?)?
            }
            (Some(_), _) => return None,
        };
        self.divisor(group)
            .map_or(sum, |count| sum.compute(Operator::Divide, Scalar::integer(count)))
            .id()
    }

    /// Returns none if that would lose digits which another sum needs.
    fn rounded(&self, sum: FloatSum) -> Option<Scalar> {
        let is_partial =
            matches!(self.aggregation.function, Function::Other(Aggregate::PartialSum));
        (!is_partial || sum.remainder()?.digits == 0).then(|| Scalar::rounded(sum))
    }

    /// The result of any accumulator. That of a sum first takes the other parts of its group.
    pub(super) async fn term_result(
        &self,
        cx: Cx<'_>,
        mut accumulator: Accumulator,
        group: usize,
    ) -> Result<Option<Term>> {
        let mut meter = cx.meter("its groups");
        let parts = [self.values[group].to_term(), self.floats_of(group).map(FloatSum::to_term)];
        for part in parts.into_iter().flatten() {
            accumulate(&mut accumulator, part, &meter)?;
        }
        let finish = |meter: &Meter<'_>| {
            accumulator.finish(meter).or_else(|error| meter.failure(error).map_or(Ok(None), Err))
        };
        let Some(result) = meter.run(finish).await? else { return Ok(None) };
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

/// The sum of the [tails](Scalar::without_tail) of one batch, which is less than one.
fn tail_term(digits: i128) -> Term {
    let sign = if digits < 0 { "-" } else { "" };
    let text = format!("{sign}0.{:0TAIL_DIGITS$}", digits.unsigned_abs());
    Literal::new_typed_literal(text, xsd::DECIMAL).into()
}
