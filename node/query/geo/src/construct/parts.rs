//! A shape taken apart into points, lines and polygons, and put together from them.

use super::Meter;
use super::exact::{clean, double_area, order};
use crate::Result;
use crate::geometry::{Part, for_each_part};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiLineString, MultiPoint,
    MultiPolygon,
};
use geo_types::{Point, Polygon};

/// The parts of a shape that are not empty.
#[derive(Default)]
pub(super) struct Parts<'a> {
    pub points: Vec<Coord>,
    pub lines: Vec<&'a [Coord]>,
    pub rings: Vec<Ring<'a>>,
}

/// A closed ring of a polygon.
#[derive(Clone, Copy)]
pub(super) struct Ring<'a> {
    pub points: &'a [Coord],
    /// 1 if the polygon is to the left of the ring, and -1 if it is to the right.
    pub winding: i32,
}

impl<'a> Parts<'a> {
    pub fn of(shape: &'a Shape) -> Self {
        let mut parts = Self::default();
        let ring = |points: &'a [Coord], is_shell: bool| {
            let is_counterclockwise = double_area(points) >= 0.0;
            Ring { points, winding: if is_counterclockwise == is_shell { 1 } else { -1 } }
        };
        for_each_part(shape, &mut |part| match part {
            _ if part.points().is_empty() => {}
            Part::Point(point) => parts.points.push(*point),
            Part::Line(points) => parts.lines.push(points),
            Part::Shell(points) => parts.rings.push(ring(points, true)),
            Part::Hole(points) => parts.rings.push(ring(points, false)),
        });
        parts
    }

    /// The lines and the rings.
    pub fn paths(&self) -> impl Iterator<Item = &'a [Coord]> {
        self.lines.iter().copied().chain(self.rings.iter().map(|ring| ring.points))
    }

    /// The distinct points of all parts, in [`order`].
    pub fn vertices(&self, meter: &mut Meter) -> Result<Vec<Coord>> {
        let count = self.points.len() + self.paths().map(<[Coord]>::len).sum::<usize>();
        // Hulls need as much again.
        meter.hold(2 * count * size_of::<Coord>())?;
        meter.spend(100 * count)?;

        let mut vertices = Vec::with_capacity(count);
        vertices
            .extend(self.points.iter().chain(self.paths().flatten()).map(|point| clean(*point)));
        vertices.sort_unstable_by(|a, b| order(*a, *b));
        vertices.dedup();
        Ok(vertices)
    }

    /// The rings as lines, and the points at which an odd number of lines end.
    pub fn boundary(&self, meter: &mut Meter) -> Result<Pieces> {
        let ring_points: usize = self.rings.iter().map(|ring| ring.points.len()).sum();
        meter.hold((ring_points + 4 * self.lines.len()) * size_of::<Coord>())?;
        meter.spend(200 * self.lines.len())?;

        let mut ends = Vec::from_iter(
            self.lines.iter().flat_map(|line| [line[0], line[line.len() - 1]]).map(clean),
        );
        ends.sort_unstable_by(|a, b| order(*a, *b));
        Ok(Pieces {
            points: ends
                .chunk_by(|a, b| a == b)
                .filter(|same| same.len() % 2 == 1)
                .map(|same| same[0])
                .collect(),
            lines: self.rings.iter().map(|ring| LineString(ring.points.to_vec())).collect(),
            polygons: vec![],
        })
    }
}

/// The parts of a result.
#[derive(Default)]
pub(super) struct Pieces {
    pub points: Vec<Coord>,
    pub lines: Vec<LineString>,
    pub polygons: Vec<Polygon>,
}

impl Pieces {
    /// The simplest type of shape that holds all pieces.
    pub fn into_shape(self, dimension_if_empty: Option<usize>) -> Shape {
        let Self { mut points, mut lines, mut polygons } = self;
        match (points.len(), lines.len(), polygons.len()) {
            (0, 0, 0) => match dimension_if_empty {
                None => Shape::GeometryCollection(GeometryCollection(vec![])),
                Some(0) => MultiPoint(vec![]).into(),
                Some(1) => LineString(vec![]).into(),
                Some(_) => Polygon::new(LineString(vec![]), vec![]).into(),
            },
            (1, 0, 0) => Point(points.remove(0)).into(),
            (0, 1, 0) => lines.remove(0).into(),
            (0, 0, 1) => polygons.remove(0).into(),
            (_, 0, 0) => MultiPoint::from(points).into(),
            (0, _, 0) => MultiLineString(lines).into(),
            (0, 0, _) => MultiPolygon(polygons).into(),
            _ => {
                let members =
                    polygons.into_iter().map(Shape::from).chain(lines.into_iter().map(Shape::from));
                Shape::GeometryCollection(
                    members.chain(points.into_iter().map(|point| Point(point).into())).collect(),
                )
            }
        }
    }
}
