//! One token within its limits takes nothing from the others.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, head_of};
use std::net::TcpStream;

#[test]
fn one_token_leaves_room_for_the_others() {
    let home = Home::small();
    let (greedy, other) =
        (home.token("greedy --role writer --timeout 1000"), home.token("other --role writer"));
    let stalling = home.token("stalling --timeout 2 --transfer-timeout 1000 --queries 1");
    let (all, beam) = (home.dev(), home.gateway("--tokens tokens.json"));
    all.put("default", numbers(2000)).expect(204);
    // More than the buffers of a socket and of a call hold.
    let text = "x".repeat(200_000);
    all.update(&format!(
        "INSERT {{ GRAPH <urn:large> {{ ?s ?p '{text}' }} }} WHERE {{ ?s ?p ?n FILTER(?n < 100) }}"
    ))
    .expect(204);
    all.update(&format!(
        "INSERT {{ GRAPH <urn:many> {{ ?s ?p '{text}' }} }} WHERE {{ ?s ?p ?n FILTER(?n < 300) }}"
    ))
    .expect(204);
    let send = |token: &str, target: &str, rest: &str| {
        beam.send(&format!(
            "{target} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n{rest}"
        ))
    };
    let many = |count, target: &str, rest: &str| {
        (0..count).map(|_| send(&greedy, target, rest)).collect::<Vec<_>>()
    };
    let as_greedy =
        |request: reqwest::blocking::RequestBuilder| request.bearer_auth(&greedy).reply().status;
    let download = "GET /store?graph=urn:large&format=nt";

    // Uploads that never end.
    let uploads = many(
        70,
        "PUT /store?graph=urn:slow",
        "Content-Type: text/turtle\r\nContent-Length: 9\r\n\r\n#",
    );
    becomes(429, || as_greedy(beam.put("graph=urn:own&timeout=0.3", numbers(1))));
    beam.put("graph=urn:small", numbers(2)).bearer_auth(&other).expect(201);
    drop(uploads);

    // Downloads that are never read.
    let downloads = many(20, download, "\r\n");
    becomes(429, || as_greedy(beam.get("/store?default&timeout=0.3")));
    beam.get("/store?graph=urn:large&format=nt").bearer_auth(&other).expect(200);
    drop(downloads);

    let downloads = many(20, "GET /store?graph=urn:many&format=nt", "\r\n");
    becomes(429, || as_greedy(beam.get("/store?default&timeout=0.3")));
    becomes(200, || as_greedy(beam.get("/store?graph=urn:small&timeout=0.3")));
    drop(downloads);

    // Queries that never end.
    let body = format!(
        "Content-Type: application/sparql-query\r\nContent-Length: {}\r\n\r\n{ENDLESS}",
        ENDLESS.len()
    );
    let queries = many(20, "POST /sparql", &body);
    becomes(12.0, || all.metric(&["beam_api_queries_running"]));
    beam.query("ASK { ?s ?p ?o }").bearer_auth(&other).expect(200);
    // Without a token, the rest of the node is taken, too.
    let rest: Vec<_> = (0..8)
        .map(|_| all.send(&format!("POST /sparql HTTP/1.1\r\nHost: localhost\r\n{body}")))
        .collect();
    becomes(16.0, || all.metric(&["beam_api_queries_running"]));
    becomes(200, || beam.get("/health").reply().status);
    assert_eq!(all.metric(&["beam_api_queries_running"]), 16.0);
    drop((queries, rest));

    // A stalled download is aborted, and then no longer counts among the token's queries.
    let mut stalled = send(&stalling, download, "\r\n");
    assert!(head_of(&mut stalled).starts_with("HTTP/1.1 200"));
    becomes(200, || beam.query("ASK {}").bearer_auth(&stalling).reply().status);
    assert!(
        !std::io::read_to_string(stalled).unwrap().ends_with("\r\n0\r\n\r\n"),
        "the response is aborted"
    );
    let metrics = beam.get("/metrics").bearer_auth(&other).expect(200).text();
    assert!(
        metrics.contains(r#"route="/store",cause="request_timeout",aborted="true"} 1"#),
        "{metrics}"
    );
}

#[test]
fn idle_connections_make_room_for_new_ones() {
    let home = Home::small();
    let _cluster = home.dev();
    let beam =
        Server::start(&mut home.shell("ulimit -n 150 && exec beam http --listen 127.0.0.1:0"));
    let connect = |_| {
        let mut socket =
            beam.send("HEAD /sparql?query=ASK%7B%7D HTTP/1.1\r\nHost: localhost\r\n\r\n");
        assert!(head_of(&mut socket).starts_with("HTTP/1.1 200"));
        socket
    };
    let mut idle: Vec<TcpStream> = (0..100).map(connect).collect();
    assert_eq!(std::io::read_to_string(idle.remove(0)).unwrap(), "", "the oldest is closed");
}
