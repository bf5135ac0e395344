//! Unusable geometries in a result that has begun. The script `notices` has the other routes.

use crate::processes::{Expect, Home, Server};
use std::io::Read;

const PREFIXES: &str = "PREFIX geo: <http://www.opengis.net/ont/geosparql#> \
    PREFIX geof: <http://www.opengis.net/def/function/geosparql/>";
const PLACES: &str = "?s geo:asWKT ?w FILTER(geof:sfWithin(?w, 'BOX(0 0,9 9)'^^geo:wktLiteral))";

/// A gateway with enough places for a long result, and one value that is no place.
fn with_places(home: &Home) -> Server {
    let beam = home.dev();
    let places = (0..4000)
        .map(|n| format!("<urn:place:{n:0>60}> geo:asWKT 'POINT(1 1)'^^geo:wktLiteral .\n"));
    let odd = "<urn:odd> geo:asWKT '-->\\n\"x'^^geo:wktLiteral .";
    beam.put("default", format!("{PREFIXES} {} {odd}", String::from_iter(places))).expect(204);
    beam
}

#[test]
fn a_long_result_has_the_notice_in_a_trailer() {
    let home = Home::small();
    let beam = with_places(&home);
    let select = format!("{PREFIXES} SELECT ?s {{ {PLACES} }}");

    let head = "POST /sparql HTTP/1.1\r\nHost: localhost\r\nTE: trailers\r\nConnection: close, \
                TE\r\nContent-Type: application/sparql-query";
    let mut response = String::new();
    let mut socket =
        beam.send(&format!("{head}\r\nContent-Length: {}\r\n\r\n{select}", select.len()));
    socket.read_to_string(&mut response).unwrap();
    assert!(
        response.ends_with("\r\n0\r\nbeam-notice: unusable_geometries\r\n\r\n"),
        "{response:.600}"
    );
}

#[test]
fn a_long_result_is_aborted_at_a_geometry_that_beam_does_not_serve() {
    let home = Home::small();
    let beam = with_places(&home);
    beam.update(&format!(
        "{PREFIXES} INSERT DATA {{ <urn:kml> <urn:shape> '<Point/>'^^geo:kmlLiteral }}"
    ))
    .expect(204);
    let select = format!(
        "{PREFIXES} SELECT ?s {{ {{ {PLACES} }} UNION {{ ?s <urn:shape> ?w FILTER(geof:isEmpty(?w)) }} }}"
    );

    let response = beam.query(&select).header("accept", "text/csv").send().unwrap();
    assert!(response.status() == 400 || response.bytes().is_err_and(|error| !error.is_timeout()));
}
