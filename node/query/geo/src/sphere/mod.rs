//! Distances, lengths and areas on a sphere with the mean radius of the earth.
//!
//! An edge is straight in longitude and latitude, as it is for relations (RFC 7946, section 3.1.1).
//! So an edge from longitude 170 to -170 passes 0, and the inside of a polygon is its inside in the
//! plane. Only the way from one geometry to another follows a great circle, also across the
//! antimeridian and the poles. Longitudes that differ by whole turns are the same meridian.
//!
//! All trigonometry comes from `libm`, whose results are the same on every machine.

mod angles;
mod area;
mod capsule;
mod course;
mod foot;
mod nearest;
mod outline;
pub(crate) mod parts;
mod revolutions;
#[cfg(test)]
pub(crate) mod tests;
mod vector;

pub(crate) use angles::{sin_cos, wrap};
pub(crate) use course::Course;

use crate::{Budget, Geometry, Result};
use area::ring_area;
use geo_types::Coord;
use outline::Outline;
pub(crate) use revolutions::in_one_revolution;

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
    /// The least distance in metres between two geometries that are [on the
    /// sphere](Geometry::on_sphere), and not empty. It is 0 if they have a place in common.
    #[inline]
    pub(crate) fn distance_on_sphere(&self, other: &Geometry, budget: &dyn Budget) -> Result<f64> {
        let angle = match (self.shape(), other.shape()) {
            (geo_types::Geometry::Point(a), geo_types::Geometry::Point(b)) => {
                angles::between(a.0, b.0)
            }
            _ if revolutions::intersect(self, other, budget)? => 0.0,
            (geo_types::Geometry::Point(point), _) => {
                nearest::to_point(other.outline(budget)?, point.0, budget)?
            }
            (_, geo_types::Geometry::Point(point)) => {
                nearest::to_point(self.outline(budget)?, point.0, budget)?
            }
            _ => nearest::between(self.outline(budget)?, other.outline(budget)?, budget)?,
        };
        Ok(angle * EARTH_RADIUS)
    }

    /// The sum of the areas of all polygons without their holes, in square metres.
    pub(crate) fn area_on_sphere(&self, budget: &dyn Budget) -> Result<f64> {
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

    fn outline(&self, budget: &dyn Budget) -> Result<&Outline> {
        if let Some(outline) = self.outline.get() {
            return Ok(outline);
        }
        let outline = Arc::new(Outline::new(self.shape(), budget)?);
        Ok(self.outline.get_or_init(|| outline))
    }
}

/// The length of a line or a ring, in metres.
pub(crate) fn length(path: &[Coord], budget: &dyn Budget) -> Result<f64> {
    let mut sum = 0.0;
    for course in paced_courses(path, budget) {
        let course = course?;
        if course.quadrature_steps() > 1 {
            budget.work(course.quadrature_steps() * EDGE_STEPS)?;
        }
        sum += course.length();
    }
    Ok(sum * EARTH_RADIUS)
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
