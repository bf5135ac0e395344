//! Graphs as a whole.

use crate::http::cluster::{Expect, Home, numbers};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};

const COUNT: &str = "SELECT (COUNT(*) AS ?n) { GRAPH <urn:g> { ?s ?p ?o } }";

#[test]
fn put_replaces_all_or_nothing() {
    let home = Home::small();
    let beam = home.dev();
    beam.put("graph=urn:g", "<urn:old> <urn:p> 1 .").expect(201);
    // Several entries of the log.
    let large = numbers(3000).replace("urn:s:", &format!("urn:{}:", "s".repeat(1000)));
    assert_eq!(
        beam.put("graph=urn:g", format!("{large}oops ."))
            .refused(400, "Nothing was changed")
            .json()["line"],
        3001
    );

    let mut cut = TcpStream::connect(beam.address()).unwrap();
    let head = "PUT /store?graph=urn:g HTTP/1.1\r\nHost: localhost\r\nContent-Type: \
                text/turtle\r\nContent-Length: 9999";
    write!(cut, "{head}\r\n\r\n{}", numbers(5)).unwrap();
    cut.shutdown(Shutdown::Write).unwrap();
    assert!(!std::io::read_to_string(cut).unwrap().starts_with("HTTP/1.1 2"));
    assert_eq!(beam.query(COUNT).rows(), "1");

    let index: u64 =
        beam.put("graph=urn:g", large).expect(204).header("beam-version")[2..].parse().unwrap();
    assert_eq!(
        [index - 1, index].map(|at| beam.query(COUNT).header("beam-at", at).rows()),
        ["1", "3000"]
    );
    let triples = |at: u64| {
        beam.get(&format!("/store?graph=urn:g&at={at}")).header("accept", "application/n-triples")
    };
    assert_eq!(
        [index - 1, index].map(|at| triples(at).expect(200).text().lines().count()),
        [1, 3000]
    );
}

#[test]
fn a_response_announces_the_end_of_its_connection_only_if_the_body_was_not_read() {
    let home = Home::small();
    let beam = home.dev();
    let (mut socket, body) =
        (BufReader::new(TcpStream::connect(beam.address()).unwrap()), numbers(5));
    let head = "PUT /store?graph=urn:g HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/turtle";
    let mut response_to = |request: String| {
        socket.get_mut().write_all(request.as_bytes()).unwrap();
        socket
            .by_ref()
            .lines()
            .map(Result::unwrap)
            .take_while(|line| !line.is_empty())
            .collect::<Vec<_>>()
            .join("\n")
    };
    let accepted = response_to(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    assert!(
        accepted.starts_with("HTTP/1.1 201") && !accepted.contains("connection: close"),
        "{accepted}"
    );
    let refused =
        response_to(format!("{head}\r\nIf-None-Match: *\r\nContent-Length: 9999\r\n\r\n{body}"));
    assert!(
        refused.starts_with("HTTP/1.1 412") && refused.contains("connection: close"),
        "{refused}"
    );
}

#[test]
fn every_format_is_read_as_it_is_written() {
    let home = Home::small();
    let beam = home.dev();
    beam.put("default", r#"<urn:a> <http://a.test/p> "<b>&\"é\n"@fr, 01, <urn:b> ."#).expect(204);
    let expected = beam.query("SELECT ?o { ?s ?p ?o }").rows();
    for name in [
        "text/turtle",
        "application/n-triples",
        "application/n-quads",
        "application/trig",
        "application/rdf+xml",
        "application/ld+json",
        "text/n3",
        "text/x-nquads",
        "application/x-trig",
        "text/xml",
    ] {
        let written = beam.get("/store?default").header("accept", name).expect(200);
        assert!(written.header("content-type").starts_with(name));
        beam.post(&format!("/store/{name}"), name, written.body).expect(201);
        assert_eq!(
            beam.query(&format!("SELECT ?o {{ GRAPH <store/{name}> {{ ?s ?p ?o }} }}")).rows(),
            expected,
            "{name}"
        );
    }

    let latin = &b"<urn:a> <urn:q> 'caf\xE9' .\r\n"[..];
    beam.post("/store?default", "text/turtle", latin).refused(400, "charset=windows-1252");
    beam.post("/store?default", "text/turtle; charset=windows-1252", latin).expect(204);
    assert_eq!(beam.query("SELECT ?o { ?s <urn:q> ?o }").rows(), "café");

    let quad = "<urn:a> <urn:p> <urn:b> <urn:g> .";
    beam.post("/store?default", "application/n-quads", quad).refused(400, "another graph");
    beam.post("/store", "application/n-quads", quad).expect(204);
    assert_eq!(beam.query(COUNT).rows(), "1");
    let file = |name, text| {
        format!("--b\r\nContent-Disposition: form-data; name=f; filename={name}\r\n\r\n{text}\r\n")
    };
    let files = file("a.nq", "<urn:b> <urn:p> <urn:b> <urn:g> .")
        + &file("b.ttl", "<urn:a> <urn:r> 1 .")
        + "--b--\r\n";
    let form = |path| beam.post(path, "multipart/form-data; boundary=b", &*files);
    beam.post("/store?default", "multipart/form-data; boundary=b", "--b--\r\n")
        .refused(400, "no file");
    let created = form("/store").expect(201);
    assert_eq!(
        beam.query("SELECT ?g { GRAPH ?g { ?s <urn:r> ?o } }").rows(),
        created.header("location")
    );
    assert_eq!(
        form("/store?dataset").header("prefer", "return=representation").expect(200).json()["facts"],
        2
    );
    assert_eq!(beam.query("SELECT ?o { ?s <urn:r> ?o }").rows(), "1");
    beam.post(
        "/store",
        "application/ld+json",
        r#"{"@id": "urn:g", "@graph": {"@id": "urn:c", "urn:p": 1}}"#,
    )
    .expect(204);
    beam.request(reqwest::Method::PUT, "/store?graph=urn:g")
        .header("content-type", "application/json")
        .body(r#"{"error": "not found"}"#)
        .expect(400);
    assert_eq!(beam.query(COUNT).rows(), "3");
    beam.post("/store?default", "image/png", quad).refused(415, "text/turtle");
    beam.post("/store?default", "application/ld+json", r#"{"@context": "other.jsonld", "a": 1}"#)
        .refused(400, "not fetched");
    let nested = |levels| format!("{}1{}", r#"{"urn:p":"#.repeat(levels), "}".repeat(levels));
    beam.post("/store?default", "application/ld+json", nested(128)).expect(204);
    beam.post("/store?default", "application/ld+json", nested(50_000)).refused(400, "128 levels");
}
