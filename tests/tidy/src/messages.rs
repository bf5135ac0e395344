//! No decision rests on a message: the product searches no sentence for words.
//!
//! Rust, Python and JavaScript are read alike. A search is suspect if it is made in something that
//! is named like a message, or if it looks for prose or for a phrase of the previous release.

use crate::{assert_none, files, root, sources};
use std::fs;

const PREVIOUS_RELEASE: &str = "wire/model/src/previous_release.rs";

/// The files that may search a sentence, and why no type can be had.
const EXCEPTIONS: [(&str, &str); 5] = [
    (PREVIOUS_RELEASE, "nodes of 0.3.0 send only sentences"),
    (
        "node/roles/backup/src/bucket/store/failure.rs",
        "object_store has a store's answer only as text",
    ),
    ("node/program/cli/src/output/closed_pipe.rs", "`println!` reports its error only by a panic"),
    ("node/base/rdf/src/read/library_errors.rs", "errors of oxttl, oxiri and zstd have no kinds"),
    ("node/storage/store/src/identity.rs", "it parses a stored file, whose format has a sentence"),
];

/// The methods that look for their argument in a text.
const SEARCHES: [&str; 24] = [
    "contains",
    "ends_with",
    "find",
    "replace",
    "rfind",
    "rsplit_once",
    "split",
    "split_once",
    "starts_with",
    "strip_prefix",
    "strip_suffix",
    // Python
    "endswith",
    "partition",
    "removeprefix",
    "removesuffix",
    "rpartition",
    "startswith",
    // JavaScript
    "endsWith",
    "includes",
    "indexOf",
    "match",
    "matchAll",
    "search",
    "startsWith",
];

/// The names under which code holds a sentence for people.
const MESSAGES: [&str; 12] = [
    "cause",
    "complaint",
    "detail",
    "error",
    "message",
    "message()",
    "reason",
    "refusal",
    "sentence",
    "to_string()",
    "warning",
    "why",
];

/// The calls after which a message is still one.
const CONVERSIONS: [&str; 5] =
    [".as_str()", ".lower()", ".toLowerCase()", ".to_lowercase()", ".trim()"];

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Whether the code ends with a message.
fn ends_with_message(code: &str) -> bool {
    let code = code.trim_end().trim_end_matches('?');
    if let Some(inner) = CONVERSIONS.iter().find_map(|call| code.strip_suffix(call)) {
        return ends_with_message(inner);
    }
    let mut rests = MESSAGES.iter().filter_map(|name| code.strip_suffix(name));
    rests.any(|rest| !rest.ends_with(char::is_alphanumeric))
}

/// The string with which the code begins, if that has any letter.
fn words_at(code: &str) -> Option<&str> {
    let code = code.trim_start().trim_start_matches("&format!(");
    let (string, _) = code.strip_prefix('"')?.split_once('"')?;
    string.replace("\\n", "").contains(char::is_alphabetic).then_some(string)
}

/// The constant with which the code begins, without its path.
fn constant_at(code: &str) -> Option<&str> {
    let path = code.trim_start().split(|next| !is_in_name(next) && next != ':').next()?;
    let name = path.rsplit(':').next()?;
    (name.contains(char::is_uppercase) && !name.contains(char::is_lowercase)).then_some(name)
}

fn is_prose(string: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(char::is_lowercase);
    let has_two_words = string.split(' ').filter(|word| is_word(word)).count() >= 2;
    has_two_words || (string.starts_with(' ') && string.ends_with(' ') && is_word(string.trim()))
}

/// Returns the numbers of the lines that search a message. `phrases` is the source of the constants
/// that the previous release looks for.
fn searches(source: &str, phrases: &str) -> Vec<usize> {
    let product = source.split("\nmod tests {").next().unwrap_or_default();
    let lines =
        product.lines().map(|line| if line.trim_start().starts_with("//") { "" } else { line });
    let code = Vec::from_iter(lines).join("\n");
    let is_phrase = |name: &str| phrases.contains(&format!("pub const {name}: &str"));

    let mut offsets = Vec::new();
    for call in SEARCHES.map(|name| format!(".{name}(")) {
        for (at, _) in code.match_indices(&call) {
            let argument = &code[at + call.len()..];
            let (words, constant) = (words_at(argument), constant_at(argument));
            let is_in_message = ends_with_message(&code[..at]) && words.or(constant).is_some();
            if is_in_message || words.is_some_and(is_prose) || constant.is_some_and(is_phrase) {
                offsets.push(at);
            }
        }
    }
    for operator in [" == ", " != ", " === ", " !== "] {
        for (at, _) in code.match_indices(operator) {
            // A name in snake case is a code for programs.
            let words = words_at(&code[at + operator.len()..]).filter(|words| !words.contains('_'));
            if ends_with_message(&code[..at]) && words.is_some() {
                offsets.push(at);
            }
        }
    }
    for operator in ["\" in ", "\" not in "] {
        for (at, _) in code.match_indices(operator) {
            let right = code[at + operator.len()..].trim_start_matches("str(");
            let name = right.split(|next| !is_in_name(next) && next != '.').next();
            if name.is_some_and(ends_with_message) {
                offsets.push(at);
            }
        }
    }

    offsets.sort_unstable();
    offsets.into_iter().map(|at| code[..at].matches('\n').count() + 1).collect()
}

fn phrases() -> String {
    fs::read_to_string(root().join(PREVIOUS_RELEASE)).unwrap()
}

fn product() -> Vec<(String, String)> {
    let rust = ["certs", "client", "node", "wire"].into_iter().flat_map(sources);
    let all =
        rust.chain(files("client/python/src", "py")).chain(files("node/roles/gateway/src", "js"));
    let is_test = |name: &str| {
        ["/tests/", "/tests.rs", "/testing/", "/testing.rs"].iter().any(|part| name.contains(part))
    };
    all.filter(|(name, _)| !is_test(name)).collect()
}

#[test]
fn the_check_finds_searches() {
    let phrases = phrases();
    let suspect = [
        r#"error.message.contains("standby")"#,
        r#"why.to_lowercase().starts_with("full")"#,
        r#"error.to_string().contains(SLOW)"#,
        r#"last_error.message.contains(&format!("{name}"))"#,
        r#"text.contains(" disk ")"#,
        r#"text.ends_with("does not respond")"#,
        r#"text.starts_with(previous_release::OLDER_DISK)"#,
        r#"if error.message == "late" {"#,
        r#"if "late" in str(error):"#,
        r#"problem.detail?.includes("late")"#,
    ];
    for code in suspect {
        assert_eq!(searches(code, &phrases), [1], "{code}");
    }
    assert_eq!(searches("error\n    .message\n    .contains(\"x\")", &phrases), [3]);

    let harmless = [
        r#"// message.contains("standby")"#,
        r#"message.split('\n')"#,
        r#"message.replace(token, "TOKEN")"#,
        r#"iri.starts_with("http://")"#,
        r#"query.contains("ORDER BY")"#,
        r#"if "line" in problem:"#,
        r#"error.cause === "invalid_grant""#,
        "\nmod tests {\nassert!(error.message.contains(\"late\"));",
    ];
    for code in harmless {
        assert_eq!(searches(code, &phrases), [0; 0], "{code}");
    }
}

#[test]
fn no_message_is_searched() {
    let phrases = phrases();
    let mut found = Vec::new();
    for (name, source) in product() {
        let lines = searches(&source, &phrases);
        match EXCEPTIONS.iter().find(|(file, _)| *file == name) {
            Some((_, why)) => assert!(!lines.is_empty(), "{name} needs no exception ({why})"),
            None => found.extend(lines.into_iter().map(|line| format!("{name}:{line}"))),
        }
    }
    assert_none("decide by a `Problem` or another type, and not by the words of a message", found);
}
