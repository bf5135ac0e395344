//! A geometry in memory: its shape in the plane, and what its literal said besides.

mod kind;
mod parts;

pub use kind::{Format, Kind};
pub(crate) use parts::{Part, for_each_part, points_of, points_of_polygon};

use crate::edges::Edges;
use crate::sphere::LazyOutline;
use crate::{Budget, Error, Result, System};
use geo_types::{Coord, Geometry as Shape, GeometryCollection, LineString, Rect};
use parts::Size;
use std::sync::OnceLock;

/// The memory of a point in the shape, and in the tree that distances on the sphere build.
const POINT_BYTES: usize = size_of::<Coord>() + crate::sphere::OUTLINE_POINT_BYTES;

/// The Z and M of all points, in the order of the literal. An axis that no point has is `None`; a
/// point that lacks it has NaN.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Ordinates {
    pub z: Option<Vec<f64>>,
    pub m: Option<Vec<f64>>,
}

/// A geometry, read from a literal or computed. Keep a large one for repeated calls: the first call
/// indexes its edges.
#[derive(Clone, Debug)]
pub struct Geometry {
    shape: Shape,
    kind: Kind,
    system: System,
    format: Format,
    ordinates: Option<Box<Ordinates>>,
    size: Size,
    edges: OnceLock<Box<Edges>>,
    pub(crate) outline: LazyOutline,
    /// The same geometry in longitudes from -180 to 180, unless it is written so.
    pub(crate) degrees: OnceLock<Box<Geometry>>,
}

impl Geometry {
    pub(crate) fn new(
        shape: Shape,
        kind: Kind,
        system: System,
        format: Format,
        ordinates: Ordinates,
    ) -> Self {
        let mut size = Size::NOTHING;
        for_each_part(&shape, &mut |part| size.add(part));
        let ordinates =
            (ordinates.z.is_some() || ordinates.m.is_some()).then(|| Box::new(ordinates));
        Self {
            shape,
            kind,
            system,
            format,
            ordinates,
            size,
            edges: OnceLock::new(),
            outline: OnceLock::new(),
            degrees: OnceLock::new(),
        }
    }

    /// A point from WKT in the default system.
    #[inline]
    pub(crate) fn point(point: Coord) -> Self {
        Self {
            shape: Shape::Point(point.into()),
            kind: Kind::Point,
            system: System::default(),
            format: Format::Wkt,
            ordinates: None,
            size: Size { points: 1, parts: 1, list_bytes: 0, min: point, max: point },
            edges: OnceLock::new(),
            outline: OnceLock::new(),
            degrees: OnceLock::new(),
        }
    }

    /// A geometry of this one's system and format, without Z and M.
    pub fn with_shape(&self, shape: Shape) -> Self {
        let shape = in_simple_features(shape);
        let kind = Kind::of(&shape);
        Self::new(shape, kind, self.system.clone(), self.format, Ordinates::default())
    }

    /// The shape in the plane. It holds no `Line`, `Rect` or `Triangle`, but may have empty parts.
    /// An empty point is an empty `MultiPoint`. Rings are closed, and may run either way; polygons
    /// are not checked for validity.
    pub fn shape(&self) -> &Shape {
        &self.shape
    }

    /// The type that the literal names.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The format of the literal, which results of this geometry keep.
    pub fn format(&self) -> Format {
        self.format
    }

    /// The coordinate reference system.
    pub fn system(&self) -> &System {
        &self.system
    }

    /// Whether the geometry has no point.
    pub fn is_empty(&self) -> bool {
        self.size.points == 0
    }

    /// The number of points as written. The first point of a ring counts twice.
    pub fn points(&self) -> usize {
        self.size.points
    }

    /// The exact box in the plane, or `None` if the geometry is empty.
    pub fn extent(&self) -> Option<Rect> {
        (!self.is_empty()).then(|| Rect::new(self.size.min, self.size.max))
    }

    /// The memory of the geometry, with the index of edges and the copy in degrees that it may
    /// still build.
    pub fn bytes(&self) -> usize {
        let copies = if self.system.is_grid() || self.is_beyond_antimeridian() { 2 } else { 1 };
        copies * self.bytes_of_one_copy()
    }

    /// The memory of the points and lists of the shape.
    pub(crate) fn shape_bytes(&self) -> usize {
        self.size.points * size_of::<Coord>() + self.size.list_bytes
    }

    fn bytes_of_one_copy(&self) -> usize {
        let Size { points, parts, .. } = self.size;
        let own = size_of::<Self>() + self.system.bytes();
        let ordinates = (self.coordinate_dimension() - 2) * size_of::<f64>() * points;
        match self.shape {
            Shape::Point(_) => own + ordinates,
            _ => {
                own + ordinates
                    + points * POINT_BYTES
                    + self.size.list_bytes
                    + Edges::bytes(points, parts)
            }
        }
    }

    /// 0 for points, 1 for lines and 2 for polygons, also if they are empty. A collection has the
    /// highest dimension of its members, and `None` without members.
    pub fn dimension(&self) -> Option<usize> {
        dimension_of(&self.shape)
    }

    /// Whether the points have a Z.
    pub fn is_3d(&self) -> bool {
        self.z().is_some()
    }

    /// Whether the points have an M.
    pub fn is_measured(&self) -> bool {
        self.m().is_some()
    }

    /// The numbers for each point: 2, and one more for each of Z and M.
    pub fn coordinate_dimension(&self) -> usize {
        self.spatial_dimension() + usize::from(self.is_measured())
    }

    /// 3 with Z, and otherwise 2.
    pub fn spatial_dimension(&self) -> usize {
        2 + usize::from(self.is_3d())
    }

    /// The lowest Z, if a point has one.
    pub fn min_z(&self) -> Option<f64> {
        self.z()?.iter().copied().filter(|z| !z.is_nan()).reduce(f64::min)
    }

    /// The highest Z, if a point has one.
    pub fn max_z(&self) -> Option<f64> {
        self.z()?.iter().copied().filter(|z| !z.is_nan()).reduce(f64::max)
    }

    /// The number of members of a collection or multi-geometry. Any other geometry is its own
    /// member, unless it is empty.
    pub fn members(&self) -> usize {
        match &self.shape {
            Shape::MultiPoint(points) => points.0.len(),
            Shape::MultiLineString(lines) => lines.0.len(),
            Shape::MultiPolygon(polygons) => polygons.0.len(),
            Shape::GeometryCollection(members) => members.0.len(),
            _ => usize::from(!self.is_empty()),
        }
    }

    /// The member at `index`, counted from 0, with its Z and M. Fails with [`Error::Undefined`] if
    /// there is none.
    pub fn member(&self, index: usize, budget: &dyn Budget) -> Result<Self> {
        fn pick<T: Clone + Into<Shape>>(
            members: &[T],
            index: usize,
            points: fn(&T) -> usize,
        ) -> (Shape, usize) {
            (members[index].clone().into(), members[..index].iter().map(points).sum())
        }

        if index >= self.members() {
            return Err(Error::Undefined);
        }
        let (shape, points_before) = match &self.shape {
            Shape::MultiPoint(points) => pick(&points.0, index, |_| 1),
            Shape::MultiLineString(lines) => pick(&lines.0, index, |line| line.0.len()),
            Shape::MultiPolygon(polygons) => pick(&polygons.0, index, points_of_polygon),
            Shape::GeometryCollection(members) => pick(&members.0, index, points_of),
            whole => (whole.clone(), 0),
        };
        let range = points_before..points_before + points_of(&shape);
        let cut = |values: &[f64]| values[range.clone()].to_vec();
        let ordinates = Ordinates { z: self.z().map(cut), m: self.m().map(cut) };
        let kind = Kind::of_member(&shape);
        let member = Self::new(shape, kind, self.system.clone(), self.format, ordinates);
        // The copy is no larger than this geometry, and its size is known only now.
        budget.reserve(member.bytes())?;
        budget.work(index + member.bytes() / 8)?;
        Ok(member)
    }

    pub(crate) fn z(&self) -> Option<&[f64]> {
        self.ordinates.as_ref()?.z.as_deref()
    }

    pub(crate) fn m(&self) -> Option<&[f64]> {
        self.ordinates.as_ref()?.m.as_deref()
    }

    /// The index of the edges and points, which the first call builds in about linear time.
    pub(crate) fn edges(&self, budget: &dyn Budget) -> Result<&Edges> {
        if let Some(edges) = self.edges.get() {
            return Ok(edges);
        }
        let edges = Edges::new(&self.shape, self.size.points, self.size.parts, budget)?;
        Ok(self.edges.get_or_init(|| Box::new(edges)))
    }
}

/// Replaces the types of `geo` that WKT and GeoJSON lack.
fn in_simple_features(shape: Shape) -> Shape {
    match shape {
        Shape::Line(line) => LineString::from(line).into(),
        Shape::Rect(rectangle) => rectangle.to_polygon().into(),
        Shape::Triangle(triangle) => triangle.to_polygon().into(),
        Shape::GeometryCollection(members) => Shape::GeometryCollection(GeometryCollection(
            members.into_iter().map(in_simple_features).collect(),
        )),
        other => other,
    }
}

fn dimension_of(shape: &Shape) -> Option<usize> {
    match shape {
        Shape::Point(_) | Shape::MultiPoint(_) => Some(0),
        Shape::Line(_) | Shape::LineString(_) | Shape::MultiLineString(_) => Some(1),
        Shape::Polygon(_) | Shape::MultiPolygon(_) | Shape::Rect(_) | Shape::Triangle(_) => Some(2),
        Shape::GeometryCollection(members) => members.iter().filter_map(dimension_of).max(),
    }
}
