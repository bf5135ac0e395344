//! SUM, AVG, MIN, MAX and GROUP_CONCAT. COUNT and SAMPLE need no terms.
//!
//! An expression that fails for one solution, because a variable is unbound for example, leaves the whole aggregate unbound (SPARQL 1.1,
//! 18.5.1): the caller sees to that.

use super::call::{Operation, arithmetic};
use super::compare::sort_key;
use super::marks::{marked, plain};
use super::number::Number;
use super::value::Value;
use oxrdf::{BaseDirection, Literal, Term};
use spareval::AggregateFunctionAccumulator;
use spargebra::algebra::AggregateFunction;
use std::cmp::Ordering;

/// An aggregate function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Aggregate {
    Sum,
    Average,
    /// MIN is [`Ordering::Less`], MAX is [`Ordering::Greater`].
    Extreme(Ordering),
    /// With this separator.
    Concat(String),
}

/// The aggregate of one group. Its result is [marked](super::marks).
pub type Accumulator = Box<dyn AggregateFunctionAccumulator + Send + Sync>;

impl Aggregate {
    pub fn of(function: &AggregateFunction) -> Option<Aggregate> {
        Some(match function {
            AggregateFunction::Sum => Aggregate::Sum,
            AggregateFunction::Avg => Aggregate::Average,
            AggregateFunction::Min => Aggregate::Extreme(Ordering::Less),
            AggregateFunction::Max => Aggregate::Extreme(Ordering::Greater),
            AggregateFunction::GroupConcat { separator } => {
                Aggregate::Concat(separator.as_deref().unwrap_or(" ").into())
            }
            AggregateFunction::Count | AggregateFunction::Sample | AggregateFunction::Custom(_) => return None,
        })
    }

    /// Starts a group.
    pub fn start(&self) -> Accumulator {
        match self {
            Aggregate::Sum => Box::new(Sum::default()),
            Aggregate::Average => Box::new(Average(Sum::default())),
            Aggregate::Extreme(order) => Box::new(Extreme { order: *order, best: None }),
            Aggregate::Concat(separator) => Box::new(Concat { separator: separator.clone(), ..Concat::default() }),
        }
    }
}

/// The sum of numbers or of durations.
#[derive(Default)]
struct Sum {
    sum: Option<Value>,
    count: u64,
    failed: bool,
}

impl Sum {
    fn add(&mut self, term: &Term) {
        self.count += 1;
        let value = Value::of(&plain(term)).filter(|v| matches!(v, Value::Number(_) | Value::Duration(_)));
        self.sum = match (self.sum.take(), value) {
            (None, value) => value,
            (Some(sum), Some(value)) => arithmetic(&Operation::Add, &sum, &value),
            (Some(_), None) => None,
        };
        self.failed |= self.sum.is_none();
    }

    fn total(&mut self) -> Option<Value> {
        if self.failed {
            return None;
        }
        Some(self.sum.take().unwrap_or_else(|| Value::Number(Number::integer(0))))
    }
}

impl AggregateFunctionAccumulator for Sum {
    fn accumulate(&mut self, element: Term) {
        self.add(&element);
    }

    fn finish(&mut self) -> Option<Term> {
        Some(marked(self.total()?.to_term()))
    }
}

struct Average(Sum);

impl AggregateFunctionAccumulator for Average {
    fn accumulate(&mut self, element: Term) {
        self.0.add(&element);
    }

    fn finish(&mut self) -> Option<Term> {
        let total = self.0.total()?;
        if self.0.count == 0 {
            return Some(marked(total.to_term()));
        }
        let average = arithmetic(&Operation::Divide, &total, &Value::Number(Number::integer(self.0.count)))?;
        Some(marked(average.to_term()))
    }
}

struct Extreme {
    order: Ordering,
    /// With its key.
    best: Option<(String, Term)>,
}

impl AggregateFunctionAccumulator for Extreme {
    fn accumulate(&mut self, element: Term) {
        let key = sort_key(&plain(&element));
        if self.best.as_ref().is_none_or(|(best, _)| key.cmp(best) == self.order) {
            self.best = Some((key, element));
        }
    }

    fn finish(&mut self) -> Option<Term> {
        let (_, term) = self.best.take()?;
        Some(marked(plain(&term).into_owned()))
    }
}

type Language = Option<(String, Option<BaseDirection>)>;

#[derive(Default)]
struct Concat {
    separator: String,
    text: String,
    /// The language that all texts so far have, if there are any.
    language: Option<Language>,
    failed: bool,
}

impl AggregateFunctionAccumulator for Concat {
    fn accumulate(&mut self, element: Term) {
        let element = plain(&element);
        let (text, language) = match &*element {
            Term::Literal(l) => (l.value(), l.language().map(|language| (language.to_owned(), l.direction()))),
            Term::NamedNode(node) => (node.as_str(), None),
            _ => {
                self.failed = true;
                return;
            }
        };
        if self.language.is_some() {
            self.text += &self.separator;
        }
        self.text += text;
        self.language = match self.language.take() {
            Some(common) if common != language => Some(None),
            _ => Some(language),
        };
    }

    fn finish(&mut self) -> Option<Term> {
        if self.failed {
            return None;
        }
        let text = std::mem::take(&mut self.text);
        let literal = match self.language.take().flatten() {
            None => Literal::from(text),
            Some((language, None)) => Literal::new_language_tagged_literal_unchecked(text, language),
            Some((language, Some(direction))) => {
                Literal::new_directional_language_tagged_literal_unchecked(text, language, direction)
            }
        };
        Some(literal.into())
    }
}
