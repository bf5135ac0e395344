//! Planted bugs: each has code, and one story or test that finds it.

use crate::{assert_none, files, product, root, sources, violations};
use std::fs;

/// The variants of `Bug`.
fn bugs() -> Vec<String> {
    let source = fs::read_to_string(root().join("wire/src/probe.rs")).unwrap();
    let lines = source.lines().map(str::trim).skip_while(|line| *line != "Bug {").skip(1);
    let variants = lines.take_while(|line| *line != "}").filter(|line| !line.starts_with("//"));
    let bugs = Vec::from_iter(variants.map(|line| line.trim_end_matches(',').to_owned()));
    assert!(!bugs.is_empty(), "probe.rs lists no bug");
    bugs
}

#[test]
fn every_bug_has_code() {
    let uses = violations(&product(), &["is_planted(Bug::"], &[]);
    for bug in bugs() {
        let call = format!("is_planted(Bug::{bug})");
        assert!(uses.iter().any(|line| line.contains(&call)), "no code has the bug {bug}");
    }
}

/// A reader can then skip the bug, and what remains is the product.
#[test]
fn every_bug_is_the_condition_of_an_if() {
    let mut uses = violations(&product(), &["is_planted(Bug::"], &[]);
    uses.retain(|line| {
        !line.split_once("is_planted").is_some_and(|(before, _)| before.contains(" if "))
    });
    assert_none("write a planted bug as `if is_planted(…) { … }`", uses);
}

#[test]
fn every_bug_has_one_finder() {
    let stories = files("tests/sim/stories", "toml");
    let tests = [sources("node"), sources("tests")].concat();
    for bug in bugs() {
        let count = |files: &[(String, String)], mark: String| -> usize {
            files.iter().map(|(_, text)| text.matches(&mark).count()).sum()
        };
        let in_stories =
            count(&stories, format!("\n{bug} = ")) + count(&stories, format!(" {bug} = "));
        let in_tests = count(&tests, format!("// Finds Bug::{bug}."));
        assert_eq!(
            in_stories + in_tests,
            1,
            "one story must have {bug} in `finds`, or one test a comment that it finds the bug"
        );
    }
}
