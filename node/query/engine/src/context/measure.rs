//! Measures operators for EXPLAIN ANALYZE.

use super::Context;
use crate::limits::lock;
use crate::rows::batch::Rows;
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use beam_wire::fact::GraphPattern;
use beam_wire::message::query::{Operator, Wanted, add_traffic};
use foldhash::HashMap;
use futures::TryStreamExt;
use std::sync::Mutex;

/// What the operators of an analysed query have done, by their numbers.
#[derive(Default)]
pub struct Measurements {
    pub operators: Mutex<HashMap<usize, Measured>>,
    /// The operator that is at work.
    pub current: Mutex<usize>,
    /// The steps for which a traversal was made.
    pub traversed: Mutex<Bits>,
}

#[derive(Clone, Default)]
pub struct Measured {
    /// How many operators had begun before.
    pub began: usize,
    /// The step in whose fragment it ran.
    pub fragment: Option<usize>,
    /// In the order of their first use.
    pub accesses: Vec<&'static str>,
    pub operator: Operator,
}

impl Measurements {
    fn update(&self, number: usize, change: impl FnOnce(&mut Measured)) {
        let mut operators = lock(&self.operators);
        let began = operators.len();
        change(
            operators.entry(number).or_insert_with(|| Measured { began, ..Measured::default() }),
        );
    }
}

impl<'a> Context<'a> {
    /// How operators read, and in which batches, depends on the facts of all graphs. So only a
    /// caller who may read all of them gets measurements. Another one gets the expected plan, with
    /// the rows and the time of its result.
    pub fn measures_operators(&self) -> bool {
        self.options.wanted == Wanted::Analysis
            && self.options.limits.rights.may_read(GraphPattern::Any)
    }

    pub fn measure(&'a self, number: usize, mut rows: Rows<'a>) -> Rows<'a> {
        if !self.measures_operators() {
            return rows;
        }
        self.state.measurements.update(number, |_| ());
        Box::pin(try_fn_stream(move |out| async move {
            loop {
                let began = self.options.env.now();
                let consumer = self.switch_to(number);
                let batch = rows.try_next().await?;
                self.switch_to(consumer);
                self.state.measurements.update(number, |Measured { operator, .. }| {
                    operator.time += self.options.env.now() - began;
                    operator.rows += batch.as_ref().map_or(0, |batch| batch.len as u64);
                });
                let Some(batch) = batch else { return Ok(()) };
                out.emit(batch).await;
            }
        }))
    }

    pub fn note_fragment(&self, step: usize, of: usize) {
        if self.measures_operators() {
            self.state.measurements.update(of, |_| ());
            self.state.measurements.update(step, |measured| measured.fragment = Some(of));
        }
    }

    /// Notes how the operator that is at work reads its rows.
    pub fn note(&self, access: &'static str) {
        if self.measures_operators() {
            self.note_of(*lock(&self.state.measurements.current), access);
        }
    }

    /// The same for the operator with a number.
    pub fn note_of(&self, number: usize, access: &'static str) {
        if self.measures_operators() {
            self.state.measurements.update(number, |Measured { accesses, .. }| {
                accesses.extend((!accesses.contains(&access)).then_some(access));
            });
        }
    }

    pub fn note_traversal(&self, steps: &Bits) {
        *lock(&self.state.measurements.traversed) |= steps;
    }

    /// Charges the calls so far to the operator that was at work, and returns that.
    pub fn switch_to(&self, number: usize) -> usize {
        let previous = std::mem::replace(&mut *lock(&self.state.measurements.current), number);
        for traffic in self.data.fragments().map(|views| views.take_traffic()).unwrap_or_default() {
            self.state
                .measurements
                .update(previous, |measured| add_traffic(&mut measured.operator.traffic, traffic));
        }
        previous
    }
}
