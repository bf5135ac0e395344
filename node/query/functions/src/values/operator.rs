//! The operators of comparison and arithmetic.

use super::cell::Cell;
use super::compare::{equal, ordered};
use super::limits::{no_result, too_many_digits, too_many_years};
use super::time::{Duration, Moment};
use super::value::Value;
use crate::budget::{Budget, Error, OrTypeError};
use std::cmp::Ordering;

/// An operator with two operands. `!=` is the negation of `=`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operator {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Multiply,
    Divide,
}

/// Applies an operator. Small integers and strings take a short cut that allocates nothing.
pub fn binary<'a>(
    operator: Operator,
    a: Cell<'_>,
    b: Cell<'_>,
    budget: &dyn Budget,
) -> Result<Cell<'a>, Error> {
    budget.work(a.steps() + b.steps())?;
    let integers = a.integer().and_then(|a| Some((a, b.integer()?)));
    let order = || integers.map(|(a, b)| a.cmp(&b)).or_else(|| Some(a.simple()?.cmp(b.simple()?)));
    let compare = |fits: fn(Ordering) -> bool| {
        order().map(fits).or_else(|| ordered(&a, &b, fits)).map(Cell::from)
    };
    let general = || Some(Cell::from(arithmetic(operator, &*a.value()?, &*b.value()?)?));
    let compute = |small: fn(i64, i64) -> Option<i64>| {
        integers.and_then(|(a, b)| small(a, b)).map(Cell::Integer).or_else(general)
    };
    let result = match operator {
        Operator::Equal => order().map(Ordering::is_eq).or_else(|| equal(&a, &b)).map(Cell::from),
        Operator::Less => compare(Ordering::is_lt),
        Operator::LessOrEqual => compare(Ordering::is_le),
        Operator::Greater => compare(Ordering::is_gt),
        Operator::GreaterOrEqual => compare(Ordering::is_ge),
        Operator::Add => compute(i64::checked_add),
        Operator::Subtract => compute(i64::checked_sub),
        Operator::Multiply => compute(i64::checked_mul),
        Operator::Divide => general(),
    };
    result.ok_or_else(|| match (a.value(), b.value()) {
        (Some(a), Some(b)) => failure(operator, &a, &b),
        _ => no_result([&a, &b]),
    })
}

/// Why an operator has no result for two values.
#[cold]
pub fn failure(operator: Operator, a: &Value, b: &Value) -> Error {
    use Operator as O;
    let has_date = |moment: &Moment| matches!(moment, Moment::DateTime(_) | Moment::Date(_));
    let has_length = |duration: &Duration| duration.datatype() != "duration";
    let has_result = match (operator, a, b) {
        (O::Divide, _, Value::Number(divisor)) if !divisor.is_true() => false,
        (_, Value::Number(_), Value::Number(_)) => return too_many_digits(),
        (O::Add | O::Subtract, Value::Moment(moment), Value::Duration(_))
        | (O::Add, Value::Duration(_), Value::Moment(moment)) => has_date(moment),
        (O::Subtract, Value::Moment(a), Value::Moment(b)) => {
            has_date(a) && a.datatype() == b.datatype()
        }
        (O::Add | O::Subtract, Value::Duration(a), Value::Duration(b)) => {
            has_length(a) && a.datatype() == b.datatype()
        }
        (O::Multiply | O::Divide, Value::Duration(duration), Value::Number(number))
        | (O::Multiply, Value::Number(number), Value::Duration(duration)) => {
            has_length(duration) && number.to_exact().is_some()
        }
        _ => false,
    };
    if has_result { too_many_years() } else { Error::Type }
}

/// `+` before a number or a duration.
pub fn plus<'a>(a: Cell<'_>) -> Result<Cell<'a>, Error> {
    match a.value().ok_or_else(|| no_result([&a]))?.into_owned() {
        value @ (Value::Number(_) | Value::Duration(_)) => Ok(value.into()),
        _ => Err(Error::Type),
    }
}

/// `-` before a number or a duration.
pub fn minus<'a>(a: Cell<'_>) -> Result<Cell<'a>, Error> {
    match a.value().ok_or_else(|| no_result([&a]))?.into_owned() {
        Value::Number(number) => Ok(number.negative().into()),
        Value::Duration(duration) => {
            Ok(Value::Duration(duration.negative().or_type_error()?).into())
        }
        _ => Err(Error::Type),
    }
}

/// `+`, `-`, `*` and `/`.
pub fn arithmetic(operator: Operator, a: &Value, b: &Value) -> Option<Value> {
    use Operator as O;
    Some(match (operator, a, b) {
        (O::Add, Value::Number(a), Value::Number(b)) => Value::Number(a.plus(b)?),
        (O::Subtract, Value::Number(a), Value::Number(b)) => Value::Number(a.minus(b)?),
        (O::Multiply, Value::Number(a), Value::Number(b)) => Value::Number(a.times(b)?),
        (O::Divide, Value::Number(a), Value::Number(b)) => Value::Number(a.over(b)?),
        (O::Add, Value::Moment(moment), Value::Duration(duration))
        | (O::Add, Value::Duration(duration), Value::Moment(moment)) => {
            Value::Moment(moment.plus(*duration)?)
        }
        (O::Subtract, Value::Moment(moment), Value::Duration(duration)) => {
            Value::Moment(moment.plus(duration.negative()?)?)
        }
        (O::Subtract, Value::Moment(a), Value::Moment(b)) => Value::Duration(a.since(*b)?),
        (O::Add, Value::Duration(a), Value::Duration(b)) => Value::Duration(a.plus(*b)?),
        (O::Subtract, Value::Duration(a), Value::Duration(b)) => {
            Value::Duration(a.plus(b.negative()?)?)
        }
        (O::Multiply, Value::Duration(duration), Value::Number(factor))
        | (O::Multiply, Value::Number(factor), Value::Duration(duration)) => {
            Value::Duration(duration.times(factor)?)
        }
        (O::Divide, Value::Duration(duration), Value::Number(divisor)) => {
            Value::Duration(duration.over(divisor)?)
        }
        (O::Divide, Value::Duration(a), Value::Duration(b)) => Value::Number(a.ratio(*b)?),
        _ => return None,
    })
}
