//! GeoJSON (RFC 7946): a geometry object, or a Feature around one. Members may come in any order,
//! and unknown ones are skipped.

use super::{DEPTH_MAX, Reading, fitted, line, nothing, polygon, push, ring, too_deep};
use crate::{Error, Kind, Result, System};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiLineString, MultiPoint,
    MultiPolygon, Point, Polygon,
};
use json_event_parser::{JsonEvent, LowLevelJsonParser};
use std::borrow::Cow;

/// The arrays around a number of a MultiPolygon.
const ARRAYS_MAX: usize = 4;

/// How deep a member that is skipped, such as `properties`, may be nested.
const SKIPPED_DEPTH_MAX: usize = 256;

/// The parser takes about this many nanoseconds for a token.
const STEPS_PER_EVENT: usize = 100;

const WRONG_NESTING: &str = "the arrays of \"coordinates\" are not nested as the type demands";

/// A value, or what is wrong with the arrays that should have given it.
type Checked<T> = std::result::Result<T, &'static str>;

pub(super) fn read(reading: &mut Reading<'_>) -> Result<((Kind, Shape), System)> {
    if reading.text.contains('\\') {
        // The parser copies a string that has an escape.
        reading.budget.reserve(reading.text.len())?;
    }
    let mut reader = Reader { reading, parser: LowLevelJsonParser::new(), system: None };
    let geometry = match reader.next()? {
        JsonEvent::StartObject => reader.object(0)?,
        _ => return Err(reader.invalid("expected an object with \"type\" and \"coordinates\"")),
    };
    match reader.next_or_end()? {
        None => Ok((geometry, reader.system.unwrap_or_default())),
        Some(_) => Err(reader.invalid("expected the end of the text")),
    }
}

/// The member of an object that holds its points.
enum Content {
    Coordinates(Array),
    Geometries(Vec<Shape>),
    Geometry(Kind, Shape),
}

/// An array of `coordinates`, whose meaning depends on a type that may follow it.
enum Array {
    Empty,
    Position(Coord),
    Positions(Vec<Coord>),
    Arrays(Vec<Array>),
}

struct Reader<'r, 'a> {
    reading: &'r mut Reading<'a>,
    parser: LowLevelJsonParser,
    /// The first system that a `crs` has named.
    system: Option<System>,
}

impl<'a> Reader<'_, 'a> {
    /// Reads the rest of an object that lies inside of `depth` others.
    fn object(&mut self, depth: usize) -> Result<(Kind, Shape)> {
        let mut name = None;
        let mut content = None;
        while let JsonEvent::ObjectKey(key) = self.next()? {
            match (&*key, self.next()?) {
                ("type", JsonEvent::String(value)) if name.is_none() => name = Some(value),
                ("type", _) => {
                    return Err(self.invalid("an object needs one \"type\", which is a string"));
                }
                ("coordinates" | "geometries" | "geometry", _) if content.is_some() => {
                    return Err(self.invalid(
                        "an object has only one of \"coordinates\", \"geometries\" and \
                         \"geometry\"",
                    ));
                }
                ("coordinates", JsonEvent::StartArray) => {
                    content = Some(Content::Coordinates(self.array(1)?))
                }
                ("geometries", JsonEvent::StartArray) => {
                    content = Some(Content::Geometries(self.members(depth)?))
                }
                ("coordinates" | "geometries", _) => return Err(self.invalid("expected an array")),
                ("geometry", value) => content = Some(self.feature_geometry(&value, depth)?),
                ("crs", value) => self.system(value)?,
                (_, value) => self.skip(value, |_| {})?,
            }
        }
        self.assemble(name.as_deref(), content)
    }

    fn assemble(&self, name: Option<&str>, content: Option<Content>) -> Result<(Kind, Shape)> {
        let is_in_geojson = |kind: &Kind| !matches!(kind, Kind::LinearRing | Kind::Triangle);
        let is_named =
            |expected: &str| name.is_some_and(|name| name.eq_ignore_ascii_case(expected));
        let kind = Kind::ALL.into_iter().filter(is_in_geojson).find(|kind| is_named(kind.name()));
        match (kind, content) {
            (Some(kind @ Kind::GeometryCollection), Some(Content::Geometries(members))) => {
                Ok((kind, Shape::GeometryCollection(GeometryCollection(members))))
            }
            (Some(Kind::GeometryCollection), _) => {
                Err(self.invalid("a GeometryCollection needs \"geometries\""))
            }
            (Some(kind), Some(Content::Coordinates(array))) => {
                Ok((kind, array.into_shape(kind).map_err(|problem| self.invalid(problem))?))
            }
            (Some(kind), _) => {
                Err(self.invalid(&format!("a {} needs \"coordinates\"", kind.name())))
            }
            (None, Some(Content::Geometry(kind, shape)))
                if name.is_none() || is_named("Feature") =>
            {
                Ok((kind, shape))
            }
            (None, _) if is_named("Feature") => Err(self.invalid("a Feature needs \"geometry\"")),
            (None, _) if is_named("FeatureCollection") => Err(Error::Unsupported(
                "a GeoJSON FeatureCollection is not supported as a geometry; write one literal \
                 for each of its features"
                    .into(),
            )),
            (None, _) => {
                Err(self.invalid("an object needs a \"type\" such as \"Point\" or \"Polygon\""))
            }
        }
    }

    fn feature_geometry(&mut self, value: &JsonEvent<'_>, depth: usize) -> Result<Content> {
        let (kind, shape) = match value {
            JsonEvent::Null => nothing(),
            JsonEvent::StartObject if depth > DEPTH_MAX => return Err(too_deep()),
            JsonEvent::StartObject => self.object(depth + 1)?,
            _ => return Err(self.invalid("expected an object or null")),
        };
        Ok(Content::Geometry(kind, shape))
    }

    fn members(&mut self, depth: usize) -> Result<Vec<Shape>> {
        if depth >= DEPTH_MAX {
            return Err(too_deep());
        }
        let mut members = Vec::new();
        loop {
            let (_, member) = match self.next()? {
                JsonEvent::EndArray => return Ok(fitted(members)),
                JsonEvent::StartObject => self.object(depth + 1)?,
                _ => return Err(self.invalid("expected a geometry object")),
            };
            self.reading.push_part(&mut members, member)?;
        }
    }

    /// Reads the rest of an array of `coordinates`, which is the last of `depth` open ones.
    fn array(&mut self, depth: usize) -> Result<Array> {
        let mut positions = Vec::new();
        let mut arrays = Vec::new();
        loop {
            let is_first = positions.is_empty() && arrays.is_empty();
            match self.next()? {
                JsonEvent::Number(x) if is_first => return self.position(&x).map(Array::Position),
                JsonEvent::StartArray if depth < ARRAYS_MAX => match self.array(depth + 1)? {
                    Array::Position(position) => {
                        push(&mut positions, position, self.reading.budget)?
                    }
                    array => {
                        // `Array::into_shape` makes a second list, of lines or polygons.
                        self.reading.budget.reserve(size_of::<Polygon>())?;
                        self.reading.push_part(&mut arrays, array)?;
                    }
                },
                JsonEvent::EndArray if is_first => return Ok(Array::Empty),
                JsonEvent::EndArray if arrays.is_empty() => return Ok(Array::Positions(positions)),
                JsonEvent::EndArray if positions.is_empty() => return Ok(Array::Arrays(arrays)),
                JsonEvent::StartArray | JsonEvent::EndArray | JsonEvent::Number(_) => {
                    return Err(self.invalid(WRONG_NESTING));
                }
                _ => return Err(self.invalid("expected a number or an array")),
            }
        }
    }

    /// Reads the rest of a position. Numbers after the altitude have no meaning in RFC 7946, and
    /// are skipped.
    fn position(&mut self, x: &str) -> Result<Coord> {
        let mut numbers = [self.reading.number(x), None, None];
        for index in 1.. {
            match self.next()? {
                JsonEvent::Number(digits) if index < numbers.len() => {
                    numbers[index] = self.reading.number(&digits)
                }
                JsonEvent::Number(_) => self.reading.report()?,
                JsonEvent::EndArray => break,
                _ => return Err(self.invalid("expected a number")),
            }
        }
        match numbers {
            [Some(x), Some(y), z] => self.reading.point(x, y, z, None),
            _ => Err(self.invalid("a position needs a longitude and a latitude")),
        }
    }

    /// Reads the member `crs` of the GeoJSON of 2008, which must name a known system. Positions
    /// have x first in all of them.
    fn system(&mut self, value: JsonEvent<'a>) -> Result<()> {
        let mut named = (value == JsonEvent::Null).then(System::default);
        self.skip(value, |text| match System::named(&text) {
            system if system.is_geographic() => named = Some(System::default()),
            system if system.grid().is_some() => named = Some(system),
            _ => {}
        })?;
        if named.is_none_or(|named| *self.system.get_or_insert_with(|| named.clone()) != named) {
            let message = "GeoJSON with an unknown \"crs\", or with several, is not supported; \
                           write it as WKT after the IRI of its system";
            self.reading.unsupported.get_or_insert_with(|| message.into());
        }
        Ok(())
    }

    /// Reads the rest of the value that begins with `event`, and passes its strings to `found`.
    fn skip(
        &mut self,
        mut event: JsonEvent<'a>,
        mut found: impl FnMut(Cow<'a, str>),
    ) -> Result<()> {
        let mut depth = 0;
        loop {
            match event {
                JsonEvent::StartArray | JsonEvent::StartObject if depth == SKIPPED_DEPTH_MAX => {
                    return Err(Error::TooLarge(format!(
                        "a member of a GeoJSON object is nested more than {SKIPPED_DEPTH_MAX} \
                         deep; remove the member"
                    )));
                }
                JsonEvent::StartArray | JsonEvent::StartObject => depth += 1,
                JsonEvent::EndArray | JsonEvent::EndObject if depth > 0 => depth -= 1,
                JsonEvent::EndArray | JsonEvent::EndObject => {
                    return Err(self.invalid("expected a value"));
                }
                JsonEvent::String(text) => found(text),
                _ => {}
            }
            self.reading.report()?;
            if depth == 0 {
                return Ok(());
            }
            event = self.next()?;
        }
    }

    fn next(&mut self) -> Result<JsonEvent<'a>> {
        self.next_or_end()?.ok_or_else(|| self.invalid("expected a value"))
    }

    fn next_or_end(&mut self) -> Result<Option<JsonEvent<'a>>> {
        self.reading.budget.work(STEPS_PER_EVENT)?;
        let parsed = self.parser.parse_next(&self.reading.text.as_bytes()[self.reading.at..], true);
        self.reading.at += parsed.consumed_bytes;
        parsed.event.transpose().map_err(|error| self.invalid(&format!("{:.200}", error.message())))
    }

    /// An error at the last character that was read.
    #[cold]
    fn invalid(&self, problem: &str) -> Error {
        let character = self.reading.character(self.reading.at.saturating_sub(1));
        Error::Invalid(format!("invalid GeoJSON at character {character}: {problem}"))
    }
}

impl Array {
    fn into_shape(self, kind: Kind) -> Checked<Shape> {
        Ok(match (kind, self) {
            (Kind::Point, Self::Position(position)) => Point(position).into(),
            (Kind::Point, Self::Empty) => MultiPoint(Vec::new()).into(),
            (Kind::MultiPoint, array) => {
                MultiPoint(fitted(array.positions()?.into_iter().map(Point).collect())).into()
            }
            (Kind::LineString, array) => array.line()?.into(),
            (Kind::MultiLineString, array) => MultiLineString(array.each(Self::line)?).into(),
            (Kind::Polygon, array) => array.polygon()?.into(),
            (Kind::MultiPolygon, array) => MultiPolygon(array.each(Self::polygon)?).into(),
            _ => return Err(WRONG_NESTING),
        })
    }

    fn line(self) -> Checked<LineString> {
        line(self.positions()?)
    }

    fn polygon(self) -> Checked<Polygon> {
        polygon(self.each(|array| ring(array.positions()?))?)
    }

    fn positions(self) -> Checked<Vec<Coord>> {
        match self {
            Self::Empty => Ok(Vec::new()),
            Self::Positions(positions) => Ok(positions),
            Self::Position(_) | Self::Arrays(_) => Err(WRONG_NESTING),
        }
    }

    fn each<T>(self, convert: impl Fn(Self) -> Checked<T>) -> Checked<Vec<T>> {
        match self {
            Self::Empty => Ok(Vec::new()),
            Self::Arrays(arrays) => {
                arrays.into_iter().map(convert).collect::<Checked<_>>().map(fitted)
            }
            Self::Position(_) | Self::Positions(_) => Err(WRONG_NESTING),
        }
    }
}
