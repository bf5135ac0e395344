//! Buffers in the plane and on the sphere.
//!
//! A buffer is the interior of the polygons together with the [`Margin`] around all points, lines
//! and rings. With a negative radius, it is the interior without the margin of the rings.

mod margin;
mod outline;
mod surface;
mod world;

pub(super) use surface::Surface;

use super::exact::dot;
use super::overlay::{Operation, Overlay};
use super::{Meter, Parts};
use crate::Result;
use geo_types::{Coord, Polygon};
use margin::Margin;
use outline::Pen;
use std::f64::consts::PI;
use world::Unrolled;

/// The share of the radius by which the rings of the interior may be off. The margin hides the
/// difference.
const INTERIOR_SHARE: f64 = 0.25;

/// Lines and rings with up to this many points always get a buffer that is off by at most 0.5% of
/// the radius.
const FINE_POINTS_MAX: usize = 50_000;

/// For more points: the length of the paths in radii beyond which the error may grow, and the
/// factor by which it may.
const COARSENESS: [(f64, f64); 2] = [(30_000.0, 20.0), (5_000.0, 4.0)];

/// A larger radius leaves out at most a circle of 64 m on the other side of the globe.
const SPHERE_RADIUS_MAX: f64 = PI - 1e-5;

/// On the sphere, the radius is in radians. The radius is not 0.
pub(super) fn around(
    parts: &Parts,
    surface: Surface,
    radius: f64,
    meter: &mut Meter,
) -> Result<Vec<Polygon>> {
    let grows = radius > 0.0;
    let points = parts.paths().map(<[Coord]>::len).sum::<usize>();
    let coarseness = if points > FINE_POINTS_MAX {
        coarseness(parts, surface, radius.abs(), meter)?
    } else {
        1.0
    };
    let pen = Pen { surface, radius: radius.abs(), coarseness };
    if surface == Surface::Sphere && pen.radius > SPHERE_RADIUS_MAX {
        let is_empty = parts.points.is_empty() && points == 0;
        return Ok(if grows && !is_empty { vec![world::whole()] } else { vec![] });
    }

    let mut margin = Margin::new(pen);
    if grows {
        parts
            .points
            .chunks(1)
            .chain(parts.lines.iter().copied())
            .try_for_each(|path| margin.add(path, meter))?;
    }
    parts.rings.iter().try_for_each(|ring| margin.add(ring.points, meter))?;
    let mut polygons = margin.finish(meter)?;

    if !parts.rings.is_empty() {
        let mut overlay = interior(parts, pen, meter)?;
        overlay.add_result(1, &polygons, meter)?;
        polygons = overlay
            .finish(if grows { Operation::Union } else { Operation::Difference }, meter)?
            .polygons;
    }
    match surface {
        Surface::Plane => Ok(polygons),
        Surface::Sphere => world::clipped(polygons, meter),
    }
}

/// The work for a buffer grows with the length of the paths in radii, and falls with the square
/// root of the tolerance.
fn coarseness(parts: &Parts, surface: Surface, radius: f64, meter: &mut Meter) -> Result<f64> {
    let mut length = 0.0;
    for edge in parts.paths().flat_map(|path| path.windows(2)) {
        meter.spend(100)?;
        length += (surface.vector(edge[1]) - surface.vector(edge[0])).length();
    }
    Ok(COARSENESS
        .iter()
        .find(|(radii, _)| length > radii * radius)
        .map_or(1.0, |(_, factor)| *factor))
}

/// An overlay whose operand 0 is roughly the area of the polygons.
fn interior(parts: &Parts, pen: Pen, meter: &mut Meter) -> Result<Overlay> {
    let tolerance = pen.share(INTERIOR_SHARE);
    let mut overlay = Overlay::default();
    for ring in &parts.rings {
        match pen.surface {
            Surface::Plane => {
                overlay.add_ring(0, &thinned(ring.points, tolerance), ring.winding, meter)?
            }
            Surface::Sphere => {
                let points = thinned(ring.points, tolerance.to_degrees());
                Unrolled::straight(&points).add_to(&mut overlay, ring.winding, meter)?;
            }
        }
    }
    Ok(overlay)
}

/// The ring with one edge for each stretch that stays within `distance` of its start.
fn thinned(ring: &[Coord], distance: f64) -> Vec<Coord> {
    let is_near = |a: Coord, b: Coord| dot(b - a, b - a) < distance * distance;
    let mut kept: Vec<Coord> = vec![];
    for &point in ring {
        if matches!(kept[..], [.., a, b] if is_near(a, b) && is_near(a, point)) {
            kept.pop();
        }
        kept.push(point);
    }
    kept
}
