//! Results as sorted lines of text.

use crate::in_process::PREFIXES;
use beam_engine::testing::Database;

pub fn sorted(rows: Vec<Vec<Option<oxrdf::Term>>>) -> Vec<String> {
    let mut rows = Vec::from_iter(
        rows.iter()
            .map(|row| String::from_iter(row.iter().flatten().map(|term| format!("{term} ")))),
    );
    rows.sort();
    rows
}

pub fn select(pattern: &str) -> String {
    format!("{PREFIXES} SELECT * {{ {pattern} }}")
}

pub fn rows(database: &dyn Database, pattern: &str) -> Vec<String> {
    sorted(database.query(&select(pattern), None).expect(pattern).1)
}
