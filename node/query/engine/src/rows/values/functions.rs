//! The functions of one value that have kernels.

use super::arithmetic::TENS;
use super::{SECOND, Scalar, Truth};
use beam_wire::term::InlineValue::{self, Decimal, Double, Float, Integer, Time};
use beam_wire::term::{Family, Timestamp, XSD};

/// Replaces each value of a column by the result for it.
pub type Unary = fn(&mut [Scalar]);

/// The kernel of a function, by its keyword or its IRI.
pub fn unary(name: &str) -> Option<Unary> {
    Some(match name.strip_prefix(XSD).unwrap_or(name) {
        "YEAR" => {
            |all| each(all, |value| Some(Integer(time(value, Family::Year)?.date()?[0].into())))
        }
        "MONTH" => |all| {
            each(all, |value| Some(Integer(time(value, Family::YearMonth)?.date()?[1].into())))
        },
        "DAY" => {
            |all| each(all, |value| Some(Integer(time(value, Family::Date)?.date()?[2].into())))
        }
        "HOURS" => {
            |all| each(all, |value| Some(Integer(time(value, Family::DateTime)?.clock()[0].into())))
        }
        "MINUTES" => {
            |all| each(all, |value| Some(Integer(time(value, Family::DateTime)?.clock()[1].into())))
        }
        "SECONDS" => |all| each(all, seconds),
        "-" => |all| each(all, |value| signed(value, i128::checked_neg, |number| -number)),
        "ABS" => |all| each(all, |value| signed(value, i128::checked_abs, f64::abs)),
        "FLOOR" => |all| each(all, |value| whole(value, |_| 0, f64::floor)),
        "CEIL" => |all| each(all, |value| whole(value, |one| one - 1, f64::ceil)),
        "ROUND" => |all| each(all, |value| whole(value, |one| one / 2, half_up)),
        "isNUMERIC" => |all| each(all, |value| Some(InlineValue::Boolean(value.is_number()))),
        "STRLEN" => |all| {
            each(all, |value| {
                Some(Integer(str::from_utf8(text(&value)?).ok()?.chars().count() as i128))
            })
        },
        "double" => |all| each(all, |value| value.to_double().map(Double)),
        "float" => |all| each(all, |value| value.to_float().map(Float)),
        "decimal" => {
            |all| each(all, |value| value.to_exact().map(|(digits, scale)| Decimal(digits, scale)))
        }
        "integer" => |all| each(all, truncated),
        "dateTime" => {
            |all| each(all, |value| Some(Time(Family::DateTime, time(value, Family::Date)?)))
        }
        "date" => |all| each(all, day),
        _ => return None,
    })
}

/// LANGMATCHES.
#[inline]
pub fn language_matches(tag: Scalar, range: &str) -> Truth {
    match (tag, text(&tag)) {
        (Scalar::Term(id), Some(tag)) if id.family() == Family::String => {
            beam_functions::language_matches(tag, range.as_bytes()).into()
        }
        (Scalar::Error, _) => Truth::Error,
        _ => Truth::Unknown,
    }
}

/// Where the function returns none, the result is unknown.
#[inline]
fn each(column: &mut [Scalar], function: impl Fn(Scalar) -> Option<InlineValue>) {
    for value in column.iter_mut().filter(|value| !matches!(value, Scalar::Error | Scalar::Unknown))
    {
        *value = function(*value).map_or(Scalar::Unknown, Scalar::Value);
    }
}

fn text(value: &Scalar) -> Option<&[u8]> {
    if let Scalar::Term(id) = value { id.text() } else { None }
}

/// A time that is at least as precise as those of a family.
#[inline]
fn time(value: Scalar, coarsest: Family) -> Option<Timestamp> {
    match value {
        Scalar::Value(Time(family, time)) if family <= coarsest => Some(time),
        _ => None,
    }
}

fn seconds(value: Scalar) -> Option<InlineValue> {
    let time = time(value, Family::DateTime)?;
    let whole = i128::from(time.clock()[2]);
    Some(if time.nanos == 0 {
        Decimal(whole, 0)
    } else {
        Decimal(whole * SECOND + i128::from(time.nanos), 9)
    })
}

fn day(value: Scalar) -> Option<InlineValue> {
    let time = time(value, Family::Date)?;
    let since_midnight = time.clock().into_iter().fold(0, |sum, part| 60 * sum + part);
    Some(Time(Family::Date, Timestamp { seconds: time.seconds - since_midnight, nanos: 0, ..time }))
}

#[inline]
fn signed(
    value: Scalar,
    exact: impl Fn(i128) -> Option<i128>,
    floating: impl Fn(f64) -> f64,
) -> Option<InlineValue> {
    Some(match value {
        Scalar::Value(Integer(digits)) => Integer(exact(digits)?),
        Scalar::Value(Decimal(digits, scale)) => Decimal(exact(digits)?, scale),
        Scalar::Value(Float(number)) => Float(floating(number.into()) as f32),
        Scalar::Value(Double(number)) => Double(floating(number)),
        _ => return None,
    })
}

/// A decimal is rounded down after something is `added`, which depends on the digits of the number
/// one.
#[inline]
fn whole(
    value: Scalar,
    added: impl Fn(i128) -> i128,
    floating: impl Fn(f64) -> f64,
) -> Option<InlineValue> {
    let Scalar::Value(Decimal(digits, scale)) = value else { return signed(value, Some, floating) };
    let one = TENS[usize::from(scale)];
    Some(Decimal(digits.checked_add(added(one))?.div_euclid(one), 0))
}

fn half_up(number: f64) -> f64 {
    if number.fract() == -0.5 { number.ceil() } else { number.round() }
}

fn truncated(value: Scalar) -> Option<InlineValue> {
    // Larger floats are cast by way of their shortest decimal.
    let if_small =
        |number: f64, bits: u32| (number.abs() < (1u64 << bits) as f64).then_some(number as i128);
    Some(Integer(match value {
        Scalar::Value(Float(number)) => if_small(number.into(), f32::MANTISSA_DIGITS)?,
        Scalar::Value(Double(number)) => if_small(number, f64::MANTISSA_DIGITS)?,
        _ => value.to_exact().map(|(digits, scale)| digits / TENS[usize::from(scale)])?,
    }))
}
