//! Hides what differs between two runs of a script. A value that the script has kept appears as its
//! `$name`, so the output still shows which values are equal.

use crate::processes::Home;
use regex::{Captures, Regex};
use std::cmp::Reverse;
use std::sync::LazyLock;

/// How much is hidden.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Mask {
    /// Directories, ports and generated names. In data, all else has a meaning.
    Places,
    All,
}

/// The first group of a match is replaced by the name. A match without that group stays as it is.
const PATTERNS: [(Mask, &str, &str); 11] = [
    (Mask::Places, "port", r"127\.0\.0\.1:(\d{4,5})\b"),
    (Mask::Places, "label", r"_:(\w*[0-9a-f]{16}[\w-]*)"),
    (Mask::Places, "load", r"\b(load-\d+-[0-9a-f]{8})\b"),
    (Mask::All, "id", r"((?:\w[\w.-]*)?[0-9a-f]{16}(?:[\w.-]*\w)?)"),
    (Mask::All, "time", r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z| UTC)?)"),
    (Mask::All, "duration", r"\b(\d+(?:\.\d+)? (?:µs|ms|s))\b"),
    (Mask::All, "duration", r#"(?:seconds|_ms)"?: ?(\d[\d.e-]*)"#),
    (Mask::All, "rate", r"(\d[\d,]*) facts/s"),
    (Mask::All, "size", r"\b(\d+\.\d+ [KMG]iB)"),
    (Mask::All, "index", r#"\b(?:index"?: ?|entry:? )(\d+)"#),
    (
        Mask::All,
        "version",
        r"(?:HTTP/|RDF |SPARQL )1\.\d|1\.9{6,}|\d+(?:\.\d+){3}|\b(\d+(?:\.\d+){1,2})\b",
    ),
];

/// These could equal a kept value only by chance.
const MEASURED: [&str; 4] = ["port", "duration", "rate", "size"];

static COMPILED: LazyLock<[Regex; PATTERNS.len()]> =
    LazyLock::new(|| PATTERNS.map(|(_, _, pattern)| Regex::new(pattern).unwrap()));
static PADDING: LazyLock<Regex> = LazyLock::new(|| Regex::new("  +").unwrap());
static RANDOM: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\w*[0-9a-f]{16}[\w-]*").unwrap());

/// A shorter value could occur in an output by chance. Only a pattern finds it.
const DISTINCTIVE_BYTES: usize = 16;

pub fn apply(text: &str, mask: Mask, home: &Home) -> String {
    // Longer values come first, because the URL of a graph contains that of its server.
    let mut kept = Vec::from_iter(&home.variables);
    kept.sort_by_key(|(_, value)| Reverse(value.len()));
    let mut masked = text.to_owned();
    for (name, value) in kept.iter().filter(|(_, value)| value.len() >= DISTINCTIVE_BYTES) {
        masked = masked.replace(value, &format!("${name}"));
    }
    masked = masked.replace(home.directory().to_str().unwrap(), "<home>");

    for ((least, kind, _), pattern) in PATTERNS.iter().zip(&*COMPILED) {
        let replace = |groups: &Captures| {
            let whole = groups.get_match();
            let Some(part) = groups.get(1) else { return whole.as_str().to_owned() };
            let name = match kept.iter().find(|(_, value)| value == part.as_str()) {
                Some((name, _)) if !MEASURED.contains(kind) => format!("${name}"),
                _ => format!("<{kind}>"),
            };
            let before = &masked[whole.start()..part.start()];
            format!("{before}{name}{}", &masked[part.end()..whole.end()])
        };
        if mask >= *least {
            masked = pattern.replace_all(&masked, replace).into_owned();
        }
    }

    // The columns of a table are as wide as the hidden values were.
    if masked == text { masked } else { PADDING.replace_all(&masked, "  ").into_owned() }
}

/// Orders lines by what remains of them after the masks.
pub fn sort_key(line: &str) -> (String, String) {
    (RANDOM.replace_all(line, "").into_owned(), line.to_owned())
}
