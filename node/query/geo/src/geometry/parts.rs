//! The points, lines and rings of a shape.

use geo_types::{Coord, Geometry as Shape, Polygon};

/// A piece of a shape whose points follow each other.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part<'a> {
    Point(&'a Coord),
    Line(&'a [Coord]),
    Shell(&'a [Coord]),
    Hole(&'a [Coord]),
}

impl<'a> Part<'a> {
    pub(crate) fn points(self) -> &'a [Coord] {
        match self {
            Self::Point(point) => std::slice::from_ref(point),
            Self::Line(points) | Self::Shell(points) | Self::Hole(points) => points,
        }
    }
}

/// Visits the parts of a [`Geometry::shape`] in the order of its literal, also the empty lines and
/// rings.
pub(crate) fn for_each_part<'a>(shape: &'a Shape, visit: &mut impl FnMut(Part<'a>)) {
    fn rings<'a>(polygon: &'a Polygon, visit: &mut impl FnMut(Part<'a>)) {
        visit(Part::Shell(&polygon.exterior().0));
        polygon.interiors().iter().for_each(|hole| visit(Part::Hole(&hole.0)));
    }

    match shape {
        Shape::Point(point) => visit(Part::Point(&point.0)),
        Shape::LineString(line) => visit(Part::Line(&line.0)),
        Shape::Polygon(polygon) => rings(polygon, visit),
        Shape::MultiPoint(points) => points.iter().for_each(|point| visit(Part::Point(&point.0))),
        Shape::MultiLineString(lines) => lines.iter().for_each(|line| visit(Part::Line(&line.0))),
        Shape::MultiPolygon(polygons) => polygons.iter().for_each(|polygon| rings(polygon, visit)),
        Shape::GeometryCollection(members) => {
            members.iter().for_each(|member| for_each_part(member, visit))
        }
        Shape::Line(_) | Shape::Rect(_) | Shape::Triangle(_) => {
            unreachable!("`with_shape` replaces these types")
        }
    }
}

/// The number of points in a shape. A ring has its first point twice.
pub(crate) fn points_of(shape: &Shape) -> usize {
    let mut points = 0;
    for_each_part(shape, &mut |part| points += part.points().len());
    points
}

/// The number of points in the rings of a polygon.
pub(crate) fn points_of_polygon(polygon: &Polygon) -> usize {
    let in_holes: usize = polygon.interiors().iter().map(|hole| hole.0.len()).sum();
    polygon.exterior().0.len() + in_holes
}

/// How much a shape holds, and how far it reaches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub points: usize,
    pub parts: usize,
    /// The memory of the lists that hold lines and rings.
    pub list_bytes: usize,
    pub min: Coord,
    pub max: Coord,
}

impl Size {
    pub const NOTHING: Self = Self {
        points: 0,
        parts: 0,
        list_bytes: 0,
        min: Coord { x: f64::INFINITY, y: f64::INFINITY },
        max: Coord { x: f64::NEG_INFINITY, y: f64::NEG_INFINITY },
    };

    pub fn add(&mut self, part: Part<'_>) {
        self.parts += 1;
        self.points += part.points().len();
        if !matches!(part, Part::Point(_)) {
            self.list_bytes += size_of::<Shape>();
        }
        for point in part.points() {
            self.min = Coord { x: self.min.x.min(point.x), y: self.min.y.min(point.y) };
            self.max = Coord { x: self.max.x.max(point.x), y: self.max.y.max(point.y) };
        }
    }
}
