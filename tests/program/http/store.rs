//! Uploads that are large, or that end early. The script `store` has the other cases.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, head_of};
use std::io::Write;
use std::net::Shutdown;

const COUNT: &str = "SELECT (COUNT(*) AS ?n) { GRAPH <urn:g> { ?s ?p ?o } }";
const PUT: &str = "PUT /store?graph=urn:g HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/turtle";

/// Turtle with 3,000 facts, which take several entries of the log.
fn large() -> String {
    numbers(3000).replace("urn:s:", &format!("urn:{}:", "s".repeat(1000)))
}

/// Starts a cluster whose graph has one fact.
fn with_one_fact(home: &Home) -> Server {
    let beam = home.dev();
    beam.put("graph=urn:g", "<urn:old> <urn:p> 1 .").expect(201);
    beam
}

#[test]
fn a_large_put_with_a_mistake_at_its_end_changes_nothing() {
    let home = Home::small();
    let beam = with_one_fact(&home);
    let refusal = beam.put("graph=urn:g", large() + "oops .").refused(400, "Nothing was changed");
    assert_eq!(refusal.json()["line"], 3001);
    assert_eq!(beam.query(COUNT).rows(), "1");
}

#[test]
fn a_put_that_is_cut_off_changes_nothing() {
    let home = Home::small();
    let beam = with_one_fact(&home);
    let cut = beam.send(&format!("{PUT}\r\nContent-Length: 9999\r\n\r\n{}", numbers(5)));
    cut.shutdown(Shutdown::Write).unwrap();
    assert!(!std::io::read_to_string(cut).unwrap().starts_with("HTTP/1.1 2"));
    assert_eq!(beam.query(COUNT).rows(), "1");
}

#[test]
fn a_large_put_replaces_its_graph_at_one_version() {
    let home = Home::small();
    let beam = with_one_fact(&home);
    let written = beam.put("graph=urn:g", large()).expect(204);
    let index: u64 = written.header("beam-version")[2..].parse().unwrap();
    for (at, facts) in [(index - 1, 1), (index, 3000)] {
        assert_eq!(beam.query(COUNT).header("beam-at", at).rows(), facts.to_string());
        let graph = beam.get(&format!("/store?graph=urn:g&at={at}"));
        let triples = graph.header("accept", "application/n-triples").expect(200).text();
        assert_eq!(triples.lines().count(), facts);
    }
}

#[test]
fn a_response_announces_the_end_of_its_connection_only_if_the_body_was_not_read() {
    let home = Home::small();
    let beam = home.dev();
    let body = numbers(5);
    let mut socket = beam.send(&format!("{PUT}\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    let accepted = head_of(&mut socket);
    assert!(
        accepted.starts_with("HTTP/1.1 201") && !accepted.contains("connection: close"),
        "{accepted}"
    );

    write!(socket, "{PUT}\r\nIf-None-Match: *\r\nContent-Length: 9999\r\n\r\n{body}").unwrap();
    let refused = head_of(&mut socket);
    assert!(
        refused.starts_with("HTTP/1.1 412") && refused.contains("connection: close"),
        "{refused}"
    );
}
