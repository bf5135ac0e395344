//! SUM, AVG, MIN, MAX, GROUP_CONCAT, statistics and the aggregates of GeoSPARQL. COUNT and SAMPLE
//! need no terms, and are left to the engine.
//!
//! An expression that fails for one solution, because a variable is unbound for example, leaves the
//! whole aggregate unbound (SPARQL 1.1, 18.5.1): the caller sees to that.

use super::cell::{Cell, term_bytes};
use super::compare::append_sort_key;
use super::number::Number;
use super::operator::{Operator, arithmetic};
use super::statistics::{Numbers, Statistic};
use super::sum::Sum;
use super::value::Value;
use crate::budget::{Budget, Error, make_room};
use crate::library::spatial::{Geometries, SpatialAggregate};
use oxrdf::Term;
use std::cmp::Ordering;

/// An aggregate function.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Aggregate {
    Sum,
    /// A sum for another sum. Floats and doubles are not rounded.
    PartialSum,
    Avg,
    Min,
    Max,
    /// With this separator.
    GroupConcat(String),
    Statistic(Statistic),
    Spatial(SpatialAggregate),
}

impl Aggregate {
    /// The IRI by which an api node asks views for [`Aggregate::PartialSum`].
    pub const PARTIAL_SUM: &str = "urn:beam:function:partial-sum";

    /// The aggregate with an IRI.
    pub fn named(iri: &str) -> Option<Aggregate> {
        if iri == Aggregate::PARTIAL_SUM {
            return Some(Aggregate::PartialSum);
        }
        Statistic::named(iri)
            .map(Aggregate::Statistic)
            .or_else(|| SpatialAggregate::named(iri).map(Aggregate::Spatial))
    }

    /// Whether it adds up its elements.
    pub fn is_sum(&self) -> bool {
        matches!(self, Aggregate::Sum | Aggregate::PartialSum | Aggregate::Avg)
    }

    /// Starts a group.
    pub fn start(&self) -> Accumulator {
        Accumulator(match self {
            Aggregate::Sum => State::Sum(Sum::default()),
            Aggregate::PartialSum => State::PartialSum(Sum::default()),
            Aggregate::Avg => State::Average(Sum::default()),
            Aggregate::Min => {
                State::Extreme(Extreme { order: Ordering::Less, best: None, is_last: false })
            }
            Aggregate::Max => {
                State::Extreme(Extreme { order: Ordering::Greater, best: None, is_last: false })
            }
            Aggregate::GroupConcat(separator) => State::Concat(Concat {
                separator: separator.clone(),
                text: String::new(),
                is_first: true,
            }),
            Aggregate::Statistic(statistic) => State::Statistic(Numbers::new(*statistic)),
            Aggregate::Spatial(aggregate) => State::Spatial(Geometries::new(*aggregate)),
        })
    }
}

/// The aggregate of one group.
pub struct Accumulator(State);

enum State {
    Sum(Sum),
    PartialSum(Sum),
    Average(Sum),
    Extreme(Extreme),
    Concat(Concat),
    Statistic(Numbers),
    Spatial(Geometries),
    /// An element was of the wrong type, or the result has been taken.
    Unbound,
}

impl Accumulator {
    /// Adds an element. One of the wrong type is no error here: it leaves the result unbound. After
    /// an error, nothing has been added.
    pub fn accumulate(&mut self, element: Term, budget: &dyn Budget) -> Result<(), Error> {
        budget.work(Cell::Borrowed(element.as_ref()).steps())?;
        if !matches!(self.0, State::Concat(_) | State::Spatial(_)) {
            super::check_served(&Cell::Borrowed(element.as_ref()))?;
        }
        let added = match &mut self.0 {
            State::Sum(sum) | State::PartialSum(sum) | State::Average(sum) => {
                sum.add(&element, budget)
            }
            State::Extreme(extreme) => extreme.add(element, budget),
            State::Concat(concat) => concat.add(&element, budget),
            State::Statistic(numbers) => numbers.add(&element, budget),
            State::Spatial(geometries) => geometries.add(&element, budget),
            State::Unbound => Ok(()),
        };
        if added == Err(Error::Type) {
            self.0 = State::Unbound;
            return Ok(());
        }
        added
    }

    /// Takes the result. `None` if it is unbound. After an error, nothing has been taken.
    pub fn finish(&mut self, budget: &dyn Budget) -> Result<Option<Term>, Error> {
        match &mut self.0 {
            State::Statistic(numbers) => return numbers.result(budget),
            State::Spatial(geometries) => return geometries.result(budget),
            _ => {}
        }
        Ok(match std::mem::replace(&mut self.0, State::Unbound) {
            State::Sum(sum) | State::Average(sum @ Sum { count: 0, .. }) => {
                sum.result().map(|total| total.to_term())
            }
            State::PartialSum(sum) => sum.partial_result(),
            State::Average(sum) => {
                let count = Value::Number(Number::integer(sum.count));
                let mean = sum.result().and_then(|sum| arithmetic(Operator::Divide, &sum, &count));
                mean.map(|mean| mean.to_term())
            }
            State::Extreme(extreme) => extreme.best.map(|(_, term)| term),
            State::Concat(concat) => Some(Cell::from(concat.text).into_term()),
            State::Statistic(_) | State::Spatial(_) | State::Unbound => None,
        })
    }

    /// Whether the element that was added last is the result of MIN or MAX so far.
    pub fn is_last_extreme(&self) -> bool {
        matches!(self.0, State::Extreme(Extreme { is_last: true, .. }))
    }

    /// The memory that it holds between calls, besides its own size.
    pub fn heap_bytes(&self) -> usize {
        match &self.0 {
            State::Sum(sum) | State::PartialSum(sum) | State::Average(sum) => sum.heap_bytes(),
            State::Extreme(Extreme { best: Some((key, term)), .. }) => {
                key.capacity() + term_bytes(term.as_ref())
            }
            State::Concat(concat) => concat.separator.len() + concat.text.capacity(),
            State::Statistic(numbers) => numbers.heap_bytes(),
            State::Spatial(geometries) => geometries.heap_bytes(),
            State::Extreme(_) | State::Unbound => 0,
        }
    }
}

/// MIN or MAX.
struct Extreme {
    /// How a better element compares with the best so far.
    order: Ordering,
    /// The best element so far, after its sort key.
    best: Option<(Vec<u8>, Term)>,
    /// The best element is the one that was added last.
    is_last: bool,
}

impl Extreme {
    fn add(&mut self, element: Term, budget: &dyn Budget) -> Result<(), Error> {
        /// What a key has besides the texts of its term, at most.
        const MARKS_BYTES: usize = 16;
        let bytes = term_bytes(element.as_ref()) + MARKS_BYTES;
        budget.reserve(bytes)?;
        let mut key = Vec::with_capacity(bytes);
        append_sort_key(element.as_ref(), &mut key);
        self.is_last = self.best.as_ref().is_none_or(|(best, _)| key.cmp(best) == self.order);
        if self.is_last {
            self.best = Some((key, element));
        }
        Ok(())
    }
}

/// GROUP_CONCAT. Its result has no language, whatever the elements have (SPARQL 1.1, 18.5.1.7).
struct Concat {
    separator: String,
    text: String,
    is_first: bool,
}

impl Concat {
    fn add(&mut self, element: &Term, budget: &dyn Budget) -> Result<(), Error> {
        let text = match element {
            Term::Literal(literal) => literal.value(),
            Term::NamedNode(iri) => iri.as_str(),
            _ => return Err(Error::Type),
        };
        let separator = if self.is_first { "" } else { self.separator.as_str() };
        budget.work(separator.len())?;
        make_room(&mut self.text, separator.len() + text.len(), budget)?;
        self.text.extend([separator, text]);
        self.is_first = false;
        Ok(())
    }
}
