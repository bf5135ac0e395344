//! Points of the sphere as unit vectors.

use super::angles::{sin_cos, wrap};
use geo_types::Coord;
use std::ops::{Add, Mul, Sub};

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

    #[inline]
    pub fn dot(self, other: Vector) -> f64 {
        self.x * other.x + self.y * other.y + self.z * other.z
    }

    /// The square of the length.
    #[inline]
    pub fn square(self) -> f64 {
        self.dot(self)
    }

    /// The distance from the axis.
    #[inline]
    pub fn radius(self) -> f64 {
        (self.x * self.x + self.y * self.y).sqrt()
    }
}

impl Add for Vector {
    type Output = Vector;

    #[inline]
    fn add(self, other: Vector) -> Vector {
        Vector { x: self.x + other.x, y: self.y + other.y, z: self.z + other.z }
    }
}

impl Sub for Vector {
    type Output = Vector;

    #[inline]
    fn sub(self, other: Vector) -> Vector {
        Vector { x: self.x - other.x, y: self.y - other.y, z: self.z - other.z }
    }
}

impl Mul<f64> for Vector {
    type Output = Vector;

    #[inline]
    fn mul(self, factor: f64) -> Vector {
        Vector { x: self.x * factor, y: self.y * factor, z: self.z * factor }
    }
}
