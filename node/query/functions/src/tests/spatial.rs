//! The functions of GeoSPARQL: their arguments, results and errors. `beam_geo` tests the geometry.

use super::{Counter, call, check, function, term};
use crate::{Error, Reach, Unlimited, all, constant_geometry};
use beam_geo::Relation;
use oxrdf::Term;

pub const PREFIXES: [(&str, &str); 3] = [
    ("geo", "http://www.opengis.net/ont/geosparql#"),
    ("unit", "http://qudt.org/vocab/unit/"),
    ("epsg", "http://www.opengis.net/def/crs/EPSG/0/"),
];

/// Writes out `{…}` as a WKT literal, and the names of the geometries that the examples share.
fn expanded(text: &str) -> String {
    text.replace("$square", "{POLYGON((0 0,2 0,2 2,0 2,0 0))}")
        .replace("$shifted", "{POLYGON((1 0,3 0,3 2,1 2,1 0))}")
        .replace("$octant", "{POLYGON((0 0,90 0,90 90,0 90,0 0))}")
        .replace("$swapped", "{<http://www.opengis.net/def/crs/EPSG/0/4326> POINT(1 2)}")
        .replace("$grid", "{<urn:grid> POINT(1 1)}")
        .replace("$gml", "'<gml:Point><gml:pos>2 1</gml:pos></gml:Point>'^^geo:gmlLiteral")
        .replace("$kml", "'<Point/>'^^geo:kmlLiteral")
        .replace("$dutch", "{<urn:ogc:def:crs:EPSG::28992> POINT(155000 463000)}")
        .replace('{', "'")
        .replace('}', "'^^geo:wktLiteral")
        .replace("$json", r#"'{"type":"Point","coordinates":[2,1]}'^^geo:geoJSONLiteral"#)
}

const EXAMPLES: &str = "
    geof:sfWithin($json, $shifted) => true
    geof:sfEquals($swapped, $json) => true
    geof:sfEquals($gml, $json) => true
    geof:sfEquals($kml, $json) => -
    geof:sfEquals({POINT(1}, $gml) => -
    geof:metricDistance($dutch, {SRID=28992;POINT(155030 463040)}) => 50^^double
    geof:sfWithin($dutch, {BOX(5.38 52.15,5.39 52.16)}) => true
    ROUND(geof:minX(geof:transform(geof:asGeoJSON($dutch), epsg:28992))) => 155000^^double
    ROUND(geof:maxY(geof:buffer($dutch, 1, uom:degree)) / 1000) => 574^^double
    DATATYPE(geof:envelope($gml)) = geo:gmlLiteral => true
    geof:asWKT(geof:asGML($dutch, '3.2')) = geof:asWKT($dutch) => true
    geof:sfEquals($gml, 1) => -
    geof:relate($square, $shifted, '2121*1212') => true
    geof:relate($square, $shifted, 'FF*FF****') => false
    geof:relate($gml, $shifted, 'TT') => -
    ROUND(geof:metricDistance({POINT(0 0)}, {POINT(1 0)})) => 111195^^double
    ROUND(geof:distance({POINT(0 0)}, {POINT(1 0)}, uom:kilometer)) => 111^^double
    ROUND(geof:distance({POINT(0 0)}, {POINT(1 0)}, xsd:anyURI(unit:MI_N))) => 60^^double
    ROUND(geof:distance({POINT(0 0)}, {POINT(0 90)}, uom:degree)) => 90^^double
    ROUND(geof:distance({POINT(0 0)}, {POINT(0 90)}, unit:RAD) * 100) => 157^^double
    geof:distance({POINT(0 0)}, {POINT(0 90)}, 1) => -
    geof:metricDistance({}, $square) => -
    ROUND(geof:length({LINESTRING(0 0,0 1)}, uom:mile)) => 69^^double
    geof:metricLength($json) => 0^^double
    ROUND(geof:perimeter($octant, uom:degree)) => 270^^double
    geof:metricPerimeter($octant) = geof:metricLength($octant) => true
    ROUND(geof:area($square, uom:square_kilometre)) => 49447^^double
    geof:area($square, uom:metre) = geof:metricArea($square) => true
    geof:area($square, unit:KiloM) = geof:area($square, unit:KiloM2) => true
    ROUND(geof:maxX(geof:buffer($json, 3, uom:degree))) => 5^^double
    ROUND(geof:maxY(geof:buffer($json, 333, uom:kilometre))) => 4^^double
    ROUND(geof:minX(geof:buffer($grid, 30, uom:unity))) => -29^^double
    ROUND(geof:minY(geof:metricBuffer($json, 333e3))) => -2^^double
    geof:metricBuffer($json, 'NaN'^^xsd:double) => -
    DATATYPE(geof:union($json, $square)) = geo:geoJSONLiteral => true
    geof:sfEquals(geof:envelope({LINESTRING(0 0,2 2)}), $square) => true
    geof:sfEquals(geof:convexHull(geof:boundary($square)), $square) => true
    geof:sfWithin(geof:concaveHull($square), $square) => true
    ROUND(geof:maxY(geof:boundingCircle({LINESTRING(0 0,8 0)}))) => 4^^double
    geof:sfEquals(geof:centroid($shifted), $json) => true
    geof:maxX(geof:intersection($square, $shifted)) => 2^^double
    geof:maxX(geof:difference($square, $shifted)) => 1^^double
    geof:numGeometries(geof:symDifference($square, $shifted)) => 2
    geof:maxZ(geof:geometryN({MULTIPOINT Z((1 1 5),(2 2 6))}, 1)) => 5^^double
    geof:geometryN($square, 0) => -
    geof:geometryN($square, 2) => -
    geof:transform($json, epsg:4326) = geof:asWKT($swapped) => true
    geof:minX(geof:transform($swapped, geof:getSRID($square))) => 2^^double
    geof:transform($grid, <urn:grid>) = geof:asWKT($grid) => true
    geof:asGeoJSON($swapped) = geof:asGeoJSON($json) => true
    geof:getSRID($square) => http://www.opengis.net/def/crs/OGC/1.3/CRS84^^anyURI
    geof:geometryType($json) => http://www.opengis.net/ont/sf#Point^^anyURI
    geof:dimension($square) => 2
    geof:dimension({GEOMETRYCOLLECTION EMPTY}) => -1
    geof:coordinateDimension({POINT M(1 2 3)}) => 3
    geof:spatialDimension({POINT M(1 2 3)}) => 2
    geof:is3D({POINT M(1 2 3)}) => false
    geof:isMeasured({POINT M(1 2 3)}) => true
    geof:isEmpty(''^^geo:gmlLiteral) => true
    geof:isSimple({LINESTRING(0 0,2 2,2 0,0 2)}) => false
    geof:minX($swapped) => 1^^double
    geof:minX({POINT EMPTY}) => -
    geof:minZ({LINESTRING Z(0 0 7,1 1 -3)}) => -3^^double
    geof:minZ($square) => -
";

/// Calls that fail the query if their arguments are constants, with a part of the message.
const REFUSALS: &str = "
    geof:sfWithin; $grid; $square => where on the earth the reference system <urn:grid> is
    geof:distance; $json; $square => add uom:kilometre
    geof:distance; $json; $square; uom:furlong => metre, kilometre
    geof:distance; $json; $square; unit:HA => for a length
    geof:area; $square; uom:degree => hectare
    geof:buffer; $square; 1; 1 => the IRI of a unit
    geof:metricBuffer; $square; 'far' => a finite number
    geof:metricArea; $grid => urn:grid
    geof:relate; $json; $square; 'TTX******' => nine of
    geof:geometryN; $square; 0 => from 1
    geof:transform; $square; epsg:1 => EPSG/0/1>
    geof:transform; $square; 'urn:a> POINT(0 0)' => the IRI of a reference system
    geof:asKML; $square => geof:asWKT
    geof:asDGGS; $square; :grid => geof:asWKT
";

#[test]
fn each_function_has_an_example_that_holds() {
    check(&expanded(EXAMPLES));
    for line in expanded(REFUSALS).lines().filter(|line| !line.is_empty()) {
        let (arguments, expected) = line.trim().rsplit_once(" => ").unwrap();
        let (name, arguments) = arguments.split_once("; ").unwrap();
        let result = call(
            function(name),
            &Vec::from_iter(arguments.split("; ").map(term)),
            true,
            &Counter::new(),
        );
        assert!(
            matches!(&result, Err(Error::Refused(reason)) if reason.contains(expected)),
            "{line}: {result:?}"
        );
    }

    let names = all()
        .filter(|function| function.is_spatial())
        .filter_map(|function| function.name.as_str().rsplit('/').next());
    for name in names.filter(|name| Relation::ALL.iter().all(|relation| relation.name() != *name)) {
        assert!(
            EXAMPLES.contains(&format!(":{name}(")) || REFUSALS.contains(&format!(":{name};")),
            "{name}"
        );
    }
}

#[test]
fn each_relation_has_its_own_entry() {
    let square = |low: i32, high: i32| {
        format!("{{POLYGON(({low} {low},{high} {low},{high} {high},{low} {high},{low} {low}))}}")
    };
    let texts = [
        square(0, 4),
        square(0, 2),
        square(1, 2),
        square(3, 5),
        square(4, 6),
        "{LINESTRING(1 1,9 9)}".into(),
    ];
    let terms = texts.map(|text| term(&expanded(&text)));
    for relation in Relation::ALL {
        let function = function(&format!("geof:{}", relation.name()));
        assert_eq!(function.reach(&[]).is_some(), relation.needs_contact());
        for pair in terms.iter().flat_map(|a| terms.iter().map(move |b| [a.clone(), b.clone()])) {
            let [a, b] = pair.each_ref().map(|term| constant_geometry(term, &Unlimited).unwrap());
            let expected =
                oxrdf::Literal::from(relation.holds(&a, &b, &beam_geo::Unlimited).unwrap());
            assert_eq!(
                call(function, &pair, false, &Counter::new()),
                Ok(expected.into()),
                "{function:?}"
            );
        }
    }
}

#[test]
fn the_engine_learns_about_constants() {
    let reach = |name, rest: &str| function(name).reach(&[Some(&term(rest))]);
    assert_eq!(reach("geof:relate", "'****0****'"), Some(Reach::Contact));
    assert_eq!(reach("geof:relate", "'FFTFFTTTT'"), None);
    assert_eq!(
        reach("geof:distance", "uom:kilometre"),
        Some(Reach::Distance { metres_per_unit: 1000.0 })
    );
    assert_eq!(
        function("geof:metricDistance").reach(&[]),
        Some(Reach::Distance { metres_per_unit: 1.0 })
    );
    assert_eq!([&[][..], &[None]].map(|rest| function("geof:distance").reach(rest)), [None; 2]);

    let read = |text: &str| constant_geometry(&term(&expanded(text)), &Unlimited);
    for (text, expected) in
        [("{POINT(1)}", "at character"), ("'POINT(1 1)'", "^^geo:wktLiteral"), (":a", "geo:asWKT")]
    {
        assert!(
            matches!(read(text), Err(Error::Refused(reason)) if reason.contains(expected)),
            "{text}"
        );
    }
    let call = function("geof:metricDistance").prepare(&[None, None], &Counter::new()).unwrap();
    let accepts =
        |text| call.spatial().unwrap().check_constant(&read(text).unwrap(), &Unlimited).is_ok();
    assert!(
        accepts("$square")
            && !accepts("{POINT EMPTY}")
            && !accepts("{POINT(35.6 139.7)}")
            && !accepts("$grid")
    );
}

#[test]
fn no_spatial_function_panics() {
    let terms = |texts: &str| Vec::from_iter(expanded(texts).split("; ").map(term));
    let geometries = terms(
        "$square; $json; $grid; $gml; $kml; $dutch; {SRID=3857;LINESTRING(-1e300 0,1e7 1e7)}; {}; \
         {POLYGON EMPTY}; {LINESTRING(1 1,1 1)}; {POLYGON((0 0,0 0,0 0,0 0))}; \
         {LINESTRING(-1.7e308 0,1.7e308 90)}; {MULTIPOINT(5e-324 0,0 -90)}; \
         {GEOMETRYCOLLECTION(POINT EMPTY,POINT(0 1e300))}",
    );
    let others = terms(
        "uom:metre; uom:degree; 1; -1; 1e308; 18446744073709551616; 'T********'; 'ééééT'; :a",
    );
    for function in all().filter(|function| function.is_spatial()) {
        let count = *function.arity.end();
        let Ok(prepared) = function.prepare(&vec![None; count], &Counter::new()) else { continue };
        let mut cases: Vec<Vec<Term>> = vec![vec![]];
        for position in 0..count {
            let choices = if position < prepared.spatial().unwrap().geometries() {
                &geometries
            } else {
                &others
            };
            let extended = |case: &Vec<Term>| {
                Vec::from_iter(
                    choices.iter().map(|next| [&case[..], std::slice::from_ref(next)].concat()),
                )
            };
            cases = cases.iter().flat_map(extended).collect();
        }
        let results = cases
            .iter()
            .filter(|case| call(function, case, false, &Counter::new()).is_ok())
            .count();
        assert!(
            results > 0 || function.name.as_str().ends_with('Z'),
            "{function:?} never has a result"
        );
    }
}
