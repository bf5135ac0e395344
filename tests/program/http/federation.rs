//! SERVICE and LOAD, against servers of the tests on loopback.

use super::other_store::OtherStore;
use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, succeeds};
use sparesults::{QueryResultsFormat, QueryResultsParser, SliceQueryResultsParserOutput};
use std::collections::BTreeSet;

const COUNT: &str = "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }";

pub fn allowing(prefixes: &[&str], settings: &str) -> (Home, Server) {
    let home = Home::small();
    home.append("topology.toml", format!("[federation]\nallow = {prefixes:?}\n{settings}"));
    let beam = home.dev();
    (home, beam)
}

fn service(url: &str) -> String {
    format!("SELECT ?o {{ SERVICE <{url}> {{ ?s ?p ?o }} }}")
}

/// Both SERVICE and LOAD fail with this reason, and SILENT hides it.
#[track_caller]
fn fails(beam: &Server, url: &str, says: &str) {
    for request in [
        beam.query(&service(url)),
        beam.update(&format!("INSERT DATA {{ <x:a> <x:b> 1 }}; LOAD <{url}>")),
    ] {
        let reply = request.reply();
        assert!(
            (400..500).contains(&reply.status) && reply.text().contains(says),
            "{url}: {}",
            reply.text()
        );
    }
    assert_eq!(
        beam.query(&format!("SELECT ?n {{ BIND(7 AS ?n) SERVICE SILENT <{url}> {{ ?s ?p ?n }} }}"))
            .rows(),
        "7"
    );
    beam.update(&format!("LOAD SILENT <{url}>")).expect(204);
    assert_eq!(beam.query(COUNT).rows(), "0");
}

#[test]
fn nothing_is_reached_until_it_is_listed() {
    let other = OtherStore::with(&numbers(1));
    let url = format!("{}/sparql", other.url);
    let home = Home::small();
    let beam = home.dev();
    fails(&beam, &url, "[federation]");
    assert!(other.take_requests().is_empty());
}

#[test]
fn a_token_needs_the_right_to_reach_a_listed_server() {
    let other = OtherStore::with(&numbers(1));
    let url = format!("{}/sparql", other.url);
    let (home, _cluster) = allowing(&[&url], "");
    let (plain, trusted) = (home.token("plain --role writer"), home.token("trusted --federate"));
    let beam = home.gateway("--tokens tokens.json");
    beam.query(&service(&url)).bearer_auth(&plain).refused(403, "--federate");
    beam.update(&format!("LOAD <{url}>")).bearer_auth(&plain).refused(403, "--federate");
    assert!(other.take_requests().is_empty());
    assert_eq!(beam.query(&service(&url)).bearer_auth(&trusted).rows(), "0");
}

#[test]
fn redirects_addresses_bytes_time_and_calls_are_checked() {
    let (other, unlisted) = (OtherStore::with(&numbers(1)), OtherStore::with(""));
    let by_name = unlisted.url.replace("127.0.0.1", "localhost");
    let (_home, beam) =
        allowing(&[&other.url, &by_name], "calls = 2\nresponse_mib = 1\ntimeout_ms = 1500");
    let at = |path: &str| format!("{}/{path}", other.url);
    assert_eq!(beam.query(&service(&at("to?/sparql"))).rows(), "0");
    fails(&beam, &at(&format!("to?{}/sparql", unlisted.url)), "it redirects to");
    fails(&beam, &format!("{by_name}/sparql"), "networks = ");
    assert!(unlisted.take_requests().is_empty());
    let failures = [
        ("circle", "redirects"),
        ("large", "response_mib"),
        ("silent", "timeout_ms"),
        ("none", "404"),
        ("broken", "/broken"),
    ];
    for (path, says) in failures {
        fails(&beam, &at(path), says);
    }
    let thrice = beam.update(&format!("LOAD <{}>;", at("a.ttl")).repeat(3)).reply().text();
    assert!(thrice.contains("[federation] calls"), "{thrice}");
}

#[test]
fn credentials_do_not_follow_a_redirect() {
    let other = OtherStore::with(&numbers(1));
    let url = other.url.replace("127.0.0.1", "localhost");
    let credential =
        format!("[[federation.credential]]\nprefix = '{url}/to'\nauthorization_file = 'secret'");
    let (home, beam) = allowing(&[&url], &format!("networks = ['127.0.0.1/32']\n{credential}"));
    home.write("secret", "Bearer sesame\r\n");
    assert_eq!(beam.query(&service(&format!("{url}/to?/sparql"))).rows(), "0");
    assert_eq!(
        Vec::from_iter(other.take_requests().iter().map(|head| head.contains("Bearer sesame"))),
        [true, false]
    );
}

#[test]
fn bindings_go_in_batches_and_stay_text() {
    let other = OtherStore::with(&(numbers(2500) + r#"<x:s> <urn:p> "a \" } \\u0022 \n # b" ."#));
    let (home, beam) = allowing(&[&other.url], "");
    succeeds(&home.run(&format!("load {}/to?/all.ttl", other.url)));
    other.take_requests();
    let joined = format!("?s <urn:p> ?o SERVICE <{}/sparql> {{ ?t <urn:p> ?o }}", other.url);
    assert_eq!(
        beam.query(&format!("SELECT (COUNT(*) AS ?n) {{ {joined} FILTER(?s = ?t) }}")).rows(),
        "2501"
    );
    let calls = other.take_requests().len();
    assert!((3..10).contains(&calls), "{calls} calls");

    beam.update(&format!("DELETE {{ ?t <urn:p> ?o }} WHERE {{ {joined} }}")).expect(204);
    assert_eq!(beam.query(COUNT).rows(), "0");
    other.replace("<#relative> <x:p> [] .".into());
    beam.update(&format!(
        "LOAD <{0}/a.ttl> INTO GRAPH <x:g>; ADD <x:g> TO DEFAULT; LOAD <{0}/a.ttl>",
        other.url
    ))
    .expect(204);
    assert_eq!(
        beam.query("SELECT ?s { ?s ?p ?o }").rows(),
        format!("{0}/a.ttl#relative {0}/a.ttl#relative", other.url)
    );
}

#[test]
fn a_load_names_the_keys_that_it_has_dropped() {
    let other = OtherStore::with("");
    let (_home, beam) = allowing(&[&other.url], "");
    let document = r#"{"@id": "urn:a", "urn:p": 1, "nmae": "Ada"}"#;
    other.respond_once("200 OK\r\ncontent-type: application/ld+json", document);

    let load = beam.update(&format!("LOAD <{}/a.jsonld>", other.url));
    let reply = load.header("prefer", "return=representation").expect(200);
    assert_eq!(reply.header("beam-notice"), "ignored_keys");
    assert!(reply.text().contains("nmae"));
    assert_eq!(beam.query(COUNT).rows(), "1");
}

/// `example1.org` is a second Beam, because it gets nested calls. The other endpoints are the other
/// store.
#[test]
fn the_w3c_tests_of_service_pass() {
    let Some(suite) = beam_engine::testing::w3c::suite("w3c-more", "sparql11") else { return };
    let other = OtherStore::with("");
    let (_second_home, second) = allowing(&[&other.url], "");
    let (_home, beam) = allowing(&[&other.url, &second.url], "");
    let read = |file: &str| {
        let text = std::fs::read_to_string(
            suite.join("service").join(file.trim_start_matches("file:///")),
        )
        .unwrap();
        let hosts = [
            ("example1", second.url.clone()),
            ("example", other.url.clone()),
            ("example2", other.url.clone()),
            ("invalid.endpoint", format!("{}/none", other.url)),
        ];
        hosts.iter().fold(text, |text, (host, url)| {
            text.replace(&format!("http://{host}.org/sparql"), &format!("{url}/sparql"))
        })
    };
    let store = |server: &Server, graph, turtle: String| {
        assert!(server.put(graph, turtle).reply().status < 300)
    };
    store(&beam, "graph=x:manifest", format!("BASE <file:///> {}", read("manifest.ttl")));
    let listed = |pattern: &str| {
        let prefixes = "BASE <http://www.w3.org/2001/sw/DataAccess/tests/> PREFIX mf: \
                        <test-manifest#> PREFIX qt: <test-query#>";
        beam.query(&format!("{prefixes} SELECT ?x FROM <x:manifest> {{ {pattern} }}")).rows()
    };
    let tests = listed("?x a mf:QueryEvaluationTest");
    assert!(tests.split(' ').count() >= 7, "{tests}");
    for test in tests.split(' ') {
        let file = |path: &str| {
            String::from_iter(listed(&format!("<{test}> {path}")).split_whitespace().map(read))
        };
        let data_of = |url| {
            file(&format!("mf:action/qt:serviceData [ qt:endpoint <{url}/sparql> ; qt:data ?x ]"))
        };
        store(&beam, "default", file("mf:action/qt:data ?x"));
        store(&second, "default", data_of(&second.url));
        other.replace(data_of(&other.url));
        let answer = beam
            .query(&file("mf:action/qt:query ?x"))
            .header("accept", "application/sparql-results+xml");
        assert_eq!(
            solutions(&answer.expect(200).text()),
            solutions(&file("mf:result ?x")),
            "{test}"
        );
    }
}

fn solutions(xml: &str) -> Vec<BTreeSet<String>> {
    let parsed = QueryResultsParser::from_format(QueryResultsFormat::Xml).for_slice(xml);
    let Ok(SliceQueryResultsParserOutput::Solutions(rows)) = parsed else { panic!("{xml}") };
    let mut rows = Vec::from_iter(
        rows.map(|row| row.unwrap().iter().map(|(name, term)| format!("{name} {term}")).collect()),
    );
    rows.sort();
    rows
}
