//! Distances, lengths and areas on a sphere with the mean radius of the earth.
//!
//! An edge is straight in longitude and latitude, as it is for relations (RFC 7946, section 3.1.1). So an edge from longitude 170 to -170
//! passes 0, and the inside of a polygon is its inside in the plane. Only the way from one geometry to another follows a great circle,
//! also across the antimeridian and the poles. Longitudes that differ by whole turns are the same meridian.
//!
//! All trigonometry comes from `libm`, whose results are the same on every machine.

#[cfg(test)]
mod agreement;
mod angles;
mod area;
mod capsule;
mod course;
mod foot;
mod nearest;
#[cfg(test)]
mod oracle;
mod outline;
pub(crate) mod parts;
#[cfg(test)]
pub(crate) mod tests;
mod turns;
mod vector;

pub(crate) use angles::{sin_cos, wrap};
pub(crate) use course::Course;

use crate::{Budget, Error, Geometry, Result};
use area::ring_area;
use geo_types::Coord;
use outline::Outline;
use parts::{Part, try_each_part};
use std::sync::{Arc, OnceLock};

/// The radius of the sphere in metres: the mean of the three semi-axes of WGS 84.
pub const EARTH_RADIUS: f64 = 6_371_008.8;

/// The tree that the first distance of a geometry builds, and its memory for each point.
pub(crate) type LazyOutline = OnceLock<Arc<Outline>>;
pub(crate) const OUTLINE_POINT_BYTES: usize = 80;

/// The steps for the trigonometry of one edge.
const EDGE_STEPS: usize = 100;
/// The edges that are measured between two calls of [`Budget::work`].
const CHUNK_EDGES: usize = 8192;

impl Geometry {
    /// The least distance to another geometry, in metres. It is 0 if the two have a place on the sphere in common.
    ///
    /// The distance to an empty geometry is [`Error::Undefined`]. Like all measures, it is [`Error::Unsupported`] for coordinates that
    /// are not longitudes and latitudes, and [`Error::TooLarge`] for longitudes that span more than four turns.
    pub fn distance(&self, other: &Geometry, budget: &dyn Budget) -> Result<f64> {
        if self.is_empty() || other.is_empty() {
            return Err(Error::Undefined);
        }
        self.check_same_system(other)?;
        self.check_on_sphere()?;
        other.check_on_sphere()?;
        self.check_turns()?;
        other.check_turns()?;

        let angle = match (self.shape(), other.shape()) {
            (geo_types::Geometry::Point(a), geo_types::Geometry::Point(b)) => angles::between(a.0, b.0),
            _ if turns::intersect(self, other, budget)? => 0.0,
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
        self.check_turns()?;
        let mut sum = 0.0;
        try_each_part(self.shape(), &mut |part| {
            if let Part::Polygon(polygon) = part {
                let mut area = ring_area(&polygon.exterior().0, budget)?;
                for hole in polygon.interiors() {
                    area -= ring_area(&hole.0, budget)?;
                }
                sum += area.max(0.0);
            }
            Ok(())
        })?;
        Ok(sum * EARTH_RADIUS * EARTH_RADIUS)
    }

    fn lengths(&self, budget: &dyn Budget) -> Result<Lengths> {
        self.check_on_sphere()?;
        self.check_turns()?;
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
    for course in paced_courses(path, budget) {
        let course = course?;
        if course.quadrature_steps() > 1 {
            budget.work(course.quadrature_steps() * EDGE_STEPS)?;
        }
        sum += course.length();
    }
    Ok(sum)
}

/// The edges of a path. The work for each edge is asked for before it is returned.
fn paced_courses(path: &[Coord], budget: &dyn Budget) -> impl Iterator<Item = Result<Course>> {
    let edges = path.len().saturating_sub(1);
    (0..edges).map(move |edge| {
        if edge % CHUNK_EDGES == 0 {
            budget.work((edges - edge).min(CHUNK_EDGES) * EDGE_STEPS)?;
        }
        Ok(Course { from: path[edge], to: path[edge + 1] })
    })
}
