//! Assertions on commands that have ended.

use std::process::Output;

/// Stdout, then stderr.
pub fn text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Asserts that the command has succeeded. Returns its stdout.
#[track_caller]
pub fn succeeds(output: &Output) -> String {
    assert!(output.status.success(), "{}", text(output));
    String::from_utf8(output.stdout.clone()).expect("it is text")
}

/// Asserts that the command has ended with this exit code, and that its output contains all of
/// `says`.
#[track_caller]
pub fn fails(output: &Output, code: i32, says: &[&str]) {
    let text = text(output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    for words in says {
        assert!(text.contains(words), "{words:?} is missing: {text}");
    }
}
