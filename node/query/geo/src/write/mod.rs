//! Writes geometries as WKT, GeoJSON and GML, with the shortest numbers that are read back exactly.

mod gml;

use crate::{Budget, Error, Format, Geometry, Kind, Result};
use geo_types::{Coord, Geometry as Shape, LineString, Polygon};
use std::fmt::Write as _;

/// The longest text that is written. A million computed points, with 17 digits in each number, take
/// 40 MB.
pub const WRITTEN_BYTES_MAX: usize = 64 << 20;

/// Room for the longest point, or for the longest words around a geometry.
const PIECE_BYTES_MAX: usize = 128;

/// Writing takes about this many nanoseconds for a byte.
const STEPS_PER_BYTE: usize = 20;

/// The bytes that are written between two reports to the budget.
const BYTES_PER_REPORT: usize = 1 << 17;

impl Geometry {
    /// The lexical form of a literal. WKT begins with the IRI of the system unless that is CRS84.
    /// GeoJSON is in degrees. Only WKT has M.
    ///
    /// Fails with [`Error::Unsupported`] for GeoJSON of a geometry that has no place on the earth
    /// and for coordinates that are not finite, and with [`Error::TooLarge`] beyond
    /// [`WRITTEN_BYTES_MAX`].
    pub fn write(&self, format: Format, budget: &dyn Budget) -> Result<String> {
        let geometry = if format == Format::GeoJson { self.in_degrees(budget)? } else { self };
        let system = geometry.system();
        let mut writer =
            Writer { geometry, format, budget, text: String::new(), points: 0, reported: 0 };
        if format == Format::Wkt && !system.is_default() {
            budget.reserve(system.bytes())?;
            writer.text = format!("<{}> ", system.iri());
        }
        match format {
            Format::Gml => writer.gml_document()?,
            Format::Wkt | Format::GeoJson => writer.geometry(geometry.kind(), geometry.shape())?,
        }
        budget.work((writer.text.len() - writer.reported) * STEPS_PER_BYTE)?;
        Ok(writer.text)
    }
}

struct Writer<'a> {
    geometry: &'a Geometry,
    format: Format,
    budget: &'a dyn Budget,
    text: String,
    /// The points that are written, which is the index of the next Z and M.
    points: usize,
    /// The bytes that the budget knows of.
    reported: usize,
}

impl Writer<'_> {
    fn geometry(&mut self, kind: Kind, shape: &Shape) -> Result<()> {
        self.make_room()?;
        match self.format {
            Format::GeoJson => self.geojson_tag(kind, shape),
            _ => self.wkt_tag(kind),
        }
        match shape {
            Shape::Point(point) => self.point(point.0),
            Shape::LineString(line) => self.line(line),
            Shape::Polygon(polygon) => self.polygon(polygon),
            Shape::MultiPoint(points) => self.list(points, |writer, point| writer.point(point.0)),
            Shape::MultiLineString(lines) => self.list(lines, Self::line),
            Shape::MultiPolygon(polygons) => self.list(polygons, Self::polygon),
            Shape::GeometryCollection(members) => self
                .list(members, |writer, member| writer.geometry(Kind::of_member(member), member)),
            Shape::Line(_) | Shape::Rect(_) | Shape::Triangle(_) => {
                unreachable!("`with_shape` replaces these types")
            }
        }?;
        if self.format == Format::GeoJson {
            self.make_room()?;
            self.text.push('}');
        }
        Ok(())
    }

    fn wkt_tag(&mut self, kind: Kind) {
        self.text.extend(kind.name().chars().map(|letter| letter.to_ascii_uppercase()));
        self.text.push_str(match (self.geometry.is_3d(), self.geometry.is_measured()) {
            (false, false) => "",
            (true, false) => " Z ",
            (false, true) => " M ",
            (true, true) => " ZM ",
        });
    }

    fn geojson_tag(&mut self, kind: Kind, shape: &Shape) {
        let kind = if kind == Kind::Point { kind } else { Kind::of(shape) };
        let member = if kind == Kind::GeometryCollection { "geometries" } else { "coordinates" };
        self.text.extend(["{\"type\":\"", kind.name(), "\",\"", member, "\":"]);
    }

    fn point(&mut self, point: Coord) -> Result<()> {
        match self.format {
            Format::GeoJson => self.position(point),
            _ => self.list([point], Self::position),
        }
    }

    fn line(&mut self, line: &LineString) -> Result<()> {
        self.list(line.coords().copied(), Self::position)
    }

    fn polygon(&mut self, polygon: &Polygon) -> Result<()> {
        let rings = std::iter::once(polygon.exterior()).chain(polygon.interiors());
        self.list(rings.filter(|ring| !ring.0.is_empty()), Self::line)
    }

    fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> Result<()>,
    ) -> Result<()> {
        let follows_word = self.text.ends_with(|last: char| last.is_ascii_alphabetic());
        let (open, close, empty) = match self.format {
            Format::GeoJson => ("[", "]", "[]"),
            _ => ("(", ")", if follows_word { " EMPTY" } else { "EMPTY" }),
        };
        let mut is_empty = true;
        for item in items {
            self.make_room()?;
            self.text.push_str(if is_empty { open } else { "," });
            write(self, item)?;
            is_empty = false;
        }
        self.make_room()?;
        self.text.push_str(if is_empty { empty } else { close });
        Ok(())
    }

    fn position(&mut self, Coord { x, y }: Coord) -> Result<()> {
        let z = self.geometry.z().map(|all| all[self.points]);
        let m = self.geometry.m().map(|all| all[self.points]);
        self.points += 1;

        // In WKT and GML, all points have the same axes. A point that lacks one gets 0.
        let or_zero = |value: f64| if value.is_nan() { 0.0 } else { value };
        let (first, second) = if self.geometry.system().has_y_first() { (y, x) } else { (x, y) };
        let (open, separator, close, numbers) = match self.format {
            Format::Wkt => {
                ("", " ", "", [Some(first), Some(second), z.map(or_zero), m.map(or_zero)])
            }
            Format::Gml => ("", " ", "", [Some(first), Some(second), z.map(or_zero), None]),
            Format::GeoJson => ("[", ",", "]", [Some(x), Some(y), z.filter(|z| !z.is_nan()), None]),
        };
        for (index, number) in numbers.into_iter().flatten().enumerate() {
            self.text.push_str(if index == 0 { open } else { separator });
            self.number(number)?;
        }
        self.text.push_str(close);
        Ok(())
    }

    fn number(&mut self, number: f64) -> Result<()> {
        if !number.is_finite() {
            return Err(crate::edges::not_finite());
        }
        let is_plain = number == 0.0 || (1e-7..1e21).contains(&number.abs());
        let written = if is_plain {
            write!(self.text, "{}", number + 0.0)
        } else {
            write!(self.text, "{number:e}")
        };
        written.expect("a string takes any text");
        Ok(())
    }

    /// Checks the limit and the budget, and makes room for the next piece.
    fn make_room(&mut self) -> Result<()> {
        let length = self.text.len();
        if length > WRITTEN_BYTES_MAX {
            return Err(Error::TooLarge(format!(
                "a geometry takes more than {} MiB as text; use simpler geometries",
                WRITTEN_BYTES_MAX >> 20
            )));
        }
        if length - self.reported >= BYTES_PER_REPORT {
            self.budget.work((length - self.reported) * STEPS_PER_BYTE)?;
            self.reported = length;
        }
        if self.text.capacity() - length < PIECE_BYTES_MAX {
            let more = length / 2 + 2 * PIECE_BYTES_MAX;
            self.budget.reserve(more)?;
            self.text.reserve_exact(more);
        }
        Ok(())
    }
}
