//! The plane and the sphere, with one set of operations on vectors in space.
//!
//! The plane is z = 0, and the sphere has the radius 1. On both, an edge has one unit vector that
//! points to its right everywhere, so the sides and the round corners of a buffer are computed in
//! the same way.

use crate::Result;
use crate::construct::Meter;
use geo_types::Coord;
use std::f64::consts::FRAC_PI_2;
use std::ops::{Add, Mul, Sub};

/// Steps to compute a point of a curve on the sphere, and to check the edge that leads to it.
const TRACE_STEPS: usize = 700;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::construct) enum Surface {
    Plane,
    Sphere,
}

impl Surface {
    pub(super) fn vector(self, point: Coord) -> Vector {
        match self {
            Self::Plane => Vector(point.x, point.y, 0.0),
            Self::Sphere => {
                let (sin_x, cos_x) = libm::sincos(libm::remainder(point.x, 360.0).to_radians());
                let (sin_y, cos_y) = libm::sincos(point.y.to_radians());
                Vector(cos_y * cos_x, cos_y * sin_x, sin_y)
            }
        }
    }

    /// On the sphere, the longitude is from -180 to 180.
    pub(super) fn point(self, Vector(x, y, z): Vector) -> Coord {
        match self {
            Self::Plane => Coord { x, y },
            Self::Sphere => Coord {
                x: libm::atan2(y, x).to_degrees(),
                y: libm::atan2(z, (x * x + y * y).sqrt()).to_degrees(),
            },
        }
    }

    pub(super) fn up(self, at: Vector) -> Vector {
        match self {
            Self::Plane => Vector(0.0, 0.0, 1.0),
            Self::Sphere => at,
        }
    }

    /// A unit vector along the surface. In the plane, it points along x.
    pub(super) fn any_direction(self, at: Vector) -> Vector {
        let axis =
            if self.up(at).1.abs() < 0.5 { Vector(0.0, 1.0, 0.0) } else { Vector(0.0, 0.0, 1.0) };
        axis.cross(self.up(at)).unit()
    }

    /// The unit vector to the right of the edge from `a` to `b`.
    pub(super) fn right(self, a: Vector, b: Vector) -> Vector {
        (b - a).cross(self.up(a)).unit()
    }

    /// The angle from one direction to another: positive for a left turn.
    pub(super) fn turn(self, at: Vector, from: Vector, to: Vector) -> f64 {
        libm::atan2(from.cross(to).dot(self.up(at)), from.dot(to))
    }

    /// The point after that `share` of the edge from `a` to `b`.
    pub(super) fn between(self, a: Vector, b: Vector, share: f64) -> Vector {
        match self {
            _ if share == 1.0 => b,
            Self::Plane => a + (b - a) * share,
            Self::Sphere => {
                let angle = libm::atan2(a.cross(b).length(), a.dot(b));
                self.moved(a, a.cross(self.right(a, b)), angle * share)
            }
        }
    }

    /// The point at a distance from `at`, in the direction of a unit vector.
    pub(super) fn moved(self, at: Vector, direction: Vector, distance: f64) -> Vector {
        match self {
            Self::Plane => at + direction * distance,
            Self::Sphere => {
                let (sine, cosine) = libm::sincos(distance);
                at * cosine + direction * sine
            }
        }
    }

    /// Whether the edge from `a` to `b`, or the point that both are, comes within `distance` of a
    /// pole.
    pub(super) fn is_near_pole(self, a: Vector, b: Vector, distance: f64) -> bool {
        if self == Self::Plane {
            return false;
        }
        let is_near = |from_axis: f64| distance >= FRAC_PI_2 || from_axis <= libm::sin(distance);
        let right = self.right(a, b);
        let rises_and_falls = a.cross(right).2 * b.cross(right).2 < 0.0;
        [a, b].iter().any(|end| is_near((end.0 * end.0 + end.1 * end.1).sqrt()))
            || rises_and_falls && is_near(right.2.abs())
    }

    /// Appends the points of `curve` after `from` up to `to`. On the sphere, there are enough of
    /// them that edges which are straight in longitude and latitude stay within `tolerance` of the
    /// curve. In the plane, there is only the last one.
    pub(super) fn trace(
        self,
        curve: &dyn Fn(f64) -> Vector,
        [from, to]: [f64; 2],
        tolerance: f64,
        points: &mut Vec<Coord>,
        meter: &mut Meter,
    ) -> Result<()> {
        let end = curve(to);
        let last = self.point(end);
        if self == Self::Sphere {
            meter.spend(TRACE_STEPS)?;
            let start = curve(from);
            let first = self.point(start);
            let step = Coord { x: libm::remainder(last.x - first.x, 360.0), y: last.y - first.y };
            // The middle alone would miss a curve that bends both ways, as it does at the equator.
            let strays = |share: f64| {
                (self.vector(first + step * share) - curve(from + (to - from) * share)).length()
                    > tolerance
            };
            let is_long = (end - start).length() > tolerance && to - from > 1e-14;
            if is_long && (step.x.abs() > 90.0 || strays(0.35) || strays(0.65)) {
                let middle = (from + to) / 2.0;
                self.trace(curve, [from, middle], tolerance, points, meter)?;
                return self.trace(curve, [middle, to], tolerance, points, meter);
            }
        }
        meter.hold_edges(points.len())?;
        points.push(last);
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Vector(f64, f64, f64);

impl Vector {
    pub fn dot(self, other: Self) -> f64 {
        self.0 * other.0 + self.1 * other.1 + self.2 * other.2
    }

    pub fn cross(self, other: Self) -> Self {
        let (Self(a, b, c), Self(x, y, z)) = (self, other);
        Self(b * z - c * y, c * x - a * z, a * y - b * x)
    }

    pub fn length(self) -> f64 {
        self.dot(self).sqrt()
    }

    /// The zero vector stays as it is.
    fn unit(self) -> Self {
        let length = self.length();
        if length > 0.0 { Self(self.0 / length, self.1 / length, self.2 / length) } else { self }
    }
}

impl Add for Vector {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0, self.1 + other.1, self.2 + other.2)
    }
}

impl Sub for Vector {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0, self.1 - other.1, self.2 - other.2)
    }
}

impl Mul<f64> for Vector {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        Self(self.0 * factor, self.1 * factor, self.2 * factor)
    }
}
