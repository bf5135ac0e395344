//! What a test does when a program or a file that it needs is missing.

use std::io::Write;

/// Reports that a test is skipped, even when the output of tests is captured.
///
/// # Panics
/// With `CI=true`, where every test must run.
#[track_caller]
pub fn skip(what: &str, why: &str) {
    let line = format!("SKIPPED {what}: {}\n", why.trim());
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is open");

    let must_run = std::env::var("CI").as_deref() == Ok("true");
    assert!(!must_run, "with CI=true, no test may be skipped. {what}: {}", why.trim());
}
