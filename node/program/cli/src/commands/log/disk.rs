//! `beam log verify` and `beam log rebuild`: the log of one machine, while its node is stopped.

use crate::exit::ExitCode;
use crate::options::report::Report;
use anyhow::{Context, Result, bail};
use beam_disk::Directory;
use beam_load::plural::count;
use beam_log::recovery::rebuild;
use beam_log::storage::verify;
use beam_log::storage::verify::Progress;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(clap::Args)]
pub struct Verify {
    /// The data directory of the node
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    #[command(flatten)]
    report: Report,
}

#[derive(clap::Args)]
pub struct Rebuild {
    /// The data directory of the node
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Delete the damaged files instead of archiving them, if the disk has no room for a second log
    #[arg(long)]
    delete: bool,
    #[command(flatten)]
    report: Report,
}

pub fn verify(args: Verify) -> Result<()> {
    let disk = Arc::new(open(&args.data)?);
    let style = "{bar:40} {pos} of {len} segments, {eta} left";
    let bar = ProgressBar::new(0)
        .with_style(ProgressStyle::with_template(style).context("the bar's template")?);
    let found = verify::verify(disk, |Progress { segments, of }| {
        bar.set_length(of as u64);
        bar.set_position(segments as u64);
    });
    bar.finish_and_clear();
    let found = found?;
    for damage in &found.damages {
        args.report.line(damage);
    }
    let verdict = if found.damages.is_empty() { "intact" } else { "still readable" };
    args.report.line(format_args!(
        "{verdict}: {} in {}",
        count(found.entries, "entry"),
        count(found.segments as u64, "segment")
    ));
    args.report.document(json!({
        "intact": found.damages.is_empty(), "entries": found.entries, "segments": found.segments,
        "damage": Vec::from_iter(found.damages.iter().map(ToString::to_string)),
    }));
    match found.damages.len() {
        0 => Ok(()),
        n => Err(ExitCode::Unhealthy.because(format!(
            "{}: fetch this log from the other log nodes again with beam log rebuild",
            count(n as u64, "damaged place")
        ))),
    }
}

pub fn rebuild(args: Rebuild) -> Result<()> {
    let disk = open(&args.data)?;
    beam_log::recovery::old_files::keep(&disk)?;
    let rebuilt = rebuild::rebuild(&disk, args.delete)?;
    let log = args.data.join("log");
    match rebuilt.archived.len() {
        0 => {}
        n => args.report.line(format_args!(
            "archived {} ({} MiB) as {}; delete them when they are no longer needed",
            count(n as u64, "file"),
            rebuilt.bytes >> 20,
            log.join("aside-rebuilt-*").display()
        )),
    }
    match rebuilt.former.raft_id {
        Some(id) => args.report.line(format_args!(
            "the log is empty; the node was member {id:x}, and gets a new Raft id"
        )),
        None => args.report.line(
            "the log is empty; its former Raft id is unreadable, and the node gets a new one",
        ),
    }
    args.report.line(
        "start the node: it replaces its former member, and copies the log from the other log \
         nodes",
    );
    args.report.document(json!({
        "archived_files": rebuilt.archived.len(), "bytes": rebuilt.bytes,
        "former_raft_id": rebuilt.former.raft_id.map(|id| format!("{id:x}")),
    }));
    Ok(())
}

/// Opens and locks the directory of the log.
fn open(data: &Path) -> Result<Directory> {
    let log = data.join("log");
    if !log.is_dir() {
        bail!(
            "{} is not the data directory of a log node: there is no log in it ({} does not exist)",
            data.display(),
            log.display()
        );
    }
    Ok(Directory::open(log)?)
}
