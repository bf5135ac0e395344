//! Rules of style that `cargo fmt` does not keep.

use crate::{assert_none, product, sources, violations};

/// The width of `rustfmt.toml`.
const COLUMNS: usize = 100;

/// How often a condition is still written as a filter. Lower the number when you can, and never
/// raise it.
const CONDITIONS_AS_FILTERS_MAX: usize = 225;

/// The Rust files of the workspace, without the examples of releases, which must stay as they were.
fn all_sources() -> Vec<(String, String)> {
    let directories = ["bench", "certs", "client", "node", "tests", "wire"];
    let files = directories.into_iter().flat_map(sources);
    files
        .filter(|(name, _)| !name.contains("/target/") && !name.starts_with("tests/compat/0.3.0/"))
        .collect()
}

fn places(find: impl Fn(&str) -> Vec<usize>) -> Vec<String> {
    let mut found = Vec::new();
    for (name, text) in all_sources() {
        found.extend(find(&text).into_iter().map(|line| format!("{name}:{line}")));
    }
    found
}

/// Returns the numbers of the comment lines that are too wide. Tables, code and single long words
/// cannot be broken.
fn wide_comments(text: &str) -> Vec<usize> {
    let mut found = Vec::new();
    let mut is_code = false;
    for (number, line) in (1..).zip(text.lines()) {
        let Some(comment) = line.trim_start().strip_prefix("//") else { continue };
        let comment = comment.trim_start_matches(['/', '!']).trim_start();
        is_code ^= comment.starts_with("```");

        let can_break = !is_code && !comment.starts_with('|') && comment.contains(' ');
        if can_break && line.chars().count() > COLUMNS {
            found.push(number);
        }
    }
    found
}

/// Returns the numbers of the lines at which a doc comment begins without a subject.
fn comments_without_subject(text: &str) -> Vec<usize> {
    const BEGINNINGS: [&str; 8] =
        ["It ", "Its ", "None ", "Of ", "That of ", "Their ", "They ", "Those "];

    let mut found = Vec::new();
    let mut is_first_line = true;
    for (number, line) in (1..).zip(text.lines()) {
        let comment = line.trim_start().strip_prefix("///").map(str::trim_start);
        let lacks_subject =
            comment.is_some_and(|text| BEGINNINGS.iter().any(|word| text.starts_with(word)));
        if is_first_line && lacks_subject {
            found.push(number);
        }
        is_first_line = comment.is_none();
    }
    found
}

#[test]
fn the_checks_find_violations() {
    let words = "word ".repeat(20);
    let text = format!(
        "// short\n/// {words}\n/// | {words}\n/// ```\n/// {words}\n/// ```\n    // {words}"
    );
    assert_eq!(wide_comments(&text), [2, 7]);
    assert_eq!(
        comments_without_subject(
            "/// A node.\n/// It votes.\nnode\n  /// Its name.\nname\n/// Items."
        ),
        [4]
    );
}

#[test]
fn comments_are_no_wider_than_code() {
    assert_none("break comments at 100 columns", places(wide_comments));
}

#[test]
fn doc_comments_have_a_subject() {
    assert_none("begin a doc comment with a subject or a verb", places(comments_without_subject));
}

#[test]
fn conditions_as_filters_only_become_fewer() {
    let sources = all_sources().into_iter().filter(|(name, _)| !name.starts_with("tests/tidy/"));
    let count: usize = sources.map(|(_, text)| text.matches(".filter(|_|").count()).sum();
    assert!(count <= CONDITIONS_AS_FILTERS_MAX, "{count} filters: write a new condition as `if`");
}

#[test]
fn no_item_is_hidden() {
    assert_none("public items are documented", violations(&product(), &["doc(hidden)"], &[]));
}

#[test]
fn sizes_are_options() {
    assert_none("tests choose sizes with `Sizes`", violations(&product(), &["cfg!(test)"], &[]));
}

#[test]
fn no_unfinished_code() {
    let words = ["todo!(", "unimplemented!(", "FIXME", "XXX"];
    assert_none("no unfinished code", violations(&product(), &words, &[]));
}
