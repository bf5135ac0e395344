//! Cancelled requests in the audit file. The script `audit` has the other lines.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, head_of};
use beam_testbed::eventually;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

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
fn a_request_whose_client_leaves_has_one_line_as_cancelled() {
    let home = Home::small();
    let beam = home.serve("--audit audit.jsonl --audit-text");
    let file = &home.path("audit.jsonl");
    beam.put("graph=urn:g", numbers(2000)).expect(201);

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
    assert_eq!(home.read("audit.jsonl").matches(ENDLESS).count(), 1);
}
