//! The command line of the program `beam`.
//!
//! `commands/` has a module for each command. They share the `options/`, the `output/`, and the
//! `client/`, which reaches a database through its nodes or through a gateway. `process/` has what
//! concerns a whole process, such as its signals.
//!
//! Data goes to stdout, and everything else to stderr. `exit.rs` has the exit codes.

mod arguments;
mod client;
mod commands;
mod demo;
mod exit;
mod help;
mod options;
mod output;
mod process;

use arguments::Arguments;
use clap::FromArgMatches;
use client::gateway::Given;
use exit::{ExitCode, causes};
use output::{closed_pipe, logging};

/// Runs the command of this process.
pub fn run() -> std::process::ExitCode {
    closed_pipe::end_quietly();
    let mut beam = arguments::command();
    let matches = beam.try_get_matches_from_mut(std::env::args_os());
    let matches = matches.unwrap_or_else(|error| help::suggest(error, &beam).exit());
    let Arguments { command, log_format } =
        Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    options::database::note_choice(&matches);
    logging::start(log_format);

    let code = match command.run(&Given::of(&beam, &matches)) {
        Ok(()) => ExitCode::Success,
        Err(error) => {
            let code = ExitCode::of(&error);
            // A reader that has left, as `head` does, needs no message.
            if code != ExitCode::BrokenPipe {
                logging::fatal(&causes(&exit::with_files_hint(error)));
            }
            code
        }
    };
    beam_control::telemetry::stderr::flush();
    (code as u8).into()
}
