//! Compares tables whose new blank nodes and UUIDs differ by their names.
//!
//! Each new term is named after the rows in which it occurs (colour refinement). So one UUID in two
//! rows differs from two UUIDs in one row each, whatever their values are.

use oxrdf::Term;
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// The rows of a result, or facts. ASK has one empty row if it is true.
pub type Table = Vec<Vec<Option<Term>>>;

/// What the labels of the blank nodes in generated data begin with.
pub const STORED_BLANK: &str = "stored";

/// Whether a request has made a term by chance.
pub fn is_new(term: &Term) -> bool {
    match term {
        Term::BlankNode(node) => !node.as_str().starts_with(STORED_BLANK),
        Term::NamedNode(iri) => iri.as_str().starts_with("urn:uuid:"),
        _ => false,
    }
}

/// The rows as texts, in their order.
pub fn lines(table: &Table) -> Vec<String> {
    let mut colours = HashMap::new();
    let mut lines = Vec::from_iter(table.iter().map(|row| line(row, &colours)));
    for _ in 0..2 {
        colours.clear();
        for (row, line) in table.iter().zip(&lines) {
            for (column, cell) in row.iter().enumerate() {
                if let Some(term) = cell.as_ref().filter(|term| is_new(term)) {
                    let colour: &mut u64 = colours.entry(term).or_default();
                    *colour = colour.wrapping_add(hash((line, column)));
                }
            }
        }
        if !colours.is_empty() {
            lines = table.iter().map(|row| line(row, &colours)).collect();
        }
    }
    lines
}

pub fn sorted_lines(table: &Table) -> Vec<String> {
    let mut lines = lines(table);
    lines.sort();
    lines
}

/// Describes how two lists of rows differ, if they do.
pub fn difference(found: &[String], expected: &[String]) -> Option<String> {
    let row =
        (0..found.len().max(expected.len())).find(|row| found.get(*row) != expected.get(*row))?;
    Some(format!(
        "{} rows instead of {}; row {row} is {:?} instead of {:?}",
        found.len(),
        expected.len(),
        found.get(row),
        expected.get(row)
    ))
}

fn line(row: &[Option<Term>], colours: &HashMap<&Term, u64>) -> String {
    let text = |cell: &Option<Term>| match cell {
        None => "-".to_owned(),
        Some(term) if is_new(term) => {
            let kind = if term.is_blank_node() { "blank" } else { "uuid" };
            format!("{kind}-{:x}", colours.get(term).unwrap_or(&0))
        }
        Some(term) => term.to_string(),
    };
    Vec::from_iter(row.iter().map(text)).join(" ")
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

#[test]
fn tables_differ_by_how_they_share_new_terms_and_not_by_their_names() {
    let table = |labels: [&str; 2]| {
        sorted_lines(
            &labels.map(|label| vec![Some(oxrdf::BlankNode::new_unchecked(label).into())]).into(),
        )
    };
    assert_eq!(table(["a", "b"]), table(["c", "d"]));
    assert_ne!(table(["a", "b"]), table(["a", "a"]));
    assert_ne!(table(["stored1", "a"]), table(["stored2", "a"]));
}
