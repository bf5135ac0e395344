//! The built-in context of schema.org, made from the lists in `schema_org.txt`, which have a
//! license of their own.
//!
//! Release 30.0 is the last that makes the values of `url` or `sameAs` links, and gives dates their
//! datatype.

use super::sources::essence;
use serde_json::{Map, Value, json};

const TERMS: &str = include_str!("schema_org.txt");

/// The addresses of the context, without their scheme.
const URLS: [&str; 5] = [
    "schema.org",
    "www.schema.org",
    "schema.org/docs/jsonldcontext.json",
    "schema.org/docs/jsonldcontext.jsonld",
    "schema.org/version/latest/schemaorgcontext.jsonld",
];

pub(super) fn is_at(url: &str) -> bool {
    url.starts_with("http") && URLS.contains(&essence(url))
}

/// The text of the context.
pub(super) fn context() -> String {
    let mut terms = Map::new();
    let mut list = "";
    for word in TERMS.lines().filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace)
    {
        let (term, definition) = match (list, word.split_once('=')) {
            _ if word.starts_with('[') => {
                list = word;
                continue;
            }
            (_, Some((prefix, namespace))) => (prefix, namespace.into()),
            ("[links]", _) => (word, json!({ "@type": "@id" })),
            ("[dates]", _) => (word, json!({ "@type": "Date" })),
            _ => (word, json!({})),
        };
        terms.insert(term.to_owned(), definition);
    }

    let others =
        [("@vocab", "http://schema.org/"), ("id", "@id"), ("type", "@type"), ("HTML", "rdf:HTML")];
    terms.extend(others.map(|(term, meaning)| (term.to_owned(), Value::from(meaning))));
    json!({ "@context": terms }).to_string()
}
