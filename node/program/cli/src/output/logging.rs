//! What a process writes to stderr: as text, or as one JSON object a line.
//!
//! An error may quote data, a file or another server. So errors and warnings are printed here,
//! which escapes what a terminal would take for a command.

use beam_control::telemetry::stderr::{self, Stderr};
use beam_rdf::readable::printable;
use std::io::{IsTerminal, Write};
use std::sync::OnceLock;
use tracing_subscriber::EnvFilter;

/// The default of BEAM_LOG. Beam handles what these libraries warn of.
const FILTER: &str = "warn,openraft=off,hickory_net=error,hickory_server=error";

/// Another name for the events of the gateway.
const GATEWAY_ALIAS: &str = "beam_node::http";

static FORMAT: OnceLock<LogFormat> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Sends all events that BEAM_LOG selects to stderr.
pub fn start(format: LogFormat) {
    let text = std::env::var("BEAM_LOG").map(|text| text.replace(GATEWAY_ALIAS, "beam_gateway"));
    let filter = text.ok().and_then(|text| EnvFilter::try_new(text).ok());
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
