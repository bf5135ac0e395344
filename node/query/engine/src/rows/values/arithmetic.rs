//! `+`, `-`, `*` and `/`, with the promotions of XPath.

use super::{SECOND, Scalar, nanoseconds};
use beam_functions::{FloatSum, Operator, Width};
use beam_wire::term::InlineValue::{self, Decimal, Double, Float, Integer, Time};
use beam_wire::term::{Family, Timestamp};
use std::ops::{Add, Div, Mul, Sub};

/// The fraction digits of a quotient, and the most of an inline decimal.
pub const FRACTION_DIGITS: u8 = 18;

/// The powers of ten. No decimal has more fraction digits than this has powers.
pub const TENS: [i128; 39] = {
    let mut tens = [1; 39];
    let mut power = 1;
    while power < tens.len() {
        tens[power] = 10 * tens[power - 1];
        power += 1;
    }
    tens
};

/// The most fraction digits of a computed decimal.
pub const TAIL_DIGITS: usize = TENS.len() - 1;

/// The digits of an integer or a decimal, and how many of them follow the point.
pub type Exact = (i128, u8);

/// Two numbers of the same type.
pub enum Pair {
    Exact(Exact, Exact),
    Float(f32, f32),
    Double(f64, f64),
}

impl Scalar {
    #[inline(always)]
    pub fn compute(self, operator: Operator, other: Scalar) -> Scalar {
        let value = match self.pair(other) {
            Some(Pair::Exact(_, (0, _))) if operator == Operator::Divide => return Scalar::Error,
            Some(Pair::Exact(a, b)) => {
                let are_integers =
                    matches!((self, other), (Scalar::Value(Integer(_)), Scalar::Value(Integer(_))));
                exact(operator, a, b).map(|(digits, scale)| {
                    if are_integers && scale == 0 {
                        Integer(digits)
                    } else {
                        Decimal(digits, scale)
                    }
                })
            }
            Some(Pair::Float(a, b)) => Some(Float(floating(operator, a, b))),
            Some(Pair::Double(a, b)) => Some(Double(floating(operator, a, b))),
            None => return of_times(operator, self, other),
        };
        value.map_or(Scalar::Unknown, Scalar::Value)
    }

    /// Adds a number so many times to a sum, which is unknown before its first number. None if the
    /// result might not fit into an id.
    #[inline]
    pub fn add_to(self, sum: Scalar, times: u32) -> Option<Scalar> {
        if let (Scalar::Value(Integer(number)), Scalar::Value(Integer(before))) = (self, sum) {
            return Some(Scalar::integer(before.checked_add(product(number, times.into())?)?));
        }
        let part = if times == 1 {
            self
        } else {
            self.compute(Operator::Multiply, Scalar::integer(times))
        };
        let before = if matches!(sum, Scalar::Unknown) { Scalar::integer(0) } else { sum };
        let sum = before.compute(Operator::Add, part);
        let fits = match sum {
            Scalar::Value(Decimal(digits, scale)) => {
                scale <= FRACTION_DIGITS
                    && digits.unsigned_abs() < TENS[17 + usize::from(scale)] as u128
            }
            _ => sum.is_number(),
        };
        fits.then_some(sum)
    }

    /// Splits off the digits of a decimal that no id has room for. They are returned with
    /// [`TAIL_DIGITS`] fraction digits.
    #[inline]
    pub fn without_tail(self) -> (Scalar, i128) {
        match self {
            Scalar::Value(Decimal(digits, scale)) if scale > FRACTION_DIGITS => {
                let unit = TENS[usize::from(scale - FRACTION_DIGITS)];
                let head = digits / unit;
                let tail = (digits - head * unit) * TENS[TAIL_DIGITS - usize::from(scale)];
                (Scalar::Value(Decimal(head, FRACTION_DIGITS)), tail)
            }
            _ => (self, 0),
        }
    }

    /// A finite float or double, which no sum may round.
    #[inline]
    pub fn to_float_sum(self) -> Option<FloatSum> {
        match self {
            Scalar::Value(Double(number)) => FloatSum::of(number, Width::Double),
            Scalar::Value(Float(number)) => FloatSum::of(number.into(), Width::Float),
            _ => None,
        }
    }

    /// The nearest float or double of a sum.
    #[inline]
    pub fn rounded(sum: FloatSum) -> Scalar {
        Scalar::Value(match sum.width {
            Width::Float => Float(sum.rounded() as f32),
            Width::Double => Double(sum.rounded()),
        })
    }

    /// Returns the two values as a pair of one numeric type, or none unless both are numbers.
    #[inline(always)]
    pub(super) fn pair(self, other: Scalar) -> Option<Pair> {
        if let (Some(a), Some(b)) = (self.to_exact(), other.to_exact()) {
            return Some(Pair::Exact(a, b));
        }
        Some(match (self, other) {
            (Scalar::Value(Double(_)), _) | (_, Scalar::Value(Double(_))) => {
                Pair::Double(self.to_double()?, other.to_double()?)
            }
            (Scalar::Value(Float(_)), _) | (_, Scalar::Value(Float(_))) => {
                Pair::Float(self.to_float()?, other.to_float()?)
            }
            _ => return None,
        })
    }

    #[inline(always)]
    pub fn to_exact(self) -> Option<Exact> {
        match self {
            Scalar::Value(Integer(digits)) => Some((digits, 0)),
            Scalar::Value(Decimal(digits, scale)) => Some((digits, scale)),
            _ => None,
        }
    }

    /// The nearest double of a number.
    #[inline]
    pub fn to_double(self) -> Option<f64> {
        match self {
            Scalar::Value(Double(number)) => Some(number),
            Scalar::Value(Float(number)) => Some(number.into()),
            _ => match self.to_exact()? {
                // Both operands are exact as doubles, so only the division rounds.
                (digits, scale @ ..=FRACTION_DIGITS)
                    if digits.unsigned_abs() < 1 << f64::MANTISSA_DIGITS =>
                {
                    Some(digits as i64 as f64 / TENS[usize::from(scale)] as i64 as f64)
                }
                (digits, 0) => Some(digits as f64),
                long => rounded(long),
            },
        }
    }

    /// The nearest float of a number.
    #[inline]
    pub fn to_float(self) -> Option<f32> {
        let double = self.to_double()?;
        // Rounding twice goes wrong only by way of the middle between two floats.
        let is_middle =
            double.to_bits().trailing_zeros() == f64::MANTISSA_DIGITS - f32::MANTISSA_DIGITS - 1;
        self.to_exact().filter(|_| is_middle).map_or(Some(double as f32), rounded)
    }
}

/// The standard library rounds correctly, but only when it parses.
#[cold]
fn rounded<F: std::str::FromStr>((digits, scale): Exact) -> Option<F> {
    format!("{digits}e-{scale}").parse().ok()
}

/// The digits of a number with so many fraction digits. None if they overflow.
#[inline(always)]
pub fn at_scale((digits, own): Exact, scale: u8) -> Option<i128> {
    if own == scale {
        Some(digits)
    } else {
        product(digits, *TENS.get(usize::from(scale.checked_sub(own)?))?)
    }
}

#[inline(always)]
fn product(a: i128, b: i128) -> Option<i128> {
    match (i64::try_from(a), i64::try_from(b)) {
        (Ok(a), Ok(b)) => Some(i128::from(a) * i128::from(b)),
        _ => a.checked_mul(b),
    }
}

#[inline(always)]
fn exact(operator: Operator, a: Exact, b: Exact) -> Option<Exact> {
    let scale = a.1.max(b.1);
    Some(match operator {
        Operator::Add => (at_scale(a, scale)?.checked_add(at_scale(b, scale)?)?, scale),
        Operator::Subtract => (at_scale(a, scale)?.checked_sub(at_scale(b, scale)?)?, scale),
        Operator::Multiply if usize::from(a.1 + b.1) < TENS.len() => {
            (product(a.0, b.0)?, a.1 + b.1)
        }
        Operator::Divide if scale <= FRACTION_DIGITS => quotient(a, b)?,
        _ => return None,
    })
}

/// A quotient goes on until it has as many significant digits as a large one has fraction digits.
#[inline]
fn quotient(a: Exact, b: Exact) -> Option<Exact> {
    let mut scale = FRACTION_DIGITS;
    loop {
        let dividend = at_scale(a, scale + b.1)?;
        let digits = dividend.checked_div(b.0)?;
        let is_long = digits.unsigned_abs() >= TENS[usize::from(FRACTION_DIGITS) - 1] as u128;
        if is_long || digits * b.0 == dividend {
            return (usize::from(scale) < TENS.len()).then_some((digits, scale));
        }
        scale += 1;
    }
}

#[inline(always)]
fn floating<F: Add<Output = F> + Sub<Output = F> + Mul<Output = F> + Div<Output = F>>(
    operator: Operator,
    a: F,
    b: F,
) -> F {
    match operator {
        Operator::Add => a + b,
        Operator::Subtract => a - b,
        Operator::Multiply => a * b,
        _ => a / b,
    }
}

fn of_times(operator: Operator, a: Scalar, b: Scalar) -> Scalar {
    match (operator, a, b) {
        (_, Scalar::Error | Scalar::Term(_), _) | (_, _, Scalar::Error | Scalar::Term(_)) => {
            Scalar::Error
        }
        (
            Operator::Subtract,
            Scalar::Value(Time(family @ (Family::DateTime | Family::Date), a)),
            Scalar::Value(Time(other, b)),
        ) if family == other => Scalar::Duration(nanoseconds(a) - nanoseconds(b)),
        (Operator::Add, Scalar::Value(time), Scalar::Duration(length)) => after(time, length),
        (Operator::Subtract, Scalar::Value(time), Scalar::Duration(length)) => after(time, -length),
        _ => Scalar::Unknown,
    }
}

fn after(start: InlineValue, length: i128) -> Scalar {
    let (family, time) = match start {
        Time(Family::DateTime, time) => (Family::DateTime, time),
        Time(Family::Date, time) if length % (86_400 * SECOND) == 0 => (Family::Date, time),
        _ => return Scalar::Unknown,
    };
    let end = nanoseconds(time) + length;
    let Ok(seconds) = end.div_euclid(SECOND).try_into() else { return Scalar::Unknown };
    let end = Timestamp { seconds, nanos: end.rem_euclid(SECOND) as u32, ..time };
    end.date().map_or(Scalar::Unknown, |_| Scalar::Value(Time(family, end)))
}
