//! GML 2, 3.1 and 3.2: the geometries of its Simple Features profile that have straight edges, and
//! envelopes.
//!
//! A curve of several segments becomes one line, and a surface of several patches a multi-polygon.

mod elements;
mod positions;
#[cfg(test)]
mod tests;

use super::{DEPTH_MAX, Reading, fitted, push, too_deep};
use crate::{Error, Kind, Result, System};
use elements::{Element, Elements};
use geo_types::{
    Coord, Geometry as Shape, GeometryCollection, LineString, MultiLineString, MultiPoint,
    MultiPolygon, Point, Polygon,
};
use positions::Axes;

/// The elements that only hold the points of a line, or further such elements.
const PATH_PARTS: [&str; 13] = [
    "LineString",
    "LinearRing",
    "Ring",
    "Curve",
    "CompositeCurve",
    "OrientableCurve",
    "baseCurve",
    "curveMember",
    "segments",
    "LineStringSegment",
    "pointProperty",
    "pointRep",
    "Point",
];

/// The elements that hold the members of a collection, or the patches of a surface.
const MEMBER_LISTS: [&str; 13] = [
    "pointMember",
    "pointMembers",
    "lineStringMember",
    "curveMember",
    "curveMembers",
    "polygonMember",
    "surfaceMember",
    "surfaceMembers",
    "geometryMember",
    "geometryMembers",
    "patches",
    "polygonPatches",
    "baseSurface",
];

/// The names of the curves and solids of GML begin or end so.
const UNSUPPORTED: [&str; 10] = [
    "Arc",
    "Circle",
    "Spline",
    "Bezier",
    "Clothoid",
    "Geodesic",
    "OffsetCurve",
    "Solid",
    "Tin",
    "TriangulatedSurface",
];

pub(super) fn read(reading: &mut Reading<'_>) -> Result<((Kind, Shape), System)> {
    let mut reader = Reader { elements: Elements::new(reading)?, axes: Axes::default() };
    let Some(root) = reader.child()? else {
        return Err(reader.elements.invalid("expected an element such as gml:Point"));
    };
    let geometry = reader.geometry(&root, 0)?;
    match reader.child()? {
        None => Ok((geometry, reader.axes.system)),
        Some(_) => Err(reader.elements.invalid("expected the end of the text")),
    }
}

struct Reader<'r, 'a> {
    elements: Elements<'r, 'a>,
    axes: Axes,
}

impl<'a> Reader<'_, 'a> {
    /// Reads the rest of a geometry inside of `depth` collections.
    fn geometry(&mut self, element: &Element<'a>, depth: usize) -> Result<(Kind, Shape)> {
        let shape = match element.name {
            "Point" => match self.path()?[..] {
                [] => return Ok((Kind::Point, MultiPoint(Vec::new()).into())),
                [point] => Point(point).into(),
                _ => return Err(self.elements.invalid("a Point has one position")),
            },
            "LineString" | "LineStringSegment" | "Curve" | "CompositeCurve" | "OrientableCurve" => {
                let points = self.path()?;
                self.checked(super::line(points))?.into()
            }
            "LinearRing" | "Ring" => return Ok((Kind::LinearRing, self.ring()?.into())),
            "Polygon" | "PolygonPatch" | "Triangle" | "Rectangle" => self.polygon()?.into(),
            "Envelope" | "Box" => return self.envelope(),

            "MultiPoint" => MultiPoint(self.members(depth, "points", points_of)?).into(),
            "MultiCurve" | "MultiLineString" => {
                MultiLineString(self.members(depth, "curves", lines_of)?).into()
            }
            "MultiSurface" | "MultiPolygon" => {
                MultiPolygon(self.members(depth, "surfaces", polygons_of)?).into()
            }
            "Surface" | "CompositeSurface" | "OrientableSurface" => {
                match <[Polygon; 1]>::try_from(self.members(depth, "surfaces", polygons_of)?) {
                    Ok([only]) => only.into(),
                    Err(several) => MultiPolygon(several).into(),
                }
            }
            "MultiGeometry" if depth >= DEPTH_MAX => return Err(too_deep()),
            "MultiGeometry" => {
                let members = self.members(depth + 1, "geometries", |shape| Some(vec![shape]))?;
                Shape::GeometryCollection(GeometryCollection(members))
            }
            _ => {
                return Err(self.unexpected(element, "a geometry such as gml:Point or gml:Polygon"));
            }
        };
        Ok((Kind::of(&shape), shape))
    }

    /// Reads the rest of a collection. `parts_of` returns none for a member that is not one of the
    /// `expected`.
    fn members<T>(
        &mut self,
        depth: usize,
        expected: &str,
        parts_of: fn(Shape) -> Option<Vec<T>>,
    ) -> Result<Vec<T>> {
        let mut all = Vec::new();
        while let Some(list) = self.child()? {
            if !MEMBER_LISTS.contains(&list.name) {
                return Err(self.unexpected(&list, "a member such as gml:surfaceMember"));
            }
            while let Some(member) = self.child()? {
                let parts = parts_of(self.geometry(&member, depth)?.1);
                let parts = parts.ok_or_else(|| {
                    self.elements.invalid(&format!("the members must be {expected}"))
                })?;
                parts
                    .into_iter()
                    .try_for_each(|part| self.elements.reading.push_part(&mut all, part))?;
            }
        }
        Ok(fitted(all))
    }

    fn polygon(&mut self) -> Result<Polygon> {
        let mut rings = Vec::new();
        while let Some(boundary) = self.child()? {
            match (boundary.name, rings.len()) {
                ("exterior" | "outerBoundaryIs", 0) | ("interior" | "innerBoundaryIs", 1..) => {}
                _ => {
                    return Err(
                        self.unexpected(&boundary, "one gml:exterior, and then each gml:interior")
                    );
                }
            }
            let ring = self.ring()?;
            self.elements.reading.push_part(&mut rings, ring)?;
        }
        self.checked(super::polygon(rings))
    }

    fn ring(&mut self) -> Result<LineString> {
        let points = self.path()?;
        self.checked(super::ring(points))
    }

    /// Reads all points in the rest of the current element.
    fn path(&mut self) -> Result<Vec<Coord>> {
        let mut points = Vec::new();
        let mut open = 1;
        // A segment begins with the last point of the one before it.
        let mut may_repeat = false;
        while open > 0 {
            let Some(child) = self.child()? else {
                open -= 1;
                continue;
            };
            let mut add = |elements: &mut Elements<'_, 'a>, (point, z): positions::Position| {
                if std::mem::take(&mut may_repeat) && points.last() == Some(&point) {
                    return Ok(());
                }
                push(
                    &mut points,
                    elements.reading.point(point.x, point.y, z, None)?,
                    elements.reading.budget,
                )
            };
            if self.axes.read(&mut self.elements, &child, &mut add)? {
                continue;
            }

            if !PATH_PARTS.contains(&child.name) {
                return Err(self.unexpected(&child, "gml:pos or gml:posList"));
            }
            if self.elements.attribute(&child, "orientation")?.is_some_and(|sign| sign == "-") {
                return Err(Error::Unsupported(
                    "GML with a reversed part of a curve is not supported".into(),
                ));
            }
            may_repeat = matches!(child.name, "LineString" | "LineStringSegment");
            open += 1;
        }
        Ok(points)
    }

    fn envelope(&mut self) -> Result<(Kind, Shape)> {
        const TWO_CORNERS: &str = "an envelope has two corners";
        let mut corners = Vec::with_capacity(2);
        while let Some(child) = self.child()? {
            let mut add = |elements: &mut Elements<'_, 'a>, (corner, _): positions::Position| {
                corners.push(corner);
                if corners.len() > 2 { Err(elements.invalid(TWO_CORNERS)) } else { Ok(()) }
            };
            if !self.axes.read(&mut self.elements, &child, &mut add)? {
                return Err(self.unexpected(&child, "gml:lowerCorner or gml:upperCorner"));
            }
        }
        let [lower, upper] = corners[..] else { return Err(self.elements.invalid(TWO_CORNERS)) };
        self.elements.reading.rectangle(lower, upper, &self.axes.system)
    }

    /// The next child of the current element, whose attributes count from here on.
    fn child(&mut self) -> Result<Option<Element<'a>>> {
        let Some(child) = self.elements.child()? else { return Ok(None) };
        self.axes.note(&self.elements, &child)?;
        if self.elements.attribute(&child, "href")?.is_some() {
            return Err(Error::Unsupported(
                "GML that refers to a part by xlink:href is not supported; write the part in its \
                 place"
                    .into(),
            ));
        }
        Ok(Some(child))
    }

    fn checked<T>(&self, result: std::result::Result<T, &str>) -> Result<T> {
        result.map_err(|problem| self.elements.invalid(problem))
    }

    #[cold]
    fn unexpected(&self, Element { name, .. }: &Element<'_>, expected: &str) -> Error {
        if UNSUPPORTED.iter().any(|part| name.starts_with(part) || name.ends_with(part)) {
            return Error::Unsupported(format!(
                "geometries of the type gml:{name:.40} are not supported; write them as lines or \
                 polygons with straight edges"
            ));
        }
        self.elements.invalid(&format!("expected {expected}, but found the element {name:.40}"))
    }
}

fn points_of(shape: Shape) -> Option<Vec<Point>> {
    match shape {
        Shape::Point(point) => Some(vec![point]),
        Shape::MultiPoint(points) => Some(points.0),
        _ => None,
    }
}

fn lines_of(shape: Shape) -> Option<Vec<LineString>> {
    match shape {
        Shape::LineString(line) => Some(vec![line]),
        Shape::MultiLineString(lines) => Some(lines.0),
        _ => None,
    }
}

fn polygons_of(shape: Shape) -> Option<Vec<Polygon>> {
    match shape {
        Shape::Polygon(polygon) => Some(vec![polygon]),
        Shape::MultiPolygon(polygons) => Some(polygons.0),
        _ => None,
    }
}
