//! Finds functions by name, and lists them for the manual.

use crate::function::{Function, Name};
use crate::library::{GROUPS, PREFIXES};
use foldhash::HashMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// Other spellings of keywords.
const ALIASES: [(&str, &str); 2] = [("URI", "IRI"), ("isURI", "isIRI")];

/// The namespace that Jena's functions had before they moved to `afn:`.
const OLD_AFN: &str = "http://jena.hpl.hp.com/ARQ/function#";

/// A keyword in upper case, filled up with spaces.
type Key = [u8; 16];

/// All functions, in the order of the manual.
pub fn all() -> impl Iterator<Item = &'static Function> {
    GROUPS.iter().flat_map(|(_, functions)| *functions)
}

/// The function with this keyword, in any case. `URI` finds `IRI`, and `isURI` finds `isIRI`.
pub fn by_keyword(word: &str) -> Option<&'static Function> {
    static KEYWORDS: LazyLock<HashMap<(Key, usize), &Function>> = LazyLock::new(|| {
        let key = |word| key(word).expect("keywords are short");
        let keywords = all().filter(|function| matches!(function.name, Name::Keyword(_)));
        let mut keywords: HashMap<_, _> =
            keywords.map(|function| (key(function.name.as_str()), function)).collect();
        for (alias, keyword) in ALIASES {
            keywords.insert(key(alias), keywords[&key(keyword)]);
        }
        keywords
    });
    KEYWORDS.get(&key(word)?).copied()
}

fn key(word: &str) -> Option<(Key, usize)> {
    let mut key: Key = [b' '; _];
    key.get_mut(..word.len())?.copy_from_slice(word.as_bytes());
    key.make_ascii_uppercase();
    Some((key, word.len()))
}

/// The function with this IRI.
pub fn by_iri(iri: &str) -> Option<&'static Function> {
    static IRIS: LazyLock<HashMap<String, &Function>> = LazyLock::new(|| {
        let mut iris = HashMap::default();
        for function in all().filter(|function| matches!(function.name, Name::Iri(_))) {
            iris.insert(function.name.as_str().to_owned(), function);
            if let Some(local) = short_name(function).strip_prefix("afn:") {
                iris.insert(format!("{OLD_AFN}{local}"), function);
            }
        }
        #[cfg(feature = "faults")]
        iris.extend(
            crate::library::faults::FUNCTIONS
                .iter()
                .map(|function| (function.name.as_str().to_owned(), function)),
        );
        iris
    });
    IRIS.get(iri).copied()
}

/// All functions as Markdown: a table of the prefixes, and one for each group. Neighbours with the
/// same description share a row.
pub fn manual() -> String {
    let mut text = String::from("| prefix | namespace |\n| --- | --- |\n");
    for (prefix, namespace) in PREFIXES {
        let old = if prefix == "afn" { format!(" or `{OLD_AFN}`") } else { String::new() };
        text += &format!("| `{prefix}:` | `{namespace}`{old} |\n");
    }
    for (title, functions) in GROUPS {
        text += &format!("\n| {title} | arguments | result |\n| --- | --- | --- |\n");
        for row in functions.chunk_by(|a, b| a.summary == b.summary && a.arity == b.arity) {
            let names: Vec<String> =
                row.iter().flat_map(spellings).map(|name| format!("`{name}`")).collect();
            text += &format!(
                "| {} | {} | {} |\n",
                names.join(", "),
                arity(&row[0].accepted_arity()),
                row[0].summary
            );
        }
    }
    text
}

fn spellings(function: &Function) -> impl Iterator<Item = String> {
    let aliases = ALIASES.into_iter().filter(|(_, keyword)| *keyword == function.name.as_str());
    std::iter::once(short_name(function)).chain(aliases.map(|(alias, _)| alias.to_owned()))
}

/// The keyword, or the IRI with its usual prefix.
fn short_name(function: &Function) -> String {
    let name = function.name.as_str();
    let prefixed =
        |(prefix, namespace)| Some(format!("{prefix}:{}", name.strip_prefix::<&str>(namespace)?));
    PREFIXES.into_iter().find_map(prefixed).unwrap_or_else(|| name.to_owned())
}

fn arity(arity: &RangeInclusive<usize>) -> String {
    match (*arity.start(), *arity.end()) {
        (least, usize::MAX) => format!("{least} or more"),
        (least, most) if least == most => least.to_string(),
        (least, most) => format!("{least} to {most}"),
    }
}
