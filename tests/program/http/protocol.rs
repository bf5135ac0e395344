//! Large texts and results, and clients that leave. The scripts `versions` and `protocol` have the
//! other cases.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, error_of, head_of, succeeds};
use beam_testbed::eventually;
use reqwest::blocking::RequestBuilder;
use std::io::Read;

const VALUES: &str = "SELECT ?o { ?s <urn:p> ?o }";
const FORM: &str = "application/x-www-form-urlencoded";
const QUERY: &str = "application/sparql-query";

fn form(name: &str, text: &str) -> String {
    url::form_urlencoded::Serializer::new(String::new()).append_pair(name, text).finish()
}

fn post_compressed(beam: &Server, path: &str, query: &str) -> RequestBuilder {
    let compressed = zstd::encode_all(query.as_bytes(), 1).unwrap();
    beam.post(path, QUERY, compressed).header("content-encoding", "zstd")
}

#[test]
fn texts_of_16_mib_are_taken_in_every_form() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway(""));
    let padded = |text: &str| format!("{text} #{}", "%".repeat((16 << 20) - text.len() - 2));
    let update = padded("INSERT DATA { <urn:s> <urn:p> 1 }");
    beam.post("/sparql", FORM, form("update", &update)).expect(204);

    let query = padded(VALUES);
    assert_eq!(beam.post("/sparql", QUERY, &*query).rows(), "1");
    post_compressed(&beam, "/api/check", &query).expect(204);
    home.write("long.rq", &query);
    assert_eq!(succeeds(&home.run("query --format tsv @long.rq")), "?o\n1\n");
}

#[test]
fn texts_of_more_than_17_mib_are_refused_in_every_form() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway(""));
    let too_long = format!("{VALUES} #{}", "x".repeat(17 << 20));
    for path in ["/sparql", "/api/check"] {
        beam.post(path, FORM, form("query", &too_long)).refused(413, "beam load");
        post_compressed(&beam, path, &too_long).refused(413, "beam load");
    }
    home.write("long.rq", &too_long);
    assert!(error_of(&home.run("query @long.rq")).contains("limit of 17 MiB: split it"));
}

#[test]
fn large_results_are_streamed_and_compressed() {
    let home = Home::small();
    let beam = home.dev();
    beam.put("default", numbers(4000)).expect(204);
    for (query, is_streamed) in
        [(VALUES, true), ("SELECT ?o { ?s ?p ?o } ORDER BY ?o LIMIT 50", false)]
    {
        let plain = beam.query(query).expect(200);
        assert_eq!(plain.header("transfer-encoding") == "chunked", is_streamed);
        assert_eq!(
            plain.json()["results"]["bindings"].as_array().unwrap().len(),
            if is_streamed { 4000 } else { 50 }
        );
        let zstd = beam.query(query).header("accept-encoding", "gzip, zstd").expect(200);
        assert_eq!(
            (zstd.header("content-encoding"), &zstd::decode_all(&zstd.body[..]).unwrap()),
            ("zstd", &plain.body)
        );
        let gzip = beam.query(query).header("accept-encoding", "gzip, zstd;q=0.5").expect(200);
        assert_eq!(
            std::io::read_to_string(flate2::read::GzDecoder::new(&gzip.body[..])).unwrap(),
            plain.text()
        );
    }
}

#[test]
fn an_error_after_the_first_rows_aborts_the_response() {
    let home = Home::small();
    let beam = home.dev();
    beam.put("default", numbers(4000)).expect(204);
    let late_error = r#"SELECT ?o { { ?s ?p ?o } UNION { BIND("\u0001" AS ?o) } } ORDER BY ?o"#;
    let response = beam.query(late_error).header("accept", "application/xml").send();
    assert!(
        response.and_then(|response| response.bytes()).is_err(),
        "a part must not look like the whole"
    );
}

/// All requests of a gateway share one connection to their api node, and its flow control.
#[test]
fn clients_that_do_not_read_hold_up_no_other() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway("--timeout 1000"));
    beam.put("default", format!("{}<urn:a> <urn:text> '{}' .", numbers(300), "x".repeat(100_000)))
        .expect(204);
    let large =
        || beam.query("SELECT ?text { ?s <urn:p> ?o . <urn:a> <urn:text> ?text }").send().unwrap();
    let _unread = [large(), large(), large()];
    assert!(large().bytes().unwrap().len() > 30_000_000);
}

#[test]
fn a_client_that_leaves_ends_its_query() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway("--queries 1 --timeout 1000"));
    beam.put("default", numbers(2000)).expect(204);
    let head = "POST /sparql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/sparql-query";
    let socket =
        beam.send(&format!("{head}\r\nContent-Length: {}\r\n\r\n{ENDLESS}", ENDLESS.len()));
    becomes(1.0, || beam.metric(&["beam_api_queries_running"]));
    assert_eq!(beam.query("ASK {}").refused(429, "at most 1").header("retry-after"), "1");
    drop(socket);
    let cancelled = || beam.metric(&["beam_calls_total", "query", "cancelled"]);
    eventually("it is cancelled").sees_blocking(cancelled, |calls| *calls >= 1.0).unwrap();
    becomes(0.0, || beam.metric(&["beam_api_queries_running"]));
    beam.query("ASK {}").expect(200);
}

#[test]
fn a_gateway_refuses_garbage_and_closes_a_silent_connection() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway(""));
    let mut silent = beam.send("");
    let mut garbage = beam.send("\x16\x03\x01 no HTTP\r\n\r\n");
    assert!(head_of(&mut garbage).starts_with("HTTP/1.1 400"));
    beam.put("default", numbers(2)).expect(204);
    assert_eq!(silent.read(&mut [0]).unwrap(), 0, "it is closed");
}
