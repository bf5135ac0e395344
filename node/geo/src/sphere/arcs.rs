//! Points as unit vectors, and the great-circle arcs between them.

use super::angles::{sin_cos, wrap};
use geo_types::Coord;
use std::ops::{Add, Mul, Sub};

/// A point that is nearer than this to a great circle, in radians, is on neither side of it.
const SIDE_MARGIN: f64 = 1e-14;
/// An arc that is shorter than this, in radians, is a point.
const POINT_LENGTH: f64 = 1e-20;

/// A point in space. The z axis points to the north pole, and the x axis to longitude 0.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Vector {
    pub x: f64,
    pub y: f64,
    pub z: f64,
}

impl Vector {
    /// The point of the unit sphere with this longitude and latitude.
    pub fn of(point: Coord) -> Vector {
        let (sin_longitude, cos_longitude) = sin_cos(wrap(point.x));
        let (z, radius) = sin_cos(point.y);
        Vector { x: radius * cos_longitude, y: radius * sin_longitude, z }
    }

    pub fn dot(self, other: Vector) -> f64 {
        self.x * other.x + self.y * other.y + self.z * other.z
    }

    pub fn cross(self, other: Vector) -> Vector {
        Vector {
            x: self.y * other.z - self.z * other.y,
            y: self.z * other.x - self.x * other.z,
            z: self.x * other.y - self.y * other.x,
        }
    }

    /// The square of the length.
    pub fn square(self) -> f64 {
        self.dot(self)
    }

    /// The distance from the axis.
    pub fn radius(self) -> f64 {
        (self.x * self.x + self.y * self.y).sqrt()
    }

    pub fn latitude(self) -> f64 {
        libm::atan2(self.z, self.radius()).to_degrees()
    }
}

impl Add for Vector {
    type Output = Vector;

    fn add(self, other: Vector) -> Vector {
        Vector { x: self.x + other.x, y: self.y + other.y, z: self.z + other.z }
    }
}

impl Sub for Vector {
    type Output = Vector;

    fn sub(self, other: Vector) -> Vector {
        Vector { x: self.x - other.x, y: self.y - other.y, z: self.z - other.z }
    }
}

impl Mul<f64> for Vector {
    type Output = Vector;

    fn mul(self, factor: f64) -> Vector {
        Vector { x: self.x * factor, y: self.y * factor, z: self.z * factor }
    }
}

/// A central angle, held as the square of the tangent of its half. That needs no trigonometry, and is accurate from 0 to 180 degrees.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub struct Separation(f64);

impl Separation {
    pub const NONE: Separation = Separation(0.0);
    pub const ANTIPODES: Separation = Separation(f64::INFINITY);

    fn of_points(a: Vector, b: Vector) -> Separation {
        Separation((a - b).square() / (a + b).square())
    }

    fn min(self, other: Separation) -> Separation {
        Separation(self.0.min(other.0))
    }

    pub fn radians(self) -> f64 {
        2.0 * libm::atan(self.0.sqrt())
    }

    /// The straight distance, through the sphere.
    pub fn chord(self) -> f64 {
        2.0 / (1.0 + 1.0 / self.0).sqrt()
    }
}

/// The shorter great-circle arc between two points that are not antipodes.
#[derive(Clone, Copy)]
pub struct Arc {
    pub from: Vector,
    pub to: Vector,
    /// The unit normal that points to the left. None if the arc is a point.
    normal: Option<Vector>,
}

impl Arc {
    pub fn new(from: Vector, to: Vector) -> Arc {
        // The product of the difference and the sum keeps its digits when the ends are close.
        let normal = (from - to).cross(from + to);
        let length = normal.square().sqrt();
        Arc { from, to, normal: (length > POINT_LENGTH).then(|| normal * (1.0 / length)) }
    }

    /// The least angle between two arcs. Swapping them gives the same bits.
    pub fn separation(&self, other: &Arc) -> Separation {
        if self.crosses(other) { Separation::NONE } else { self.to_ends(other).min(other.to_ends(self)) }
    }

    /// The least angle between the arc and a point.
    fn to_point(self, point: Vector) -> Separation {
        let ends = Separation::of_points(self.from, point).min(Separation::of_points(self.to, point));
        let Some(normal) = self.normal else { return ends };

        let across = normal.cross(point);
        let is_beside =
            across.dot(self.from) < 0.0 && across.dot(self.to) > 0.0 && point.dot(self.from + self.to) > 0.0;
        if !is_beside {
            return ends;
        }
        let tangent = normal.dot(point) / (1.0 + across.square().sqrt());
        ends.min(Separation(tangent * tangent))
    }

    fn to_ends(self, other: &Arc) -> Separation {
        let to_start = self.to_point(other.from);
        if other.from == other.to { to_start } else { to_start.min(self.to_point(other.to)) }
    }

    /// False if an end is on the great circle of the other arc. If the arcs touch then, the distance of an end shows it.
    fn crosses(&self, other: &Arc) -> bool {
        let Some((ours, theirs)) = self.normal.zip(other.normal) else { return false };
        let sides = [-ours.dot(other.from), ours.dot(other.to), theirs.dot(self.from), -theirs.dot(self.to)];
        sides.iter().all(|side| *side > SIDE_MARGIN) || sides.iter().all(|side| *side < -SIDE_MARGIN)
    }

    /// The latitude at which the arc turns from north to south, or from south to north, if it does so between its ends.
    pub fn summit(&self) -> Option<f64> {
        let normal = self.normal?;
        let (first_rise, last_rise) = (normal.cross(self.from).z, normal.cross(self.to).z);
        let turns = (first_rise > 0.0 && last_rise < 0.0) || (first_rise < 0.0 && last_rise > 0.0);
        turns.then(|| libm::atan2(normal.radius(), normal.z.abs()).to_degrees().copysign(first_rise))
    }

    /// The least and the greatest latitude.
    pub fn latitudes(&self) -> [f64; 2] {
        let (from, to) = (self.from.latitude(), self.to.latitude());
        let summit = self.summit().unwrap_or(from);
        [from.min(to).min(summit), from.max(to).max(summit)]
    }
}
