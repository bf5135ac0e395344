//! Lays rings of the sphere onto the map of longitudes from -180 to 180.
//!
//! A ring is unrolled, so that it does not jump at the antimeridian. A copy of it is laid for each
//! turn of the globe in which it reaches into the map. What sticks out of the map means nothing,
//! and is clipped at the very end.

use crate::Result;
use crate::construct::Meter;
use crate::construct::exact::double_area;
use crate::construct::overlay::{Operation, Overlay};
use geo_types::{Coord, LineString, Polygon};

const CORNERS: [(f64, f64); 5] =
    [(-180.0, -90.0), (180.0, -90.0), (180.0, 90.0), (-180.0, 90.0), (-180.0, -90.0)];

/// Twice the area in square degrees below which the direction of a ring may be an effect of
/// rounding.
const DOUBLE_AREA_MIN: f64 = 1e-8;

/// What is known about the area to the left of a ring.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Poles {
    /// The area contains no pole. The ring may cross itself.
    Outside,
    /// The area may contain either pole or both. The ring does not cross itself.
    Unknown,
}

pub(super) fn whole() -> Polygon {
    Polygon::new(LineString::from(CORNERS.to_vec()), vec![])
}

/// Adds the area to the left of a closed ring to operand 0. No edge of the ring spans 180 degrees
/// of longitude.
pub(super) fn add_outline(
    overlay: &mut Overlay,
    points: &[Coord],
    poles: Poles,
    meter: &mut Meter,
) -> Result<()> {
    let mut ring = Unrolled::straight(&points[..1]);
    points[1..].iter().for_each(|point| ring.push(*point));

    if ring.turns() != 0.0 {
        // A ring that goes round eastwards has the north pole on its left.
        ring.close_over(90_f64.copysign(ring.turns()));
    } else if poles == Poles::Unknown && double_area(&ring.shifted(0.0)) < -DOUBLE_AREA_MIN {
        // A clockwise ring is a hole in the world.
        overlay.add_result(0, &[whole()], meter)?;
    }
    ring.add_to(overlay, 1, meter)
}

pub(super) fn clipped(polygons: Vec<Polygon>, meter: &mut Meter) -> Result<Vec<Polygon>> {
    if polygons.iter().flat_map(Polygon::exterior).all(|point| point.x.abs() <= 180.0) {
        return Ok(polygons);
    }
    let mut overlay = Overlay::default();
    overlay.add_result(0, &polygons, meter)?;
    overlay.add_result(1, &[whole()], meter)?;
    Ok(overlay.finish(Operation::Intersection, meter)?.polygons)
}

/// The points of a ring, each with the whole turns of the globe to add to its longitude. The turns
/// are kept apart, so that the copies of a ring fit together exactly.
pub(super) struct Unrolled(Vec<(Coord, f64)>);

impl Unrolled {
    /// A ring whose edges are straight on the map. Its longitudes may be beyond 180.
    pub fn straight(points: &[Coord]) -> Self {
        Self(points.iter().map(|point| (*point, 0.0)).collect())
    }

    /// The ring on the map, after more turns of the globe.
    fn shifted(&self, by_turns: f64) -> Vec<Coord> {
        self.0
            .iter()
            .map(|(point, turns)| Coord { x: point.x + 360.0 * (turns + by_turns), y: point.y })
            .collect()
    }

    /// Adds each copy that reaches into the map to operand 0.
    pub fn add_to(&self, overlay: &mut Overlay, winding: i32, meter: &mut Meter) -> Result<()> {
        let longitudes = || self.0.iter().map(|(point, turns)| point.x + 360.0 * turns);
        let first = ((-180.0 - longitudes().fold(f64::MIN, f64::max)) / 360.0).floor() + 1.0;
        let last = ((180.0 - longitudes().fold(f64::MAX, f64::min)) / 360.0).ceil() - 1.0;
        let copies = (last - first + 1.0) as usize;
        meter.hold_edges(copies.saturating_mul(self.0.len()))?;
        (0..copies).try_for_each(|copy| {
            overlay.add_ring(0, &self.shifted(first + copy as f64), winding, meter)
        })
    }

    /// Appends a point, in the turn that brings it closest to the last one.
    fn push(&mut self, point: Coord) {
        let (last, turns) = self.0[self.0.len() - 1];
        self.0.push((point, turns + ((last.x - point.x) / 360.0).round()));
    }

    /// Closes a ring that has gone round the globe, by way of the pole at this latitude.
    fn close_over(&mut self, latitude: f64) {
        let pole = Coord { x: self.0[0].0.x, y: latitude };
        self.0.extend([(pole, self.turns()), (pole, 0.0), self.0[0]]);
    }

    /// The turns of the last point.
    fn turns(&self) -> f64 {
        self.0[self.0.len() - 1].1
    }
}
