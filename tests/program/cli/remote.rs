//! `beam query`, `update` and `load` with `--url`, over TLS and to mock servers. The script
//! `url` has the other cases.

use crate::processes::{Home, fails, succeeds, text};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Output;
use std::sync::mpsc::{Receiver, channel};

const ZOO: &str = r#"@prefix zoo: <http://zoo.example/> .
    zoo:tom zoo:name "Tom"@en, "توم"@ar--rtl, "a\t\"b\"\n\u001B" ; zoo:age 007 ; zoo:owner [ zoo:name "Ann" ] ;
        zoo:says <<( zoo:tom zoo:age 7 )>> .
    zoo:mice { zoo:jerry zoo:flees zoo:tom }"#;

/// A colleague who knows only the URL of a database with TLS and tokens, its certificate and a
/// token.
struct Colleague {
    home: Home,
    server: Home,
    url: String,
    token: String,
}

impl Colleague {
    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = self.home.command(arguments);
        command.env("BEAM_URL", &self.url).env("BEAM_TOKEN", &self.token);
        command.env("BEAM_TLS_CA", "https.pem").output().unwrap()
    }

    fn count(&self, graph: &str) -> String {
        let query = format!("SELECT (COUNT(*) AS ?n) {{ GRAPH {graph} {{ ?s ?p ?o }} }}");
        let csv = succeeds(&self.run(&["query", &query, "--output", "csv"]));
        csv.lines().nth(1).unwrap().to_owned()
    }
}

#[test]
fn commands_work_through_a_gateway_with_tls() {
    let server = Home::empty();
    server.certify_https();
    let token = server.token("ann --role writer");
    let small = server.token("small --role writer --body-mib 0.01");
    let beam = server.serve("--tls-cert https.pem --tls-key https.key --tokens tokens.json");
    let ann = Colleague { home: Home::empty(), server, url: format!("{}/sparql", beam.url), token };
    ann.home.write("https.pem", ann.server.read("https.pem"));

    ann.home.write("zoo.trig", ZOO);
    let loaded: Value =
        serde_json::from_str(&succeeds(&ann.run(&["load", "zoo.trig", "--json"]))).unwrap();
    assert_eq!(loaded["files"], serde_json::json!([{ "name": "zoo.trig", "facts": 8 }]));
    results_and_errors_are_those_of_quic(&ann);
    a_load_changes_all_or_nothing(&ann, &small);
    the_certificate_must_be_trusted(&ann);
}

fn results_and_errors_are_those_of_quic(ann: &Colleague) {
    let rows = "SELECT ?s ?o ?none { ?s ?p ?o } ORDER BY ?s ?p STR(?o)";
    let triples = "CONSTRUCT { ?s ?p ?o } { ?s ?p ?o } ORDER BY ?s ?p STR(?o)";
    let cases: &[&[&str]] = &[
        &["query", rows, "--timeout", "2m"],
        &["query", rows, "--output", "json"],
        &["query", triples],
        &["query", triples, "--output", "csv"],
        &["query", "ASK { zoo:jerry zoo:flees ?o }", "--output", "xml"],
        &["query", "SELECT ?s { ?s zoo:flees ?o }", "--union-default-graph=false"],
        &["query", "SELECT ?s { ?s zoo:age ?o }", "--explain"],
        &["query", "ASK { zoo:tom zoo:age }"],
        &["query", "ASK {}", "--at", "999999"],
        &["update", "INSERT DATA { <relative> <urn:p> 1 }"],
        &["update", "CLEAR ALL", "--archived"],
    ];
    for case in cases {
        let (remote, direct) = (ann.run(case), ann.server.run(*case));
        assert_eq!(
            (remote.status.code(), text(&remote)),
            (direct.status.code(), text(&direct)),
            "{case:?}"
        );
    }
    assert!(
        succeeds(&ann.run(cases[0])).contains("zoo:tom"),
        "the load has kept the prefixes of its file"
    );
}

fn a_load_changes_all_or_nothing(ann: &Colleague, small: &str) {
    // The facts take several chunks, so the request is on its way when the mistake is found.
    let facts: String =
        (0..600).map(|i| format!("<urn:s{i}> <urn:p> \"{}\" .\n", "x".repeat(4000))).collect();
    ann.home.write("broken.nt", facts + "<urn:a> <urn:p> oops .\n");
    let load = ["load", "broken.nt", "--graph", "zoo:mice"];
    fails(&ann.run(&load), 1, &["broken.nt:601:", "nothing was changed", "--skip-invalid"]);
    let skipping = [&load[..], &["--skip-invalid"]].concat();
    fails(
        &ann.run(&[&skipping[..], &["--token", small]].concat()),
        1,
        &["--body-mib", "Nothing was changed"],
    );
    assert_eq!(ann.count("zoo:mice"), "1");
    assert!(text(&ann.run(&skipping)).contains("skipped 1 invalid part"));
    assert_eq!(ann.count("zoo:mice"), "601");
}

fn the_certificate_must_be_trusted(ann: &Colleague) {
    let query = ["query", "ASK {}", "--url", &ann.url];
    fails(&ann.home.run(&query), 1, &["is not trusted", "--tls-ca"]);
    fails(&ann.home.run(&[&query[..], &["--tls-ca", "https.pem"]].concat()), 5, &["BEAM_TOKEN"]);
}

/// Each command fails before it looks a name up.
#[test]
fn no_token_leaves_the_machine_in_clear() {
    let home = Home::empty();
    for arguments in [
        &["query", "ASK {}", "--url", "http://beam.invalid", "--token", "secret"][..],
        &["patch", "http://beam.invalid/changes", "--source-token", "secret"],
        &["patch", "http://ann:secret@beam.invalid/changes"],
    ] {
        let refused = home.run(arguments);
        fails(&refused, 2, &["http://beam.invalid without encryption", "--allow-unencrypted"]);
        assert!(!text(&refused).contains("secret"));
    }
}

/// A server that sends these responses, each on a connection of its own. Returns its URL, and the
/// heads of the requests.
fn mock(responses: Vec<String>) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (heads, received) = channel();
    std::thread::spawn(move || {
        for (response, connection) in responses.into_iter().zip(listener.incoming()) {
            let mut connection = BufReader::new(connection.unwrap());
            let lines =
                connection.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
            let head = Vec::from_iter(lines).join("\n");
            let length =
                header(&head, "content-length").map_or(0, |length| length.parse().unwrap());
            connection.read_exact(&mut vec![0; length]).unwrap();
            drop(heads.send(head));
            connection.get_mut().write_all(response.as_bytes()).unwrap();
        }
    });
    (url, received)
}

fn header<'h>(head: &'h str, name: &str) -> Option<&'h str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn response(status: &str, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\n{headers}\r\n\r\n{body}")
}

#[test]
fn a_result_that_is_cut_off_is_a_failure() {
    let home = Home::empty();
    let rows =
        r#"{"head":{"vars":["s"]},"results":{"bindings":[{"s":{"type":"uri","value":"urn:a"}}"#;
    let triple = "<urn:a> <urn:p> <urn:b> .\n";
    let chunk = format!("{:x}\r\n{triple}\r\n", triple.len());
    let cases = [
        ("application/sparql-results+json", rows, 4, "the result is incomplete"),
        (
            "application/n-triples\r\ntransfer-encoding: chunked",
            &chunk,
            4,
            "the result is incomplete",
        ),
        ("application/n-triples\r\ncontent-length: 1000", triple, 4, "the result is incomplete"),
        ("application/n-triples", triple, 1, "does not mark its end"),
        ("text/html", "<p>Sign in</p>", 1, "check the URL"),
    ];
    for (headers, body, code, says) in cases {
        let (url, _) = mock(vec![response("200 OK", &format!("content-type: {headers}"), body)]);
        fails(
            &home.run(&["query", "DESCRIBE <urn:a>", "--output", "json", "--url", &url]),
            code,
            &[says],
        );
    }
}

#[test]
fn the_token_follows_no_redirect() {
    let home = Home::empty();
    let (elsewhere, requests) = mock(vec![response("200 OK", "content-length: 0", "")]);
    let (url, _) = mock(vec![response(
        "307 Temporary Redirect",
        &format!("location: {elsewhere}/?t=beam_secret"),
        "",
    )]);
    let output = home.run(&["update", "CLEAR ALL", "--url", &url, "--token", "beam_secret"]);
    fails(&output, 1, &["redirects to", &elsewhere]);
    assert!(
        !text(&output).contains("beam_secret") && requests.try_recv().is_err(),
        "{}",
        text(&output)
    );
}

#[test]
fn an_update_whose_answer_is_lost_is_repeated_with_its_key() {
    let home = Home::empty();
    let replayed = r#"{"version":"1.7","inserted":null,"deleted":null,"exact":false}"#;
    let bad_gateway = response("502 Bad Gateway", "content-length: 0", "");
    let (url, requests) =
        mock(vec![String::new(), bad_gateway, response("200 OK", "server: mock", replayed)]);
    let output = home.run(&["update", "CLEAR ALL", "--url", &url]);
    assert_eq!(succeeds(&output), "committed at version 1.7 (facts not counted)\n");
    let keys = Vec::from_iter(
        requests.try_iter().map(|head| header(&head, "idempotency-key").unwrap().to_owned()),
    );
    assert_eq!(keys, [keys[0].as_str(); 3]);

    let (url, _) = mock(vec![String::new(), response("403 Forbidden", "content-length: 0", "")]);
    fails(
        &home.run(&["update", "CLEAR ALL", "--url", &url]),
        1,
        &["it may be committed", "/outcome?key="],
    );
}
