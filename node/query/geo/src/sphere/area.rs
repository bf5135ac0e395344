//! The area that a ring encloses.
//!
//! By Green's theorem, it is the integral of the sine of the latitude over the longitude, along the
//! ring. Along one edge, the mean of that sine is its value in the middle, times sin(x) / x for
//! half the change of latitude.

use super::angles::sin_cos;
use super::paced_courses;
use crate::{Budget, Result};
use geo_types::Coord;

/// Below this angle in radians, four terms of a series are more accurate than the quotient of the
/// sine and the angle.
const SERIES_MAX: f64 = 0.1;

/// The area of a closed ring on the unit sphere, whichever way the ring runs.
pub fn ring_area(ring: &[Coord], budget: &dyn Budget) -> Result<f64> {
    let Some(origin) = ring.first() else { return Ok(0.0) };
    let origin_height = sin_cos(origin.y).0;

    let mut sum = 0.0;
    for course in paced_courses(ring, budget) {
        let course = course?;
        let [east, north] = course.radians();
        // Heights are taken above the first point, and from differences of latitudes, so a ring of
        // a millimetre keeps its digits.
        let half_rise = ((course.from.y - origin.y) + (course.to.y - origin.y)) / 4.0;
        let middle_height =
            2.0 * sin_cos(origin.y + half_rise).1 * libm::sin(half_rise.to_radians());
        sum +=
            east * (middle_height - (origin_height + middle_height) * one_minus_sinc(north / 2.0));
    }
    Ok(sum.abs())
}

/// 1 - sin(x) / x.
fn one_minus_sinc(x: f64) -> f64 {
    if x.abs() >= SERIES_MAX {
        return 1.0 - libm::sin(x) / x;
    }
    let square = x * x;
    square / 6.0 * (1.0 - square / 20.0 * (1.0 - square / 42.0 * (1.0 - square / 72.0)))
}
