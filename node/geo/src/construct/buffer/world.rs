//! Lays rings of the sphere onto the map of longitudes from -180 to 180.
//!
//! A ring is unrolled, so that it does not jump at the antimeridian. A copy of it is laid for each turn of the globe in which
//! it reaches into the map. What sticks out of the map means nothing, and is clipped at the very end.

use super::Surface;
use crate::Result;
use crate::construct::Meter;
use crate::construct::exact::double_area;
use crate::construct::overlay::{Operation, Overlay};
use crate::sphere::{Course, Piece, each_piece, ring_area};
use geo_types::{Coord, LineString, Polygon};

const CORNERS: [(f64, f64); 5] = [(-180.0, -90.0), (180.0, -90.0), (180.0, 90.0), (-180.0, 90.0), (-180.0, -90.0)];

/// Twice the area in square degrees below which the direction of a ring may be an effect of rounding.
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

/// Adds the area to the left of a closed ring to operand 0. No edge of the ring spans 180 degrees of longitude.
pub(super) fn add_outline(overlay: &mut Overlay, points: &[Coord], poles: Poles, meter: &mut Meter) -> Result<()> {
    let mut ring = Unrolled::straight(&points[..1]);
    points[1..].iter().for_each(|point| ring.push(*point, ring.longitude()));

    if ring.turns() != 0.0 {
        // A ring that goes round eastwards has the north pole on its left.
        ring.close_over(90_f64.copysign(ring.turns()));
    } else if poles == Poles::Unknown && double_area(&ring.shifted(0.0)) < -DOUBLE_AREA_MIN {
        // A clockwise ring is a hole in the world.
        overlay.add_result(0, &[whole()], meter)?;
    }
    ring.add_to(overlay, 0, 1, meter)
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

/// The points of a ring, each with the whole turns of the globe to add to its longitude. The turns are kept apart, so that the
/// copies of a ring fit together exactly.
pub(super) struct Unrolled(Vec<(Coord, f64)>);

impl Unrolled {
    /// A ring whose edges are straight on the map. Its longitudes may be beyond 180.
    pub fn straight(points: &[Coord]) -> Self {
        Self(points.iter().map(|point| (*point, 0.0)).collect())
    }

    /// A ring whose edges run as they do for distances, within `tolerance` radians.
    pub fn along_arcs(points: &[Coord], tolerance: f64, meter: &mut Meter) -> Result<Self> {
        let sphere = Surface::Sphere;
        let mut ring = Self::straight(&points[..1]);
        for piece in pieces(points, meter)? {
            let end_longitude = ring.longitude() + piece.east;
            let is_long = piece.east.abs().max((piece.to.y - piece.from.y).abs()).to_radians() > tolerance;
            if piece.course == Course::Arc && piece.east != 0.0 && is_long {
                let [a, b] = [piece.from, piece.to].map(|end| sphere.vector(end));
                let mut arc = vec![];
                sphere.trace(&|share| sphere.between(a, b, share), [0.0, 1.0], tolerance, &mut arc, meter)?;
                arc[..arc.len() - 1].iter().for_each(|point| ring.push(*point, ring.longitude()));
                meter.hold_edges(ring.len())?;
            }
            ring.push(piece.to, end_longitude);
        }
        if ring.turns() != 0.0 {
            ring.close_over(if ring_area(points, meter.budget())?.is_northern { 90.0 } else { -90.0 });
        }
        Ok(ring)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The ring on the map, after more turns of the globe.
    pub fn shifted(&self, by_turns: f64) -> Vec<Coord> {
        self.0.iter().map(|(point, turns)| Coord { x: point.x + 360.0 * (turns + by_turns), y: point.y }).collect()
    }

    /// Adds each copy that reaches into the map.
    pub fn add_to(&self, overlay: &mut Overlay, operand: usize, winding: i32, meter: &mut Meter) -> Result<()> {
        let longitudes = || self.0.iter().map(|(point, turns)| point.x + 360.0 * turns);
        let first = ((-180.0 - longitudes().fold(f64::MIN, f64::max)) / 360.0).floor() + 1.0;
        let last = ((180.0 - longitudes().fold(f64::MAX, f64::min)) / 360.0).ceil() - 1.0;
        let copies = (last - first + 1.0) as usize;
        meter.hold_edges(copies.saturating_mul(self.len()))?;
        (0..copies).try_for_each(|copy| overlay.add_ring(operand, &self.shifted(first + copy as f64), winding, meter))
    }

    /// Appends a point, in the turn that brings it closest to a longitude.
    fn push(&mut self, point: Coord, longitude: f64) {
        self.0.push((point, ((longitude - point.x) / 360.0).round()));
    }

    /// Closes a ring that has gone round the globe, by way of the pole at this latitude.
    fn close_over(&mut self, latitude: f64) {
        let pole = Coord { x: self.0[0].0.x, y: latitude };
        self.0.extend([(pole, self.turns()), (pole, 0.0), self.0[0]]);
    }

    /// The unrolled longitude of the last point.
    fn longitude(&self) -> f64 {
        self.0[self.len() - 1].0.x + 360.0 * self.turns()
    }

    /// The turns of the last point.
    fn turns(&self) -> f64 {
        self.0[self.len() - 1].1
    }
}

/// The pieces of a path on the sphere, one edge at a time.
pub(super) fn pieces<'a>(path: &'a [Coord], meter: &mut Meter) -> Result<impl Iterator<Item = Piece> + use<'a>> {
    meter.spend(50 * path.len())?;
    Ok((0..path.len() - 1).flat_map(move |edge| {
        let mut pieces = vec![];
        each_piece(path, edge, &mut |piece| pieces.push(piece));
        pieces
    }))
}
