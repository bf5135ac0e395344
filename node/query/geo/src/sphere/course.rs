//! The course of an edge on the sphere: longitude and latitude change evenly from one end to the
//! other.
//!
//! Only the equator and the meridians are great circles among these curves. All bounds here follow
//! from one fact: a curve whose parameter runs from 0 to 1 strays from its chord by at most an
//! eighth of its greatest acceleration.

use super::angles::{sin_cos, wrap};
use geo_types::Coord;

/// The degrees of longitude or latitude that one step of the quadrature covers. Its error is then
/// below 1e-9 of the length.
const QUADRATURE_DEGREES: f64 = 5.0;
/// Up to this many degrees, the speed in the middle of an edge gives its length as accurately.
const MIDPOINT_DEGREES_MAX: f64 = 0.005;
/// Gauss and Legendre's rule with three points has one in the middle of a step, and one this share
/// of the step to each side.
const QUADRATURE_OFFSET: f64 = 0.387_298_334_620_741_7;
/// The degrees of longitude or latitude up to which a great-circle arc is short enough to count as
/// a chord.
const ARC_DEGREES_MAX: f64 = 30.0;

#[derive(Clone, Copy)]
pub struct Course {
    pub from: Coord,
    pub to: Coord,
}

impl Course {
    /// The point after that share of the edge. Its longitude may differ by whole turns from the one
    /// in the plane.
    #[inline]
    pub fn at(self, share: f64) -> Coord {
        if share == 1.0 {
            return self.to;
        }
        Coord { x: wrap(self.from.x), y: self.from.y } + (self.to - self.from) * share
    }

    pub fn halves(self) -> [Course; 2] {
        let start = self.at(0.0);
        let middle = self.at(0.5);
        let end = start + (self.to - self.from);
        [Course { from: start, to: middle }, Course { from: middle, to: end }]
    }

    /// The changes of longitude and of latitude, in radians.
    #[inline]
    pub fn radians(self) -> [f64; 2] {
        [(self.to.x - self.from.x).to_radians(), (self.to.y - self.from.y).to_radians()]
    }

    /// The steps of the quadrature that [`Course::length`] takes.
    #[inline]
    pub fn quadrature_steps(self) -> usize {
        (self.degrees() / QUADRATURE_DEGREES) as usize + 1
    }

    /// The length in radians. It is an elliptic integral, which has no closed form.
    #[inline]
    pub fn length(self) -> f64 {
        let [east, north] = self.radians();
        let speed = |radius: f64| (east * east * radius * radius + north * north).sqrt();
        if self.degrees() <= MIDPOINT_DEGREES_MAX {
            return speed(sin_cos(self.from.y.midpoint(self.to.y)).1);
        }

        let steps = self.quadrature_steps();
        let rise = (self.to.y - self.from.y) / steps as f64;
        let (sin_offset, cos_offset) = libm::sincos(rise.to_radians() * QUADRATURE_OFFSET);
        let mut sum = 0.0;
        for step in 0..steps {
            let (height, radius) = sin_cos(self.from.y + rise * (step as f64 + 0.5));
            let before = speed(radius * cos_offset + height * sin_offset);
            let after = speed(radius * cos_offset - height * sin_offset);
            sum += (8.0 * speed(radius) + 5.0 * (before + after)) / 18.0;
        }
        sum / steps as f64
    }

    /// How far the course is at most from the straight line through the sphere that joins its ends.
    /// `radii` are the distances of the ends from the axis.
    pub fn sag(self, radii: [f64; 2]) -> f64 {
        let [east, north] = self.radians().map(|change| change * change);
        let radius = self.greatest_radius(radii);
        let acceleration =
            (north * north + 4.0 * north * east + radius * radius * east * east).sqrt();
        (acceleration / 8.0).min(2.0)
    }

    /// Into how many equal parts the course must be cut, so that great-circle arcs follow it within
    /// `tolerance` radians.
    pub fn arcs(self, tolerance: f64) -> usize {
        let [east, north] = self.radians();
        let (from_height, from_radius) = sin_cos(self.from.y);
        let (to_height, to_radius) = sin_cos(self.to.y);
        let height = from_height.abs().max(to_height.abs());
        let along_parallel = east * self.greatest_radius([from_radius, to_radius]);

        // Only the acceleration along the surface leads away from a great circle.
        let acceleration =
            height * east.abs() * (4.0 * north * north + along_parallel * along_parallel).sqrt();
        let arcs = (acceleration / 8.0 / tolerance).sqrt().max(self.degrees() / ARC_DEGREES_MAX);
        arcs as usize + 1
    }

    /// The greatest distance from the axis, given that of the ends.
    pub fn greatest_radius(self, [from, to]: [f64; 2]) -> f64 {
        let crosses_equator = (self.from.y < 0.0) != (self.to.y < 0.0);
        if crosses_equator { 1.0 } else { from.max(to) }
    }

    /// The greater of the changes of longitude and latitude.
    #[inline]
    fn degrees(self) -> f64 {
        (self.to.x - self.from.x).abs().max((self.to.y - self.from.y).abs())
    }
}
