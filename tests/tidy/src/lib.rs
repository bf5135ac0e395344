//! Rules for the text of the repository. No check compiles or runs the product.

#![cfg(test)]

mod bugs;
mod determinism;
mod layers;
mod links;
mod manifests;
mod messages;
mod style;

use layers::FLOORS;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the workspace is above")
        .to_owned()
}

/// Every Rust file below `dir`, with its path from the root and its text.
fn sources(dir: &str) -> Vec<(String, String)> {
    files(dir, "rs")
}

fn files(dir: &str, extension: &str) -> Vec<(String, String)> {
    let mut found = vec![];
    let mut open = vec![root().join(dir)];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())) {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|e| e == extension) {
                let name = path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
                found.push((name, fs::read_to_string(&path).unwrap()));
            }
        }
    }
    assert!(!found.is_empty(), "no sources in {dir}");
    found.sort();
    found
}

/// Lines that contain one of `words`, outside of comments and unit tests.
fn violations(files: &[(String, String)], words: &[&str], excused: &[&str]) -> Vec<String> {
    let mut found = vec![];
    for (name, text) in
        files.iter().filter(|(name, _)| !excused.iter().any(|e| name.starts_with(e)))
    {
        for (number, line) in text.lines().take_while(|l| l.trim() != "mod tests {").enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if words.iter().any(|w| code.contains(w)) {
                found.push(format!("{name}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    found
}

fn assert_none(rule: &str, violations: Vec<String>) {
    assert!(violations.is_empty(), "{rule}:\n{}", violations.join("\n"));
}

/// The product's sources, without test-only files.
fn product() -> Vec<(String, String)> {
    let files =
        FLOORS.concat().into_iter().flat_map(|directory| sources(&format!("{directory}/src")));
    files.filter(|(name, _)| !name.contains("/tests") && !name.contains("/testing")).collect()
}

#[test]
fn the_checks_find_violations() {
    // The other tests pass on a clean tree; this one shows that they can fail.
    let file = |text: &str| [("a/b.rs".to_owned(), text.to_owned())];
    assert_eq!(
        violations(&file("use x;\n  tokio::spawn(y);"), &["tokio::spawn"], &[]),
        ["a/b.rs:2: tokio::spawn(y);"]
    );
    assert!(violations(&file("// tokio::spawn is forbidden"), &["tokio::spawn"], &[]).is_empty());
    assert!(violations(&file("tokio::spawn(y)"), &["tokio::spawn"], &["a/"]).is_empty());
}
