//! The formats and the types of geometries.

use geo_types::Geometry as Shape;

/// How a geometry is written as a literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Well-known text, with the datatype `geo:wktLiteral`.
    Wkt,
    /// RFC 7946, with the datatype `geo:geoJSONLiteral`.
    GeoJson,
    /// The Geography Markup Language, with the datatype `geo:gmlLiteral`.
    Gml,
}

impl Format {
    /// The IRI of the datatype.
    pub const fn datatype(self) -> &'static str {
        match self {
            Self::Wkt => "http://www.opengis.net/ont/geosparql#wktLiteral",
            Self::GeoJson => "http://www.opengis.net/ont/geosparql#geoJSONLiteral",
            Self::Gml => "http://www.opengis.net/ont/geosparql#gmlLiteral",
        }
    }
}

/// The type of a geometry, as its literal names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Point,
    LineString,
    LinearRing,
    Polygon,
    Triangle,
    MultiPoint,
    MultiLineString,
    MultiPolygon,
    GeometryCollection,
}

impl Kind {
    pub(crate) const ALL: [Self; 9] = [
        Self::Point,
        Self::LineString,
        Self::Polygon,
        Self::MultiPoint,
        Self::MultiLineString,
        Self::MultiPolygon,
        Self::GeometryCollection,
        Self::LinearRing,
        Self::Triangle,
    ];

    /// The local name in the Simple Features vocabulary, such as `MultiPolygon`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Point => "Point",
            Self::LineString => "LineString",
            Self::LinearRing => "LinearRing",
            Self::Polygon => "Polygon",
            Self::Triangle => "Triangle",
            Self::MultiPoint => "MultiPoint",
            Self::MultiLineString => "MultiLineString",
            Self::MultiPolygon => "MultiPolygon",
            Self::GeometryCollection => "GeometryCollection",
        }
    }

    pub(crate) fn of(shape: &Shape) -> Self {
        match shape {
            Shape::Point(_) => Self::Point,
            Shape::Line(_) | Shape::LineString(_) => Self::LineString,
            Shape::Polygon(_) | Shape::Rect(_) | Shape::Triangle(_) => Self::Polygon,
            Shape::MultiPoint(_) => Self::MultiPoint,
            Shape::MultiLineString(_) => Self::MultiLineString,
            Shape::MultiPolygon(_) => Self::MultiPolygon,
            Shape::GeometryCollection(_) => Self::GeometryCollection,
        }
    }

    /// The type of a member of a collection, where an empty `MultiPoint` most often stands for
    /// `POINT EMPTY`.
    pub(crate) fn of_member(shape: &Shape) -> Self {
        if matches!(shape, Shape::MultiPoint(points) if points.0.is_empty()) {
            Self::Point
        } else {
            Self::of(shape)
        }
    }
}
