//! Functions of numbers. Those of `math:` are computed by `libm`, so that all replicas have the
//! same result, whatever their system.

use super::plain;
use crate::Name::Keyword;
use crate::Volatility::Volatile;
use crate::budget::{Context, Error, OrTypeError};
use crate::function::Function;
use crate::values::{Cell, DIGIT_STEPS, Exact, Half, Number, Value};

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("ABS"), 1..=1, "the absolute value", absolute),
    plain(iri!(fn: "abs"), 1..=1, "the absolute value", absolute),
    plain(Keyword("CEIL"), 1..=1, "the number rounded up", ceiling),
    plain(iri!(fn: "ceiling"), 1..=1, "the number rounded up", ceiling),
    plain(Keyword("FLOOR"), 1..=1, "the number rounded down", floor),
    plain(iri!(fn: "floor"), 1..=1, "the number rounded down", floor),
    plain(Keyword("ROUND"), 1..=1, "the nearest whole number; halves are rounded up", |a, _| {
        Ok(number(&a[0])?.rounded().into())
    }),
    plain(iri!(fn: "round"), 1..=2, ROUND, |a, cx| round(a, Half::Up, cx)),
    plain(iri!(fn: "round-half-to-even"), 1..=2, ROUND, |a, cx| round(a, Half::ToEven, cx)),
    plain(Keyword("RAND"), 0..=0, "a random double, at least 0 and less than 1", random)
        .with_volatility(Volatile),
    plain(iri!(math: "pi"), 0..=0, "that constant", |_, _| {
        Ok(Number::Double(std::f64::consts::PI).into())
    }),
    plain(iri!(math: "e"), 0..=0, "that constant", |_, _| {
        Ok(Number::Double(std::f64::consts::E).into())
    }),
    plain(iri!(math: "sqrt"), 1..=1, DOUBLE, |a, _| of_double(a, libm::sqrt)),
    plain(iri!(math: "exp"), 1..=1, DOUBLE, |a, _| of_double(a, libm::exp)),
    plain(iri!(math: "exp10"), 1..=1, DOUBLE, |a, _| of_double(a, libm::exp10)),
    plain(iri!(math: "log"), 1..=1, DOUBLE, |a, _| of_double(a, libm::log)),
    plain(iri!(math: "log10"), 1..=1, DOUBLE, |a, _| of_double(a, libm::log10)),
    plain(iri!(math: "sin"), 1..=1, DOUBLE, |a, _| of_double(a, libm::sin)),
    plain(iri!(math: "cos"), 1..=1, DOUBLE, |a, _| of_double(a, libm::cos)),
    plain(iri!(math: "tan"), 1..=1, DOUBLE, |a, _| of_double(a, libm::tan)),
    plain(iri!(math: "asin"), 1..=1, DOUBLE, |a, _| of_double(a, libm::asin)),
    plain(iri!(math: "acos"), 1..=1, DOUBLE, |a, _| of_double(a, libm::acos)),
    plain(iri!(math: "atan"), 1..=1, DOUBLE, |a, _| of_double(a, libm::atan)),
    plain(iri!(math: "atan2"), 2..=2, "the angle of the point (y, x)", |a, _| {
        of_doubles(a, libm::atan2)
    }),
    plain(iri!(math: "pow"), 2..=2, "the first number to the power of the second", |a, _| {
        of_doubles(a, libm::pow)
    }),
];

const ROUND: &str = "the number rounded to that many digits after the point, or to none";
const DOUBLE: &str = "a double; angles are in radians, and `math:log` is the natural logarithm";

fn number(cell: &Cell<'_>) -> Result<Number, Error> {
    cell.number().or_type_error()
}

fn absolute<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    Ok(number(&arguments[0])?.map(Exact::absolute, f32::abs, f64::abs).into())
}

fn ceiling<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    Ok(number(&arguments[0])?.map(Exact::ceiling, f32::ceil, f64::ceil).into())
}

fn floor<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    Ok(number(&arguments[0])?.map(Exact::floor, f32::floor, f64::floor).into())
}

fn round<'a>(arguments: &[Cell<'a>], half: Half, cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let precision = match arguments.get(1).map(Cell::value) {
        None => 0,
        Some(value) => match value.as_deref() {
            // A precision beyond these has the same effect as they have.
            Some(Value::Number(digits @ Number::Integer(_))) => digits.to_double() as i16,
            _ => return Err(Error::Type),
        },
    };
    cx.work(usize::from(precision.unsigned_abs()) * DIGIT_STEPS)?;
    Ok(number(&arguments[0])?.rounded_to(precision, half).or_type_error()?.into())
}

fn random<'a>(_: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let bits = u128::from_le_bytes(cx.random()) as u64 >> (64 - f64::MANTISSA_DIGITS);
    Ok(Number::Double(bits as f64 / (1u64 << f64::MANTISSA_DIGITS) as f64).into())
}

fn of_double<'a>(arguments: &[Cell<'_>], function: fn(f64) -> f64) -> Result<Cell<'a>, Error> {
    Ok(Number::Double(function(number(&arguments[0])?.to_double())).into())
}

fn of_doubles<'a>(
    arguments: &[Cell<'_>],
    function: fn(f64, f64) -> f64,
) -> Result<Cell<'a>, Error> {
    Ok(Number::Double(function(
        number(&arguments[0])?.to_double(),
        number(&arguments[1])?.to_double(),
    ))
    .into())
}
