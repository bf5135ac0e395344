//! Converts the points of a shape, and adds points where an edge would stray from its place.

use crate::edges::push;
use crate::geometry::Ordinates;
use crate::system::Grid;
use crate::{Budget, EARTH_RADIUS, Error, Geometry, POINTS_MAX, Result};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiLineString, MultiPoint,
    MultiPolygon, Point, Polygon,
};

/// How far a converted edge may be from the image of the edge. Edges of up to about 3 km get no
/// further points.
pub(crate) const STRAY_METRES: f64 = 0.5;

/// An edge is halved at most so often. An image that still strays then has a jump.
const HALVINGS_MAX: usize = 24;

/// An edge of at most so many metres is not examined, unless it is near a pole or the antimeridian.
const SHORT_METRES: f64 = 300.0;
const SHORT_DEGREES: f64 = 0.01;

/// The nanoseconds for converting one point.
const POINT_STEPS: usize = 1500;

const METRES_PER_DEGREE: f64 = EARTH_RADIUS * std::f64::consts::PI / 180.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// From longitudes and latitudes into the grid.
    Project,
    Unproject,
}

/// The shape of a geometry on the other side of a grid, with its Z and M.
pub(super) fn trace(
    geometry: &Geometry,
    grid: &Grid,
    direction: Direction,
    budget: &dyn Budget,
) -> Result<(Shape, Ordinates)> {
    budget.reserve(geometry.bytes())?;
    let ordinates =
        Ordinates { z: geometry.z().map(|_| Vec::new()), m: geometry.m().map(|_| Vec::new()) };
    let mut tracer = Tracer { geometry, grid, direction, budget, read: 0, written: 0, ordinates };
    Ok((tracer.shape(geometry.shape())?, tracer.ordinates))
}

/// A point on both sides of the conversion.
#[derive(Clone, Copy)]
struct Vertex {
    source: Coord,
    image: Coord,
    /// Z and M, or NaN.
    ordinates: [f64; 2],
}

struct Tracer<'a> {
    geometry: &'a Geometry,
    grid: &'a Grid,
    direction: Direction,
    budget: &'a dyn Budget,
    /// The points so far, of the geometry and of the result.
    read: usize,
    written: usize,
    ordinates: Ordinates,
}

impl Tracer<'_> {
    fn shape(&mut self, shape: &Shape) -> Result<Shape> {
        Ok(match shape {
            Shape::Point(point) => self.point(point)?.into(),
            Shape::LineString(line) => self.line(line)?.into(),
            Shape::Polygon(polygon) => self.polygon(polygon)?.into(),
            Shape::MultiPoint(points) => MultiPoint(self.each(&points.0, Self::point)?).into(),
            Shape::MultiLineString(lines) => {
                MultiLineString(self.each(&lines.0, Self::line)?).into()
            }
            Shape::MultiPolygon(polygons) => {
                MultiPolygon(self.each(&polygons.0, Self::polygon)?).into()
            }
            Shape::GeometryCollection(members) => {
                Shape::GeometryCollection(GeometryCollection(self.each(&members.0, Self::shape)?))
            }
            Shape::Line(_) | Shape::Rect(_) | Shape::Triangle(_) => {
                unreachable!("`with_shape` replaces these types")
            }
        })
    }

    fn each<T>(&mut self, parts: &[T], convert: fn(&mut Self, &T) -> Result<T>) -> Result<Vec<T>> {
        let mut converted = Vec::with_capacity(parts.len());
        for part in parts {
            converted.push(convert(self, part)?);
        }
        Ok(converted)
    }

    fn point(&mut self, point: &Point) -> Result<Point> {
        let vertex = self.next_vertex(point.0)?;
        self.keep(&vertex).map(Point)
    }

    fn polygon(&mut self, polygon: &Polygon) -> Result<Polygon> {
        Ok(Polygon::new(
            self.line(polygon.exterior())?,
            self.each(polygon.interiors(), Self::line)?,
        ))
    }

    fn line(&mut self, line: &LineString) -> Result<LineString> {
        let mut points = Vec::with_capacity(line.0.len());
        let mut last = None;
        for point in &line.0 {
            let vertex = self.next_vertex(*point)?;
            if let Some(last) = &last {
                self.add_between(last, &vertex, HALVINGS_MAX, &mut points)?;
            }
            push(&mut points, self.keep(&vertex)?, self.budget)?;
            last = Some(vertex);
        }
        points.shrink_to_fit();
        Ok(LineString(points))
    }

    /// Adds the points that an edge needs between its ends.
    fn add_between(
        &mut self,
        from: &Vertex,
        to: &Vertex,
        halvings: usize,
        points: &mut Vec<Coord>,
    ) -> Result<()> {
        if self.is_short(from, to) {
            return Ok(());
        }
        let middle = self.vertex_between(from, to, 0.5)?;
        // The image of an edge can be shaped like an S, whose middle does not stray.
        let strays = self.strays(&middle, from, to)
            || self.strays(&self.vertex_between(from, to, 0.25)?, from, to)
            || self.strays(&self.vertex_between(from, to, 0.75)?, from, to);
        let jumps = (self.place(from).x - self.place(to).x).abs() > 180.0;
        if !strays && !jumps {
            return Ok(());
        }

        let halvings = halvings.checked_sub(1).ok_or_else(|| self.torn())?;
        self.add_between(from, &middle, halvings, points)?;
        push(points, self.keep(&middle)?, self.budget)?;
        self.add_between(&middle, to, halvings, points)
    }

    fn is_short(&self, from: &Vertex, to: &Vertex) -> bool {
        let step = self.place(to) - self.place(from);
        step.x.abs() < SHORT_DEGREES && step.y.abs() * METRES_PER_DEGREE < SHORT_METRES
    }

    /// Whether the image of a point is too far from the straight edge between the images of two
    /// others.
    fn strays(&self, vertex: &Vertex, from: &Vertex, to: &Vertex) -> bool {
        let has_degrees = self.direction == Direction::Unproject || self.grid.has_degrees();
        let metres_per_unit = if has_degrees { METRES_PER_DEGREE } else { 1.0 };
        crate::measure::plane::gap_to_edge(vertex.image, from.image, to.image) * metres_per_unit
            > STRAY_METRES
    }

    /// The longitude and the latitude of a vertex.
    fn place(&self, vertex: &Vertex) -> Coord {
        if self.direction == Direction::Project { vertex.source } else { vertex.image }
    }

    fn next_vertex(&mut self, point: Coord) -> Result<Vertex> {
        let ordinates = [self.geometry.z(), self.geometry.m()]
            .map(|all| all.map_or(f64::NAN, |all| all[self.read]));
        self.read += 1;
        self.vertex(point, ordinates)
    }

    /// Both directions of an edge give the same points, so that neighbours still share their
    /// border.
    fn vertex_between(&self, from: &Vertex, to: &Vertex, share: f64) -> Result<Vertex> {
        let mix = |from: f64, to: f64| from * (1.0 - share) + to * share;
        let point =
            Coord { x: mix(from.source.x, to.source.x), y: mix(from.source.y, to.source.y) };
        self.vertex(point, [0, 1].map(|axis| mix(from.ordinates[axis], to.ordinates[axis])))
    }

    fn vertex(&self, source: Coord, ordinates: [f64; 2]) -> Result<Vertex> {
        self.budget.work(POINT_STEPS)?;
        let image = match self.direction {
            Direction::Project => self.grid.project(source),
            Direction::Unproject => self.grid.unproject(source),
        };
        Ok(Vertex { source, image: image.ok_or_else(|| self.outside())?, ordinates })
    }

    /// Counts a point of the result, and keeps its Z and M.
    fn keep(&mut self, vertex: &Vertex) -> Result<Coord> {
        if self.written == POINTS_MAX {
            let message = format!(
                "a transformed geometry would have more than {POINTS_MAX} points; split it"
            );
            return Err(Error::TooLarge(message));
        }
        self.written += 1;
        for (axis, value) in
            [&mut self.ordinates.z, &mut self.ordinates.m].into_iter().zip(vertex.ordinates)
        {
            if let Some(axis) = axis {
                push(axis, value, self.budget)?;
            }
        }
        Ok(vertex.image)
    }

    #[cold]
    fn outside(&self) -> Error {
        let Grid { code, name, has_y_first, .. } = self.grid;
        let first = match (has_y_first, self.grid.has_degrees()) {
            (true, true) => "latitude",
            (true, false) => "northing",
            (false, _) => "easting",
        };
        let advice = match self.direction {
            Direction::Project => "choose a system for its area".into(),
            Direction::Unproject => {
                format!("check the system, and that each point has its {first} first")
            }
        };
        Error::Unsupported(format!(
            "a point is far from the area of EPSG:{code} ({name}); {advice}"
        ))
    }

    #[cold]
    fn torn(&self) -> Error {
        Error::Unsupported(format!(
            "an edge in EPSG:{} crosses the antimeridian or a pole, so it has no course in \
             degrees; split the geometry there",
            self.grid.code
        ))
    }
}
