//! The point of an edge that is nearest to another point.
//!
//! The haversine of the distance is a smooth function along the edge, which can have several
//! minima. Between two samples, it stays above the parabola through them that bends as much as the
//! function does at most. The search takes its next sample at the bottom of that parabola, unless
//! the bottom is no better than the best sample (Breiman and Cutler, "A deterministic algorithm for
//! global optimization", 1993). The bend is bounded anew for each range, so the parabolas soon fit
//! the function closely.

use super::EDGE_STEPS;
use super::angles::{between, eastward, sin_cos};
use super::course::Course;
use super::outline::{Edge, Vertex};
use crate::{Budget, Result};
use geo_types::Coord;

/// A point must be nearer than the best sample by this share, and by [`GAIN_MIN`], to be searched
/// for.
const GAIN_SHARE: f64 = 1e-14;
/// Half of a chord of 13 nanometres on the earth, which is about the rounding of a longitude.
const GAIN_MIN: f64 = 1e-15;

/// The least angle between a point and an edge, in radians.
pub fn angle_to_edge(vertex: &Vertex, edge: Edge<'_>, budget: &dyn Budget) -> Result<f64> {
    budget.work(EDGE_STEPS)?;
    let [from, to] = edge.ends;
    // The velocity along an edge differs from its chord by at most four times the sag. If the chord
    // leads towards the point or away from it by more than that, so does the whole edge.
    let approach = (to.vector - from.vector).dot(vertex.vector);
    if edge.is_point() || approach.abs() > 4.0 * edge.capsule().radius() {
        return Ok(between(vertex.point, if approach > 0.0 { to.point } else { from.point }));
    }
    angle_to_course(vertex.point, edge.course(), budget)
}

fn angle_to_course(point: Coord, course: Course, budget: &dyn Budget) -> Result<f64> {
    let haversine = Haversine { point, radius: sin_cos(point.y).1, course, budget };
    let start = haversine.sample(0.0)?;
    let end = haversine.sample(1.0)?;

    let mut best = if start.value <= end.value { start } else { end };
    let fourth_derivative = haversine.fourth_derivative([start.radius, end.radius]);
    haversine.improve(&mut best, [start, end], fourth_derivative)?;
    Ok(between(point, course.at(best.share)))
}

/// The haversine of the distance from a point, as a function of the share of an edge.
struct Haversine<'b> {
    point: Coord,
    /// The distance of the point from the axis.
    radius: f64,
    course: Course,
    budget: &'b dyn Budget,
}

#[derive(Clone, Copy)]
struct Sample {
    share: f64,
    value: f64,
    second_derivative: f64,
    /// The distance from the axis.
    radius: f64,
}

impl Haversine<'_> {
    fn sample(&self, share: f64) -> Result<Sample> {
        self.budget.work(EDGE_STEPS)?;
        let place = self.course.at(share);
        let (height, radius) = sin_cos(place.y);
        let (sin_half_east, cos_half_east) = sin_cos(eastward(self.point.x, place.x) / 2.0);
        let sin_half_north = libm::sin((place.y - self.point.y).to_radians() / 2.0);
        let value =
            sin_half_north * sin_half_north + self.radius * radius * sin_half_east * sin_half_east;

        let [east, north] = self.course.radians();
        let sin_east = 2.0 * sin_half_east * cos_half_east;
        let cos_east = 1.0 - 2.0 * sin_half_east * sin_half_east;
        let by_longitude =
            self.radius * east * (radius * cos_east * east - 2.0 * height * sin_east * north);
        let second_derivative = (north * north * (1.0 - 2.0 * value) + by_longitude) / 2.0;
        Ok(Sample { share, value, second_derivative, radius })
    }

    /// A bound of the magnitude of the fourth derivative on the whole edge, whose ends are that far
    /// from the axis.
    fn fourth_derivative(&self, radii: [f64; 2]) -> f64 {
        let [east, north] = self.course.radians().map(f64::abs);
        let by_latitude = north * north * north * north;
        let by_both = north * east * (4.0 * north * north + 6.0 * north * east + 4.0 * east * east);
        let by_longitude = self.course.greatest_radius(radii) * east * east * east * east;
        (by_latitude + self.radius * (by_both + by_longitude)) / 2.0
    }

    /// Replaces `best` by the least sample between two others, if that is better.
    fn improve(
        &self,
        best: &mut Sample,
        [first, last]: [Sample; 2],
        fourth_derivative: f64,
    ) -> Result<()> {
        let width = last.share - first.share;
        let at_ends = first.second_derivative.max(last.second_derivative);
        let second_derivative = at_ends + fourth_derivative * width * width / 8.0;
        let bend = second_derivative * width * width / 2.0;
        let rise = last.value - first.value;
        if bend <= rise.abs() {
            return Ok(());
        }

        let bottom = (1.0 - rise / bend) / 2.0;
        let least = first.value - bend * bottom * bottom;
        let wanted_root = best.value.sqrt() * (1.0 - GAIN_SHARE) - GAIN_MIN;
        let may_gain = wanted_root > 0.0 && least < wanted_root * wanted_root;
        let share = first.share + width * bottom;
        let is_new = first.share < share && share < last.share;
        if !may_gain || !is_new {
            return Ok(());
        }

        let middle = self.sample(share)?;
        if middle.value < best.value {
            *best = middle;
        }
        let sides = if rise >= 0.0 {
            [[first, middle], [middle, last]]
        } else {
            [[middle, last], [first, middle]]
        };
        sides.into_iter().try_for_each(|side| self.improve(best, side, fourth_derivative))
    }
}
