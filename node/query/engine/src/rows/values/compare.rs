//! `=` and `<`, and the total order of ORDER BY, MIN and MAX.

use super::arithmetic::{Exact, Pair, TENS, at_scale};
use super::{Scalar, Truth, nanoseconds};
use beam_functions::Operator;
use beam_wire::TermId;
use beam_wire::term::Family;
use beam_wire::term::InlineValue::{Boolean, Time};
use std::cmp::Ordering;

/// A missing time zone matters only beside a date that is closer than this: a day and 14 hours.
const ZONE_MATTERS_SECONDS: u64 = 38 * 3600 + 1;

impl Scalar {
    #[inline(always)]
    pub fn compare(self, operator: Operator, other: Scalar) -> Truth {
        let holds = |order: Ordering| match operator {
            Operator::Less => order.is_lt(),
            Operator::LessOrEqual => order.is_le(),
            Operator::Greater => order.is_gt(),
            Operator::GreaterOrEqual => order.is_ge(),
            _ => order.is_eq(),
        };
        let order = match (self.pair(other), self, other) {
            (Some(Pair::Exact(a, b)), ..) => of_exact(a, b),
            // Every comparison with NaN is false.
            (Some(Pair::Float(a, b)), ..) => return a.partial_cmp(&b).is_some_and(holds).into(),
            (Some(Pair::Double(a, b)), ..) => return a.partial_cmp(&b).is_some_and(holds).into(),
            (_, Scalar::Value(Time(family, a)), Scalar::Value(Time(of_other, b))) => {
                let is_certain = ![family, of_other].contains(&Family::Date)
                    || a.zone.is_some() == b.zone.is_some()
                    || a.seconds.abs_diff(b.seconds) > ZONE_MATTERS_SECONDS;
                (is_certain && time_line(family) == time_line(of_other))
                    .then(|| (a.seconds, a.nanos).cmp(&(b.seconds, b.nanos)))
            }
            (_, Scalar::Value(Boolean(a)), Scalar::Value(Boolean(b))) => Some(a.cmp(&b)),
            (_, Scalar::Duration(a), Scalar::Duration(b)) => Some(a.cmp(&b)),
            (_, Scalar::Error, _) | (_, _, Scalar::Error) => return Truth::Error,
            (_, Scalar::Unknown, _) | (_, _, Scalar::Unknown) => None,
            (_, Scalar::Term(a), Scalar::Term(b)) if operator == Operator::Equal => {
                return (a == b).into();
            }
            (_, Scalar::Term(a), Scalar::Term(b)) => of_strings(a, b),
            _ if operator == Operator::Equal => return Truth::False,
            _ => return Truth::Error,
        };
        order.map_or(Truth::Unknown, |order| holds(order).into())
    }

    /// Whether a number or a time is less than a bound or greater. None unless that holds in any
    /// time zone, too.
    pub fn side_of(self, bound: Scalar) -> Option<Ordering> {
        let is_clear = match (self, bound) {
            (Scalar::Value(Time(_, a)), Scalar::Value(Time(_, b))) => {
                a.seconds.abs_diff(b.seconds) > ZONE_MATTERS_SECONDS
            }
            _ => self.is_number() && bound.is_number(),
        };
        let sides = [(Operator::Less, Ordering::Less), (Operator::Greater, Ordering::Greater)];
        let holds = |(operator, _): &(Operator, _)| {
            is_clear && self.compare(*operator, bound) == Truth::True
        };
        sides.into_iter().find(holds).map(|(_, side)| side)
    }

    /// For MIN and MAX: whether it replaces the best value, which is unknown before the first one.
    /// None if it takes texts to find out.
    #[inline]
    pub fn is_better(self, best: Scalar, better: Ordering) -> Option<bool> {
        if matches!(best, Scalar::Unknown) {
            self.order(self).map(|_| true)
        } else {
            self.order(best).map(|order| order == better)
        }
    }

    /// How the two are sorted. None if it takes their texts to find out.
    #[inline]
    pub fn order(self, other: Scalar) -> Option<Ordering> {
        if let (Some(a), Some(b)) = (self.to_exact(), other.to_exact()) {
            return of_exact(a, b);
        }
        let ((class, a), (of_other, b)) = (order_key(self)?, order_key(other)?);
        (class == of_other).then(|| a.cmp(&b))
    }
}

/// Numbers that sort as the values do, with unbound ones first. None unless all are numbers, or all
/// are times, and so on.
pub fn order_keys(values: &[Scalar]) -> Option<Vec<i128>> {
    let mut bound = values.iter().filter(|value| !matches!(value, Scalar::Error));
    let scale = bound.try_fold(0, |most, value| Some(value.to_exact()?.1.max(most)));
    let mut class = None;
    let mut keys = Vec::with_capacity(values.len());
    for value in values {
        let key = match (value, scale) {
            (Scalar::Error, _) => {
                keys.push(i128::MIN);
                continue;
            }
            (_, Some(scale)) => at_scale(value.to_exact()?, scale)?,
            (_, None) => order_key(*value).filter(|(own, _)| class.get_or_insert(*own) == own)?.1,
        };
        keys.push(key.checked_add(1)?);
    }
    Some(keys)
}

/// A class of values, and a number that sorts them within it.
#[inline]
fn order_key(value: Scalar) -> Option<(Family, i128)> {
    Some(match value {
        Scalar::Value(Time(family, time)) => (time_line(family), nanoseconds(time)),
        Scalar::Value(Boolean(truth)) => (Family::Boolean, truth.into()),
        Scalar::Term(id @ TermId([_, text @ ..])) if is_short_string(id) => {
            (Family::String, i128::from_be_bytes(text) ^ i128::MIN)
        }
        // Different numbers with more digits may have the same double.
        _ if value.to_exact().is_some_and(|(digits, _)| {
            digits.unsigned_abs() >= TENS[f64::DIGITS as usize] as u128
        }) =>
        {
            return None;
        }
        _ => {
            let number = value.to_double()?;
            let size = i128::from(number.abs().to_bits());
            (Family::Double, if number < 0.0 { -size } else { size })
        }
    })
}

#[inline(always)]
fn of_exact(a: Exact, b: Exact) -> Option<Ordering> {
    let scale = a.1.max(b.1);
    Some(at_scale(a, scale)?.cmp(&at_scale(b, scale)?))
}

fn of_strings(a: TermId, b: TermId) -> Option<Ordering> {
    (a == b || is_short_string(a) && is_short_string(b)).then(|| a.cmp(&b))
}

#[inline]
fn is_short_string(id: TermId) -> bool {
    id.is_inline() && id.family() == Family::String
}

/// Dates are compared with dateTimes.
#[inline]
fn time_line(family: Family) -> Family {
    if family == Family::Date { Family::DateTime } else { family }
}
