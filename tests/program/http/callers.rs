//! Who calls: rights that change during a request, what a request cannot choose, and what each
//! caller holds.

use super::audit::recorded;
use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, becomes, error_of, head_of, succeeds};
use reqwest::Method;
use serde_json::json;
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

fn listed(beam: &Server, token: &str, what: &str) -> Vec<serde_json::Value> {
    beam.get("/api/queries").bearer_auth(token).expect(200).json()[what].as_array().unwrap().clone()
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
    becomes(requests.len(), || listed(&beam, &root, "requests").len());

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
    becomes(1, || listed(&beam, &ann, "requests").len());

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
fn a_commit_has_the_rights_of_its_moment() {
    let home = Home::small();
    let (root, wide) = (home.token("root --role admin"), home.token("ann --role admin"));
    let beam = home.serve("--tokens tokens.json");
    let many_graphs =
        String::from_iter((0..300).map(|n| format!("GRAPH <urn:g:{n}> {{ <urn:a> <urn:p> 4 }} ")));
    let updates = [
        ("INSERT DATA { <urn:a> <urn:p> 1 }", 403),
        ("INSERT { GRAPH <urn:a> { ?s ?p ?o } } WHERE { GRAPH <urn:b> { ?s ?p ?o } }", 403),
        (&format!("INSERT DATA {{ {many_graphs} }}"), 403),
        ("INSERT DATA { GRAPH <urn:a> { <urn:a> <urn:p> 3 } }", 200),
    ];
    beam.put("graph=urn:b", "<urn:b> <urn:p> 2 .").bearer_auth(&root).expect(201);
    let begin = |update: &str| {
        let transaction = beam.begin(&wide, "");
        transaction.update(update).expect(204);
        transaction
    };
    assert_eq!(begin(&updates[2].0.replace(" 4 ", " 5 ")).commit(), 200);
    let transactions = updates.map(|(update, status)| (begin(update), update, status));

    succeeds(&home.run("token revoke ann"));
    let narrow = home.token("ann --role writer --read urn:a --write urn:a");
    becomes(200, || beam.query("ASK {}").bearer_auth(&narrow).reply().status);
    for (mut transaction, update, status) in transactions {
        transaction.token = &narrow;
        assert_eq!(transaction.commit(), status, "{update}");
    }
    assert_eq!(beam.query(ALL).bearer_auth(&root).rows(), "2 3 5");
}

#[test]
fn only_an_admin_reverts_linked_shapes() {
    let home = Home::small();
    let (root, writer) = (home.token("root --role admin"), home.token("ann --role writer"));
    let beam = home.serve("--tokens tokens.json");
    let insert = |facts: &str| {
        beam.update(&format!("PREFIX sh: <http://www.w3.org/ns/shacl#> INSERT DATA {{ {facts} }}"))
    };
    let link =
        "GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> { <urn:d> sh:shapesGraph <urn:ls> }";
    let linked = insert(link).bearer_auth(&root).expect(204);
    let shape = "GRAPH <urn:ls> { <urn:s> sh:targetClass <urn:Bike> ; sh:property [ sh:path \
                 <urn:p> ; sh:minCount 1 ] }";
    insert(shape).bearer_auth(&root).expect(204);

    let path = format!("/api/revert?after={}&graph=urn:ls", linked.header("beam-version"));
    let bike =
        || insert("GRAPH <urn:d> { <urn:b> a <urn:Bike> }").bearer_auth(&writer).reply().status;
    beam.request(Method::POST, &path).bearer_auth(&writer).expect(403);
    assert_eq!(bike(), 422);
    beam.request(Method::POST, &path).bearer_auth(&root).expect(200);
    assert_eq!(bike(), 204);
}

#[test]
fn odd_terms_need_an_option_and_then_survive_an_export() {
    let home = Home::small();
    let (root, writer) = (home.token("root --role admin"), home.token("ann --role writer"));
    let beam = home.serve("--tokens tokens.json");
    let rows = "TX .\n# transaction 1.1\nA <http://ex.org/%zz[> <urn:p> \"1\"@a-b .\nA <urn:s> \
                <urn:p> <urn:\u{85}> .\nTC .\n";
    let patch = |parameters: &str| {
        beam.post(&format!("/db/default/patch{parameters}"), "application/rdf-patch", rows)
    };
    patch("").bearer_auth(&root).refused(400, "or to keep if Beam has exported the term");
    patch("?odd-terms=keep").bearer_auth(&writer).expect(403);
    patch("?odd-terms=keep").bearer_auth(&root).expect(204);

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
fn transactions_and_long_requests_are_listed_and_cancelled() {
    let home = Home::small();
    let [root, ann, bob] = ["root --role admin", "ann --role writer", "bob --role writer"]
        .map(|line| home.token(line));
    let beam = home.serve("--tokens tokens.json");
    let cancel = |found: &serde_json::Value, token: &str| {
        let path = format!("/api/queries/{}", found["id"].as_str().unwrap());
        beam.request(Method::DELETE, &path).bearer_auth(token).reply().status
    };

    let transaction = beam.begin(&ann, "");
    transaction.update("INSERT DATA { <urn:a> <urn:p> 1 }").expect(204);
    let found = listed(&beam, &ann, "transactions").pop().unwrap();
    assert_eq!([&found["token"], &found["database"]], ["ann", "default"]);
    assert_eq!((listed(&beam, &bob, "transactions").len(), cancel(&found, &bob)), (0, 404));
    let id = found["id"].as_str().unwrap();
    assert!(
        succeeds(&home.run("status --queries"))
            .lines()
            .any(|line| line.contains(id) && line.contains("ann"))
    );
    assert!(succeeds(&home.run(&format!("cancel {id}"))).contains("the transaction of ann"));
    assert_eq!(transaction.commit(), 404);

    let mut upload = open_body(&beam, &ann, "POST /store?default", "text/turtle");
    becomes(1, || listed(&beam, &root, "requests").len());
    let found = listed(&beam, &root, "requests").pop().unwrap();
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
    assert!(response.status() == 503 || response.bytes().is_err(), "18 million facts have arrived");
}

#[test]
fn the_audit_file_has_the_selection_the_transaction_and_the_version() {
    let home = Home::small();
    let (root, stranger) = (home.token("root --role admin"), home.token("eve --database other"));
    let beam = home.serve("--tokens tokens.json --audit audit.jsonl --audit-text");
    let file = &home.path("audit.jsonl");
    let before = beam.put("graph=urn:pay", numbers(2)).bearer_auth(&root).expect(201);

    let path = "/repositories/default/statements?context=%3Curn:pay%3E&context=%3Curn:misc%3E&\
                pred=%3Curn:p%3E";
    let deleted = beam.request(Method::DELETE, path).bearer_auth(&root).expect(204);
    let line =
        recorded(file, &json!({ "method": "DELETE", "version": deleted.header("beam-version") }));
    assert_eq!(
        line["selection"],
        json!({ "context": ["<urn:pay>", "<urn:misc>"], "pred": ["<urn:p>"] })
    );

    beam.get("/sparql?query=ASK%7B%7D&default-graph-uri=urn:pay&action=ADD")
        .bearer_auth(&root)
        .expect(200);
    recorded(file, &json!({ "selection": { "default-graph-uri": ["urn:pay"] }, "action": null }));

    let revert = format!("/api/revert?after={}", before.header("beam-version"));
    let reverted = beam.request(Method::POST, &revert).bearer_auth(&root).expect(200);
    recorded(file, &json!({ "path": "/api/revert", "version": reverted.header("beam-version") }));

    let transaction = beam.begin(&root, "");
    let add = transaction.step("ADD").header("content-type", "application/trig");
    add.body("<urn:misc> { <urn:a> <urn:p> 1 }").expect(200);
    let committed = transaction.step("COMMIT").expect(200);
    let id = &recorded(file, &json!({ "action": "ADD", "graphs": ["urn:misc"] }))["transaction"];
    assert!(id.is_string());
    recorded(
        file,
        &json!({
            "action": "COMMIT",
            "transaction": id,
            "version": committed.header("beam-version"),
        }),
    );

    beam.query("ASK {}").bearer_auth(&stranger).expect(404);
    assert!(
        recorded(file, &json!({ "user": "eve" }))["detail"]
            .as_str()
            .unwrap()
            .contains("may not use this database")
    );
}
