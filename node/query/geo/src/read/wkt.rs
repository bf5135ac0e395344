//! Well-known text (OGC 06-103r4, section 7), after an optional `<IRI>` of GeoSPARQL or `SRID=n;`
//! of PostGIS.
//!
//! Also the boxes that other programs write in its place: `BOX(west south, east north)` and
//! `ENVELOPE(west, east, north, south)`.

use super::number::{is_in_number, short_decimal};
use super::{DEPTH_MAX, Reading, fitted, nothing, push, too_deep};
use crate::{Error, Kind, Result, System};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiLineString, MultiPoint,
    MultiPolygon, Point, Polygon,
};

/// The types of ISO 13249-3 that are not made of points, straight lines and polygons in the plane.
const UNSUPPORTED_TYPES: [&str; 7] = [
    "CIRCULARSTRING",
    "COMPOUNDCURVE",
    "CURVEPOLYGON",
    "MULTICURVE",
    "MULTISURFACE",
    "POLYHEDRALSURFACE",
    "TIN",
];

/// Whether a text that begins with a type which Beam does not read has only the tokens of WKT.
fn is_plausible(text: &str) -> bool {
    let text = text.split(';').next().unwrap_or_default().trim_end();
    let is_empty = |token: &str| token.eq_ignore_ascii_case("EMPTY");
    let is_word = |token: &str| {
        let mut names = Kind::ALL.map(Kind::name).into_iter().chain(UNSUPPORTED_TYPES).chain([""]);
        names.any(|name| Axes::after(name, token).is_some())
    };
    let mut tokens = text.split(|sign: char| sign.is_whitespace() || "(,)".contains(sign));
    let is_whole = text.ends_with(')') || tokens.clone().next_back().is_some_and(is_empty);
    is_whole
        && tokens.all(|token| token.parse::<f64>().is_ok() || is_empty(token) || is_word(token))
}

/// Reads `POINT(13.4 52.5)`, as most stored geometries are written. Any other text is left to
/// [`read`].
#[inline]
pub(super) fn plain_point(text: &str) -> Option<Coord> {
    let (_, rest) = text
        .as_bytes()
        .split_first_chunk::<5>()
        .filter(|(word, _)| word.eq_ignore_ascii_case(b"POINT"))?;
    let (x, rest) = short_decimal(rest.strip_prefix(b"(").or_else(|| rest.strip_prefix(b" ("))?)?;
    let (y, rest) = short_decimal(rest.strip_prefix(b" ")?)?;
    (rest == b")").then_some(Coord { x, y })
}

pub(super) fn read(reading: &mut Reading<'_>) -> Result<((Kind, Shape), System)> {
    let mut reader = Reader { reading, has_y_first: false };
    let system = reader.system()?;

    let geometry = match reader.corners()? {
        Some([lower, upper]) => reader.reading.rectangle(lower, upper, &system)?,
        None if reader.peek().is_none() => nothing(),
        None => reader.geometry(Axes::Unnamed, 0)?,
    };
    match reader.peek() {
        None => Ok((geometry, system)),
        Some(b';') if system.is_default() => Ok((geometry, reader.final_system()?)),
        Some(_) => Err(reader.expected("the end of the text")),
    }
}

/// What follows X and Y in a point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Axes {
    /// Without a keyword, a third number is Z and a fourth is M.
    Unnamed,
    Z,
    M,
    Zm,
}

impl Axes {
    fn named(word: &str) -> Option<Self> {
        let names = [("", Self::Unnamed), ("Z", Self::Z), ("M", Self::M), ("ZM", Self::Zm)];
        names.into_iter().find(|(name, _)| word.eq_ignore_ascii_case(name)).map(|(_, axes)| axes)
    }

    /// The axes that `word` names if it is `name`, with or without axes at its end, as in
    /// `POINTZM`.
    fn after(name: &str, word: &str) -> Option<Self> {
        let (head, tail) = word.split_at_checked(name.len())?;
        head.eq_ignore_ascii_case(name).then(|| Self::named(tail))?
    }
}

struct Reader<'r, 'a> {
    reading: &'r mut Reading<'a>,
    has_y_first: bool,
}

impl<'a> Reader<'_, 'a> {
    fn system(&mut self) -> Result<System> {
        if self.take(b'<') {
            let iri = self.take_while(|byte| byte != b'>' && !byte.is_ascii_whitespace());
            if iri.is_empty() {
                return Err(self.expected("the IRI of a reference system"));
            }
            self.expect(b'>', "`>` after the IRI of the reference system")?;
            let system = super::system(iri)?;
            self.has_y_first = system.has_y_first();
            return Ok(system);
        }
        if !self.take_word("SRID") {
            return Ok(System::default());
        }
        self.expect(b'=', "`=`")?;
        self.peek();
        let code = self
            .take_while(|byte| byte.is_ascii_digit())
            .parse()
            .map_err(|_| self.expected("an EPSG code"))?;
        self.expect(b';', "`;`")?;
        Ok(System::of_srid(code))
    }

    /// Reads `;IRI` at the end of the text, as stRDF has it. Its points have x first.
    fn final_system(&mut self) -> Result<System> {
        self.take(b';');
        let rest = self.reading.text[self.reading.at..].trim_ascii();
        let iri = rest.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')).unwrap_or(rest);
        let system = super::system(iri)?;
        match system {
            _ if system.is_geographic() => Ok(System::default()),
            _ if system.is_grid() => Ok(system),
            _ => Err(self.expected("the IRI of a known reference system")),
        }
    }

    /// Reads a box, if one follows, and returns its south-western and its north-eastern corner.
    /// Heights are skipped.
    fn corners(&mut self) -> Result<Option<[Coord; 2]>> {
        if !["BOX2D", "BOX3D", "BOX", "ENVELOPE"].into_iter().any(|word| self.take_word(word)) {
            return Ok(None);
        }
        self.expect(b'(', "`(`")?;
        let first = self.number()?;
        let corners = if self.take(b',') {
            let mut next = |end, what| {
                self.number().and_then(|number| self.expect(end, what).map(|()| number))
            };
            let [second, third, fourth] =
                [next(b',', "`,`")?, next(b',', "`,`")?, next(b')', "`)`")?];
            [[first, fourth], [second, third]]
        } else {
            let lower = [first, self.number()?];
            self.optional_number()?;
            self.expect(b',', "`,`")?;
            let upper = [self.number()?, self.number()?];
            self.optional_number()?;
            self.expect(b')', "`)`")?;
            [lower, upper]
        };
        Ok(Some(corners.map(|[first, second]| {
            if self.has_y_first { (second, first) } else { (first, second) }.into()
        })))
    }

    /// Reads a geometry inside of `depth` collections, whose axes it has unless it names its own.
    fn geometry(&mut self, outer: Axes, depth: usize) -> Result<(Kind, Shape)> {
        let (kind, axes) = self.tag()?;
        let axes = if axes == Axes::Unnamed { outer } else { axes };
        let shape = match kind {
            Kind::Point => match self.point(axes)? {
                Some(point) => Shape::Point(point),
                None => MultiPoint(Vec::new()).into(),
            },
            Kind::LineString => self.line(axes)?.into(),
            Kind::LinearRing => self.ring(axes)?.into(),
            Kind::Polygon | Kind::Triangle => self.polygon(axes)?.into(),
            Kind::MultiPoint => MultiPoint(self.list(|reader| reader.member_point(axes))?).into(),
            Kind::MultiLineString => {
                MultiLineString(self.list(|reader| reader.line(axes).map(Some))?).into()
            }
            Kind::MultiPolygon => {
                MultiPolygon(self.list(|reader| reader.polygon(axes).map(Some))?).into()
            }
            Kind::GeometryCollection if depth == DEPTH_MAX => return Err(too_deep()),
            Kind::GeometryCollection => {
                let members = self.list(|reader| Ok(Some(reader.geometry(axes, depth + 1)?.1)))?;
                Shape::GeometryCollection(GeometryCollection(members))
            }
        };
        Ok((kind, shape))
    }

    /// Reads the type and the axes, as in `POINT Z` or `POINTZ`.
    fn tag(&mut self) -> Result<(Kind, Axes)> {
        self.peek();
        let start = self.reading.at;
        let word = self.take_while(|byte| byte.is_ascii_alphabetic());
        let known =
            Kind::ALL.into_iter().find_map(|kind| Some((kind, Axes::after(kind.name(), word)?)));
        let Some((kind, axes)) = known
            .or_else(|| Some((Kind::GeometryCollection, Axes::after("GEOMCOLLECTION", word)?)))
        else {
            self.reading.at = start;
            return Err(
                match UNSUPPORTED_TYPES.into_iter().find(|name| Axes::after(name, word).is_some()) {
                    Some(_) if !is_plausible(&self.reading.text[start..]) => {
                        self.expected("coordinates in parentheses after this type")
                    }
                    Some(name) => Error::Unsupported(format!(
                        "geometries of the type {name} are not supported; write them as lines or \
                         polygons with straight edges"
                    )),
                    None => self.expected("a type such as POINT or POLYGON"),
                },
            );
        };
        if axes != Axes::Unnamed || self.peek() == Some(b'(') {
            return Ok((kind, axes));
        }

        let start = self.reading.at;
        let axes = Axes::named(self.take_while(|byte| byte.is_ascii_alphabetic()));
        if axes.is_none() {
            self.reading.at = start;
        }
        Ok((kind, axes.unwrap_or(Axes::Unnamed)))
    }

    fn point(&mut self, axes: Axes) -> Result<Option<Point>> {
        if !self.open()? {
            return Ok(None);
        }
        let point = self.coordinates(axes)?;
        self.expect(b')', "`)`")?;
        Ok(Some(Point(point)))
    }

    /// Reads a point of a MULTIPOINT, whose parentheses are optional.
    fn member_point(&mut self, axes: Axes) -> Result<Option<Point>> {
        if self.is_at_number() {
            Ok(Some(Point(self.coordinates(axes)?)))
        } else {
            self.point(axes)
        }
    }

    fn line(&mut self, axes: Axes) -> Result<LineString> {
        super::line(self.points(axes)?)
            .map_err(|problem| self.invalid(self.reading.at - 1, problem))
    }

    fn ring(&mut self, axes: Axes) -> Result<LineString> {
        super::ring(self.points(axes)?)
            .map_err(|problem| self.invalid(self.reading.at - 1, problem))
    }

    fn polygon(&mut self, axes: Axes) -> Result<Polygon> {
        let rings = self.list(|reader| reader.ring(axes).map(Some))?;
        super::polygon(rings).map_err(|problem| self.invalid(self.reading.at - 1, problem))
    }

    /// Reads `EMPTY`, or parts in parentheses. A part that `read` returns as `None` is left out.
    fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Result<Option<T>>) -> Result<Vec<T>> {
        let mut parts = Vec::new();
        let mut has_more = self.open()?;
        while has_more {
            match read(self)? {
                Some(part) => self.reading.push_part(&mut parts, part)?,
                None => self.reading.report()?,
            }
            has_more = self.has_more()?;
        }
        Ok(fitted(parts))
    }

    fn points(&mut self, axes: Axes) -> Result<Vec<Coord>> {
        let mut points = Vec::new();
        let mut has_more = self.open()?;
        if has_more {
            // Most lines and rings are short, and fit without growing.
            let rest = self.reading.text.as_bytes()[self.reading.at..].iter().take(512);
            let expected =
                1 + rest.take_while(|byte| **byte != b')').filter(|byte| **byte == b',').count();
            self.reading.budget.reserve(expected * size_of::<Coord>())?;
            points.reserve_exact(expected);
        }
        while has_more {
            let point = self.coordinates(axes)?;
            push(&mut points, point, self.reading.budget)?;
            has_more = self.has_more()?;
        }
        Ok(points)
    }

    fn coordinates(&mut self, axes: Axes) -> Result<Coord> {
        let first = self.number()?;
        let second = self.number()?;
        let (x, y) = if self.has_y_first { (second, first) } else { (first, second) };
        let (z, m) = match axes {
            Axes::Unnamed => (self.optional_number()?, self.optional_number()?),
            Axes::Z => (Some(self.number()?), None),
            Axes::M => (None, Some(self.number()?)),
            Axes::Zm => (Some(self.number()?), Some(self.number()?)),
        };
        self.reading.point(x, y, z, m)
    }

    #[inline]
    fn optional_number(&mut self) -> Result<Option<f64>> {
        if self.is_at_number() { self.number().map(Some) } else { Ok(None) }
    }

    fn number(&mut self) -> Result<f64> {
        self.peek();
        let start = self.reading.at;
        if let Some((number, rest)) = short_decimal(&self.reading.text.as_bytes()[start..]) {
            self.reading.at = self.reading.text.len() - rest.len();
            return Ok(number);
        }
        let digits = self.take_while(is_in_number);
        self.reading.number(digits).ok_or_else(|| {
            self.reading.at = start;
            self.expected("a number")
        })
    }

    #[inline]
    fn is_at_number(&mut self) -> bool {
        matches!(self.peek(), Some(b'0'..=b'9' | b'.' | b'-' | b'+'))
    }

    /// Reads `(`, or returns false after `EMPTY`.
    fn open(&mut self) -> Result<bool> {
        match self.take(b'(') {
            true => Ok(true),
            false if self.take_word("EMPTY") => Ok(false),
            false => Err(self.expected("`(` or EMPTY")),
        }
    }

    /// Reads `,`, or returns false after `)`.
    fn has_more(&mut self) -> Result<bool> {
        if self.take(b',') { Ok(true) } else { self.expect(b')', "`,` or `)`").map(|()| false) }
    }

    #[inline]
    fn expect(&mut self, byte: u8, what: &str) -> Result<()> {
        if self.take(byte) { Ok(()) } else { Err(self.expected(what)) }
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.reading.at += usize::from(is_next);
        is_next
    }

    fn take_word(&mut self, word: &str) -> bool {
        self.peek();
        let next = self.reading.text.as_bytes()[self.reading.at..].get(..word.len());
        let is_next = next.is_some_and(|next| next.eq_ignore_ascii_case(word.as_bytes()));
        self.reading.at += if is_next { word.len() } else { 0 };
        is_next
    }

    /// `is_wanted` must take all bytes beyond ASCII or none, so that no character is split.
    #[inline]
    fn take_while(&mut self, is_wanted: impl Fn(u8) -> bool) -> &'a str {
        let rest = &self.reading.text[self.reading.at..];
        let length = rest.bytes().position(|byte| !is_wanted(byte)).unwrap_or(rest.len());
        self.reading.at += length;
        &rest[..length]
    }

    /// Skips white space, and returns the next byte.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            let byte = *self.reading.text.as_bytes().get(self.reading.at)?;
            if !byte.is_ascii_whitespace() {
                return Some(byte);
            }
            self.reading.at += 1;
        }
    }

    #[cold]
    fn expected(&self, what: &str) -> Error {
        let problem = match &self.reading.text[self.reading.at..] {
            "" => format!("expected {what}, but the text ends"),
            rest => format!(
                "expected {what}, but found {:?}",
                rest.chars().take(20).collect::<String>()
            ),
        };
        self.invalid(self.reading.at, &problem)
    }

    #[cold]
    fn invalid(&self, offset: usize, problem: &str) -> Error {
        Error::Invalid(format!(
            "invalid WKT at character {}: {problem}",
            self.reading.character(offset)
        ))
    }
}
