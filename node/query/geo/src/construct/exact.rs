//! Questions about points and edges whose answers do not suffer from rounding.

use crate::Bounds;
pub(super) use crate::edges::orientation as side;
use geo_types::Coord;
use std::cmp::Ordering;
use std::ops::{Add, Mul, Sub};

/// Smaller coordinates count as 0. Their products would underflow.
const COORDINATE_MIN: f64 = 1e-100;

/// The point without -0 and without coordinates that are too small. The other functions here expect
/// such points.
pub(super) fn clean(point: Coord) -> Coord {
    let flush = |number: f64| if number.abs() < COORDINATE_MIN { 0.0 } else { number };
    Coord { x: flush(point.x), y: flush(point.y) }
}

/// Orders points by x, and then by y. Points on one line are then in their order along it.
#[inline]
pub(super) fn order(a: Coord, b: Coord) -> Ordering {
    a.x.total_cmp(&b.x).then_with(|| a.y.total_cmp(&b.y))
}

/// Whether `point` is on the edge, or is one of its ends.
pub(super) fn is_on([a, b]: [Coord; 2], point: Coord) -> bool {
    order(a, point) != order(b, point) && side(a, b, point).is_eq() || point == a
}

/// Whether two edges cross in one point that is an end of neither.
pub(super) fn cross([a, b]: [Coord; 2], [c, d]: [Coord; 2]) -> bool {
    let are_opposite = |one: Ordering, other: Ordering| one.is_ne() && one == other.reverse();
    are_opposite(side(a, b, c), side(a, b, d)) && are_opposite(side(c, d, a), side(c, d, b))
}

/// The point at which two edges [`cross`], computed with twice the precision of a double and then
/// rounded.
pub(super) fn crossing([a, b]: [Coord; 2], [c, d]: [Coord; 2]) -> Coord {
    let from_to = |from: Coord, to: Coord| [Wide::sum(to.x, -from.x), Wide::sum(to.y, -from.y)];
    let (ab, ac, cd) = (from_to(a, b), from_to(a, c), from_to(c, d));
    let numerator = ac[0] * cd[1] - ac[1] * cd[0];
    let denominator = ab[0] * cd[1] - ab[1] * cd[0];

    let along = |step: Wide, [a, b, c, d]: [f64; 4]| {
        let value = (Wide(a, 0.0) * denominator + numerator * step).divided_by(denominator);
        // Edges that are almost parallel can exhaust even this precision. The crossing is in both
        // boxes.
        value.max(a.min(b).max(c.min(d))).min(a.max(b).min(c.max(d)))
    };
    clean(Coord { x: along(ab[0], [a.x, b.x, c.x, d.x]), y: along(ab[1], [a.y, b.y, c.y, d.y]) })
}

/// The dot product, rounded as usual.
pub(super) fn dot(a: Coord, b: Coord) -> f64 {
    a.x * b.x + a.y * b.y
}

/// The determinant of two vectors, rounded as usual: twice the signed area of their triangle.
pub(super) fn determinant(a: Coord, b: Coord) -> f64 {
    a.x * b.y - a.y * b.x
}

/// Twice the area of a ring; positive if the ring runs counterclockwise.
pub(super) fn double_area(ring: &[Coord]) -> f64 {
    ring.windows(2).map(|edge| determinant(edge[0] - ring[0], edge[1] - ring[0])).sum()
}

/// The box of an edge, relative to `origin`. A box has single precision, which would blur a small
/// shape far from 0.
pub(super) fn bounds([a, b]: [Coord; 2], origin: Coord) -> Bounds {
    let (a, b) = (a - origin, b - origin);
    Bounds::around([a.x.min(b.x), a.y.min(b.y), a.x.max(b.x), a.y.max(b.y)])
}

/// A number as the sum of a double and its rounding error: Dekker's double-double arithmetic.
#[derive(Clone, Copy)]
struct Wide(f64, f64);

impl Wide {
    fn sum(a: f64, b: f64) -> Self {
        let sum = a + b;
        let part_of_b = sum - a;
        Self(sum, (a - (sum - part_of_b)) + (b - part_of_b))
    }

    fn divided_by(self, divisor: Self) -> f64 {
        let estimate = self.0 / divisor.0;
        let remainder = self - divisor * Self(estimate, 0.0);
        estimate + remainder.0 / divisor.0
    }
}

impl Add for Wide {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let high = Self::sum(self.0, other.0);
        Self::sum(high.0, high.1 + (self.1 + other.1))
    }
}

impl Sub for Wide {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.add(Self(-other.0, -other.1))
    }
}

impl Mul for Wide {
    type Output = Self;

    fn mul(self, other: Self) -> Self {
        let product = self.0 * other.0;
        let error = libm::fma(self.0, other.0, -product);
        Self::sum(product, error + (self.0 * other.1 + self.1 * other.0))
    }
}
