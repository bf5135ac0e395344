//! The functions of GeoSPARQL 1.1. `beam_geo` computes them; this module reads their arguments and
//! writes their results.
//!
//! An operation without a value is an error of SPARQL. A geometry of a row that is invalid or
//! not supported is [noted](crate::Budget::note_unusable), which may fail the query. A constant
//! that cannot be used always does.

mod aggregate;
mod call;
mod literals;
mod units;

pub(crate) use aggregate::Geometries;
pub use aggregate::SpatialAggregate;
pub use call::{Operation, Reach, SpatialCall};
pub use literals::{Lent, constant_geometry, geometry_of};

use crate::Name;
use crate::function::{Function, Implementation};
use crate::values::Cell;
use beam_geo::{Format, Geometry, Relation};
use call::Operation::{Area, Buffer, Combine, Construct, Distance, Fact, Length, Refuse, Write};
use literals::{any_uri, double};
use std::ops::RangeInclusive;

pub static RELATIONS: &[Function] = &[
    relation(iri!(geof: "sfEquals"), Relation::SfEquals, SIMPLE_FEATURES),
    relation(iri!(geof: "sfDisjoint"), Relation::SfDisjoint, SIMPLE_FEATURES),
    relation(iri!(geof: "sfIntersects"), Relation::SfIntersects, SIMPLE_FEATURES),
    relation(iri!(geof: "sfTouches"), Relation::SfTouches, SIMPLE_FEATURES),
    relation(iri!(geof: "sfCrosses"), Relation::SfCrosses, SIMPLE_FEATURES),
    relation(iri!(geof: "sfWithin"), Relation::SfWithin, SIMPLE_FEATURES),
    relation(iri!(geof: "sfContains"), Relation::SfContains, SIMPLE_FEATURES),
    relation(iri!(geof: "sfOverlaps"), Relation::SfOverlaps, SIMPLE_FEATURES),
    relation(iri!(geof: "ehEquals"), Relation::EhEquals, EGENHOFER),
    relation(iri!(geof: "ehDisjoint"), Relation::EhDisjoint, EGENHOFER),
    relation(iri!(geof: "ehMeet"), Relation::EhMeet, EGENHOFER),
    relation(iri!(geof: "ehOverlap"), Relation::EhOverlap, EGENHOFER),
    relation(iri!(geof: "ehCovers"), Relation::EhCovers, EGENHOFER),
    relation(iri!(geof: "ehCoveredBy"), Relation::EhCoveredBy, EGENHOFER),
    relation(iri!(geof: "ehInside"), Relation::EhInside, EGENHOFER),
    relation(iri!(geof: "ehContains"), Relation::EhContains, EGENHOFER),
    relation(iri!(geof: "rcc8eq"), Relation::Rcc8Eq, RCC8),
    relation(iri!(geof: "rcc8dc"), Relation::Rcc8Dc, RCC8),
    relation(iri!(geof: "rcc8ec"), Relation::Rcc8Ec, RCC8),
    relation(iri!(geof: "rcc8po"), Relation::Rcc8Po, RCC8),
    relation(iri!(geof: "rcc8tppi"), Relation::Rcc8Tppi, RCC8),
    relation(iri!(geof: "rcc8tpp"), Relation::Rcc8Tpp, RCC8),
    relation(iri!(geof: "rcc8ntpp"), Relation::Rcc8Ntpp, RCC8),
    relation(iri!(geof: "rcc8ntppi"), Relation::Rcc8Ntppi, RCC8),
    entry(
        iri!(geof: "relate"),
        3..=3,
        "whether their DE-9IM matrix matches a pattern such as `\"T*F**F***\"`",
        Operation::Relate,
    ),
];

pub static MEASURES: &[Function] = &[
    // A call without the unit passes the parser, so that its refusal can say what to write.
    entry(
        iri!(geof: "distance"),
        2..=3,
        "the least distance between two geometries, in a unit such as `uom:metre`",
        Distance,
    ),
    entry(
        iri!(geof: "metricDistance"),
        2..=2,
        "the least distance between two geometries, in metres",
        Distance,
    ),
    entry(
        iri!(geof: "length"),
        2..=2,
        "the length of all lines and rings, in a unit",
        Length(Geometry::length),
    ),
    entry(
        iri!(geof: "metricLength"),
        1..=1,
        "the length of all lines and rings, in metres",
        Length(Geometry::length),
    ),
    entry(
        iri!(geof: "perimeter"),
        2..=2,
        "the length of all rings, or else of all lines, in a unit",
        Length(Geometry::perimeter),
    ),
    entry(
        iri!(geof: "metricPerimeter"),
        1..=1,
        "the length of all rings, or else of all lines, in metres",
        Length(Geometry::perimeter),
    ),
    entry(
        iri!(geof: "area"),
        2..=2,
        "the area of all polygons, in a unit of area or the square of a unit of length",
        Area,
    ),
    entry(iri!(geof: "metricArea"), 1..=1, "the area of all polygons, in square metres", Area),
];

pub static CONSTRUCTIONS: &[Function] = &[
    entry(
        iri!(geof: "buffer"),
        3..=3,
        "all points within a radius, in a unit; in the plane if that is an angle or `uom:unity`",
        Buffer,
    ),
    entry(iri!(geof: "metricBuffer"), 2..=2, "all points within a radius in metres", Buffer),
    entry(iri!(geof: "envelope"), 1..=1, AROUND, Construct(Geometry::envelope)),
    entry(iri!(geof: "boundingCircle"), 1..=1, AROUND, Construct(Geometry::bounding_circle)),
    entry(iri!(geof: "convexHull"), 1..=1, AROUND, Construct(Geometry::convex_hull)),
    entry(
        iri!(geof: "concaveHull"),
        1..=1,
        "a polygon that follows the points more closely than the convex hull",
        Construct(Geometry::concave_hull),
    ),
    entry(
        iri!(geof: "centroid"),
        1..=1,
        "the centre of mass in the plane",
        Construct(Geometry::centroid),
    ),
    entry(
        iri!(geof: "boundary"),
        1..=1,
        "the rings of polygons, or the ends of lines",
        Construct(Geometry::boundary),
    ),
    entry(iri!(geof: "intersection"), 2..=2, SETS, Combine(Geometry::intersection)),
    entry(iri!(geof: "union"), 2..=2, SETS, Combine(Geometry::union)),
    entry(iri!(geof: "difference"), 2..=2, SETS, Combine(Geometry::difference)),
    entry(iri!(geof: "symDifference"), 2..=2, SETS, Combine(Geometry::sym_difference)),
    entry(
        iri!(geof: "geometryN"),
        2..=2,
        "a member of a collection, counted from 1",
        Operation::Member,
    ),
    entry(
        iri!(geof: "transform"),
        2..=2,
        "the geometry in another reference system",
        Operation::Transform,
    ),
    entry(iri!(geof: "asWKT"), 1..=1, WRITTEN, Write(Format::Wkt)),
    entry(iri!(geof: "asGeoJSON"), 1..=1, WRITTEN, Write(Format::GeoJson)),
    entry(
        iri!(geof: "asGML"),
        1..=2,
        "the geometry in GML 3.2, whatever profile is named",
        Write(Format::Gml),
    ),
    entry(iri!(geof: "asDGGS"), 1..=2, REFUSED, Refuse("DGGS")),
    entry(iri!(geof: "asKML"), 1..=1, REFUSED, Refuse("KML")),
];

pub static ACCESSORS: &[Function] = &[
    fact(iri!(geof: "getSRID"), "the reference system, as an `xsd:anyURI`", |geometry| {
        Some(any_uri(geometry.system().iri()))
    }),
    fact(
        iri!(geof: "geometryType"),
        "the class of Simple Features, such as `sf:Polygon`, as an `xsd:anyURI`",
        class,
    ),
    fact(
        iri!(geof: "dimension"),
        "0 for points, 1 for lines, 2 for polygons, and -1 for a collection without members",
        dimension,
    ),
    fact(iri!(geof: "coordinateDimension"), "the numbers in each point: 2, 3 or 4", |geometry| {
        count(geometry.coordinate_dimension())
    }),
    fact(iri!(geof: "spatialDimension"), "3 if the points have a Z, or else 2", |geometry| {
        count(geometry.spatial_dimension())
    }),
    fact(
        iri!(geof: "numGeometries"),
        "the number of members; 1 for a point, a line or a polygon",
        |geometry| count(geometry.members()),
    ),
    fact(iri!(geof: "is3D"), ORDINATE, |geometry| Some(geometry.is_3d().into())),
    fact(iri!(geof: "isMeasured"), ORDINATE, |geometry| Some(geometry.is_measured().into())),
    fact(iri!(geof: "isEmpty"), "whether the geometry has no point", |geometry| {
        Some(geometry.is_empty().into())
    }),
    entry(
        iri!(geof: "isSimple"),
        1..=1,
        "whether the geometry neither crosses nor touches itself",
        Operation::IsSimple,
    ),
    fact(iri!(geof: "minX"), EXTREME, |geometry| Some(double(extremes(geometry)?[0][0]))),
    fact(iri!(geof: "maxX"), EXTREME, |geometry| Some(double(extremes(geometry)?[0][1]))),
    fact(iri!(geof: "minY"), EXTREME, |geometry| Some(double(extremes(geometry)?[1][0]))),
    fact(iri!(geof: "maxY"), EXTREME, |geometry| Some(double(extremes(geometry)?[1][1]))),
    fact(iri!(geof: "minZ"), EXTREME, |geometry| geometry.min_z().map(double)),
    fact(iri!(geof: "maxZ"), EXTREME, |geometry| geometry.max_z().map(double)),
];

const SIMPLE_FEATURES: &str = "whether that relation of Simple Features holds in the plane";
const EGENHOFER: &str = "whether that relation of Egenhofer holds in the plane";
const RCC8: &str = "whether that relation of the Region Connection Calculus holds in the plane";
const AROUND: &str = "the smallest box, circle or convex polygon around a geometry, in the plane";
const SETS: &str = "the points in both geometries, in either, only in the first, or in exactly one";
const WRITTEN: &str = "the geometry in that format";
const REFUSED: &str = "not supported: the query fails";
const ORDINATE: &str = "whether the points have a Z, or an M";
const EXTREME: &str = "the least or greatest coordinate; X is the one that the literal has first";

const fn entry(
    name: Name,
    arity: RangeInclusive<usize>,
    summary: &'static str,
    operation: Operation,
) -> Function {
    Function::new(name, arity, summary, Implementation::Spatial(operation))
}

const fn relation(name: Name, relation: Relation, summary: &'static str) -> Function {
    entry(name, 2..=2, summary, Operation::Relation(relation))
}

const fn fact(
    name: Name,
    summary: &'static str,
    read: fn(&Geometry) -> Option<Cell<'static>>,
) -> Function {
    entry(name, 1..=1, summary, Fact(read))
}

fn class(geometry: &Geometry) -> Option<Cell<'static>> {
    Some(any_uri(format!("http://www.opengis.net/ont/sf#{}", geometry.kind().name())))
}

fn dimension(geometry: &Geometry) -> Option<Cell<'static>> {
    geometry.dimension().map_or(Some(Cell::Integer(-1)), count)
}

fn count(number: usize) -> Option<Cell<'static>> {
    number.try_into().ok().map(Cell::Integer)
}

/// The least and the greatest coordinate on each axis, in the order of the reference system.
fn extremes(geometry: &Geometry) -> Option<[[f64; 2]; 2]> {
    let extent = geometry.extent()?;
    let (x, y) = ([extent.min().x, extent.max().x], [extent.min().y, extent.max().y]);
    Some(if geometry.system().has_y_first() { [y, x] } else { [x, y] })
}
