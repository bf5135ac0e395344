//! Distances, lengths and areas on a sphere with the mean radius of the earth.
//!
//! An edge is the shorter great-circle arc between its ends, so an edge from longitude 170 to -170 crosses the antimeridian. A ring
//! encloses the side that has no pole, or the smaller side if it runs around the axis. Its direction does not matter. `pieces` has the
//! rules for edges that have no single shorter arc.
//!
//! All trigonometry comes from `libm`, whose results are the same on every machine.

mod angles;
mod arcs;
mod area;
mod capsule;
mod nearest;
mod outline;
pub(crate) mod parts;
mod pieces;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use angles::{sin_cos, wrap};
pub(crate) use area::ring_area;
pub(crate) use pieces::{Course, Piece, each_piece, latitudes};

use crate::{Budget, Error, Geometry, Relation, Result};
use geo_types::Coord;
use outline::Outline;
use parts::{Part, try_each_part};
use std::f64::consts::PI;
use std::sync::{Arc, OnceLock};

/// The radius of the sphere in metres: the mean of the three semi-axes of WGS 84.
pub const EARTH_RADIUS: f64 = 6_371_008.8;

/// The tree that the first distance of a geometry builds, and its memory for each point unless most edges pass a pole.
pub(crate) type LazyOutline = OnceLock<Arc<Outline>>;
pub(crate) const OUTLINE_POINT_BYTES: usize = 80;

/// The steps for the trigonometry of one edge.
const EDGE_STEPS: usize = 100;
/// The edges that are measured between two calls of [`Budget::work`].
const CHUNK_EDGES: usize = 8192;

impl Geometry {
    /// The least distance to another geometry, in metres. It is 0 if the two intersect in the plane or on the sphere.
    ///
    /// The distance to an empty geometry is [`Error::Undefined`]. Like all measures, it is [`Error::Unsupported`] for coordinates that
    /// are not longitudes and latitudes.
    pub fn distance(&self, other: &Geometry, budget: &dyn Budget) -> Result<f64> {
        if self.is_empty() || other.is_empty() {
            return Err(Error::Undefined);
        }
        self.check_same_system(other)?;
        self.check_on_sphere()?;
        other.check_on_sphere()?;

        let angle = match (self.shape(), other.shape()) {
            (geo_types::Geometry::Point(a), geo_types::Geometry::Point(b)) => angles::between(a.0, b.0),
            _ if Relation::SfIntersects.holds(self, other, budget)? => 0.0,
            (geo_types::Geometry::Point(point), _) => nearest::to_point(other.outline(budget)?, point.0, budget)?,
            (_, geo_types::Geometry::Point(point)) => nearest::to_point(self.outline(budget)?, point.0, budget)?,
            _ => nearest::between(self.outline(budget)?, other.outline(budget)?, budget)?,
        };
        Ok(angle * EARTH_RADIUS)
    }

    /// The length of all lines and rings, in metres.
    pub fn length(&self, budget: &dyn Budget) -> Result<f64> {
        let lengths = self.lengths(budget)?;
        Ok(lengths.lines + lengths.rings.unwrap_or(0.0))
    }

    /// The length of all rings in metres, those of holes included. A geometry without polygons has its length as its perimeter.
    pub fn perimeter(&self, budget: &dyn Budget) -> Result<f64> {
        let lengths = self.lengths(budget)?;
        Ok(lengths.rings.unwrap_or(lengths.lines))
    }

    /// The sum of the areas of all polygons without their holes, in square metres.
    pub fn area(&self, budget: &dyn Budget) -> Result<f64> {
        self.check_on_sphere()?;
        let mut sum = 0.0;
        try_each_part(self.shape(), &mut |part| {
            if let Part::Polygon(polygon) = part {
                let mut area = ring_area(&polygon.exterior().0, budget)?.signed.abs().min(4.0 * PI);
                for hole in polygon.interiors() {
                    area -= ring_area(&hole.0, budget)?.signed.abs();
                }
                sum += area.max(0.0);
            }
            Ok(())
        })?;
        Ok(sum * EARTH_RADIUS * EARTH_RADIUS)
    }

    fn lengths(&self, budget: &dyn Budget) -> Result<Lengths> {
        self.check_on_sphere()?;
        let mut lengths = Lengths { lines: 0.0, rings: None };
        try_each_part(self.shape(), &mut |part| {
            for path in part.paths() {
                let sum =
                    if let Part::Polygon(_) = part { lengths.rings.get_or_insert(0.0) } else { &mut lengths.lines };
                *sum += path_length(path, budget)? * EARTH_RADIUS;
            }
            Ok(())
        })?;
        Ok(lengths)
    }

    /// Refuses coordinates that are not longitudes and latitudes.
    #[inline]
    pub(crate) fn check_on_sphere(&self) -> Result<()> {
        if self.is_on_sphere() { Ok(()) } else { Err(self.not_on_sphere()) }
    }

    /// True for an empty geometry, and for one with longitudes and with latitudes from -90 to 90.
    #[inline]
    pub(crate) fn is_on_sphere(&self) -> bool {
        self.extent()
            .is_none_or(|extent| self.system().is_geographic() && extent.min().y >= -90.0 && extent.max().y <= 90.0)
    }

    #[cold]
    fn not_on_sphere(&self) -> Error {
        let (south, north) = self.extent().map_or((0.0, 0.0), |extent| (extent.min().y, extent.max().y));
        Error::Unsupported(if self.system().is_geographic() {
            format!(
                "a geometry has the latitude {:?}, so it can't be measured on the earth: latitudes go from -90 to 90. Write the \
                 longitude first, or begin the literal with <http://www.opengis.net/def/crs/EPSG/0/4326> if the latitude is first",
                if north > 90.0 { north } else { south }
            )
        } else {
            format!(
                "Beam measures only longitudes and latitudes, and a geometry has the reference system <{:.200}>: convert it to CRS84 \
                 before you load it",
                self.system().iri()
            )
        })
    }

    fn outline(&self, budget: &dyn Budget) -> Result<&Outline> {
        if let Some(outline) = self.outline.get() {
            return Ok(outline);
        }
        let outline = Arc::new(Outline::new(self.shape(), budget)?);
        Ok(self.outline.get_or_init(|| outline))
    }
}

/// The lengths of the parts of a geometry, in metres.
struct Lengths {
    lines: f64,
    /// None if the geometry has no polygon.
    rings: Option<f64>,
}

/// The length of a line or a ring, in radians.
fn path_length(path: &[Coord], budget: &dyn Budget) -> Result<f64> {
    let mut sum = 0.0;
    for edge in paced_edges(path, budget) {
        let edge = edge?;
        let (from, to) = (path[edge], path[edge + 1]);
        sum += if pieces::is_parallel(path, edge) { 2.0 * PI * sin_cos(from.y).1 } else { angles::between(from, to) };
    }
    Ok(sum)
}

/// The numbers of the edges of a path. The work for each edge is asked for before it is returned.
fn paced_edges(path: &[Coord], budget: &dyn Budget) -> impl Iterator<Item = Result<usize>> {
    let edges = path.len().saturating_sub(1);
    (0..edges).map(move |edge| {
        if edge % CHUNK_EDGES == 0 {
            budget.work((edges - edge).min(CHUNK_EDGES) * EDGE_STEPS)?;
        }
        Ok(edge)
    })
}
