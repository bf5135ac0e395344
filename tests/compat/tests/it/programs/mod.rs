//! Programs that follow the user docs of 0.3.0 keep working.
//!
//! The folder `0.3.0/` has what those docs show: command lines, options, variables, topologies, a
//! session of commands and HTTP requests, and programs in Rust and Python. Those files are frozen.
//! Whoever edits one changes a promise, and has to say so in the changelog.

mod session;

use crate::cluster::Home;
use beam_testbed::output::{succeeds, text};
use beam_testbed::skip;
use std::path::{Path, PathBuf};
use std::process::Command;

const BEAM: &str = env!("CARGO_BIN_EXE_beam-today");

/// The exit code for a wrong command line.
const USAGE: i32 = 2;

/// These commands run until they are stopped.
const SERVERS: [&str; 5] = ["demo", "dev", "http", "node", "serve"];

const RUST_PARTS: [&str; 7] = [
    "snippets",
    "read_your_write",
    "stream_large",
    "transfer",
    "watch_changes",
    "load_many",
    "deadlines_and_errors",
];

#[test]
fn the_changelog_names_the_checksum_of_the_frozen_files() {
    let mut hasher = blake3::Hasher::new();
    for file in files_below(&frozen("")) {
        let name = file.strip_prefix(frozen("")).unwrap().display();
        let content = std::fs::read(&file).unwrap();
        hasher.update(format!("{name} {}\n", blake3::hash(&content)).as_bytes());
    }
    let checksum = format!("`{}`", &hasher.finalize().to_hex()[..16]);

    let changelog = std::fs::read_to_string(repository().join("CHANGELOG.md")).unwrap();
    assert!(
        changelog.contains(&checksum),
        "tests/compat/0.3.0/ has changed. Take that back, or add a row to \"The promise to \
         programs\" in CHANGELOG.md: the checksum {checksum}, and what the edit means for programs"
    );
}

/// Each line runs in an empty directory, where most commands fail because they find no cluster.
#[test]
fn command_lines_are_accepted() {
    let mut refused = Vec::new();
    for line in lines_of("commands.txt") {
        let mut arguments = words(&line);
        let must_not_run = SERVERS.contains(&arguments[0]) || line.contains("://");
        if must_not_run {
            arguments.push("--help");
        }

        let output = beam_testbed::Home::empty(BEAM).unwrap().run(&arguments);
        if output.status.code().is_none_or(|code| code == USAGE) {
            refused.push(format!("beam {line}\n{}", text(&output)));
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

/// `--help` ends a command after its options and their values were read, and before they are
/// checked against each other.
#[test]
fn options_and_their_values_are_accepted() {
    let home = beam_testbed::Home::empty(BEAM).unwrap();
    std::fs::write(home.path().join("context.json"), r#"{"@context": {}}"#).unwrap();
    let mut refused = Vec::new();
    for line in lines_of("options.txt") {
        let output = home.run(&[words(&line), vec!["--help"]].concat());
        if !output.status.success() {
            refused.push(format!("beam {line}\n{}", text(&output)));
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

#[test]
fn commands_read_their_variables() {
    let home = beam_testbed::Home::empty(BEAM).unwrap();
    for line in lines_of("variables.txt") {
        let (command, variables) = line.split_once(": ").expect("COMMAND: VARIABLE...");
        let help = succeeds(&home.run(&[words(command), vec!["--help"]].concat()));
        let named = Vec::from_iter(help.split([' ', '\n', '=', ']']));
        for variable in words(variables) {
            assert!(named.contains(&variable), "beam {command} lacks {variable}");
        }
    }
}

#[test]
fn topologies_are_valid() {
    let home = beam_testbed::Home::empty(BEAM).unwrap();
    std::fs::write(home.path().join("partner.authorization"), "Bearer secret").unwrap();
    for file in files_below(&frozen("topologies")) {
        std::fs::copy(&file, home.path().join("topology.toml")).unwrap();
        let output = home.run(&["topology", "check"]);
        assert!(output.status.success(), "{}: {}", file.display(), text(&output));
    }
}

/// One cluster serves all, since its start takes longer than most steps.
#[test]
fn commands_requests_and_rust_programs_work() {
    let home = Home::of_topology(&frozen("topologies/session.toml"));
    let mut cluster = session::run(&home, &frozen("session.toml"));

    for part in RUST_PARTS {
        let mut program = home.command_of(env!("CARGO_BIN_EXE_sdk-0-3-0"), &[part]);
        let output = program.output().unwrap();
        assert!(output.status.success(), "{part}: {}", text(&output));
    }
    cluster.stop().unwrap();
}

#[test]
fn the_python_program_works() {
    let is_recent = "import sys; sys.exit(sys.version_info < (3, 15))";
    let python = Command::new("python3").args(["-c", is_recent]).status();
    if !python.is_ok_and(|status| status.success()) {
        return skip("the Python program of 0.3.0", "python3 is missing, or older than 3.15");
    }

    let home = beam_testbed::Home::empty(BEAM).unwrap();
    let mut program = home.command_of("python3", &["-B"]);
    program.arg(frozen("python_program.py")).arg(BEAM);
    succeeds(&program.env("PYTHONPATH", repository().join("client/python/src")).output().unwrap());
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn frozen(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("0.3.0").join(name)
}

/// Returns the paths in a fixed order.
fn files_below(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    let mut files = Vec::from_iter(entries.flat_map(|entry| files_below(&entry)));
    files.sort();
    files
}

/// Returns the lines of a frozen file that are neither empty nor comments, without `beam`.
fn lines_of(name: &str) -> Vec<String> {
    let content = std::fs::read_to_string(frozen(name)).unwrap();
    let lines = content.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.strip_prefix("beam ").expect("beam ARGUMENTS").to_owned()).collect()
}

/// Splits a command line as a shell does, with single quotes only.
fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for (number, part) in line.split('\'').enumerate() {
        let is_quoted = number % 2 == 1;
        if is_quoted {
            words.push(part);
        } else {
            words.extend(part.split_whitespace());
        }
    }
    words
}
