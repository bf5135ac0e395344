//! Generates the table of calls in `docs/internals/wire.md` from the source. `BEAM_GOLDEN=add`
//! rewrites the table.

use crate::message_sources;
use beam_wire::message::Kind;
use beam_wire::message::kind::{Server, about};
use std::collections::BTreeMap;
use std::path::Path;

const TABLE_HEAD: &str =
    "| kind | call | server | callers | purpose |\n| --- | --- | --- | --- | --- |\n";

#[test]
fn the_manual_lists_every_call() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/internals/wire.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(TABLE_HEAD).expect("the page has the head of the table");
    let (listed, after) = rest.split_at(rest.find("\n\n").map_or(rest.len(), |end| end + 1));

    let sources = message_sources();
    let comments: BTreeMap<String, String> =
        sources.iter().flat_map(|source| types(source)).collect();
    let mut kinds = Kind::ALL;
    kinds.sort_unstable();
    let rows: Vec<String> = kinds.into_iter().map(|kind| row(kind, &sources, &comments)).collect();
    let table = rows.concat();

    if std::env::var("BEAM_GOLDEN").is_ok_and(|how| how == "add") {
        std::fs::write(&path, format!("{before}{TABLE_HEAD}{table}{after}")).unwrap();
    } else {
        let missing: Vec<&String> =
            rows.iter().filter(|row| !listed.contains(row.as_str())).collect();
        assert!(
            listed == table,
            "docs/internals/wire.md is out of date: run with BEAM_GOLDEN=add. It lacks \
             {missing:#?}"
        );
    }
}

fn row(kind: Kind, sources: &[String], comments: &BTreeMap<String, String>) -> String {
    let name = format!("{kind:?}");
    let request = request_with_options(&name, sources).unwrap_or(name.as_str());
    let call =
        if request == name { format!("`{name}`") } else { format!("`{name}` (`{request}`)") };
    let comment =
        comments.get(request).unwrap_or_else(|| panic!("no module of messages declares {request}"));

    let rules = about(kind);
    let server = match rules.server {
        Server::Node => "any",
        Server::Client => "client",
        Server::Log => "log",
        Server::View => "view",
        Server::Api(_) => "api",
    };
    let mut callers: Vec<&str> = rules.nodes.iter().map(|role| role.as_str()).collect();
    callers.extend(rules.clients.map(|role| role.as_str()));
    format!(
        "| {} | {call} | {server} | {} | {} |\n",
        kind as u16,
        callers.join(", "),
        first_sentence(comment)
    )
}

/// The request of a call in `calls_with_options!`, whose lines begin with
/// `Kind: Request + Options`.
fn request_with_options<'a>(kind: &str, sources: &'a [String]) -> Option<&'a str> {
    let start = format!("    {kind}: ");
    let mut lines = sources.iter().flat_map(|source| source.lines());
    lines
        .find_map(|line| line.strip_prefix(start.as_str())?.split_once(" + "))
        .map(|(request, _)| request)
}

/// The name and the doc comment of each type that a source file declares, also with `raft_call!`.
fn types(source: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut previous = "";
    for (line, comment) in commented_lines(source) {
        let declared = line.strip_prefix("pub struct ").or_else(|| line.strip_prefix("pub enum "));
        let raft_call = previous.starts_with("raft_call!").then_some(line.trim_start());
        previous = line;
        if let Some(declared) = declared.or(raft_call) {
            let name: String = declared.chars().take_while(|c| c.is_alphanumeric()).collect();
            found.push((name, comment));
        }
    }
    found
}

/// Each line of code with the doc comment above it, joined into one line. Attributes are skipped.
fn commented_lines(source: &str) -> Vec<(&str, String)> {
    let mut found = Vec::new();
    let mut comment: Vec<&str> = Vec::new();
    for line in source.lines() {
        if let Some(text) = line.trim_start().strip_prefix("///") {
            comment.push(text.trim());
        } else if !line.trim_start().starts_with("#[") {
            found.push((line, comment.join(" ")));
            comment.clear();
        }
    }
    found
}

/// The first sentence of a doc comment, with the texts of its links in place of the links.
fn first_sentence(comment: &str) -> String {
    let sentence = comment.split_inclusive(". ").next().unwrap_or(comment).trim_end();
    let mut parts = sentence.split("](");
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        text.push_str(part.split_once(')').map_or(part, |(_, after)| after));
    }
    text.replace(['[', ']'], "")
}
