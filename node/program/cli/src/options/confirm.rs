//! Options of commands that change a cluster, and the confirmation of irreversible changes.

use super::report::Output;
use crate::client::connection::Connection;
use crate::exit::ExitCode;
use anyhow::Result;
use std::io::{BufRead, IsTerminal, Write};

/// How a change is made.
#[derive(clap::Args)]
pub struct ChangeOptions {
    /// Show the plan and change nothing
    #[arg(long, alias = "dry-run")]
    pub plan: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
    /// Carry out the plan even if it is refused as unsafe
    #[arg(long)]
    pub force: bool,
    /// Format of the result; the plan and its progress go to stderr
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
    #[command(flatten)]
    pub connection: Connection,
}

/// Prints the consequence, and asks for confirmation. Without a terminal, that is an error.
pub fn confirm(consequence: &str) -> Result<bool> {
    if !std::io::stdin().is_terminal() {
        let why = format!(
            "{consequence}: confirm with --yes, or see the plan with --plan (stdin is not a \
             terminal)"
        );
        return Err(ExitCode::Usage.because(why));
    }
    eprint!("{consequence}. Continue? [y/N] ");
    std::io::stderr().flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// The error for a plan that is not applied. `can_be_forced`: the plan is unsafe, but not
/// impossible.
pub fn refuse(reason: impl std::fmt::Display, can_be_forced: bool) -> anyhow::Error {
    let hint = if can_be_forced { " (--force overrides this)" } else { "" };
    ExitCode::Failure.because(format!("nothing was changed: {reason}{hint}"))
}
