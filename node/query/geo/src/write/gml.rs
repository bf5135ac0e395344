//! Writes GML 3.2, in its Simple Features profile.

use super::Writer;
use crate::{Kind, Result};
use geo_types::{Coord, Geometry as Shape, LineString, Polygon};

const NAMESPACE: &str = "http://www.opengis.net/gml/3.2";

impl Writer<'_> {
    /// Writes the geometry, whose element declares the namespace and the system.
    pub(super) fn gml_document(&mut self) -> Result<()> {
        let iri = self.geometry.system().iri();
        let iri = quick_xml::escape::escape(&iri);
        self.budget.reserve(2 * iri.len())?;
        let dimension = self.geometry.spatial_dimension();
        let attributes =
            format!(" xmlns:gml=\"{NAMESPACE}\" srsName=\"{iri}\" srsDimension=\"{dimension}\"");
        self.gml(self.geometry.kind(), self.geometry.shape(), &attributes)
    }

    fn gml(&mut self, kind: Kind, shape: &Shape, attributes: &str) -> Result<()> {
        let name = match kind {
            Kind::Triangle => "Polygon",
            Kind::MultiLineString => "MultiCurve",
            Kind::MultiPolygon => "MultiSurface",
            Kind::GeometryCollection => "MultiGeometry",
            other => other.name(),
        };
        self.element(name, attributes, |writer| match shape {
            Shape::Point(point) => writer.positions("pos", &[point.0]),
            Shape::LineString(line) => writer.positions("posList", &line.0),
            Shape::Polygon(polygon) => writer.boundaries(polygon),
            Shape::MultiPoint(points) => points
                .iter()
                .try_for_each(|point| writer.within(["pointMember", "Point"], "pos", &[point.0])),
            Shape::MultiLineString(lines) => lines.iter().try_for_each(|line| {
                writer.within(["curveMember", "LineString"], "posList", &line.0)
            }),
            Shape::MultiPolygon(polygons) => polygons.iter().try_for_each(|polygon| {
                writer.element("surfaceMember", "", |writer| {
                    writer.element("Polygon", "", |own| own.boundaries(polygon))
                })
            }),
            Shape::GeometryCollection(members) => members.iter().try_for_each(|member| {
                writer.element("geometryMember", "", |writer| {
                    writer.gml(Kind::of_member(member), member, "")
                })
            }),
            Shape::Line(_) | Shape::Rect(_) | Shape::Triangle(_) => {
                unreachable!("`with_shape` replaces these types")
            }
        })
    }

    fn boundaries(&mut self, polygon: &Polygon) -> Result<()> {
        let mut ring = |side, ring: &LineString| match ring.0.is_empty() {
            true => Ok(()),
            false => self.within([side, "LinearRing"], "posList", &ring.0),
        };
        ring("exterior", polygon.exterior())?;
        polygon.interiors().iter().try_for_each(|hole| ring("interior", hole))
    }

    /// Writes positions inside of two elements.
    fn within(&mut self, [outer, inner]: [&str; 2], name: &str, points: &[Coord]) -> Result<()> {
        self.element(outer, "", |writer| {
            writer.element(inner, "", |writer| writer.positions(name, points))
        })
    }

    fn positions(&mut self, name: &str, points: &[Coord]) -> Result<()> {
        self.element(name, "", |writer| {
            for (number, point) in points.iter().enumerate() {
                writer.make_room()?;
                writer.text.extend((number > 0).then_some(' '));
                writer.position(*point)?;
            }
            Ok(())
        })
    }

    fn element(
        &mut self,
        name: &str,
        attributes: &str,
        content: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.make_room()?;
        self.text.extend(["<gml:", name, attributes, ">"]);
        content(self)?;
        self.make_room()?;
        self.text.extend(["</gml:", name, ">"]);
        Ok(())
    }
}
