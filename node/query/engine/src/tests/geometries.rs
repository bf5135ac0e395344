//! The functions of GeoSPARQL in whole queries, without an index. `tests/cluster/tests/it/spatial/`
//! compares those with an index.

use crate::testing::{Memory, answer_within, parse_query, rows};
use crate::{Limits, QueryError, Resources, Settings, Skipped, UnusableValues};
use oxrdf::{GraphName, Literal, NamedNode, Quad, Term};
use std::sync::atomic::Ordering::Relaxed;

const GEO: &str = "http://www.opengis.net/ont/geosparql#";
const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX geo: <http://www.opengis.net/ont/geosparql#> \
    PREFIX geof: <http://www.opengis.net/def/function/geosparql/>";

fn fact(subject: &str, predicate: &str, datatype: &str, text: &str) -> Quad {
    let iri = |name: &str| NamedNode::new_unchecked(format!("urn:x:{name}"));
    let literal =
        Literal::new_typed_literal(text, NamedNode::new_unchecked(format!("{GEO}{datatype}")));
    Quad::new(iri(subject), iri(predicate), literal, GraphName::DefaultGraph)
}

/// The rows in their order, with local names and lexical forms.
fn answer_to(query: &str, facts: &Memory) -> Result<String, QueryError> {
    rows_within(query, facts, Limits::default())
}

fn rows_within(query: &str, facts: &Memory, limits: Limits) -> Result<String, QueryError> {
    let cell = |term: &Option<Term>| match term {
        Some(Term::Literal(literal)) => literal.value().to_owned(),
        Some(Term::NamedNode(iri)) => iri.as_str().replace("urn:x:", ""),
        _ => "-".into(),
    };
    let rows =
        rows(&answer_within(&parse_query(&format!("{PREFIXES} {query}"), None)?, facts, limits)?);
    Ok(Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.iter().map(cell)).join(" ")))
        .join(", "))
}

/// The rows without all that cannot be used, and the count and the example of the notice.
fn noticed(query: &str, facts: &Memory) -> (String, Option<(u64, String)>) {
    let unusable = UnusableValues::default();
    let rows = rows_within(
        query,
        facts,
        Limits {
            settings: Settings { skipped: Skipped::All, ..Settings::default() },
            resources: Resources { unusable: Some(unusable.clone()), ..Resources::default() },
            ..Limits::default()
        },
    )
    .unwrap();
    (rows, unusable.notice().map(|notice| (notice.count, notice.example)))
}

#[test]
fn a_value_that_cannot_be_used_fails_the_query_or_is_skipped_with_a_notice() {
    let centre = "'POINT(1 1)'^^geo:wktLiteral";
    let long_and_open = format!("POLYGON((0 0,1 0,1 1,0 1)){}", " ".repeat(5000));
    for (datatype, text, reason) in [
        ("wktLiteral", "POINT(1", "\"POINT(1\": invalid WKT at character 8"),
        ("wktLiteral", &long_and_open, "a ring is not closed"),
        (
            "wktLiteral",
            "<http://www.wikidata.org/entity/Q405> Point(-11 -43)",
            "Q405> Point(-11 -43)\": Beam does not know",
        ),
        (
            "wktLiteral",
            "POINT(35.6 139.7)",
            "\"POINT(35.6 139.7)\": a geometry has the latitude 139.7",
        ),
        ("wktLiteral", &"GEOMETRYCOLLECTION(".repeat(50), "nested more than 32 deep"),
        ("kmlLiteral", "<Point>\n</Point>", "\"<Point> </Point>\": geometries in KML"),
        ("other", "POINT(1 1)", "is no geometry"),
    ] {
        let odd = ["odd", "twin"].map(|subject| fact(subject, "shape", datatype, text));
        let facts = Memory::new(odd.into_iter().chain([fact(
            "point",
            "shape",
            "wktLiteral",
            "POINT(1 1)",
        )]));
        for (rest, expected) in [
            (format!("FILTER(geof:metricDistance(?shape, {centre}) < 9)"), "point"),
            (
                format!("FILTER(geof:metricDistance({centre}, ?shape) < 9 || ?s = :odd)"),
                "odd, point",
            ),
            (format!("FILTER(geof:metricDistance(COALESCE(?shape), {centre}) < 9)"), "point"),
            (":point :shape ?own FILTER(geof:metricDistance(?own, ?shape) < 9)".into(), "point"),
            ("BIND(geof:metricArea(?shape) AS ?area) FILTER(!BOUND(?area))".into(), "odd, twin"),
        ] {
            let query = format!("SELECT ?s {{ ?s :shape ?shape . {rest} }} ORDER BY ?s");
            let is_ill_formed = ["invalid WKT", "not closed", "is no geometry"]
                .iter()
                .any(|words| reason.contains(words));
            match answer_to(&query, &facts) {
                Ok(rows) => assert!(is_ill_formed && rows == expected, "{text:.50} {rest}"),
                Err(error) => assert!(!is_ill_formed && error.to_string().contains(reason)),
            }
            let (rows, notice) = noticed(&query, &facts);
            assert_eq!(rows, expected, "{rest}");
            assert!(
                matches!(&notice, Some((1, example)) if example.contains(reason)),
                "{rest}: {notice:?}"
            );
        }
    }
}

#[test]
fn a_constant_that_cannot_be_used_fails_the_query_and_a_missing_value_has_no_notice() {
    let facts = Memory::new([
        fact("a", "shape", "wktLiteral", "POINT(1 1)"),
        fact("b", "shape", "wktLiteral", ""),
    ]);
    for call in [
        "geof:sfWithin(?shape, 'POINT(1'^^geo:wktLiteral)",
        "geof:metricDistance(?shape, 'POINT(35.6 139.7)'^^geo:wktLiteral)",
        "geof:sfWithin(?shape, geof:metricBuffer('POINT(35.6 139.7)'^^geo:wktLiteral, 9))",
    ] {
        let outcome =
            answer_to(&format!("SELECT ?s {{ ?s :shape ?shape FILTER({call}) }}"), &facts);
        assert!(matches!(outcome, Err(QueryError::Invalid(_))), "{call}: {outcome:?}");
    }
    let missing = "?s :shape ?shape FILTER(geof:metricDistance(?shape, ?shape) = 0 || \
                   geof:isEmpty(?unbound))";
    assert_eq!(noticed(&format!("SELECT ?s {{ {missing} }}"), &facts), ("a".into(), None));
}

#[test]
fn aggregates_construct_one_geometry_for_each_group() {
    let facts = Memory::new([
        fact("a", "shape", "wktLiteral", "BOX(0 0,2 2)"),
        fact(
            "a",
            "shape",
            "geoJSONLiteral",
            r#"{"type":"Polygon","coordinates":[[[2,0],[4,0],[4,2],[2,2],[2,0]]]}"#,
        ),
        fact("a", "shape", "wktLiteral", "<EPSG:4258> POINT(4 0)"),
        fact("a", "shape", "wktLiteral", "POINT EMPTY"),
        fact("grid", "shape", "wktLiteral", "<EPSG:28992> POINT(155000 463000)"),
        fact("grid", "shape", "wktLiteral", "<EPSG:28992> POINT(155030 463040)"),
        fact("moon", "shape", "wktLiteral", "<urn:moon> POINT(1 1)"),
        fact("moon", "shape", "wktLiteral", "<urn:moon> POINT(3 5)"),
    ]);
    let of = |subjects: &str, call: &str| {
        noticed(
            &format!("SELECT ({call} AS ?x) {{ ?s :shape ?shape FILTER(?s IN ({subjects})) }}"),
            &facts,
        )
    };
    let is_equal = |aggregate: &str, text: &str| {
        format!("geof:sfEquals(geof:{aggregate}(?shape), '{text}'^^geo:wktLiteral)")
    };
    for (subjects, call, expected) in [
        (":a", "geof:aggBoundingBox(?shape)".to_owned(), "POLYGON((0 0,4 0,4 4,0 4,0 0))"),
        (":a", "geof:aggCentroid(DISTINCT ?shape)".into(), "POINT(2 1)"),
        (":a", is_equal("aggConvexHull", "POLYGON((0 0,4 0,4 2,0 4,0 0))"), "true"),
        (
            ":a",
            is_equal("aggUnion", "GEOMETRYCOLLECTION(POINT(0 4),POLYGON((0 0,4 0,4 2,0 2,0 0)))"),
            "true",
        ),
        (
            ":a",
            "geof:sfWithin(geof:aggUnion(?shape), geof:aggConcaveHull(?shape, 0.5))".into(),
            "true",
        ),
        (":grid", "ROUND(geof:maxX(geof:aggBoundingCircle(?shape)))".into(), "155040"),
        (
            ":grid",
            "geof:aggCentroid(?shape)".into(),
            "<http://www.opengis.net/def/crs/EPSG/0/28992> POINT(155015 463020)",
        ),
        (":a, :grid", "ROUND(geof:maxY(geof:aggBoundingBox(?shape)))".into(), "52"),
        (":moon", "geof:aggCentroid(?shape)".into(), "<urn:moon> POINT(2 3)"),
        (":none", "geof:aggUnion(?shape)".into(), "-"),
    ] {
        assert_eq!(of(subjects, &call), (expected.to_owned(), None), "{call}");
    }

    let (rows, notice) = of(":a, :moon", "geof:aggBoundingBox(?shape)");
    assert_eq!(rows, "POLYGON((0 0,4 0,4 4,0 4,0 0))");
    assert!(matches!(&notice, Some((2, example)) if example.contains("urn:moon")), "{notice:?}");

    let grouped = "SELECT ?s { ?s :shape ?shape } GROUP BY ?s \
                   HAVING(geof:maxY(geof:aggBoundingBox(?shape)) = 5)";
    assert_eq!(answer_to(grouped, &facts).as_deref(), Ok("moon"));
}

/// So many points are reduced to their hull on the way.
#[test]
fn aggregates_of_many_points_equal_the_functions_of_their_collection() {
    let points = Vec::from_iter(
        (0..9000_u64).map(|n| format!("POINT({} {})", n * 7919 % 10_007, n * n % 9973)),
    );
    let facts = Memory::new(points.iter().map(|point| fact("a", "shape", "wktLiteral", point)));
    let collection = format!("'GEOMETRYCOLLECTION({})'^^geo:wktLiteral", points.join(","));
    for (aggregate, function) in [
        ("aggBoundingBox", "envelope"),
        ("aggConvexHull", "convexHull"),
        ("aggBoundingCircle", "boundingCircle"),
    ] {
        let equal = format!("STR(geof:{aggregate}(?shape)) = STR(geof:{function}({collection}))");
        let query = format!("SELECT ({equal} AS ?x) {{ ?s :shape ?shape }}");
        assert_eq!(answer_to(&query, &facts).as_deref(), Ok("true"), "{aggregate}");
    }
}

/// Spaces make the same squares short, long enough to be kept for a batch, and long enough to be
/// kept for the query.
#[test]
fn kept_geometries_give_the_answers_of_those_that_are_parsed_for_each_row() {
    for spaces in [0, 300, 5000].map(|count| " ".repeat(count)) {
        let square = |n: usize| format!("POLYGON((0 0,{n} 0,{n} {n},0 {n},0 0)){spaces}");
        let areas =
            [2, 5, 30].map(|n| fact(&format!("square{n}"), "area", "wktLiteral", &square(n)));
        let broken = fact("broken", "area", "wktLiteral", &format!("POLYGON((0 0{spaces}"));
        let points = (1..=40)
            .map(|n| fact(&format!("p{n}"), "point", "wktLiteral", &format!("POINT({n} 1)")));
        let facts = Memory::new(points.chain(areas).chain([broken]));
        for (condition, expected) in [
            ("geof:sfWithin(?point, ?area)", "square2 1, square30 29, square5 4"),
            ("geof:sfWithin(?point, geof:envelope(?area))", "square2 1, square30 29, square5 4"),
            (
                "IF(CONTAINS(STR(?area), '5'), false, geof:sfWithin(?point, ?area))",
                "square2 1, square30 29",
            ),
        ] {
            let pairs = format!("?a :area ?area . ?p :point ?point FILTER({condition})");
            let query = format!("SELECT ?a (COUNT(*) AS ?n) {{ {pairs} }} GROUP BY ?a ORDER BY ?a");
            assert_eq!(
                answer_to(&query, &facts).as_deref(),
                Ok(expected),
                "{condition}, {} spaces",
                spaces.len()
            );
        }
    }
}

/// The border is longer than the terms of a slice may be.
#[test]
fn a_long_border_is_not_read_again_for_each_row() {
    let border = format!("POLYGON((0 0,9 0,9 9,0 9,0 0)){}", " ".repeat(100_000));
    let points =
        (0..200).map(|n| fact(&format!("p{n}"), "point", "wktLiteral", &format!("POINT({n} 1)")));
    let facts = Memory::new(points.chain([fact("country", "border", "wktLiteral", &border)]));
    let query = "SELECT (COUNT(*) AS ?n) { :country :border ?border . ?p :point ?point \
                 FILTER(geof:sfDisjoint(?border, ?point)) }";
    assert_eq!(answer_to(query, &facts).as_deref(), Ok("190"));
    assert!(facts.terms.load(Relaxed) < 230, "{:?} terms were read", facts.terms);
}

#[test]
fn rows_at_equal_distances_have_one_order_however_they_are_found() {
    let names = Vec::from_iter((0..30).map(|n| format!(":p{n}")));
    let facts =
        Memory::new(names.iter().map(|name| fact(&name[1..], "point", "wktLiteral", "POINT(1 1)")));
    let first_of = |names: Vec<String>| {
        let order = "ORDER BY geof:metricDistance(?point, 'POINT(0 0)'^^geo:wktLiteral) LIMIT 3";
        answer_to(
            &format!(
                "SELECT ?p {{ VALUES ?p {{ {} }} ?p :point ?point }} {order}",
                names.join(" ")
            ),
            &facts,
        )
        .unwrap()
    };
    let forward = first_of(names.clone());
    assert_eq!(forward.split(", ").count(), 3);
    assert_eq!(forward, first_of(names.into_iter().rev().collect()));
}
