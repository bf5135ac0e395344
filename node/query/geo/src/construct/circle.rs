//! The smallest circle around points, by Welzl's algorithm without recursion. In a shuffled order,
//! it takes linear time.

use super::Meter;
use super::exact::{determinant, dot};
use crate::Result;
use geo_types::Coord;
use std::f64::consts::TAU;
use xxhash_rust::xxh3::xxh3_64;

/// Edges of the polygon that stands for a full circle. Their middles are 0.12% closer to the centre
/// than their ends.
pub(super) const CIRCLE_EDGES: usize = 64;

/// A point that is outside by less than this share of the radius counts as on the circle.
const ROUNDING: f64 = 1e-10;

/// The corners of a regular polygon whose edges touch the smallest circle around the corners of a
/// convex hull.
pub(super) fn around(mut hull: Vec<Coord>, meter: &mut Meter) -> Result<Vec<Coord>> {
    if hull.len() < 2 {
        return Ok(hull);
    }
    for index in 1..hull.len() {
        hull.swap(index, (xxh3_64(&(index as u64).to_le_bytes()) % (index as u64 + 1)) as usize);
    }
    let origin = hull[0];
    let points = Vec::from_iter(hull.iter().map(|point| *point - origin));
    let centre = origin + smallest(&points, meter)?.centre;

    // The radius is measured again, so that the polygon covers every point whatever was rounded.
    let radius =
        hull.iter().map(|point| dot(*point - centre, *point - centre)).fold(0.0, f64::max).sqrt();
    let margin = radius * ROUNDING + 4.0 * f64::EPSILON * centre.x.abs().max(centre.y.abs());
    let step = TAU / CIRCLE_EDGES as f64;
    let reach = (radius + margin) / libm::cos(step / 2.0);
    let corner = |index: usize| {
        let (y, x) = sine_and_cosine(step * index as f64);
        centre + Coord { x, y } * reach
    };
    Ok((0..CIRCLE_EDGES).map(corner).collect())
}

/// The sine and the cosine, of which one is exactly 0 at a multiple of a right angle.
pub(super) fn sine_and_cosine(angle: f64) -> (f64, f64) {
    let (sine, cosine) = libm::sincos(angle);
    let snap = |value: f64| if value.abs() < 1e-15 { 0.0 } else { value };
    (snap(sine), snap(cosine))
}

fn smallest(points: &[Coord], meter: &mut Meter) -> Result<Circle> {
    let mut circle = Circle::on_diameter(points[0], points[0]);
    for (i, &first) in points.iter().enumerate() {
        if circle.covers(first) {
            continue;
        }
        meter.spend(3 * i)?;
        circle = Circle::on_diameter(first, first);
        for (j, &second) in points[..i].iter().enumerate() {
            if circle.covers(second) {
                continue;
            }
            meter.spend(3 * j)?;
            circle = Circle::on_diameter(first, second);
            for &third in &points[..j] {
                if !circle.covers(third) {
                    circle = Circle::through(first, second, third).unwrap_or(circle);
                }
            }
        }
    }
    Ok(circle)
}

#[derive(Clone, Copy)]
struct Circle {
    centre: Coord,
    radius_squared: f64,
}

impl Circle {
    fn on_diameter(a: Coord, b: Coord) -> Self {
        Self { centre: (a + b) / 2.0, radius_squared: dot(b - a, b - a) / 4.0 }
    }

    /// `None` if the points are on one line.
    fn through(a: Coord, b: Coord, c: Coord) -> Option<Self> {
        let (b, c) = (b - a, c - a);
        let scaled =
            Coord { x: c.y * dot(b, b) - b.y * dot(c, c), y: b.x * dot(c, c) - c.x * dot(b, b) };
        let offset = scaled / (2.0 * determinant(b, c));
        let radius_squared = dot(offset, offset);
        radius_squared.is_finite().then_some(Self { centre: a + offset, radius_squared })
    }

    fn covers(&self, point: Coord) -> bool {
        dot(point - self.centre, point - self.centre)
            <= self.radius_squared * (1.0 + 2.0 * ROUNDING)
    }
}
