//! `beam completions`: prints the script with which a shell completes commands and options.

use crate::arguments::command;
use anyhow::Result;
use clap_complete::{Shell, generate};

#[derive(clap::Args)]
pub struct Args {
    /// The shell
    shell: Shell,
}

pub fn run(args: Args) -> Result<()> {
    let mut script = Vec::new();
    generate(args.shell, &mut command(), "beam", &mut script);
    Ok(std::io::Write::write_all(&mut std::io::stdout(), &script)?)
}
