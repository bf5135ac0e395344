//! The audit file.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, error_of, head_of, succeeds};
use beam_testbed::eventually;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

/// The SHA-256 of `ASK {}`.
const ASK_HASH: &str = "819ea91ed5f12b38cced0681c93fbb6a850455b3d9fa51852ffba5f85a5f355a";

fn lines(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let whole = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    whole.map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Waits for a line with these fields. Null stands for a missing one.
#[track_caller]
pub fn recorded(file: &Path, fields: &Value) -> Value {
    let matches =
        |line: &Value| fields.as_object().unwrap().iter().all(|(name, value)| line[name] == *value);
    let waiting = eventually(format!("a line has {fields}"));
    waiting.sees_blocking(|| lines(file), |lines| lines.iter().any(matches)).unwrap();
    lines(file).into_iter().find(matches).unwrap()
}

#[test]
fn each_request_is_one_line_however_it_ends() {
    let home = Home::small();
    let (writer, reader) = (home.token("alice --role writer"), home.token("bob"));
    let beam = home.serve("--public --behind-proxy --audit audit.jsonl --audit-text");
    let file = &home.path("audit.jsonl");

    let written = beam.put("graph=urn:g", numbers(2000)).bearer_auth(&writer).expect(201);
    let version = written.header("beam-version");
    recorded(
        file,
        &json!({
            "user": "alice",
            "method": "PUT",
            "graph": "urn:g",
            "rows": 2000,
            "version": version,
        }),
    );
    let trace = "0a".repeat(16);
    let asked =
        beam.query("ASK {}").header("traceparent", format!("00-{trace}-{}-01", "0b".repeat(8)));
    asked.header("x-forwarded-for", "192.0.2.7").expect(200);
    let expected = json!({
        "address": "192.0.2.7",
        "anonymous": true,
        "trace": trace,
        "text_sha256": ASK_HASH,
        "outcome": "ok",
    });
    assert!(recorded(file, &expected)["time"].as_str().unwrap().ends_with('Z'));

    let update = "CLEAR ALL # \"}\n{\"user\": \"eve\"}";
    beam.update(update).bearer_auth(&reader).expect(403);
    recorded(
        file,
        &json!({
            "user": "bob",
            "operation": "update",
            "status": 403,
            "outcome": "denied",
            "text": update,
        }),
    );
    beam.get("/store?graph=urn:g").bearer_auth("wrong").expect(401);
    let refused = recorded(
        file,
        &json!({ "user": null, "graph": "urn:g", "status": 401, "outcome": "unauthenticated" }),
    );
    assert!(refused["detail"].as_str().unwrap().contains("unknown or revoked"));

    results_are_recorded_at_their_end(&beam, file);
    succeeds(&home.run("query ASK{?a?b?c}"));
    recorded(
        file,
        &json!({ "client": "admin", "operation": "query", "text": "ASK{?a?b?c}", "outcome": "ok" }),
    );
    succeeds(&home.run("cert client guest --role reader"));
    error_of(&home.run("update --client guest INSERT{}WHERE{}"));
    recorded(file, &json!({ "client": "guest", "outcome": "denied" }));
    succeeds(&home.run("cert client tenant --role admin --database shop"));
    succeeds(&home.run("database create shop"));
    recorded(
        file,
        &json!({ "client": "admin", "operation": "create", "database": "shop", "outcome": "ok" }),
    );
    succeeds(&home.run("query --client tenant --database shop ASK{}"));
    recorded(
        file,
        &json!({ "client": "tenant", "operation": "query", "database": "shop", "outcome": "ok" }),
    );
    error_of(&home.run("query --client tenant ASK{}"));
    recorded(file, &json!({ "client": "tenant", "database": "default", "outcome": "no_database" }));
    error_of(&home.run("database drop --client tenant --yes shop"));
    recorded(file, &json!({ "client": "tenant", "outcome": "denied" }));

    let all = fs::read_to_string(file).unwrap();
    assert_eq!(
        all.matches("CLEAR ALL").count() + all.matches(ENDLESS).count(),
        2,
        "the gateway's calls are not repeated"
    );
    assert!(!all.contains(&writer) && !all.contains("wrong"));
    a_failing_file_loses_lines_but_no_request(&beam, file, &reader);
}

fn results_are_recorded_at_their_end(beam: &Server, file: &Path) {
    beam.query("SELECT * { ?s ?p ?o }").expect(200);
    recorded(file, &json!({ "text": "SELECT * { ?s ?p ?o }", "rows": 2000, "outcome": "ok" }));

    let post = |text: &str| {
        let head =
            "POST /sparql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/sparql-query";
        beam.send(&format!("{head}\r\nContent-Length: {}\r\n\r\n{text}", text.len()))
    };
    let large = "SELECT * { ?a ?b ?c . ?d ?e ?f }";
    let unanswered = post(ENDLESS);
    assert!(head_of(&mut post(large)).starts_with("HTTP/1.1 200"));
    recorded(file, &json!({ "text": large, "status": 200, "outcome": "cancelled" }));
    drop(unanswered);
    recorded(file, &json!({ "text": ENDLESS, "status": null, "outcome": "cancelled" }));
}

fn a_failing_file_loses_lines_but_no_request(beam: &Server, file: &Path, token: &str) {
    fs::rename(file, file.with_extension("1")).unwrap();
    beam.query("ASK { <urn:rotated> ?p ?o }").expect(200);
    recorded(file, &json!({ "text": "ASK { <urn:rotated> ?p ?o }" }));

    let link = file.with_extension("link");
    std::os::unix::fs::symlink("/dev/full", &link).unwrap();
    fs::rename(link, file).unwrap();
    let has_lost = || {
        let metrics = beam.get("/metrics").bearer_auth(token).expect(200).text();
        metrics
            .lines()
            .any(|line| line.starts_with("beam_audit_lost_lines_total") && !line.ends_with(" 0"))
    };
    becomes(true, has_lost);
    fs::remove_file(file).unwrap();
    beam.query("ASK { <urn:again> ?p ?o }").expect(200);
    recorded(file, &json!({ "text": "ASK { <urn:again> ?p ?o }" }));
    assert!(lines(file)[0]["lost_lines"].as_u64().unwrap() > 0);
}
