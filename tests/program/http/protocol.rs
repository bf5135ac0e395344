//! Queries and updates: versions, formats, errors, and clients that leave.

use crate::http::cluster::{ENDLESS, Expect, Home, becomes, numbers};
use beam_testbed::eventually;
use std::io::{Read, Write};
use std::net::TcpStream;

const VALUES: &str = "SELECT ?o { ?s <urn:p> ?o }";

#[test]
fn texts_of_16_mib_are_taken_in_every_form_and_longer_ones_are_refused() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway(""));
    let padded =
        |text: &str, bytes: usize| format!("{text} #{}", "%".repeat(bytes - text.len() - 2));
    let form = |name: &str, text: &str| {
        url::form_urlencoded::Serializer::new(String::new()).append_pair(name, text).finish()
    };
    let (form_type, query_type) = ("application/x-www-form-urlencoded", "application/sparql-query");
    let (update, query) =
        (padded("INSERT DATA { <urn:s> <urn:p> 1 }", 16 << 20), padded(VALUES, 16 << 20));
    beam.post("/sparql", form_type, form("update", &update)).expect(204);
    assert_eq!(beam.post("/sparql", query_type, &*query).rows(), "1");
    let compressed = zstd::encode_all(query.as_bytes(), 1).unwrap();
    beam.post("/api/check", query_type, compressed).header("content-encoding", "zstd").expect(204);
    std::fs::write(home.path("long.rq"), &query).unwrap();
    assert_eq!(home.run("query --format tsv @long.rq").as_deref(), Ok("?o\n1"));

    let too_long = format!("{VALUES} #{}", "x".repeat(17 << 20));
    for path in ["/sparql", "/api/check"] {
        beam.post(path, form_type, form("query", &too_long)).refused(413, "beam load");
        let compressed = zstd::encode_all(too_long.as_bytes(), 1).unwrap();
        beam.post(path, query_type, compressed)
            .header("content-encoding", "zstd")
            .refused(413, "beam load");
    }
    std::fs::write(home.path("long.rq"), &too_long).unwrap();
    assert!(home.run("query @long.rq").unwrap_err().contains("limit of 17 MiB: split it"));
}

#[test]
fn versions_can_be_read_again_and_cached() {
    let home = Home::small();
    let beam = home.dev();
    let first = beam.update("INSERT DATA { <urn:a> <urn:p> 1 }").expect(204);
    let (version, read) = (first.header("beam-version"), beam.query(VALUES).expect(200));
    assert_eq!(read.header("beam-version"), version);
    let again = || beam.query(VALUES).header("if-none-match", read.header("etag"));
    assert_eq!(again().expect(304).header("etag"), read.header("etag"));
    assert!(read.header("etag").starts_with("W/\""));
    beam.query(VALUES).header("if-none-match", &read.header("etag")[2..]).expect(304);
    for response in [&read, &again().expect(304)] {
        assert_eq!(
            response.header("vary"),
            "Accept, Accept-Encoding, Beam-At, Beam-Session, Origin"
        );
    }
    assert_eq!(again().rows(), "1", "another format has another ETag");

    let second = beam
        .update("INSERT DATA { <urn:a> <urn:p> 1, 2 }")
        .header("prefer", "return=representation")
        .expect(200);
    assert_eq!(second.json()["inserted"], 1);
    again().expect(200);
    assert_eq!(
        again().header("beam-at", version).expect(304).header("cache-control"),
        "max-age=3600"
    );
    for at in [version, &version[2..]] {
        assert_eq!(beam.query(VALUES).header("beam-at", at).rows(), "1");
        assert_eq!(
            beam.post(&format!("/sparql?at={at}"), "application/sparql-query", VALUES).rows(),
            "1"
        );
    }
    assert_eq!(
        beam.query(VALUES).header("beam-at", &version[2..]).expect(200).header("cache-control"),
        "no-cache"
    );
    let session = || beam.query(VALUES).header("beam-session", second.header("beam-session"));
    assert_eq!(session().rows(), "1 2");
    assert_eq!(
        session().header("beam-at", version).expect(200).header("beam-session"),
        second.header("beam-version")
    );
    assert_eq!(
        beam.query("SELECT (now() AS ?t) {}").expect(200).header("cache-control"),
        "no-store"
    );

    beam.query(VALUES).header("beam-session", "1.999999").refused(409, "does not exist yet");
    beam.query(VALUES).header("beam-at", "yesterday").refused(400, "latest, recent");
}

#[test]
fn invalid_requests_are_explained_and_change_nothing() {
    let home = Home::small();
    let beam = home.dev();
    let problem = beam.query("SELECT * {\n ?s ?p }").refused(400, "the object is missing").json();
    assert_eq!(
        (&problem["line"], &problem["column"], &problem["code"]),
        (&2.into(), &8.into(), &"invalid".into())
    );
    beam.query("ASK { SERVICE <urn:x> {} }").refused(400, "SERVICE");
    beam.query(VALUES).header("accept", "text/turtle").refused(406, "text/csv");
    beam.query(r#"SELECT ("\u0001" AS ?x) {}"#)
        .header("accept", "application/xml")
        .refused(406, "U+0001");
    beam.get("/sparql?query=ASK{}&default-graph-uri=a%3E%20b").refused(400, "absolute IRI");
    beam.post(
        "/sparql",
        "application/x-www-form-urlencoded",
        "update=INSERT DATA{<urn:a><urn:p>'%E9'}",
    )
    .refused(400, "UTF-8");
    beam.post("/sparql", "application/x-www-form-urlencoded", VALUES)
        .refused(400, "application/sparql-query");
    beam.post("/sparql", "text/plain", VALUES).refused(415, "application/sparql-query");
    beam.post("/sparql", "application/sparql-query; charset=UTF-16", VALUES)
        .refused(415, "as UTF-8");
    beam.post(
        "/sparql?using-graph-uri=urn:g",
        "application/sparql-update",
        "MOVE DEFAULT TO <urn:h>",
    )
    .refused(400, "MOVE");
    beam.update("INSERT DATA { <urn:a> <urn:p> 1 }")
        .header("if-match", "\"1\"")
        .refused(412, "no ETag or version");
    beam.get("/query").refused(404, "/sparql");
    assert_eq!(beam.query(VALUES).rows(), "");

    let saved =
        zstd::encode_all("\u{FEFF}INSERT DATA\u{A0}{\r\n<urn:a> <urn:p> 'é+' }".as_bytes(), 1)
            .unwrap();
    beam.post("/sparql", "Application/SPARQL-Update; charset=UTF-8", saved)
        .header("content-encoding", "zstd")
        .expect(204);
    assert_eq!(beam.query(VALUES).rows(), "é+");

    let (rows, triples) = (VALUES, "CONSTRUCT WHERE { ?s ?p ?o }");
    let formatted = |query, parameters| {
        let request =
            beam.post(&format!("/sparql?{parameters}"), "application/sparql-query", query);
        request.header("accept", "application/xml")
    };
    for (query, parameters, media_type) in [
        (rows, "format=csv", "text/csv"),
        (rows, "output=TSV", "text/tab-separated-values"),
        (rows, "format=application/sparql-results+json", "application/sparql-results+json"),
        (rows, "format=", "application/xml"),
        (triples, "format=json", "application/ld+json"),
        (triples, "format=csv&format=ttl", "text/turtle"),
    ] {
        let reply = formatted(query, parameters).expect(200);
        assert!(reply.header("content-type").starts_with(media_type), "{parameters}");
    }
    formatted(rows, "format=html").refused(406, "json, xml, tsv, csv");
    formatted(triples, "format=csv").refused(406, "turtle");
    let json = beam.get("/sparql?query=ASK{}&format=json").expect(200);
    beam.get("/sparql?query=ASK{}&format=xml")
        .header("if-none-match", json.header("etag"))
        .expect(200);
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
    let mut socket = TcpStream::connect(beam.address()).unwrap();
    let head = "POST /sparql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/sparql-query";
    write!(socket, "{head}\r\nContent-Length: {}\r\n\r\n{ENDLESS}", ENDLESS.len()).unwrap();
    becomes(1.0, || beam.metric(&["beam_api_queries_running"]));
    assert_eq!(beam.query("ASK {}").refused(429, "at most 1").header("retry-after"), "1");
    drop(socket);
    let cancelled = || beam.metric(&["beam_calls_total", "query", "cancelled"]);
    eventually("it is cancelled").sees_blocking(cancelled, |calls| *calls >= 1.0).unwrap();
    becomes(0.0, || beam.metric(&["beam_api_queries_running"]));
    beam.query("ASK {}").expect(200);
}

#[test]
fn a_gateway_outlives_garbage_and_its_cluster() {
    let home = Home::small();
    let (cluster, beam) = (home.dev(), home.gateway(""));
    let (mut silent, mut garbage) =
        (TcpStream::connect(beam.address()).unwrap(), TcpStream::connect(beam.address()).unwrap());
    garbage.write_all(b"\x16\x03\x01 no HTTP\r\n\r\n").unwrap();
    let mut status = [0; 12];
    garbage.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 400");

    beam.put("default", numbers(2)).expect(204);
    drop(cluster);
    assert_eq!(
        beam.get("/sparql?query=ASK{}&timeout=0.5").refused(503, "0.5 s").header("retry-after"),
        "1"
    );
    beam.get("/health").refused(503, "beam status");
    assert!(
        beam.get("/metrics").expect(200).text().contains("beam_cluster_up{cluster=\"beam\"} 0")
    );
    let _cluster = home.dev();
    assert_eq!(beam.query(VALUES).rows(), "0 1");
    assert_eq!(silent.read(&mut status).unwrap(), 0, "it is closed");
}
