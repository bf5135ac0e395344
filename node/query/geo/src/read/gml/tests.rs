use crate::read::tests::{read, written};
use crate::{Error, Format};

const EPSG: &str = "http://www.opengis.net/def/crs/EPSG/0";

/// Writes out `<a b c>text</>` as nested elements. A word with `=` is an attribute.
fn gml(short: &str) -> String {
    let (mut text, mut open) = (String::new(), Vec::new());
    for part in short.split('<').skip(1) {
        let (tag, content) = part.split_once('>').unwrap();
        if tag == "/" {
            let names: Vec<&str> = open.pop().unwrap();
            text.extend(names.iter().rev().map(|name| format!("</gml:{name}>")));
        } else {
            for word in tag.split(' ') {
                let is_attribute = word.contains('=') && text.pop().is_some();
                text += &if is_attribute { format!(" {word}>") } else { format!("<gml:{word}>") };
            }
            open.push(tag.split(' ').filter(|word| !word.contains('=')).collect());
        }
        text += content;
    }
    text
}

#[test]
fn the_usual_forms_of_all_versions_are_read() {
    let square = "POLYGON((0 0,4 0,4 4,0 0))";
    let cases = [
        ("<Point pos>13.3 52.6</>", "POINT(13.3 52.6)".to_owned()),
        ("<Point><name>Gate</><pos>\n\t13 52 7 </></>", "POINT Z (13 52 7)".into()),
        ("<Point coordinates>13, 52</>", "POINT(13 52)".into()),
        ("<Point coord><X>13</><Y>52</></>", "POINT(13 52)".into()),
        ("<Point srsName='epsg:4326' pos>8 50</>", "POINT(8 50)".into()),
        ("<Point pos></>", "POINT EMPTY".into()),
        (
            "<LineString coordinates cs='|' ts=';' decimal=','>1,5|2;3|4</>",
            "LINESTRING(1.5 2,3 4)".into(),
        ),
        (
            "<LineString srsDimension='3' posList>1 2 3 4 5 6</>",
            "LINESTRING Z (1 2 3,4 5 6)".into(),
        ),
        ("<LineString posList dimension='3'>1 2 3 4 5 6</>", "LINESTRING Z (1 2 3,4 5 6)".into()),
        ("<LineString posList count='2'>1 2 3 4 5 6</>", "LINESTRING Z (1 2 3,4 5 6)".into()),
        (
            "<LineString srsName='urn:ogc:def:crs:EPSG::4979' posList>1 2 3 4 5 6</>",
            format!("<{EPSG}/4979> LINESTRING Z (1 2 3,4 5 6)"),
        ),
        (
            "<LineString srsName='urn:ogc:def:crs:EPSG::4937' srsDimension='2' posList>1 2 3 4</>",
            format!("<{EPSG}/4937> LINESTRING(1 2,3 4)"),
        ),
        ("<LineString><pos>1 2</><pointProperty Point pos>3 4</></>", "LINESTRING(1 2,3 4)".into()),
        (
            "<Curve segments><LineStringSegment posList>0 0 1 1</><LineStringSegment posList>1 1 \
             2 0</></>",
            "LINESTRING(0 0,1 1,2 0)".into(),
        ),
        ("<Polygon outerBoundaryIs LinearRing coordinates>0,0 4,0\n4,4  0,0</>", square.into()),
        (
            "<Surface patches PolygonPatch exterior LinearRing posList>0 0 4 0 4 4 0 0</>",
            square.into(),
        ),
        (
            "<Polygon exterior Ring><curveMember LineString posList>0 0 4 0</><curveMember \
             LineString posList>4 0 4 4 0 0</></>",
            square.into(),
        ),
        (
            "<Polygon><exterior LinearRing posList>0 0 4 0 4 4 0 0</><interior LinearRing \
             posList>2 1 3 1 3 2 2 1</></>",
            "POLYGON((0 0,4 0,4 4,0 0),(2 1,3 1,3 2,2 1))".into(),
        ),
        (
            "<MultiSurface surfaceMember Surface patches PolygonPatch exterior LinearRing \
             posList>0 0 4 0 4 4 0 0</>",
            "MULTIPOLYGON(((0 0,4 0,4 4,0 0)))".into(),
        ),
        (
            "<MultiPoint pointMembers><Point pos>1 2</><Point pos>3 4</></>",
            "MULTIPOINT((1 2),(3 4))".into(),
        ),
        (
            "<MultiLineString lineStringMember LineString posList>1 2 3 4</>",
            "MULTILINESTRING((1 2,3 4))".into(),
        ),
        ("<MultiGeometry geometryMember Point pos>1 2</>", "GEOMETRYCOLLECTION(POINT(1 2))".into()),
        (
            "<Envelope><lowerCorner>1 2</><upperCorner>3 4</></>",
            "POLYGON((1 2,3 2,3 4,1 4,1 2))".into(),
        ),
        ("<Box coordinates>1,2 3,4</>", "POLYGON((1 2,3 2,3 4,1 4,1 2))".into()),
        (
            "<Point srsName='urn:ogc:def:crs:EPSG::4326' pos>52 13</>",
            format!("<{EPSG}/4326> POINT(52 13)"),
        ),
        ("<Point srsName='EPSG:4326' pos>13 52</>", "POINT(13 52)".into()),
        (
            "<Point srsName='http://www.opengis.net/gml/srs/epsg.xml#4258' pos>13 52</>",
            format!("<{EPSG}/4258> POINT(52 13)"),
        ),
        ("<Point srsName='urn:a\u{a0}b' pos>1 2</>", "<urn:a\u{a0}b> POINT(1 2)".into()),
        (
            "<Point srsName='os:BNG' pos>400000 100000</>",
            format!("<{EPSG}/27700> POINT(400000 100000)"),
        ),
        (
            "<MultiPoint pointMember Point srsName='urn:a&amp;b' pos>1 2</>",
            "<urn:a&b> MULTIPOINT((1 2))".into(),
        ),
    ];
    for (short, expected) in cases {
        assert_eq!(written(&gml(short), Format::Wkt), expected, "{short}");
        assert_eq!(written(&written(&expected, Format::Gml), Format::Wkt), expected);
    }

    let document = "\u{feff}<?xml version='1.0'?>\r\n\
        <!-- A place --><Point xmlns='http://www.opengis.net/gml/3.2' \
        xmlns:href='urn:x'><pos>1<![CDATA[3 ]]>5&#50;</pos></Point>\n";
    assert_eq!(written(document, Format::Wkt), "POINT(13 52)");
}

#[test]
fn mistakes_are_invalid_and_have_a_position() {
    let cases = [
        (gml("<Point pos>1</>"), "at character 31: a position needs two or three numbers"),
        (gml("<Point pos>1 NaN</>"), "expected a number, but found \"NaN\""),
        (gml("<Point posList>1 2 3 4</>"), "a Point has one position"),
        (gml("<LineString posList>1 2 3 4 5</>"), "each point of the posList needs 2 numbers"),
        (gml("<LineString srsDimension='9' posList>1 2</>"), "srsDimension must be 2 or 3"),
        (gml("<Polygon exterior LinearRing posList>0 0 1 0 1 1 0 1</>"), "a ring is not closed"),
        (
            gml("<Polygon interior LinearRing posList>0 0 1 0 1 1 0 0</>"),
            "expected one gml:exterior",
        ),
        (
            gml("<MultiPoint pointMember LineString posList>0 0 1 0</>"),
            "the members must be points",
        ),
        (gml("<Envelope lowerCorner>1 2</>"), "an envelope has two corners"),
        (gml("<Feature>1 2</>"), "found the element Feature"),
        (gml("<Point pos>1 2</><Point pos>1 2</>"), "expected the end of the text"),
        ("<gml:Point><gml:pos>1 2</gml:Point>".into(), "gml:pos"),
        ("<gml:Point><gml:pos>1 2</gml:pos>".into(), "the text ends inside of an element"),
        ("<!DOCTYPE p [<!ENTITY e '1 2'>]><Point><pos>&e;</pos></Point>".into(), "entity"),
    ];
    for (text, expected) in cases {
        let outcome = read(&text);
        assert!(
            matches!(&outcome, Err(Error::Invalid(message)) if message.contains(expected)),
            "{text}: {outcome:?}"
        );
    }
}

#[test]
fn curves_references_and_mixed_systems_are_unsupported() {
    for short in [
        "<Curve segments Arc posList>0 0 1 1 2 0</>",
        "<Solid exterior></>",
        "<MultiSurface surfaceMember xlink:href='#a'></>",
        "<MultiPoint srsName='EPSG:4326' pointMember Point srsName='EPSG:28992' pos>1 2</>",
        "<Point pos>1e999 0</>",
    ] {
        assert!(matches!(read(&gml(short)), Err(Error::Unsupported(_))), "{short}");
    }
}

#[test]
fn a_dimension_ends_with_its_element() {
    let curves =
        gml("<MultiCurve><curveMember LineString posList srsDimension='3'>8 50 1 9 50 1</>\
                      <curveMember LineString posList>8 51 9 51 9 52</></>");
    let text = written(&curves, Format::Wkt);
    assert_eq!(text, "MULTILINESTRING Z ((8 50 1,9 50 1),(8 51 0,9 51 0,9 52 0))");
}
