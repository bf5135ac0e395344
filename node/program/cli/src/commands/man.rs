//! `beam man`: man pages.

use crate::arguments::command;
use anyhow::{Context, Result};
use std::io::Write;
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Args {
    /// Write the pages of all commands into this directory; otherwise the page of beam goes to
    /// stdout
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
}

pub fn run(args: Args) -> Result<()> {
    let Some(directory) = args.directory else {
        let mut page = Vec::new();
        clap_mangen::Man::new(command()).render(&mut page)?;
        return Ok(std::io::stdout().write_all(&page)?);
    };
    let failed = || format!("cannot write {}", directory.display());
    std::fs::create_dir_all(&directory).with_context(failed)?;
    clap_mangen::generate_to(command(), &directory).with_context(failed)
}
