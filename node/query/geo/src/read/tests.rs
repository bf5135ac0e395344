use crate::{
    Budget, DEPTH_MAX, Error, Format, Geometry, Kind, POINTS_MAX, Result, System, Unlimited,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use wkt::TryFromWkt;

/// Text that begins with a brace or a bracket is GeoJSON, and text with tags is GML.
pub(crate) fn read(text: &str) -> Result<Geometry> {
    let format = match text {
        _ if text.starts_with(['{', '[']) => Format::GeoJson,
        _ if text.starts_with("<gml:") || text.trim_end().ends_with('>') && text.contains("</") => {
            Format::Gml
        }
        _ => Format::Wkt,
    };
    Geometry::read(text, format.datatype(), &Unlimited)
}

pub(crate) fn written(text: &str, format: Format) -> String {
    read(text).unwrap_or_else(|error| panic!("{text}: {error}")).write(format, &Unlimited).unwrap()
}

#[test]
fn every_usual_spelling_is_read() {
    let cases = [
        ("\u{feff} \r\n\tpoint ( +1.50\n-.5e1 ) \n", "POINT(1.5 -5)"),
        ("Point(-0 1E300)", "POINT(0 1e300)"),
        ("<https://www.opengis.net/def/crs/OGC/1.3/CRS84>POINT(1 2)", "POINT(1 2)"),
        ("srid=4326;POINT(1 2)", "POINT(1 2)"),
        ("SRID=3857; POINT(1 2)", "<http://www.opengis.net/def/crs/EPSG/0/3857> POINT(1 2)"),
        (
            "<urn:ogc:def:crs:EPSG::4326> POINT(1 2)",
            "<http://www.opengis.net/def/crs/EPSG/0/4326> POINT(1 2)",
        ),
        ("POINT(1 2 3)", "POINT Z (1 2 3)"),
        ("POINTM(1 2 3)", "POINT M (1 2 3)"),
        ("LINESTRING(1 2 3 4, 5 6)", "LINESTRING ZM (1 2 3 4,5 6 0 0)"),
        ("point z empty", "POINT EMPTY"),
        ("MULTIPOINT(1 2, (3 4), EMPTY)", "MULTIPOINT((1 2),(3 4))"),
        ("MULTILINESTRING(EMPTY, (1 2, 3 4))", "MULTILINESTRING(EMPTY,(1 2,3 4))"),
        (
            "MULTIPOLYGON(EMPTY, ((0 0, 1 0, 1 1, 0 0), EMPTY))",
            "MULTIPOLYGON(EMPTY,((0 0,1 0,1 1,0 0)))",
        ),
        ("LinearRing(0 0, 1 0, 1 1, 0 0)", "LINEARRING(0 0,1 0,1 1,0 0)"),
        ("Triangle((0 0, 1 0, 1 1, 0 0))", "TRIANGLE((0 0,1 0,1 1,0 0))"),
        (
            "GEOMCOLLECTION M (POINT EMPTY, POINT(1 2 3))",
            "GEOMETRYCOLLECTION M (POINT M EMPTY,POINT M (1 2 3))",
        ),
        (" ", "GEOMETRYCOLLECTION EMPTY"),
        ("BOX(13 52,14 53)", "POLYGON((13 52,14 52,14 53,13 53,13 52))"),
        ("box2d (13 53, 14 52)", "POLYGON((13 52,14 52,14 53,13 53,13 52))"),
        ("BOX3D(13 52 0,14 52 9)", "LINESTRING(13 52,14 52)"),
        ("ENVELOPE(13, 14, 53, 52)", "POLYGON((13 52,14 52,14 53,13 53,13 52))"),
        ("ENVELOPE(13,13,52,52)", "POINT(13 52)"),
        (
            "ENVELOPE(170,-170,1,0)",
            "MULTIPOLYGON(((170 0,180 0,180 1,170 1,170 0)),((-180 0,-170 0,-170 1,-180 1,-180 \
             0)))",
        ),
        ("<http://www.wikidata.org/entity/Q2> Point(13 52)", "POINT(13 52)"),
        (
            "<urn:ogc:def:crs:EPSG::28992> POINT(1 2)",
            "<http://www.opengis.net/def/crs/EPSG/0/28992> POINT(1 2)",
        ),
        (
            "<https://www.opengis.net/def/crs/EPSG/0/1> POINT(1 2)",
            "<http://www.opengis.net/def/crs/EPSG/0/1> POINT(1 2)",
        ),
        (
            "POINT(1 2);http://www.opengis.net/def/crs/EPSG/0/2100",
            "<http://www.opengis.net/def/crs/EPSG/0/2100> POINT(1 2)",
        ),
        ("POINT(1 2); <http://www.opengis.net/def/EPSG/0/4326>", "POINT(1 2)"),
        (
            "<urn:adv:crs:ETRS89_UTM32> POINT(1 2)",
            "<http://www.opengis.net/def/crs/EPSG/0/25832> POINT(1 2)",
        ),
        ("SRID=3035;POINT(1 2)", "<http://www.opengis.net/def/crs/EPSG/0/3035> POINT(2 1)"),
        (
            r#"{"type":"Point","coordinates":[1,2],"crs":{"properties":{"name":"urn:ogc:def:crs:EPSG::3035"}}}"#,
            "<http://www.opengis.net/def/crs/EPSG/0/3035> POINT(2 1)",
        ),
        (
            r#"{"coordinates": [1, 2, 3, 4], "bbox": [1, 2, 1, 2], "type": "Point"}"#,
            "POINT Z (1 2 3)",
        ),
        (r#"{"type": "Point", "coordinates": []}"#, "POINT EMPTY"),
        (
            r#"{"type": "Point", "crs": {"properties": {"name": "EPSG:4326"}}, "coordinates": [1, 2]}"#,
            "POINT(1 2)",
        ),
        (r#"{"geometry": null}"#, "GEOMETRYCOLLECTION EMPTY"),
        (
            r#"{"properties": {"type": [{}]}, "geometry": {"type": "MultiPoint", "coordinates": [[1, 2]]}, "type": "Feature"}"#,
            "MULTIPOINT((1 2))",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(written(text, Format::Wkt), expected);
        assert_eq!(written(expected, Format::Wkt), expected);
    }
    let swapped = "<http://www.opengis.net/def/crs/EPSG/0/4326> POINT(52 13 7)";
    assert_eq!(written(swapped, Format::GeoJson), r#"{"type":"Point","coordinates":[13,52,7]}"#);
}

#[test]
fn mistakes_are_invalid_and_have_a_position() {
    let cases = [
        ("POINT(1 2) x", "WKT at character 12: expected the end of the text, but found \"x\""),
        ("<é> POINT(1", "WKT at character 12: expected a number, but the text ends"),
        ("POINT(1,2)", "WKT at character 8: expected a number"),
        ("POINT(1-2 3)", "WKT at character 7: expected a number"),
        ("POINT(NaN 1)", "WKT at character 7: expected a number"),
        ("POINT Z (1 2)", "WKT at character 13: expected a number"),
        ("POINT(1 2 3 4 5)", "WKT at character 15: expected `)`"),
        ("POINT(1e999 2", "WKT at character 14: expected `)`"),
        ("POINTS(1 2)", "WKT at character 1: expected a type"),
        ("<urn:x POINT(1 2)", "WKT at character 8: expected `>`"),
        ("LINESTRING(1 2)", "WKT at character 15: a line needs at least two points"),
        ("POLYGON((0 0,1 0,1 1,0 1))", "WKT at character 25: a ring is not closed"),
        ("POLYGON((0 0,1 0,0 0))", "WKT at character 21: a ring needs at least four points"),
        ("POLYGON(EMPTY,(0 0,1 0,1 1,0 0))", "WKT at character 32: a polygon has a hole"),
        ("BOX(1 2)", "WKT at character 8: expected `,`"),
        ("ENVELOPE(1,2,3)", "WKT at character 15: expected `,`"),
        ("[1,2]", "GeoJSON at character 1: expected an object"),
        (r#"{"type":"Point","coordinates":[1]}"#, "GeoJSON at character 33: a position needs"),
        (r#"{"type":"Point","coordinates":[[1,2]]}"#, "GeoJSON at character 38: the arrays"),
        (r#"{"type":"Point","coordinates":[1,2]}{}"#, "GeoJSON at character 37"),
        (r#"{"type":"Point"}"#, "GeoJSON at character 16: a Point needs \"coordinates\""),
    ];
    for (text, expected) in cases {
        assert!(
            matches!(read(text), Err(Error::Invalid(message)) if message.contains(expected)),
            "{text}: {:?}",
            read(text)
        );
    }
    assert!(matches!(
        Geometry::read("", "http://www.w3.org/2001/XMLSchema#string", &Unlimited),
        Err(Error::Invalid(_))
    ));
}

#[test]
fn what_is_valid_but_not_served_is_unsupported() {
    let other_system =
        r#"{"type":"Point","coordinates":[1,2],"crs":{"properties":{"name":"EPSG:1"}}}"#;
    let too_far = r#"{"type":"Point","coordinates":[1,-1e999]}"#;
    for text in
        ["POINT(1e999 0)", "CircularString(0 0,1 1,2 0)", "TIN Z EMPTY", other_system, too_far]
    {
        assert!(matches!(read(text), Err(Error::Unsupported(_))), "{text}");
    }
    let kml =
        |text| Geometry::read(text, "http://www.opengis.net/ont/geosparql#kmlLiteral", &Unlimited);
    assert!(matches!(kml("<Point/>"), Err(Error::Unsupported(_))));
    assert!(kml("").unwrap().is_empty());

    let [local, global, empty] =
        ["<urn:grid> POINT(1 2)", "POINT(1 2)", "POINT EMPTY"].map(|text| read(text).unwrap());
    assert!(matches!(local.write(Format::GeoJson, &Unlimited), Err(Error::Unsupported(_))));
    assert!(matches!(local.in_one_system(&global, &Unlimited), Err(Error::Unsupported(_))));
    assert!(local.in_one_system(&empty, &Unlimited).is_ok());
    assert_eq!(
        System::named("http://www.opengis.net/def/crs/EPSG/0/4326").key(),
        global.system().key()
    );
    assert_ne!(local.system().key(), 0);
}

#[test]
fn the_datatypes_of_publishers_are_read() {
    let json = r#"{"type":"Point","coordinates":[13,52]}"#;
    let xml = "http://www.w3.org/1999/02/22-rdf-syntax-ns#XMLLiteral";
    for (text, datatype) in [
        (json, "https://www.iana.org/assignments/media-types/application/vnd.geo+json"),
        (json, "http://www.iana.org/assignments/media-types/application/geo+json"),
        ("POINT(13 52)", "http://www.opengis.net/ont/geosparql#WKTLiteral"),
        ("POINT(13 52)", "http://strdf.di.uoa.gr/ontology#WKT"),
        ("<gml:Point><gml:pos>13 52</gml:pos></gml:Point>", xml),
    ] {
        let geometry = Geometry::read(text, datatype, &Unlimited).unwrap();
        assert_eq!(geometry.write(Format::Wkt, &Unlimited).unwrap(), "POINT(13 52)", "{datatype}");
    }
    for other in ["", "<p>A paragraph</p>"] {
        assert!(matches!(Geometry::read(other, xml, &Unlimited), Err(Error::Invalid(_))));
    }
    assert!(!Geometry::is_datatype(xml));
}

#[test]
fn accessors_tell_what_was_written() {
    let geometry =
        read("GEOMETRYCOLLECTION(POINT(1 2), POLYGON EMPTY, LINESTRING Z (0 0 5, 1 1 -3))")
            .unwrap();
    assert_eq!((geometry.kind(), geometry.dimension()), (Kind::GeometryCollection, Some(2)));
    assert_eq!((geometry.members(), geometry.points()), (3, 3));
    assert_eq!((geometry.coordinate_dimension(), geometry.is_measured()), (3, false));
    assert_eq!((geometry.min_z(), geometry.max_z()), (Some(-3.0), Some(5.0)));

    let last = geometry.member(2, &Unlimited).unwrap();
    assert_eq!(last.write(Format::Wkt, &Unlimited).unwrap(), "LINESTRING Z (0 0 5,1 1 -3)");
    assert_eq!(geometry.member(3, &Unlimited).err(), Some(Error::Undefined));
}

#[test]
fn depth_and_points_are_bounded() {
    let nested = |open: &str, core: &str, close: &str, depth| {
        open.repeat(depth) + core + &close.repeat(depth)
    };
    let point = r#"{"type":"Point","coordinates":[1,2]}"#;
    let collections = [
        ("GEOMETRYCOLLECTION(", "POINT(1 2)", ")"),
        (r#"{"type":"GeometryCollection","geometries":["#, point, "]}"),
        (
            "<MultiGeometry><geometryMember>",
            "<Point><pos>1 2</pos></Point>",
            "</geometryMember></MultiGeometry>",
        ),
    ];
    for (open, core, close) in collections {
        assert_eq!(read(&nested(open, core, close, DEPTH_MAX)).unwrap().points(), 1);
        for depth in [DEPTH_MAX + 1, 50_000] {
            assert!(matches!(read(&nested(open, core, close, depth)), Err(Error::TooLarge(_))));
        }
    }
    for (open, close) in
        [("<MultiCurve><curveMember>", "</curveMember></MultiCurve>"), ("<name>", "</name>")]
    {
        assert!(matches!(read(&nested(open, "", close, 50_000)), Err(Error::TooLarge(_))));
    }
    let arrays = nested("[", "", "]", 50_000);
    assert!(matches!(read(&format!(r#"{{"coordinates":{arrays}}}"#)), Err(Error::Invalid(_))));
    assert!(matches!(read(&format!(r#"{{"properties":{arrays}}}"#)), Err(Error::TooLarge(_))));
    assert!(matches!(
        read(&nested(r#"{"geometry":"#, point, "}", 50_000)),
        Err(Error::TooLarge(_))
    ));
    assert!(matches!(
        read(&format!("LINESTRING({}0 0)", "1 1,".repeat(POINTS_MAX))),
        Err(Error::TooLarge(_))
    ));
}

#[test]
fn plain_points_are_read_as_by_the_general_path_and_the_standard_library() {
    let random = &mut StdRng::seed_from_u64(1);
    let mut plain = 0;
    for _ in 0..5000 {
        let [x, y] = [(); 2].map(|()| {
            let mut number: String =
                (0..random.random_range(0..19)).map(|_| random.random_range('0'..='9')).collect();
            let insertion =
                [".", ".", ".", ".", "", "-", "e", "..", " "][random.random_range(0..9)];
            number.insert_str(random.random_range(0..=number.len()), insertion);
            if random.random() { format!("-{number}") } else { number }
        });
        let text = format!("Point({x} {y})");
        plain += usize::from(super::wkt::plain_point(&text).is_some());

        let [quick, general] = [&text, &format!(" {text}")].map(|text| read(text).ok());
        assert_eq!(format!("{quick:?}"), format!("{general:?}"));
        if let (Ok(x), Ok(y), Some(point)) = (x.parse::<f64>(), y.parse(), quick) {
            assert_eq!(point.shape(), &geo::Point::new(x, y).into(), "{text}");
        }
    }
    assert!(plain > 500, "{plain}");
}

/// What is left of a budget.
struct Left {
    bytes: Cell<usize>,
    steps: Cell<usize>,
}

impl Budget for Left {
    fn reserve(&self, bytes: usize) -> Result<()> {
        self.bytes.get().checked_sub(bytes).map(|left| self.bytes.set(left)).ok_or(Error::Stopped)
    }

    fn work(&self, steps: usize) -> Result<()> {
        self.steps.get().checked_sub(steps).map(|left| self.steps.set(left)).ok_or(Error::Stopped)
    }
}

#[test]
fn the_budget_stops_reading_and_writing() {
    let left = |bytes, steps| Left { bytes: Cell::new(bytes), steps: Cell::new(steps) };
    let line = read(&format!("LINESTRING({}0 0)", "1 1,".repeat(100_000))).unwrap();
    for format in [Format::Wkt, Format::GeoJson, Format::Gml] {
        // Reading stops before it sees the mistake at the end.
        let text = line.write(format, &Unlimited).unwrap() + "x";
        for (bytes, steps) in [(100_000, usize::MAX), (usize::MAX, 100_000)] {
            assert_eq!(
                Geometry::read(&text, format.datatype(), &left(bytes, steps)).err(),
                Some(Error::Stopped)
            );
            assert_eq!(line.write(format, &left(bytes, steps)), Err(Error::Stopped));
        }
    }
    assert!(Geometry::read("POINT(13.4 52.5)", Format::Wkt.datatype(), &left(0, 100)).is_ok());
}

#[test]
fn generated_shapes_are_read_as_the_wkt_crate_reads_them_and_survive_all_formats() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..2000 {
        // Each digit of a shape on a grid stands for one number of any size.
        let numbers: [f64; 10] = std::array::from_fn(|_| match random.random_range(0..3) {
            0 => f64::from(random.random_range(-1_800_000..1_800_000)) / 1e4,
            1 => random.random_range(-1.0..1.0),
            _ => f64::from_bits(random.random_range(1..f64::MAX.to_bits())),
        });
        let spell = |symbol: char| {
            symbol
                .to_digit(10)
                .map_or(symbol.into(), |digit| format!("{:?}", numbers[digit as usize]))
        };
        let text: String =
            crate::relate::tests::any_shape(&mut random, 9).chars().map(spell).collect();

        let geometry = read(&text).unwrap();
        assert_eq!(geometry.shape(), &geo::Geometry::try_from_wkt_str(&text).unwrap(), "{text}");
        for format in [Format::Wkt, Format::GeoJson, Format::Gml] {
            let mut text = geometry.write(format, &Unlimited).unwrap();
            assert_eq!(read(&text).unwrap().shape(), geometry.shape(), "{text}");
            text.truncate(random.random_range(1..text.len()));
            assert!(
                matches!(
                    Geometry::read(&text, format.datatype(), &Unlimited),
                    Err(Error::Invalid(_))
                ),
                "{text}"
            );
        }
    }
}

#[test]
fn a_type_that_is_not_served_needs_coordinates_too() {
    for text in ["TIN garbage", "TIN(garbage)", "CIRCULARSTRING(0 0, 1 1"] {
        assert!(matches!(read(text), Err(Error::Invalid(_))), "{text}");
    }
}
