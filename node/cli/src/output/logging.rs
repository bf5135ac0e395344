//! What a process writes to stderr: as text, or as one JSON object a line.
//!
//! An error may quote data, a file or another server. So errors and warnings are printed here,
//! which escapes what a terminal would take for a command.

use beam_control::telemetry::stderr::{self, Stderr};
use beam_rdf::readable::printable;
use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::OnceLock;
use tracing_subscriber::EnvFilter;

/// The default of BEAM_LOG. Beam handles what these libraries warn of.
const FILTER: &str = "warn,openraft=off,hickory_net=error,hickory_server=error";

/// Aliases below `beam_node::`, and the targets that each stands for.
const MOVED: &[(&str, &[&str])] = &[
    ("api::exposure", &["beam_fanout::exposure"]),
    ("api::fanout", &["beam_fanout"]),
    ("api::lookup", &["beam_fanout::lookup"]),
    ("api", &["beam_api", "beam_fanout"]),
    ("backup", &["beam_backup"]),
    ("cli", &["beam_cli::commands"]),
    ("demo", &["beam_cli::demo"]),
    ("discovery", &["beam_server::discovery"]),
    ("disk", &["beam_disk"]),
    ("export", &["beam_backup::export", "beam_fanout::snapshot"]),
    ("http", &["beam_gateway"]),
    ("load", &["beam_load"]),
    ("local", &["beam_server::local"]),
    ("log", &["beam_log"]),
    ("node", &["beam_server::node"]),
    ("quarantine", &["beam_quarantine"]),
    ("query", &["beam_engine", "beam_shacl"]),
    ("rdf", &["beam_rdf"]),
    ("recovery", &["beam_log::recovery::conduct"]),
    ("remote", &["beam_remote"]),
    ("repartition", &["beam_control::repartition"]),
    ("telemetry", &["beam_control::telemetry"]),
    ("truncation", &["beam_control::truncation"]),
    ("trust", &["beam_server::trust"]),
    ("upgrade", &["beam_control::upgrade"]),
    ("verify", &["beam_control::verify"]),
    ("view::bootstrap", &["beam_view::bootstrap", "beam_remote::copy"]),
    ("view::storage", &["beam_store"]),
    ("view", &["beam_view", "beam_store", "beam_remote::copy"]),
];

static FORMAT: OnceLock<LogFormat> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Sends all events that BEAM_LOG selects to stderr.
pub fn start(format: LogFormat) {
    let filter =
        std::env::var("BEAM_LOG").ok().and_then(|text| EnvFilter::try_new(translated(&text)).ok());
    let filter = filter.unwrap_or_else(|| FILTER.into());
    let events = tracing_subscriber::fmt()
        .with_env_filter(filter.add_directive("beam::process=info".parse().expect("a directive")))
        .with_writer(|| Stderr)
        // They would be written to stderr, too: a node must not end when its reader has left.
        .log_internal_errors(false);
    match FORMAT.get_or_init(|| format) {
        LogFormat::Text => events.with_ansi(std::io::stderr().is_terminal()).init(),
        LogFormat::Json => events.json().flatten_event(true).init(),
    }
}

/// For a process that serves: from now on, no event, note or panic waits for the reader of stderr.
pub fn never_block(env: &beam_wire::env::Env) -> std::io::Result<()> {
    stderr::queue_lines(env)?;
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // The usual report would wait for stderr. A panic of the main thread ends the process
        // anyway.
        match std::thread::current().name() {
            Some("main") => {
                stderr::flush();
                report(panic);
            }
            thread => {
                let backtrace = std::backtrace::Backtrace::capture();
                let is_captured = backtrace.status() == std::backtrace::BacktraceStatus::Captured;
                let backtrace = if is_captured { backtrace.to_string() } else { String::new() };
                let text =
                    format!("thread '{}' {panic}\n{backtrace}", thread.unwrap_or("<unnamed>"));
                drop(Stderr.write_all(text.as_bytes()));
            }
        }
    }));
    Ok(())
}

/// A filter in which each target below `beam_node` also selects the targets that it is an alias of.
/// They come first, so that a directive which names such a crate itself has the last word.
fn translated(filter: &str) -> String {
    let mut old: Vec<_> = filter
        .split(',')
        .map(|one| one.split_at(one.find(['=', '[']).unwrap_or(one.len())))
        .collect();
    // A module and `beam_node` itself may stand for the same crate. The longer target counts, as it
    // did.
    old.sort_by_key(|(target, _)| target.len());
    let mut directives = Vec::new();
    for (target, level) in old {
        directives.extend(moved_targets(target.trim()).into_iter().map(|target| target + level));
    }
    directives.push(filter.to_owned());
    directives.join(",")
}

fn moved_targets(target: &str) -> Vec<String> {
    if target == "beam_node" {
        // A target is a prefix, and `beam_cli` alone would also select the SDK.
        let crate_of = |target: &&str| match target.split("::").next() {
            Some("beam_cli") | None => target.to_string(),
            Some(name) => name.to_owned(),
        };
        let crates: BTreeSet<String> =
            MOVED.iter().flat_map(|(_, now)| *now).map(crate_of).collect();
        return crates.into_iter().collect();
    }
    let Some(module) = target.strip_prefix("beam_node::") else { return Vec::new() };
    let moved = MOVED.iter().find_map(|(old, now)| Some((module.strip_prefix(old)?, *now)));
    moved.map_or_else(Vec::new, |(rest, now)| {
        now.iter().map(|target| format!("{target}{rest}")).collect()
    })
}

/// Writes a line, whatever the log level. A node goes on without a reader.
pub fn note(line: impl std::fmt::Display) {
    let line = printable(&line.to_string());
    match FORMAT.get() {
        Some(LogFormat::Json) => {
            tracing::info!(target: "beam::process", "{}", line.trim().trim_start_matches("beam: "))
        }
        _ => drop(Stderr.write_all(format!("{line}\n").as_bytes())),
    }
}

/// Writes why the process ends.
pub fn fatal(why: &str) {
    let why = printable(why);
    match FORMAT.get() {
        Some(LogFormat::Json) => tracing::error!(target: "beam::process", "{why}"),
        _ if stderr::is_queued() => note(format_args!("beam: {why}")),
        _ => eprintln!("beam: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_of_earlier_releases_select_the_same_events() {
        assert_eq!(
            translated("warn,beam_node::http=debug"),
            "beam_gateway=debug,warn,beam_node::http=debug"
        );
        assert_eq!(translated("beam_node::log::append"), "beam_log::append,beam_node::log::append");
        assert_eq!(
            translated("beam_node::recovery"),
            "beam_log::recovery::conduct,beam_node::recovery"
        );
        assert_eq!(
            translated("info,beam_node::node=off"),
            "beam_server::node=off,info,beam_node::node=off"
        );
        let all = translated("beam_node=info");
        assert!(
            ["log", "view", "api", "control"]
                .iter()
                .all(|name| all.contains(&format!("beam_{name}=info"))),
            "{all}"
        );
    }
}
