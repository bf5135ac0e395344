//! The facade for real processes.
//!
//! A [`Home`] is the directory in which a test types commands. It starts `beam dev`, `beam serve`
//! and gateways as a [`Server`], whose responses [`Expect`] checks. [`Nodes`] runs each node as a
//! process of its own. Take [`Home::small`], unless the behaviour needs several nodes.

mod home;
mod nodes;
mod server;

pub use beam_testbed::output::{fails, succeeds, text};
pub use home::{Home, one_node, without_dns};
pub use nodes::Nodes;
pub use server::{Expect, Reply, Server, head_of, http_client};

use beam_testbed::{Process, eventually};
use std::fmt::Debug;
use std::process::{Command, ExitStatus, Output};

pub const BEAM: &str = env!("CARGO_BIN_EXE_beam");

/// The pause between two looks that cost next to nothing.
pub const SHORT_PAUSE_MS: u64 = 10;

/// Asserts that the command has succeeded, and that its output contains all of `parts`.
#[track_caller]
pub fn says(output: &Output, parts: &[&str]) {
    let text = text(output);
    assert!(output.status.success(), "{text}");
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing: {text}");
    }
}

/// Asserts that the command has failed, with any exit code. Returns its stderr.
#[track_caller]
pub fn error_of(output: &Output) -> String {
    assert!(!output.status.success(), "{}", text(output));
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Waits until `look` returns the expected value.
#[track_caller]
pub fn becomes<T: Debug + PartialEq>(expected: T, look: impl FnMut() -> T) {
    let waiting = eventually(format!("it is {expected:?}")).every_ms(50);
    waiting.sees_blocking(look, |seen| *seen == expected).unwrap();
}

/// Waits until a process has written `part` to stderr. Fails at once if the process ends.
#[track_caller]
pub fn await_log(process: &mut Process, part: &str) {
    let look = || (process.exit_status(), process.output());
    let waiting = eventually(format!("the log has {part:?}")).every_ms(SHORT_PAUSE_MS);
    let (_, log) =
        waiting.sees_blocking(look, |(ended, log)| ended.is_some() || log.contains(part)).unwrap();
    assert!(log.contains(part), "the process has ended without {part:?}: {process}");
}

/// Waits until a process ends by itself.
#[track_caller]
pub fn await_exit(process: &mut Process) -> ExitStatus {
    let waiting = eventually("the process ends").every_ms(SHORT_PAUSE_MS);
    waiting.sees_blocking(|| process.exit_status(), Option::is_some).unwrap().unwrap()
}

pub fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok()
}
