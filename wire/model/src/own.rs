//! Marks the statements that Beam itself sends, such as the one that reads the settings.
//!
//! All requests of a kind depend on them, so they are never quarantined. The mark is a comment with
//! the hash of the text before it: nodes of any release can run the statement, and a copy that a
//! user has changed is not marked.

use xxhash_rust::xxh3::xxh3_64;

/// Clients of all releases learn a version by this query. It reads nothing, and needs no mark.
const VERSION_PROBE: &str = "ASK {}";

const COMMENT: &str = " # beam ";
const HASH_DIGITS: usize = 16;

/// The text with its mark. It must have no pattern or expression that a user has written.
pub fn own_statement(sparql: &str) -> String {
    format!("{sparql}{}", mark_of(sparql))
}

/// Whether a text is one of Beam's own statements.
pub fn is_own_statement(text: &str) -> bool {
    let parts = text.split_at_checked(text.len().saturating_sub(COMMENT.len() + HASH_DIGITS));
    text == VERSION_PROBE
        || parts.is_some_and(|(sparql, mark)| mark.starts_with(COMMENT) && mark == mark_of(sparql))
}

fn mark_of(sparql: &str) -> String {
    format!("{COMMENT}{:0HASH_DIGITS$x}", xxh3_64(sparql.as_bytes()))
}
