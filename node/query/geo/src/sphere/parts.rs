//! The points, lines and polygons that a geometry consists of.

use geo_types::{Coord, Geometry, Polygon};
use std::convert::Infallible;

/// A connected part of a geometry.
#[derive(Clone, Copy)]
pub enum Part<'g> {
    /// A line, or a single point.
    Path(&'g [Coord]),
    Polygon(&'g Polygon),
}

impl<'g> Part<'g> {
    /// The line, or the rings with the outer one first. No path is empty.
    pub fn paths(self) -> impl Iterator<Item = &'g [Coord]> {
        let (first, holes) = match self {
            Part::Path(path) => (path, &[][..]),
            Part::Polygon(polygon) => (&polygon.exterior().0[..], polygon.interiors()),
        };
        std::iter::once(first)
            .chain(holes.iter().map(|hole| &hole.0[..]))
            .filter(|path| !path.is_empty())
    }
}

/// Visits the parts in their order.
pub fn each_part(shape: &Geometry, mut visit: impl FnMut(Part<'_>)) {
    let Ok(()) = try_each_part::<Infallible>(shape, &mut |part| {
        visit(part);
        Ok(())
    });
}

/// Visits the parts in their order, up to the first error.
pub fn try_each_part<E>(
    shape: &Geometry,
    visit: &mut dyn FnMut(Part<'_>) -> Result<(), E>,
) -> Result<(), E> {
    match shape {
        Geometry::Point(point) => visit(Part::Path(&[point.0])),
        Geometry::Line(line) => visit(Part::Path(&[line.start, line.end])),
        Geometry::LineString(line) => visit(Part::Path(&line.0)),
        Geometry::Polygon(polygon) => visit(Part::Polygon(polygon)),
        Geometry::Rect(rectangle) => visit(Part::Polygon(&rectangle.to_polygon())),
        Geometry::Triangle(triangle) => visit(Part::Polygon(&triangle.to_polygon())),
        Geometry::MultiPoint(points) => {
            points.iter().try_for_each(|point| visit(Part::Path(&[point.0])))
        }
        Geometry::MultiLineString(lines) => {
            lines.iter().try_for_each(|line| visit(Part::Path(&line.0)))
        }
        Geometry::MultiPolygon(polygons) => {
            polygons.iter().try_for_each(|polygon| visit(Part::Polygon(polygon)))
        }
        Geometry::GeometryCollection(members) => {
            members.iter().try_for_each(|member| try_each_part(member, visit))
        }
    }
}
