//! Geometries that are computed from others: set operations, buffers, hulls, centroids and
//! boundaries.
//!
//! Everything here works in the plane, except for a buffer on the sphere. A result has the system
//! and the format of its first argument, and no Z or M. Shells run counterclockwise, and holes
//! clockwise.
//!
//! The algorithms of `geo` are not used: they snap to a grid, cannot be stopped, and call the
//! standard library's sine and `hypot`, which differ between machines. Here, every loop charges a
//! [`Meter`], which also enforces the fixed limits.

mod buffer;
mod centroid;
mod circle;
mod collection;
mod exact;
mod hull;
mod meter;
mod overlay;
mod parts;
mod simple;
#[cfg(test)]
mod tests;

pub use collection::{Collection, Needed};

use crate::sphere::{EARTH_RADIUS, in_one_revolution};
use crate::{Budget, Error, Geometry, Result};
use buffer::Surface;
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiPoint, Point, Polygon, Rect,
};
use meter::Meter;
use overlay::Operation;
use parts::{Parts, Pieces};
use std::borrow::Cow;

/// The largest coordinate or radius. Products of three coordinates must be finite.
const COORDINATE_MAX: f64 = 1e100;

impl Geometry {
    /// The points that both geometries have. Polygons that share only an edge intersect in a line.
    ///
    /// In all four set operations, the points of the arguments keep their coordinates, and
    /// crossings are rounded to the nearest doubles. A polygon that is not valid counts as the area
    /// that its rings wind around.
    pub fn intersection(&self, other: &Self, budget: &dyn Budget) -> Result<Self> {
        self.combine(Operation::Intersection, other, budget)
    }

    /// The points that either geometry has.
    pub fn union(&self, other: &Self, budget: &dyn Budget) -> Result<Self> {
        self.combine(Operation::Union, other, budget)
    }

    /// The union of the parts of this geometry.
    pub fn dissolve(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| {
            Ok(overlay::dissolve(parts, meter)?.into_shape(self.dimension()))
        })
    }

    /// A geometry whose polygons are valid, and cover what relations take this one's to cover.
    pub(crate) fn covered(&self, budget: &dyn Budget) -> Result<Cow<'_, Self>> {
        self.check_magnitude()?;
        let areas = Parts { rings: Parts::of(self.shape()).rings, ..Parts::default() };
        Meter::run(budget, |meter| {
            meter.spend(10 * self.points())?;
            Ok(match &areas.rings[..] {
                [] => Cow::Borrowed(self),
                [ring] if simple::is_simple_ring(ring.points, meter)? => Cow::Borrowed(self),
                _ => Cow::Owned(
                    self.with_shape(overlay::dissolve(&areas, meter)?.into_shape(Some(2))),
                ),
            })
        })
    }

    /// The part of this geometry in a box of the plane.
    pub(crate) fn clipped(&self, window: Rect, budget: &dyn Budget) -> Result<Self> {
        self.check_magnitude()?;
        let operands = [self, &self.with_shape(box_shape(window))];
        let clip = |meter: &mut Meter| overlay::combine(Operation::Intersection, operands, meter);
        Ok(self.with_shape(Meter::run(budget, clip)?.into_shape(None)))
    }

    /// The points that only this geometry has, with their boundary.
    pub fn difference(&self, other: &Self, budget: &dyn Budget) -> Result<Self> {
        self.combine(Operation::Difference, other, budget)
    }

    /// The points that only one of the geometries has, with their boundary.
    pub fn sym_difference(&self, other: &Self, budget: &dyn Budget) -> Result<Self> {
        self.combine(Operation::SymDifference, other, budget)
    }

    /// The points within `radius` in the plane, in the units of the coordinates. The outline is off
    /// by at most 0.5% of the radius. Lines and rings of more than 50,000 points may be off by 2%
    /// if they are longer than 5,000 radii, and by 10% if they are longer than 30,000.
    ///
    /// A negative radius shrinks polygons. Points and lines have an empty buffer unless the radius
    /// is positive.
    pub fn buffer(&self, radius: f64, budget: &dyn Budget) -> Result<Self> {
        check_magnitude(radius)?;
        self.buffer_on(Surface::Plane, radius, budget)
    }

    /// Like [`Geometry::buffer`], but in metres, for a geometry that is [on the
    /// sphere](Geometry::on_sphere).
    pub(crate) fn buffer_on_sphere(&self, metres: f64, budget: &dyn Budget) -> Result<Self> {
        self.buffer_on(Surface::Sphere, metres / EARTH_RADIUS, budget)
    }

    /// The box around the geometry. A box without width or height is a line or a point.
    pub fn envelope(&self, budget: &dyn Budget) -> Result<Self> {
        budget.reserve(5 * size_of::<Coord>())?;
        Ok(self.with_shape(self.extent().map_or_else(|| self.shape().clone(), box_shape)))
    }

    /// The smallest convex geometry that covers this one: a polygon, a line or a point.
    pub fn convex_hull(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| {
            Ok(enclosed_by(hull::convex(&parts.vertices(meter)?, meter)?))
        })
    }

    /// A polygon without holes that covers this geometry, and follows it more closely than the
    /// convex hull: edges that are longer than a tenth of the envelope's diagonal are pushed
    /// inwards where that is possible.
    pub fn concave_hull(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| Ok(enclosed_by(hull::concave(parts, meter)?)))
    }

    /// A regular polygon of 64 edges around the smallest circle that covers the geometry. A single
    /// point is its own circle.
    pub fn bounding_circle(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| {
            let hull = hull::convex(&parts.vertices(meter)?, meter)?;
            Ok(enclosed_by(circle::around(hull, meter)?))
        })
    }

    /// The centre of mass of the parts with the highest dimension. An empty geometry has an empty
    /// centroid.
    pub fn centroid(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| {
            let centre = match (self.shape(), &parts.rings[..]) {
                (Shape::Polygon(_), [shell, ..])
                    if !simple::is_simple_ring(shell.points, meter)? =>
                {
                    let covered = overlay::dissolve(parts, meter)?.into_shape(Some(2));
                    centroid::of(&Parts::of(&covered))
                }
                _ => None,
            };
            let centre = centre.or_else(|| centroid::of(parts));
            Ok(centre.map_or(MultiPoint(vec![]).into(), |centre| Point(centre).into()))
        })
    }

    /// The rings of polygons, and the points at which an odd number of lines end. A collection has
    /// the boundary of its union.
    pub fn boundary(&self, budget: &dyn Budget) -> Result<Self> {
        self.construct(budget, |parts, meter| match self.shape() {
            Shape::Point(_) | Shape::MultiPoint(_) => {
                Ok(Shape::GeometryCollection(GeometryCollection(vec![])))
            }
            Shape::LineString(_) | Shape::MultiLineString(_) => {
                Ok(MultiPoint::from(parts.boundary(meter)?.points).into())
            }
            Shape::GeometryCollection(_) => {
                let union = overlay::dissolve(parts, meter)?.into_shape(None);
                Ok(Parts::of(&union).boundary(meter)?.into_shape(None))
            }
            _ => Ok(parts.boundary(meter)?.into_shape(Some(1))),
        })
    }

    /// Whether the geometry is simple as Simple Features defines it: no point is repeated, no line
    /// or ring meets itself, and lines meet each other only at their ends. A collection is simple
    /// if each member is.
    pub fn is_simple(&self, budget: &dyn Budget) -> Result<bool> {
        self.check_magnitude()?;
        Meter::run(budget, |meter| simple::is_simple(self.shape(), meter))
    }

    fn combine(&self, operation: Operation, other: &Self, budget: &dyn Budget) -> Result<Self> {
        let operands = self.in_one_system(other, budget)?;
        let aligned = in_one_revolution(operands, budget)?;
        let operands = aligned.as_deref().map_or(operands, |[a, b]| [a, b]);
        operands.into_iter().try_for_each(Self::check_magnitude)?;

        let pieces = Meter::run(budget, |meter| overlay::combine(operation, operands, meter))?;
        let dimension_if_empty = match operation {
            Operation::Intersection => self.dimension().min(other.dimension()),
            Operation::Difference => self.dimension(),
            Operation::Union | Operation::SymDifference => self.dimension().max(other.dimension()),
        };
        let has_foreign_system = self.is_empty() && self.system() != other.system();
        let (model, operand) =
            if has_foreign_system { (other, operands[1]) } else { (self, operands[0]) };
        model.in_own_system(operand.with_shape(pieces.into_shape(dimension_if_empty)), budget)
    }

    fn buffer_on(&self, surface: Surface, radius: f64, budget: &dyn Budget) -> Result<Self> {
        if radius.is_nan() {
            return Err(Error::Undefined);
        }
        self.construct(budget, |parts, meter| {
            // The members of a collection may overlap or share edges. Only their common outline
            // moves inwards.
            let is_collection = matches!(self.shape(), Shape::GeometryCollection(_));
            let polygons = if radius == 0.0 {
                overlay::dissolve(parts, meter)?.polygons
            } else if radius < 0.0 && is_collection {
                let union = overlay::dissolve(parts, meter)?.into_shape(None);
                buffer::around(&Parts::of(&union), surface, radius, meter)?
            } else {
                buffer::around(parts, surface, radius, meter)?
            };
            Ok(Pieces { polygons, ..Pieces::default() }.into_shape(Some(2)))
        })
    }

    fn construct(
        &self,
        budget: &dyn Budget,
        build: impl FnOnce(&Parts, &mut Meter) -> Result<Shape>,
    ) -> Result<Self> {
        self.check_magnitude()?;
        let shape = Meter::run(budget, |meter| {
            meter.spend(10 * self.points())?;
            build(&Parts::of(self.shape()), meter)
        })?;
        Ok(self.with_shape(shape))
    }

    fn check_magnitude(&self) -> Result<()> {
        let corners = self.extent().into_iter().flat_map(|extent| [extent.min(), extent.max()]);
        corners.flat_map(|corner| [corner.x, corner.y]).try_for_each(check_magnitude)
    }
}

fn check_magnitude(number: f64) -> Result<()> {
    if number.abs() > COORDINATE_MAX {
        return Err(Error::TooLarge(format!(
            "the coordinate or radius {number:e} is beyond {COORDINATE_MAX:e}, the limit for \
             computing geometries; use larger units"
        )));
    }
    Ok(())
}

/// A box as a polygon, or as a line or a point if it has no width or no height.
pub(crate) fn box_shape(extent: Rect) -> Shape {
    let (min, max) = (extent.min(), extent.max());
    enclosed_by(match (min.x < max.x, min.y < max.y) {
        (true, true) => vec![min, Coord { x: max.x, y: min.y }, max, Coord { x: min.x, y: max.y }],
        (false, false) => vec![min],
        _ => vec![min, max],
    })
}

/// The polygon with these corners, or what is left of it with fewer than three.
fn enclosed_by(corners: Vec<Coord>) -> Shape {
    match corners[..] {
        [] => Shape::GeometryCollection(GeometryCollection(vec![])),
        [point] => Point(point).into(),
        [_, _] => LineString(corners).into(),
        _ => Polygon::new(LineString(corners), vec![]).into(),
    }
}
