//! An answer that lacks rows for their geometries says so, by every route.

use crate::processes::{Expect, Home, Server};
use std::io::Read;

const PREFIXES: &str = "PREFIX geo: <http://www.opengis.net/ont/geosparql#> \
    PREFIX geof: <http://www.opengis.net/def/function/geosparql/>";
const PLACES: &str = "?s geo:asWKT ?w FILTER(geof:sfWithin(?w, 'BOX(0 0,9 9)'^^geo:wktLiteral))";
/// The value ends a comment and a line, and has a quote.
const SAYS: &str = "could not use 1 value. It is \"--> \"x\": invalid WKT at character 1";

/// A gateway with so many places, and one value that is none.
fn with_places(home: &Home, count: usize) -> Server {
    let beam = home.dev();
    let places = (0..count)
        .map(|n| format!("<urn:place:{n:0>60}> geo:asWKT 'POINT(1 1)'^^geo:wktLiteral .\n"));
    let odd = "<urn:odd> geo:asWKT '-->\\n\"x'^^geo:wktLiteral .";
    beam.put("default", format!("{PREFIXES} {} {odd}", String::from_iter(places))).expect(204);
    beam
}

fn texts() -> [String; 2] {
    ["SELECT ?s", "CONSTRUCT { ?s a <urn:Near> }"]
        .map(|form| format!("{PREFIXES} {form} {{ {PLACES} }}"))
}

#[test]
fn each_format_has_the_notice_where_it_has_room() {
    let home = Home::small();
    let beam = with_places(&home, 1);
    let [select, construct] = texts();
    let ask = format!("{PREFIXES} ASK {{ {PLACES} FILTER(?s != <urn:place:{:0>60}>) }}", 0);
    let get = |text: &str, accept: &str, options: &str| {
        let request =
            beam.post(&format!("/sparql?{options}"), "application/sparql-query", text.to_owned());
        let reply = request.header("accept", accept).expect(200);
        assert_eq!(reply.header("beam-notice"), "unusable_geometries", "{accept}");
        reply
    };

    for text in [&select, &ask] {
        assert!(get(text, "application/sparql-results+json", "").json().get("notice").is_none());
        let notice =
            get(text, "application/sparql-results+json", "notice=true").json()["notice"].take();
        assert!(
            notice["count"] == 1 && notice["message"].as_str().unwrap().contains(SAYS),
            "{notice}"
        );

        let xml = get(text, "application/sparql-results+xml", "").text();
        let comment = xml.split_once("<!-- notice: ").unwrap().1.strip_suffix(" -->\n").unwrap();
        assert!(!comment.contains("--"), "{comment}");
    }
    for (text, accept, options, has_line) in [
        (&construct, "text/turtle", "", true),
        (&construct, "application/n-triples", "", false),
        (&construct, "application/n-triples", "notice=true", true),
        (&select, "text/tab-separated-values", "", false),
        (&select, "text/tab-separated-values", "notice=true", true),
        (&select, "text/csv", "notice=true", false),
    ] {
        let body = get(text, accept, options).text();
        let last = body.lines().last().unwrap();
        assert_eq!(
            last.starts_with("# notice: ") && last.contains(SAYS),
            has_line,
            "{accept}, {options}: {body}"
        );
    }

    let update = format!("{PREFIXES} INSERT {{ ?s a <urn:Near> }} WHERE {{ {PLACES} }}");
    beam.update(&update).refused(400, "skip-unusable-geometries");
    let update =
        beam.post("/sparql?skip-unusable-geometries=true", "application/sparql-update", update);
    let report = update.header("prefer", "return=representation").expect(200).json();
    assert!(
        report["inserted"] == 1 && report["notice"]["code"] == "unusable_geometries",
        "{report}"
    );
}

#[test]
fn a_long_result_has_the_notice_at_its_end_and_commands_print_it() {
    let home = Home::small();
    let beam = with_places(&home, 4000);
    let [select, construct] = texts();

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

    for way in [String::new(), format!("--url {}", beam.url)] {
        for text in [&select, &construct] {
            let output = home.command(&format!("query {way}")).arg(text).output().unwrap();
            let said = String::from_utf8(output.stderr).unwrap();
            assert!(output.status.success() && said.contains(SAYS), "{way}: {said}");
        }
    }

    let added = home.run("index add spatial --predicate geo:asWKT");
    assert!(
        String::from_utf8(added.stderr)
            .unwrap()
            .contains("cannot place 1 object on the earth. It is \"-->")
    );
    let listed: serde_json::Value = home.json("index list");
    assert_eq!(listed["indexes"][0]["unusable"]["count"], 1);
}

#[test]
fn a_long_result_is_aborted_at_a_geometry_that_beam_does_not_serve() {
    let home = Home::small();
    let beam = with_places(&home, 4000);
    beam.update(&format!(
        "{PREFIXES} INSERT DATA {{ <urn:kml> <urn:shape> '<Point/>'^^geo:kmlLiteral }}"
    ))
    .expect(204);
    let select = format!(
        "{PREFIXES} SELECT ?s {{ {{ {PLACES} }} UNION {{ ?s <urn:shape> ?w FILTER(geof:isEmpty(?w)) }} }}"
    );

    let response = beam.query(&select).header("accept", "text/csv").send().unwrap();
    assert!(response.status() == 400 || response.bytes().is_err());
    for way in [String::new(), format!("--url {}", beam.url)] {
        let run = |option: &str| {
            home.command(&format!("query {way} {option}")).arg(&select).output().unwrap().status
        };
        assert!(!run("").success() && run("--skip-unusable-geometries").success(), "{way}");
    }
}
