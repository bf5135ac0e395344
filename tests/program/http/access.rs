//! Who may do what: sites, stored tokens, graphs, memory, TLS. The scripts `access` and
//! `access-limits` have the rest.

use crate::inputs::{numbers, read_source, source};
use crate::processes::{Expect, Home, becomes, is_installed};
use beam_testbed::skip;
use reqwest::Method;
use std::process::Command;

const EVERYTHING: &str = "SELECT ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

#[test]
fn pages_of_other_sites_neither_read_nor_write() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway("--allow-origin https://app.test/"));
    let strangers = [
        ("origin", "https://other.test"),
        ("origin", "null"),
        ("origin", "http://127.0.0.1:1"),
        ("sec-fetch-site", "same-site"),
        ("host", "other.test"),
    ];
    for (name, value) in strangers {
        for request in [
            beam.query("ASK {}"),
            beam.update("INSERT DATA { <urn:a> <urn:p> 1 }"),
            beam.get("/metrics"),
            beam.request(Method::OPTIONS, "/store"),
        ] {
            assert_eq!(
                request
                    .header(name, value)
                    .refused(403, "permission denied")
                    .header("access-control-allow-origin"),
                ""
            );
        }
    }
    assert_eq!(beam.query(EVERYTHING).header("origin", &beam.url).rows(), "");
}

#[test]
fn a_file_of_tokens_in_format_1_is_read() {
    let home = Home::small();
    std::fs::copy(source("tests/compat/tokens/tokens.json"), home.path("tokens.json")).unwrap();
    let secret = read_source("tests/compat/tokens/secret.txt").trim().to_owned();
    let beam = home.serve("--tokens tokens.json");

    beam.query("ASK {}").bearer_auth(&secret).expect(200);
    beam.put("graph=urn:orders", numbers(1)).bearer_auth(&secret).expect(201);
    beam.put("default", "").bearer_auth(&secret).expect(403);
}

#[test]
fn the_memory_of_a_token_bounds_what_an_upload_holds_and_not_its_size() {
    let home = Home::small();
    let (small, other) =
        (home.token("small --role writer --memory-mib 1"), home.token("other --role writer"));
    let (_cluster, beam) = (home.dev(), home.gateway("--tokens tokens.json"));
    let documents = |count: usize, bytes: usize| {
        let texts: Vec<String> = (0..count).map(|n| format!("{n}{}", "x".repeat(bytes))).collect();
        let each = |fact: fn(&String) -> String| texts.iter().map(fact).collect::<String>();
        let properties = each(|text| {
            format!("<r:Description r:about='urn:s'><r:value>{text}</r:value></r:Description>")
        });
        [
            ("application/n-triples", each(|text| format!("<urn:s> <urn:p> \"{text}\" .\n"))),
            ("text/turtle", each(|text| format!("<urn:s> <urn:p> '{text}' .\n"))),
            (
                "application/rdf+xml",
                format!(
                    "<r:RDF xmlns:r='http://www.w3.org/1999/02/22-rdf-syntax-ns#'>\
                     {properties}</r:RDF>"
                ),
            ),
            (
                "application/ld+json",
                serde_json::json!({ "@id": "urn:s", "urn:p": texts }).to_string(),
            ),
        ]
    };
    let post = |(media_type, text): &(&str, String), token| {
        beam.post("/store?default", media_type, &**text).bearer_auth(token)
    };
    let [streamed @ .., whole] = documents(30, 100_000);
    for document in documents(1, 3_000_000).iter().chain([&whole]) {
        post(document, &small).refused(413, "1048576 bytes that the memory limit allows");
    }
    assert_eq!(beam.query(EVERYTHING).bearer_auth(&other).rows(), "");
    for document in &streamed {
        post(document, &small).expect(204);
    }
    post(&whole, &other).expect(204);
}

// Finds Bug::ReadListUnchecked.
#[test]
fn rights_on_graphs_hold_whatever_the_text_says() {
    let home = Home::small();
    let token = home.token("shop --role writer --read urn:shared --write urn:own");
    let (sees_all, tenant) = (
        home.token("audit --role writer --write urn:own"),
        home.token("tenant --role writer --read urn:own"),
    );
    let (all, beam) = (home.dev(), home.gateway("--tokens tokens.json"));
    for (graph, value) in [
        ("default", "hidden"),
        ("graph=urn:secret", "secret"),
        ("graph=urn:shared", "shared"),
        ("graph=urn:own", "own"),
    ] {
        assert!(all.put(graph, format!("<urn:a> <urn:p> '{value}' .")).reply().status < 300);
    }
    for (query, rows) in [
        (EVERYTHING, "own shared"),
        ("SELECT ?g { GRAPH ?g {} }", "urn:own urn:shared"),
        ("SELECT ?o { GRAPH ?g { ?s ?p ?o } } LIMIT 9", "own shared"),
        ("SELECT ?o { ?s ?p ?o } LIMIT 9", ""),
        ("SELECT ?o FROM <urn:secret> FROM <urn:own> { <urn:a> <urn:p>+ ?o }", "own"),
        ("SELECT ?o { BIND(IRI(CONCAT('urn:', 'secret')) AS ?g) GRAPH ?g { ?s ?p ?o } }", ""),
        ("SELECT (EXISTS { GRAPH <urn:secret> { ?s ?p ?o } } AS ?x) {}", "false"),
    ] {
        assert_eq!(beam.query(query).bearer_auth(&token).rows(), rows, "{query}");
    }
    assert_eq!(beam.query("DESCRIBE <urn:a>").bearer_auth(&token).expect(200).text(), "");
    assert_eq!(
        beam.post("/sparql?default-graph-uri=urn:secret", "application/sparql-query", EVERYTHING)
            .bearer_auth(&token)
            .rows(),
        ""
    );
    for path in [
        "/store?default",
        "/store?graph=urn:secret",
        "/store?graph=urn:absent",
        "/metrics",
        "/api/activity",
    ] {
        beam.get(path).bearer_auth(&token).refused(403, "shop");
    }

    for token in [&token, &sees_all] {
        for update in [
            "INSERT DATA { GRAPH <urn:own> { <urn:a> <urn:p> 1 } <urn:a> <urn:p> 2 }",
            "DELETE DATA { GRAPH <urn:secret> { <urn:a> <urn:p> 'a guess' } }",
            "INSERT { GRAPH ?g { <urn:a> <urn:p> 1 } } WHERE { BIND(<urn:shared> AS ?g) }",
            "DELETE WHERE { GRAPH ?g { ?s ?p ?o } }",
            "ADD <urn:own> TO DEFAULT",
            "MOVE <urn:shared> TO <urn:own>",
            "DROP SILENT GRAPH <urn:secret>",
            "CLEAR ALL",
        ] {
            beam.update(update).bearer_auth(token).refused(403, "may not write");
        }
        beam.put("graph=urn:shared", "").bearer_auth(token).refused(403, "<urn:shared>");
        beam.post("/store", "application/trig", "<urn:secret> { <urn:a> <urn:p> 1 }")
            .bearer_auth(token)
            .refused(403, "<urn:secret>");
    }
    beam.update("COPY <urn:secret> TO <urn:own>").bearer_auth(&token).refused(403, "may not read");
    assert_eq!(all.query(EVERYTHING).rows(), "hidden own secret shared");

    // A graph that the token may not read looks missing.
    beam.update("ADD <urn:secret> TO <urn:own>").bearer_auth(&token).refused(400, "No such graph");
    beam.update("ADD SILENT <urn:secret> TO <urn:own>; ADD <urn:shared> TO <urn:own>")
        .bearer_auth(&token)
        .expect(204);
    assert_eq!(beam.query(EVERYTHING).bearer_auth(&tenant).rows(), "own shared");
    beam.update("CLEAR ALL").bearer_auth(&tenant).expect(204);
    assert_eq!(all.query(EVERYTHING).rows(), "hidden secret shared");
}

#[test]
#[ignore = ".ci/long clients"]
fn tls_has_both_http_versions_client_certificates_and_renewal() {
    if !is_installed("curl") {
        return skip("TLS", "curl is not installed");
    }
    let home = Home::small();
    home.certify_https();
    let (_cluster, token) = (home.dev(), home.token("alice"));
    home.token("machine --certificate beam-data/certs/reader.pem");
    let beam = home.gateway(
        "--tls-cert https.pem --tls-key https.key --tokens tokens.json --client-ca \
         beam-data/certs/ca.pem",
    );
    let curl = |arguments: &str| {
        let line = format!(
            "-s --noproxy * --cacert https.pem -o out -w %{{http_version}}:%{{http_code}} \
             {arguments} {}/sparql",
            beam.url
        );
        let output = Command::new("curl")
            .current_dir(home.directory())
            .args(line.split(' '))
            .args(["-d", "query=ASK{}"])
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(curl(&format!("--http2 -u :{token}")), "2:200");
    assert_eq!(curl(&format!("--http1.1 --tls-max 1.2 -u :{token} -H Host:beam.test")), "1.1:200");
    // A refusal may be ready before the body has arrived.
    (0..20).for_each(|_| assert_eq!(curl(&format!("-u :{token} -H Host:other.test")), "2:403"));
    assert_eq!(curl("--cert beam-data/certs/reader.pem --key beam-data/certs/reader.key"), "2:200");
    assert_eq!(curl("--cert beam-data/certs/admin.pem --key beam-data/certs/admin.key"), "2:401");
    let head = |path: &str| {
        let line =
            format!("-sI --noproxy * --cacert https.pem --http2 -u :{token} {}{path}", beam.url);
        let output = Command::new("curl")
            .current_dir(home.directory())
            .args(line.split(' '))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(
            output.status.success() && text.contains("content-length: "),
            "{path}: {}\n{text}",
            output.status
        );
        text[..10].to_owned()
    };
    let heads =
        ["/health/live", "/", "/sparql?query=ASK%7B%7D", "/store?graph=urn:absent"].map(head);
    assert_eq!(heads, ["HTTP/2 200", "HTTP/2 200", "HTTP/2 200", "HTTP/2 404"]);
    home.certify_https();
    becomes("2:401".to_owned(), || curl("--http2"));
}
