//! Reads geometry literals.
//!
//! All readers count depth, points and memory as they go, so that no literal can overflow the stack
//! or allocate without its [`Budget`]. They check the syntax and that rings are closed, but not
//! whether a polygon is valid.
//!
//! The crate `wkt` is not used for this. It ignores text after the geometry, reports no positions,
//! refuses a Z without its keyword, allocates for every number, and can't be stopped.

mod geojson;
mod gml;
mod number;
#[cfg(test)]
pub(crate) mod tests;
mod wkt;

use crate::geometry::Ordinates;
use crate::{Budget, Error, Format, Geometry, Kind, Result, System};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiPolygon, Polygon, Rect,
};

/// How deep collections may be nested. Every function that follows a shape recurses this far.
pub const DEPTH_MAX: usize = 32;

/// The most points of a geometry, and the most parts. The longest literal holds more only if its
/// numbers have at most five characters.
pub const POINTS_MAX: usize = 4_000_000;

/// The longest IRI of a system. Results repeat the IRI, and rows compare it.
const IRI_BYTES_MAX: usize = 2048;

/// Reading takes about this many nanoseconds for a byte, apart from the parser of JSON.
const STEPS_PER_BYTE: usize = 5;

/// The bytes that are read between two reports to the budget.
const BYTES_PER_REPORT: usize = 1 << 18;

impl Geometry {
    /// Reads a literal. The empty literal of any geometry datatype is the empty geometry.
    ///
    /// Fails with [`Error::Invalid`] for other datatypes and ill-formed text, with
    /// [`Error::Unsupported`] for KML, DGGS, curves, surfaces and numbers beyond `f64`, and with
    /// [`Error::TooLarge`] beyond [`DEPTH_MAX`] or [`POINTS_MAX`].
    pub fn read(lexical: &str, datatype: &str, budget: &dyn Budget) -> Result<Self> {
        let Some(syntax) = Syntax::of(datatype).or_else(|| Syntax::of_xml(lexical, datatype))
        else {
            return Err(Error::Invalid(format!(
                "a literal of the datatype <{datatype:.200}> is no geometry; give it the datatype \
                 geo:wktLiteral, geo:geoJSONLiteral or geo:gmlLiteral"
            )));
        };
        if let (Syntax::Served(Format::Wkt), Some(point)) = (&syntax, wkt::plain_point(lexical)) {
            budget.work(lexical.len() * STEPS_PER_BYTE)?;
            return Ok(Self::point(point));
        }
        let start = lexical.len()
            - lexical.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}').len();
        let mut reading = Reading::new(lexical, start, budget);

        let ((kind, shape), system, format) = match syntax {
            Syntax::Served(format) if start == lexical.len() => {
                (nothing(), System::default(), format)
            }
            Syntax::Other(_) if start == lexical.len() => {
                (nothing(), System::default(), Format::Wkt)
            }
            Syntax::Served(Format::Wkt) => {
                let (geometry, system) = wkt::read(&mut reading)?;
                (geometry, system, Format::Wkt)
            }
            Syntax::Served(Format::GeoJson) => {
                let (geometry, system) = geojson::read(&mut reading)?;
                // Today's GeoJSON cannot name the system of a result.
                let format = if system.is_default() { Format::GeoJson } else { Format::Wkt };
                (geometry, system, format)
            }
            Syntax::Served(Format::Gml) => {
                let (geometry, system) = gml::read(&mut reading)?;
                (geometry, system, Format::Gml)
            }
            Syntax::Other(name) => {
                return Err(Error::Unsupported(format!(
                    "geometries in {name} are not supported; write them as WKT, GeoJSON or GML"
                )));
            }
        };
        Ok(Self::new(shape, kind, system, format, reading.finish()?))
    }

    /// Whether literals of `datatype` are geometries, also in a format that [`Geometry::read`] does
    /// not support.
    pub fn is_datatype(datatype: &str) -> bool {
        Syntax::of(datatype).is_some()
    }
}

enum Syntax {
    Served(Format),
    Other(&'static str),
}

impl Syntax {
    fn of(datatype: &str) -> Option<Self> {
        Some(match datatype {
            "http://www.opengis.net/ont/geosparql#wktLiteral"
            | "http://www.opengis.net/ont/sf#wktLiteral"
            | "http://www.openlinksw.com/schemas/virtrdf#Geometry"
            | "http://www.opengis.net/ont/geosparql#WKTLiteral"
            | "http://strdf.di.uoa.gr/ontology#WKT" => Self::Served(Format::Wkt),
            "http://www.opengis.net/ont/geosparql#geoJSONLiteral" => Self::Served(Format::GeoJson),
            "http://www.opengis.net/ont/geosparql#gmlLiteral"
            | "http://www.opengis.net/ont/gml#gmlLiteral"
            | "http://strdf.di.uoa.gr/ontology#GML" => Self::Served(Format::Gml),
            _ if is_geojson_media_type(datatype) => Self::Served(Format::GeoJson),
            "http://www.opengis.net/ont/geosparql#kmlLiteral" => Self::Other("KML"),
            "http://www.opengis.net/ont/geosparql#dggsLiteral" => Self::Other("DGGS"),
            _ => return None,
        })
    }

    /// Some publishers give GML the datatype of all XML.
    fn of_xml(lexical: &str, datatype: &str) -> Option<Self> {
        let is_xml = datatype == "http://www.w3.org/1999/02/22-rdf-syntax-ns#XMLLiteral";
        (is_xml && lexical.trim_start().starts_with('<')).then_some(Self::Served(Format::Gml))
    }
}

/// Catalogues use the page of a media type as its datatype.
fn is_geojson_media_type(datatype: &str) -> bool {
    let address = datatype.strip_prefix("https://").or_else(|| datatype.strip_prefix("http://"));
    let name = address.and_then(|address| {
        address.strip_prefix("www.iana.org/assignments/media-types/application/")
    });
    matches!(name, Some("vnd.geo+json" | "geo+json"))
}

/// The geometry of the empty literal.
fn nothing() -> (Kind, Shape) {
    (Kind::GeometryCollection, Shape::GeometryCollection(GeometryCollection(Vec::new())))
}

/// How far a literal has been read, and what that has taken.
struct Reading<'a> {
    text: &'a str,
    /// The offset of the next byte.
    at: usize,
    /// The offset up to which the budget knows of the work.
    reported: usize,
    budget: &'a dyn Budget,
    points: usize,
    parts: usize,
    ordinates: Ordinates,
    /// The first thing that is valid but not supported. Reading goes on, because a later mistake
    /// makes the literal invalid.
    unsupported: Option<String>,
}

impl<'a> Reading<'a> {
    fn new(text: &'a str, at: usize, budget: &'a dyn Budget) -> Self {
        Self {
            text,
            at,
            reported: 0,
            budget,
            points: 0,
            parts: 0,
            ordinates: Ordinates::default(),
            unsupported: None,
        }
    }

    /// Counts a point, and keeps its Z and M.
    #[inline]
    fn point(&mut self, x: f64, y: f64, z: Option<f64>, m: Option<f64>) -> Result<Coord> {
        if self.points == POINTS_MAX {
            return Err(too_many("points"));
        }
        if z.is_some() || self.ordinates.z.is_some() {
            keep(&mut self.ordinates.z, z, self.points, self.budget)?;
        }
        if m.is_some() || self.ordinates.m.is_some() {
            keep(&mut self.ordinates.m, m, self.points, self.budget)?;
        }
        self.points += 1;
        self.report()?;
        Ok(Coord { x, y })
    }

    /// Parses a number that ends at the current offset. Negative zero becomes zero.
    #[inline]
    fn number(&mut self, digits: &str) -> Option<f64> {
        let number: f64 = digits.parse().ok()?;
        if !number.is_finite() && self.unsupported.is_none() {
            self.unsupported = Some(format!(
                "the coordinate {digits:.40} at character {} is not finite; use numbers between \
                 -1.7e308 and 1.7e308",
                self.character(self.at.saturating_sub(digits.len()))
            ));
        }
        Some(number + 0.0)
    }

    /// The area between two corners. In degrees, a west that is east of the east means that the box
    /// crosses the antimeridian. A box without a width or a height is a line or a point.
    fn rectangle(&mut self, lower: Coord, upper: Coord, system: &System) -> Result<(Kind, Shape)> {
        let is_longitude = |x: f64| x.abs() <= 180.0;
        let wraps = system.is_geographic()
            && lower.x > upper.x
            && is_longitude(lower.x)
            && is_longitude(upper.x);
        let shape = if wraps {
            let western = self.enclosed(Rect::new(lower, Coord { x: 180.0, ..upper }))?;
            let eastern = self.enclosed(Rect::new(Coord { x: -180.0, ..lower }, upper))?;
            match (western, eastern) {
                (Shape::Polygon(western), Shape::Polygon(eastern)) => {
                    MultiPolygon(vec![western, eastern]).into()
                }
                (western, eastern) => {
                    Shape::GeometryCollection(GeometryCollection(vec![western, eastern]))
                }
            }
        } else {
            self.enclosed(Rect::new(lower, upper))?
        };
        Ok((Kind::of(&shape), shape))
    }

    fn enclosed(&mut self, rectangle: Rect) -> Result<Shape> {
        self.budget.reserve(2 * size_of::<Shape>() + 5 * size_of::<Coord>())?;
        let shape = crate::construct::box_shape(rectangle);
        (0..crate::geometry::points_of(&shape))
            .try_for_each(|_| self.point(0.0, 0.0, None, None).map(drop))?;
        Ok(shape)
    }

    /// Counts a part of a geometry, and adds it to its list.
    fn push_part<T>(&mut self, list: &mut Vec<T>, part: T) -> Result<()> {
        if self.parts == POINTS_MAX {
            return Err(too_many("parts"));
        }
        self.parts += 1;
        self.report()?;
        push(list, part, self.budget)
    }

    #[inline]
    fn report(&mut self) -> Result<()> {
        if self.at - self.reported >= BYTES_PER_REPORT {
            self.budget.work((self.at - self.reported) * STEPS_PER_BYTE)?;
            self.reported = self.at;
        }
        Ok(())
    }

    fn finish(self) -> Result<Ordinates> {
        self.budget.work((self.text.len() - self.reported) * STEPS_PER_BYTE)?;
        match self.unsupported {
            Some(message) => Err(Error::Unsupported(message)),
            None => Ok(self.ordinates),
        }
    }

    /// The position of a byte for a message: in characters, from 1.
    fn character(&self, offset: usize) -> usize {
        self.text.char_indices().take_while(|(at, _)| *at < offset).count() + 1
    }
}

/// Adds the Z or M of a point that follows `points` others.
fn keep(
    axis: &mut Option<Vec<f64>>,
    value: Option<f64>,
    points: usize,
    budget: &dyn Budget,
) -> Result<()> {
    if axis.is_none() {
        budget.reserve(points * size_of::<f64>())?;
    }
    push(axis.get_or_insert_with(|| vec![f64::NAN; points]), value.unwrap_or(f64::NAN), budget)
}

/// Adds an item to a list, and asks the budget before the list grows.
#[inline]
fn push<T>(list: &mut Vec<T>, item: T, budget: &dyn Budget) -> Result<()> {
    if list.len() == list.capacity() {
        let more = list.len().max(1);
        budget.reserve(more * size_of::<T>())?;
        list.reserve_exact(more);
    }
    list.push(item);
    Ok(())
}

/// Gives back the room that a list does not need, so that [`Geometry::bytes`] holds.
fn fitted<T>(mut list: Vec<T>) -> Vec<T> {
    list.shrink_to_fit();
    list
}

/// Makes a line of points, or says what is wrong with them.
fn line(points: Vec<Coord>) -> std::result::Result<LineString, &'static str> {
    if points.len() == 1 {
        Err("a line needs at least two points")
    } else {
        Ok(LineString(fitted(points)))
    }
}

/// Makes a ring of points, or says what is wrong with them.
fn ring(points: Vec<Coord>) -> std::result::Result<LineString, &'static str> {
    match points.len() {
        _ if points.first() != points.last() => {
            Err("a ring is not closed; repeat its first point at its end")
        }
        1..4 => Err("a ring needs at least four points"),
        _ => Ok(LineString(fitted(points))),
    }
}

/// Makes a polygon of a shell and its holes, or says what is wrong with them.
fn polygon(mut rings: Vec<LineString>) -> std::result::Result<Polygon, &'static str> {
    let shell = if rings.is_empty() { LineString(Vec::new()) } else { rings.remove(0) };
    if shell.0.is_empty() && rings.iter().any(|hole| !hole.0.is_empty()) {
        return Err("a polygon has a hole, but its outer ring is empty");
    }
    rings.retain(|hole| !hole.0.is_empty());
    Ok(Polygon::new(shell, fitted(rings)))
}

/// The system with an IRI that is not too long.
fn system(iri: &str) -> Result<System> {
    if iri.len() > IRI_BYTES_MAX {
        let message = format!(
            "the IRI of a reference system has more than {IRI_BYTES_MAX} bytes; shorten it"
        );
        return Err(Error::TooLarge(message));
    }
    Ok(System::named(iri))
}

fn too_many(what: &str) -> Error {
    Error::TooLarge(format!(
        "a geometry has more than {POINTS_MAX} {what}; simplify it, or split it into several"
    ))
}

fn too_deep() -> Error {
    Error::TooLarge(format!(
        "a geometry has collections nested more than {DEPTH_MAX} deep; put their members into one \
         collection"
    ))
}
