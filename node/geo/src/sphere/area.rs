//! The area that a ring encloses.

use super::angles::{eastward, sin_cos};
use super::paced_edges;
use super::pieces::{Course, each_piece};
use crate::{Budget, Result};
use geo_types::Coord;
use std::f64::consts::TAU;

/// A ring is small if the cosines of the angles between its first point and the others are greater: within 25 degrees.
const SMALL_COSINE: f64 = 0.9;

/// The inside of a ring.
pub struct RingArea {
    /// The area on the unit sphere. It is positive if the inside is to the left of the ring.
    pub signed: f64,
    /// How often the ring runs eastwards around the axis. The inside contains a pole unless this is 0.
    pub turns: i32,
    /// Whether that pole is the north pole.
    pub is_northern: bool,
}

/// Measures a closed ring.
pub fn ring_area(ring: &[Coord], budget: &dyn Budget) -> Result<RingArea> {
    let mut east = 0.0;
    let mut has_parallel = false;
    for edge in paced_edges(ring, budget) {
        each_piece(ring, edge?, &mut |piece| {
            east += piece.east;
            has_parallel |= piece.course == Course::Parallel;
        });
    }
    let turns = libm::round(east / 360.0);

    if !has_parallel && let Some(signed) = small_area(ring, budget)? {
        return Ok(RingArea {
            signed,
            turns: turns as i32,
            is_northern: ring.first().is_some_and(|first| first.y > 0.0),
        });
    }
    let to_equator = area_to_equator(ring, budget)?;
    let is_northern = to_equator * turns >= 0.0;
    let hemispheres = if is_northern { turns } else { -turns };
    Ok(RingArea { signed: hemispheres * TAU - to_equator, turns: turns as i32, is_northern })
}

/// The signed area of a small ring, as a fan of triangles from its first point (Van Oosterom and Strackee, "The solid angle of a plane
/// triangle", 1983). The corners come from differences of coordinates, so a ring of a millimetre keeps its digits.
fn small_area(ring: &[Coord], budget: &dyn Budget) -> Result<Option<f64>> {
    let Some(origin) = ring.first() else { return Ok(Some(0.0)) };
    let (sin_origin, cos_origin) = sin_cos(origin.y);

    let mut sum = 0.0;
    let (mut last_east, mut last_north, mut last_up) = (0.0, 0.0, 1.0);
    for edge in paced_edges(ring, budget) {
        let point = ring[edge? + 1];
        let (sin_half, cos_half) = sin_cos(eastward(origin.x, point.x) / 2.0);
        let (sin_rise, cos_rise) = sin_cos(point.y - origin.y);
        let chord = 2.0 * sin_cos(point.y).1 * sin_half;

        let east = chord * cos_half;
        let north = sin_rise + sin_origin * chord * sin_half;
        let up = cos_rise - cos_origin * chord * sin_half;
        if up < SMALL_COSINE {
            return Ok(None);
        }
        let cosine = last_east * east + last_north * north + last_up * up;
        sum += 2.0 * libm::atan((last_east * north - last_north * east) / (1.0 + last_up + up + cosine));
        (last_east, last_north, last_up) = (east, north, up);
    }
    Ok(Some(sum))
}

/// The sum of the areas between each edge and the equator. Eastward edges in the north count as positive.
fn area_to_equator(ring: &[Coord], budget: &dyn Budget) -> Result<f64> {
    let mut sum = 0.0;
    for edge in paced_edges(ring, budget) {
        each_piece(ring, edge?, &mut |piece| {
            let sin_middle = sin_cos((piece.from.y + piece.to.y) / 2.0).0;
            sum += match piece.course {
                Course::Parallel => piece.east.to_radians() * sin_middle,
                Course::Arc => {
                    let (sin_half, cos_half) = sin_cos(piece.east / 2.0);
                    2.0 * libm::atan2(sin_half * sin_middle, cos_half * sin_cos((piece.to.y - piece.from.y) / 2.0).1)
                }
            };
        });
    }
    Ok(sum)
}
