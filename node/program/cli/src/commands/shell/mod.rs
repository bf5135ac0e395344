//! `beam shell`: SPARQL at a prompt, or from a pipe.
//!
//! [`input`] splits lines into statements, [`prompt`] reads them from a terminal, and [`session`]
//! carries them out with the code of `beam query` and `beam update`. [`words`] and [`names`]
//! complete what is typed.

mod commands;
mod input;
mod load;
mod names;
mod prologue;
mod prompt;
mod session;
mod words;

use crate::exit::{ExitCode, causes};
use crate::options::database::DatabaseConnection;
use crate::options::sparql::Visible;
use crate::output::logging::note;
use crate::output::results::Format;
use crate::process::threads::runtime;
use anyhow::{Context, Result};
use input::{Input, Splitter, What};
use prompt::{Prompt, Read};
use session::{Flow, Session};
use std::io::{BufRead, IsTerminal};
use tokio::runtime::Runtime;

#[derive(clap::Args)]
#[command(after_help = "\
SPARQL runs when you press Enter. End a multi-line statement with ; or an empty line. .help lists the commands.

From a pipe, the shell ends at the first error, with its exit code.")]
pub struct Args {
    /// Output format of results; .format changes it
    #[arg(long = "output", value_enum)]
    format: Option<Format>,
    /// From a pipe, continue after an error. The exit code is still 1
    #[arg(long)]
    keep_going: bool,
    #[command(flatten)]
    visible: Visible,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args) -> Result<()> {
    let runtime = runtime()?;
    let (client, topology) = runtime.block_on(args.connection.cluster.open())?;
    let client = args.connection.choose(&client);
    let database = args.connection.database.name();
    if !database.is_default()
        && let Err(error) = runtime.block_on(client.version_of(beam_client::Position::Recent))
    {
        runtime.block_on(client.close());
        return Err(error.into());
    }
    let mut session = Session::new(client, args.connection, args.format, args.visible);
    let ended = if std::io::stdin().is_terminal() {
        let in_database =
            if database.is_default() { String::new() } else { format!(", database {database}") };
        eprintln!("cluster {}{in_database}; .help lists the commands", topology.cluster);
        at_prompt(&runtime, &mut session)
    } else {
        from_pipe(&runtime, &mut session, args.keep_going)
    };
    runtime.block_on(session.close());
    // After an interrupted `.load`, a thread may still read a file.
    runtime.shutdown_background();
    ended
}

/// Errors end nothing here.
fn at_prompt(runtime: &Runtime, session: &mut Session) -> Result<()> {
    let mut prompt = Prompt::open(runtime.handle().clone(), session.client.clone())?;
    loop {
        // Another program may load a file while the shell waits.
        session.forget_database_prefixes();
        let text = match prompt.read(&session.declared)? {
            Read::Text(text) => text,
            Read::Cancelled => continue,
            Read::End => return Ok(()),
        };
        let mut splitter = Splitter::default();
        let mut inputs: Vec<Input> = text.split('\n').flat_map(|line| splitter.add(line)).collect();
        inputs.extend(splitter.finish());
        for Input { what, .. } in inputs {
            let ended = runtime.block_on(async {
                tokio::select! { biased;
                    cancelled = tokio::signal::ctrl_c() => {
                        cancelled.context("cannot listen for Ctrl-C").map(|()| Flow::Cancelled)
                    }
                    ended = session.run(&what) => ended,
                }
            });
            match ended {
                Ok(Flow::Next) => {}
                Ok(Flow::Quit) => return Ok(()),
                Ok(Flow::Cancelled) => {
                    eprintln!("{}", stopped(&what));
                    break;
                }
                Err(error) => {
                    note(causes(&error));
                    break;
                }
            }
        }
    }
}

/// What Ctrl-C has done.
fn stopped(what: &What) -> &'static str {
    match what {
        What::Statement(sparql) if prologue::is_update(sparql) => {
            "stopped; the update may still be committed"
        }
        What::Command(command) if command.starts_with("load") => {
            "stopped; some facts may have been loaded"
        }
        _ => "stopped",
    }
}

/// Without a prompt. Ends at the first error, unless told otherwise.
fn from_pipe(runtime: &Runtime, session: &mut Session, keep_going: bool) -> Result<()> {
    let (mut splitter, mut failed, mut number) = (Splitter::default(), 0, 0);
    let mut lines = std::io::stdin().lock().lines();
    loop {
        number += 1;
        let line = lines
            .next()
            .transpose()
            .with_context(|| format!("cannot read line {number} of stdin"))?;
        let inputs = match &line {
            // Editors on Windows begin files with a mark.
            Some(line) if number == 1 => splitter.add(line.trim_start_matches('\u{feff}')),
            Some(line) => splitter.add(line),
            None => splitter.finish().into_iter().collect(),
        };
        for Input { line, what } in inputs {
            match runtime.block_on(session.run(&what)) {
                Ok(Flow::Quit) => return ended(failed),
                Ok(_) => {}
                Err(error) => {
                    let error = error.context(format!("statement in line {line}"));
                    if !keep_going {
                        return Err(error);
                    }
                    note(causes(&error));
                    failed += 1;
                }
            }
        }
        if line.is_none() {
            return ended(failed);
        }
    }
}

fn ended(failed: usize) -> Result<()> {
    match failed {
        0 => Ok(()),
        1 => Err(ExitCode::Failure.because("a statement failed")),
        count => Err(ExitCode::Failure.because(format!("{count} statements failed"))),
    }
}
