//! Predicates that are exact for all finite coordinates. Each tries floating point first, with a
//! bound on its error.

use geo_types::Coord;
use num_bigint::{BigInt, Sign};
use std::cmp::Ordering;

/// Bounds the error of a determinant, relative to the sum of its products (Shewchuk, "Adaptive
/// Precision Floating-Point Arithmetic and Fast Robust Geometric Predicates", 1997, has 3.4e-16).
const RELATIVE_ERROR: f64 = 2.0 * f64::EPSILON;

/// Bounds what products lose by underflow.
const ABSOLUTE_ERROR: f64 = 1e-300;

/// Where `point` lies, seen along the line from `from` to `to`: `Greater` on the left, `Less` on
/// the right, `Equal` on it.
#[inline]
pub(crate) fn orientation(from: Coord, to: Coord, point: Coord) -> Ordering {
    let (area, error) = estimate(from, to, point);
    if area > error {
        Ordering::Greater
    } else if area < -error {
        Ordering::Less
    } else {
        exact_orientation(from, to, point)
    }
}

/// Twice the signed area of a triangle, and a bound on its error. After an overflow, no comparison
/// of the two holds.
#[inline]
fn estimate(from: Coord, to: Coord, point: Coord) -> (f64, f64) {
    let left = (to.x - from.x) * (point.y - from.y);
    let right = (to.y - from.y) * (point.x - from.x);
    (left - right, (left.abs() + right.abs()) * RELATIVE_ERROR + ABSOLUTE_ERROR)
}

fn exact_orientation(from: Coord, to: Coord, point: Coord) -> Ordering {
    if point == from || point == to || from == to {
        return Ordering::Equal;
    }
    let is_moderate = |number: f64| number == 0.0 || (1e-100..1e100).contains(&number.abs());
    if ![from, to, point].iter().all(|corner| is_moderate(corner.x) && is_moderate(corner.y)) {
        let [from, to, point] = integers([from, to, point]);
        return sign(&area(&from, &to, &point));
    }
    let [from, to, point] = [from, to, point].map(|Coord { x, y }| robust::Coord { x, y });
    robust::orient2d(from, to, point).partial_cmp(&0.0).expect("moderate numbers have an area")
}

/// The order in which the way from `from` to `to` crosses two lines, or `None` if floating point
/// can't tell. Each line has `from` on its left and `to` on its right.
pub(crate) fn estimate_crossings(
    from: Coord,
    to: Coord,
    first: [Coord; 2],
    second: [Coord; 2],
) -> Option<Ordering> {
    let product = |(one, one_error): (f64, f64), (other, other_error): (f64, f64)| {
        let error = one.abs() * other_error + other.abs() * one_error + one_error * other_error;
        (one * other, 2.0 * error + ABSOLUTE_ERROR)
    };
    let (left, left_error) =
        product(estimate(second[0], second[1], from), estimate(first[0], first[1], to));
    let (right, right_error) =
        product(estimate(first[0], first[1], from), estimate(second[0], second[1], to));
    let gap = (left - right).abs();
    (gap.is_finite() && gap > left_error + right_error).then(|| left.total_cmp(&right))
}

/// As [`estimate_crossings`], but always right, and a hundred times slower.
///
/// A line with the areas `a` at `from` and `b` at `to` is crossed after the fraction `a / (a - b)`
/// of the way.
pub(crate) fn order_crossings(
    from: Coord,
    to: Coord,
    first: [Coord; 2],
    second: [Coord; 2],
) -> Ordering {
    let [from, to, a, b, c, d] = integers([from, to, first[0], first[1], second[0], second[1]]);
    (area(&c, &d, &from) * area(&a, &b, &to)).cmp(&(area(&a, &b, &from) * area(&c, &d, &to)))
}

/// Scales points by one power of two, so that all their coordinates are whole.
fn integers<const N: usize>(points: [Coord; N]) -> [[BigInt; 2]; N] {
    let points = points.map(|point| [point.x, point.y].map(mantissa_and_exponent));
    let exponents = points
        .iter()
        .flatten()
        .filter(|(mantissa, _)| *mantissa != 0)
        .map(|(_, exponent)| *exponent);
    let least = exponents.min().unwrap_or(0);
    points.map(|point| {
        point.map(|(mantissa, exponent)| BigInt::from(mantissa) << exponent.saturating_sub(least))
    })
}

/// The exponent counts from that of the smallest `f64`.
fn mantissa_and_exponent(number: f64) -> (i64, u64) {
    let fraction = (number.to_bits() & ((1 << 52) - 1)) as i64;
    let (mantissa, exponent) = match number.abs().to_bits() >> 52 {
        0 => (fraction, 0),
        biased => (fraction | 1 << 52, biased - 1),
    };
    (if number < 0.0 { -mantissa } else { mantissa }, exponent)
}

fn area(from: &[BigInt; 2], to: &[BigInt; 2], point: &[BigInt; 2]) -> BigInt {
    (&to[0] - &from[0]) * (&point[1] - &from[1]) - (&to[1] - &from[1]) * (&point[0] - &from[0])
}

fn sign(number: &BigInt) -> Ordering {
    number.sign().cmp(&Sign::NoSign)
}

/// Orders points by x, then y. On any line, this is the order along it, or the reverse.
#[inline]
pub(crate) fn lexical(one: &Coord, other: &Coord) -> Ordering {
    (one.x, one.y).partial_cmp(&(other.x, other.y)).unwrap_or(Ordering::Equal)
}
