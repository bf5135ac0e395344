//! SUM. Floats and doubles are added exactly, and the result is rounded once. So it depends neither
//! on the order of the rows, nor on how threads, replicas and partitions have divided them.
//!
//! A *partial sum* is a literal that carries such a sum without rounding. Its text has the sum of
//! the integers and decimals, and then the digits and the exponent of a [`Dyadic`].

use super::float_sum::{FloatSum, Width};
use super::number::{Exact, Number};
use super::operator::{Operator, arithmetic, failure};
use super::value::Value;
use crate::budget::{Budget, Error, OrTypeError};
use num_bigint::BigInt;
use oxrdf::{Literal, NamedNodeRef, Term};
use std::fmt::Display;
use std::ops::{AddAssign, Mul, Neg, RangeInclusive};

const PARTIAL_FLOAT: &str = "urn:beam:partial-float";
const PARTIAL_DOUBLE: &str = "urn:beam:partial-double";

/// No sum of doubles has another exponent, or a longer text of its digits.
const EXPONENTS: RangeInclusive<i32> = -1074..=1200;
const DIGITS_BYTES_MAX: usize = 800;

/// The sum of numbers or of durations.
#[derive(Default)]
pub(super) struct Sum {
    /// The sum of all elements but finite floats and doubles.
    total: Option<Value>,
    floats: Option<(Width, Dyadic)>,
    pub count: u64,
}

impl Sum {
    pub fn add(&mut self, element: &Term, budget: &dyn Budget) -> Result<(), Error> {
        let (value, floats) = parts_of(element).or_type_error()?;
        budget.work(self.total.as_ref().map_or(0, Value::steps))?;
        self.total = Some(match &self.total {
            None => value,
            Some(total) => arithmetic(Operator::Add, total, &value)
                .ok_or_else(|| failure(Operator::Add, total, &value))?,
        });
        if let Some((width, number)) = floats {
            let (own, sum) = self.floats.get_or_insert_with(|| (width, Dyadic::default()));
            *own = width.max(*own);
            *sum += &number;
        }
        self.count += 1;
        Ok(())
    }

    /// Returns none if the result has too many digits.
    pub fn result(self) -> Option<Value> {
        let total = self.total.unwrap_or(Value::Number(Number::integer(0)));
        let (Some((width, floats)), Value::Number(number)) = (self.floats, &total) else {
            return Some(total);
        };
        let whole = match number {
            Number::Integer(exact) | Number::Decimal(exact) => {
                Number::Decimal(exact.plus(&floats.to_exact())?)
            }
            infinite => infinite.clone(),
        };
        Some(Value::Number(match (width, &whole) {
            (Width::Double, _) | (_, Number::Double(_)) => Number::Double(whole.to_double()),
            (Width::Float, _) => Number::Float(whole.to_float()),
        }))
    }

    /// The result for another sum, which is not rounded.
    pub fn partial_result(self) -> Option<Term> {
        match (&self.floats, &self.total) {
            (
                Some((width, Dyadic { digits, exponent })),
                Some(Value::Number(Number::Integer(exact) | Number::Decimal(exact))),
            ) => Some(partial_term(*width, exact, digits, *exponent)),
            _ => Some(self.result()?.to_term()),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        let of_floats = self.floats.as_ref().map_or(0, |(_, sum)| sum.heap_bytes());
        self.total.as_ref().map_or(0, Value::digits) + of_floats
    }
}

/// What an element adds to the total, and to the floats. Returns none if it cannot be added.
fn parts_of(element: &Term) -> Option<(Value, Option<(Width, Dyadic)>)> {
    let Some(value) = Value::of(element) else {
        let (exact, floats) = read_partial(element)?;
        return Some((Value::Number(Number::Decimal(exact)), Some(floats)));
    };
    let floats = match &value {
        Value::Number(Number::Float(number)) => {
            Some(Width::Float).zip(Dyadic::of((*number).into()))
        }
        Value::Number(Number::Double(number)) => Some(Width::Double).zip(Dyadic::of(*number)),
        Value::Number(_) | Value::Duration(_) => None,
        Value::Boolean(_) | Value::Moment(_) => return None,
    };
    Some((if floats.is_some() { Value::Number(Number::integer(0)) } else { value }, floats))
}

pub(super) fn partial_term(
    width: Width,
    exact: impl Display,
    digits: impl Display,
    exponent: i32,
) -> Term {
    let datatype = match width {
        Width::Float => PARTIAL_FLOAT,
        Width::Double => PARTIAL_DOUBLE,
    };
    let text = format!("{exact} {digits} {exponent}");
    Literal::new_typed_literal(text, NamedNodeRef::new_unchecked(datatype)).into()
}

fn read_partial(element: &Term) -> Option<(Exact, (Width, Dyadic))> {
    let Term::Literal(literal) = element else { return None };
    let width = match literal.datatype().as_str() {
        PARTIAL_FLOAT => Width::Float,
        PARTIAL_DOUBLE => Width::Double,
        _ => return None,
    };
    let (exact, floats) = literal.value().split_once(' ')?;
    let (digits, exponent) = floats.split_once(' ')?;
    let digits = (digits.len() <= DIGITS_BYTES_MAX).then(|| digits.parse().ok())??;
    let exponent = exponent.parse().ok().filter(|exponent| EXPONENTS.contains(exponent))?;
    Some((Exact::decimal(exact)?, (width, Dyadic { digits, exponent })))
}

/// A sum or a product of doubles: `digits`, times two to the power of `exponent`.
#[derive(Clone, Default)]
pub(super) struct Dyadic {
    digits: BigInt,
    exponent: i32,
}

impl Dyadic {
    /// Returns none for infinity and NaN.
    pub fn of(number: f64) -> Option<Dyadic> {
        let FloatSum { digits, exponent, .. } = FloatSum::of(number, Width::Double)?;
        Some(Dyadic { digits: digits.into(), exponent: exponent.into() })
    }

    pub fn integer(number: u64) -> Dyadic {
        Dyadic { digits: number.into(), exponent: 0 }
    }

    pub fn to_exact(&self) -> Exact {
        Exact::of_binary(&self.digits, self.exponent)
    }

    pub fn heap_bytes(&self) -> usize {
        self.digits.bits().div_ceil(u64::BITS.into()) as usize * size_of::<u64>()
    }
}

impl AddAssign<&Dyadic> for Dyadic {
    fn add_assign(&mut self, other: &Dyadic) {
        if other.exponent < self.exponent {
            self.digits <<= self.exponent - other.exponent;
            self.exponent = other.exponent;
        }
        self.digits += &other.digits << (other.exponent - self.exponent);
    }
}

impl Mul for &Dyadic {
    type Output = Dyadic;

    fn mul(self, other: &Dyadic) -> Dyadic {
        Dyadic { digits: &self.digits * &other.digits, exponent: self.exponent + other.exponent }
    }
}

impl Neg for Dyadic {
    type Output = Dyadic;

    fn neg(self) -> Dyadic {
        Dyadic { digits: -self.digits, ..self }
    }
}
