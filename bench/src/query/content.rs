//! What two correct results of a query have in common.

use super::document::{Document, Value};
use anyhow::Result;
use beam_wire::Term;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// Without the order of rows and of GROUP_CONCAT, the labels of blank nodes, and the datatypes of
/// selected literals.
#[derive(Debug, Default, PartialEq)]
pub struct Content {
    pub rows: u64,
    sum_of_hashes: u64,
}

impl Content {
    /// Returns the content of a result in JSON or N-Triples.
    pub fn of(query: &str, result: &[u8]) -> Result<Content> {
        let (mut content, concatenates) =
            (Content::default(), query.to_uppercase().contains("GROUP_CONCAT"));
        let document = Document::read(result)?;
        for triple in document.triples {
            content
                .add(triple.map(|term| Some(term).filter(|term| !matches!(term, Term::Blank(_)))));
        }
        document.boolean.into_iter().for_each(|answer| content.add(answer));
        let comparable = |(name, term): (String, Value)| {
            let mut text =
                if term.r#type == "bnode" { Vec::new() } else { term.value.into_bytes() };
            if concatenates {
                text.sort_unstable();
            }
            (name, text, term.language.filter(|_| !concatenates).map(|tag| tag.to_lowercase()))
        };
        for row in document.results.into_iter().flat_map(|results| results.bindings) {
            content.add(row.into_iter().map(comparable).collect::<Vec<_>>());
        }
        Ok(content)
    }

    fn add(&mut self, row: impl Hash) {
        self.rows += 1;
        self.sum_of_hashes = self
            .sum_of_hashes
            .wrapping_add(BuildHasherDefault::<DefaultHasher>::new().hash_one(row));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_order_and_labels_are_ignored() {
        let of = |terms: [(&str, &str); 2]| {
            let rows = terms
                .map(|(kind, value)| serde_json::json!({ "x": { "type": kind, "value": value } }));
            Content::of(
                "",
                serde_json::json!({ "results": { "bindings": rows } }).to_string().as_bytes(),
            )
            .unwrap()
        };
        assert_eq!(
            of([("literal", "ab"), ("bnode", "1")]),
            of([("bnode", "2"), ("literal", "ab")])
        );
        assert_ne!(
            of([("literal", "ab"), ("bnode", "1")]),
            of([("literal", "ba"), ("bnode", "1")])
        );
    }
}
