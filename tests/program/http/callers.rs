//! Who calls: rights that change during a request, what a request cannot choose, and what each
//! caller holds. The script `callers` has the cases without open connections.

use crate::processes::{Expect, Home, Server, becomes, error_of, head_of, succeeds};
use reqwest::Method;
use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;

const ALL: &str = "SELECT DISTINCT ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

/// Begins a request with a chunked body, whose first chunk is a comment.
fn open_body(beam: &Server, token: &str, target: &str, media_type: &str) -> TcpStream {
    beam.send(&format!(
        "{target} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\nContent-Type: \
         {media_type}\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n#\n\r\n"
    ))
}

/// The running requests that this token sees.
fn requests_of(beam: &Server, token: &str) -> Vec<serde_json::Value> {
    let list = beam.get("/api/queries").bearer_auth(token).expect(200).json();
    list["requests"].as_array().unwrap().clone()
}

#[test]
fn a_revocation_ends_the_requests_that_have_begun() {
    let home = Home::small();
    let (root, writer) = (home.token("root --role admin"), home.token("ann --role writer"));
    let beam = home.serve("--tokens tokens.json");
    let requests = [
        ("POST /store?default", "text/turtle", "<urn:a> <urn:p> 1 ."),
        ("POST /repositories/default/statements", "text/turtle", "<urn:a> <urn:p> 2 ."),
        ("POST /sparql", "application/sparql-update", "INSERT DATA { <urn:a> <urn:p> 3 }"),
        ("PATCH /store", "application/rdf-patch", "A <urn:a> <urn:p> 4 ."),
    ];
    let open = requests
        .map(|(target, media_type, rest)| (open_body(&beam, &writer, target, media_type), rest));
    becomes(requests.len(), || requests_of(&beam, &root).len());

    succeeds(&home.run("token revoke ann"));
    becomes(401, || beam.query("ASK {}").bearer_auth(&writer).reply().status);
    for (mut socket, rest) in open {
        // The gateway may have closed the connection already.
        _ = socket.write_all(format!("{:x}\r\n{rest}\r\n0\r\n\r\n", rest.len()).as_bytes());
        assert!(head_of(&mut socket).starts_with("HTTP/1.1 401"), "{rest}");
    }
    assert_eq!(beam.query(ALL).bearer_auth(&root).rows(), "");
}

#[test]
fn a_request_survives_a_copy_of_the_tokens_that_adds_rights() {
    let home = Home::small();
    let ann = home.token("ann --role writer --read urn:a --write urn:a");
    let beam = home.serve("--tokens tokens.json");
    let mut upload = open_body(&beam, &ann, "POST /store?graph=urn:a", "text/turtle");
    becomes(1, || requests_of(&beam, &ann).len());

    let (file, status) =
        (home.path("tokens.json"), || beam.query("ASK {}").bearer_auth(&ann).reply().status);
    let tokens = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, "").unwrap();
    becomes(503, status);
    std::thread::sleep(std::time::Duration::from_millis(1500));
    std::fs::write(&file, tokens.replace("\"urn:a\"", "\"urn:a\", \"urn:b\"")).unwrap();
    becomes(200, status);

    upload.write_all(b"13\r\n<urn:a> <urn:p> 1 .\r\n0\r\n\r\n").unwrap();
    assert!(head_of(&mut upload).starts_with("HTTP/1.1 201"));
}

#[test]
fn odd_terms_survive_an_export_in_each_format() {
    let home = Home::small();
    let root = home.token("root --role admin");
    let beam = home.serve("--tokens tokens.json");
    let rows = "TX .\n# transaction 1.1\nA <http://ex.org/%zz[> <urn:p> \"1\"@a-b .\nA <urn:s> \
                <urn:p> <urn:\u{85}> .\nTC .\n";
    let patch = beam.post("/db/default/patch?odd-terms=keep", "application/rdf-patch", rows);
    patch.bearer_auth(&root).expect(204);

    let export = || BTreeSet::from_iter(succeeds(&home.run("export")).lines().map(str::to_owned));
    let stored = export();
    assert_eq!(stored.len(), 2);
    let gateway = format!("--url {} --token {root}", beam.url);
    for (file, way) in [
        ("a.nq", ""),
        ("a.nt", ""),
        ("a.ttl", ""),
        ("a.trig", ""),
        ("a.rdf", ""),
        ("b.nq", &gateway),
    ] {
        succeeds(&home.run(&format!("export {file}")));
        beam.update("DROP ALL").bearer_auth(&root).expect(204);
        error_of(&home.run(&format!("load {file} {way}")));
        succeeds(&home.run(&format!("load {file} {way} --odd-terms keep")));
        assert_eq!(export(), stored, "{file}");
    }
}

#[test]
fn an_admin_cancels_an_upload_and_another_writer_cannot() {
    let home = Home::small();
    let [root, ann, bob] = ["root --role admin", "ann --role writer", "bob --role writer"]
        .map(|line| home.token(line));
    let beam = home.serve("--tokens tokens.json");
    let cancel = |found: &serde_json::Value, token: &str| {
        let path = format!("/api/queries/{}", found["id"].as_str().unwrap());
        beam.request(Method::DELETE, &path).bearer_auth(token).reply().status
    };

    let mut upload = open_body(&beam, &ann, "POST /store?default", "text/turtle");
    becomes(1, || requests_of(&beam, &root).len());
    let found = requests_of(&beam, &root).pop().unwrap();
    assert_eq!([&found["token"], &found["request"]], ["ann", "POST /store"]);
    assert_eq!([cancel(&found, &bob), cancel(&found, &root)], [404, 204]);
    assert!(head_of(&mut upload).starts_with("HTTP/1.1 4"));
    assert_eq!(beam.query(ALL).bearer_auth(&root).rows(), "");
}

#[test]
fn a_forbidden_row_ends_a_patch_at_once() {
    let home = Home::small();
    let confined = home.token("ann --role writer --read urn:a --write urn:a");
    let beam = home.serve("--tokens tokens.json");
    let mut patch = open_body(&beam, &confined, "PATCH /store", "application/rdf-patch");
    let rows = "D <urn:s> <urn:p> <urn:o> <urn:forbidden> .\n".repeat(100);
    patch.write_all(format!("{:x}\r\n{rows}\r\n", rows.len()).as_bytes()).unwrap();
    assert!(head_of(&mut patch).starts_with("HTTP/1.1 403"));
}

#[test]
fn inferred_statements_end_at_the_time_limit_of_queries() {
    let home = Home::small();
    let (root, hasty) = (home.token("root --role admin"), home.token("ann --timeout 0.5"));
    let beam = home.serve("--tokens tokens.json");
    let chain = String::from_iter(
        (0..6000).map(|n| format!("<urn:n:{n}> <urn:next> <urn:n:{}> .\n", n + 1)),
    );
    let transitive = "<urn:next> a <http://www.w3.org/2002/07/owl#TransitiveProperty> .";
    beam.put("default", chain + transitive).bearer_auth(&root).expect(204);
    succeeds(&home.run("config set inference owl"));

    let response = beam
        .get("/repositories/default/statements?pred=%3Curn:next%3E")
        .bearer_auth(&hasty)
        .send()
        .unwrap();
    if response.status() != 503 {
        let Err(error) = response.bytes() else { panic!("the response is complete") };
        assert!(!error.is_timeout(), "only the client has ended the response");
    }
}
