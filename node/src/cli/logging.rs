//! What a process writes to stderr: as text, or as one JSON object a line.

use std::io::{IsTerminal, Write};
use std::sync::OnceLock;
use tracing_subscriber::EnvFilter;

/// The default of BEAM_LOG. Beam handles what these libraries warn of.
const FILTER: &str = "warn,openraft=off,hickory_net=error,hickory_server=error";

static FORMAT: OnceLock<LogFormat> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Sends all events that BEAM_LOG selects to stderr.
pub fn start(format: LogFormat) {
    let filter = EnvFilter::try_from_env("BEAM_LOG").unwrap_or_else(|_| FILTER.into());
    let events = tracing_subscriber::fmt()
        .with_env_filter(filter.add_directive("beam::process=info".parse().expect("a directive")))
        .with_writer(std::io::stderr)
        // They would be written to stderr, too: a node must not end when its reader has left.
        .log_internal_errors(false);
    match FORMAT.get_or_init(|| format) {
        LogFormat::Text => events.with_ansi(std::io::stderr().is_terminal()).init(),
        LogFormat::Json => events.json().flatten_event(true).init(),
    }
}

/// Writes a line, whatever the log level. A node goes on without a reader.
pub fn note(line: impl std::fmt::Display) {
    match FORMAT.get() {
        Some(LogFormat::Json) => {
            tracing::info!(target: "beam::process", "{}", line.to_string().trim().trim_start_matches("beam: "))
        }
        _ => drop(writeln!(std::io::stderr(), "{line}")),
    }
}

/// Writes why the process ends.
pub fn fatal(why: &str) {
    match FORMAT.get() {
        Some(LogFormat::Json) => tracing::error!(target: "beam::process", "{why}"),
        _ => eprintln!("beam: {why}"),
    }
}
