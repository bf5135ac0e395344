//! Restart time of a log store after kill -9, for logs of different sizes.
//!
//! A process appends entries of 16 KiB until it is killed. The measured time is from the start of
//! the next process until it has opened the store, read the first and the last entry, and made a
//! new one durable. The baseline is a process that only reads the last segment. Both are measured
//! with and without the files in the page cache.

use crate::entries::Appended;
use crate::figures::Figures;
use crate::interleaved::median;
use crate::usage::now;
use anyhow::{Context, Result, ensure};
use beam_log::types::LogTypes;
use openraft::storage::RaftLogReader;
use openraft::type_config::TypeConfigExt;
use rustix::fs::{Advice, fadvise};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const BODY_BYTES: usize = 16 << 10;
/// Entries per group, as under load.
const GROUP: usize = 64;

#[derive(clap::Args)]
pub struct Args {
    /// Sizes of the logs in GiB
    #[arg(long, value_delimiter = ',', default_values_t = [1.0, 10.0])]
    gib: Vec<f64>,
    /// Where the logs lie: the disk that is meant
    #[arg(long, default_value = ".")]
    directory: PathBuf,
    /// Number of restarts for each size
    #[arg(long, default_value_t = 5)]
    times: usize,
    /// Also measure a log of many small entries, after this many elections
    #[arg(long)]
    leaders: Option<u64>,
    /// Number of these entries
    #[arg(long, default_value_t = 10_000_000)]
    entries: u64,
    /// The role of a child process of this benchmark
    #[arg(long, hide = true, value_enum)]
    part: Option<Part>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Part {
    /// Appends until it is killed
    Append,
    /// Opens the log, reads and appends
    Start,
    /// Reads the last segment
    Floor,
    /// Opens the log, and finds the entries at which leaders changed, as openraft does at each
    /// start
    Leaders,
}

/// Printed by a child process when it has finished the measured work.
const DONE: &str = "done";

pub fn run(args: Args) -> Result<Figures> {
    let mut figures = Figures::new("restart");
    if let Some(part) = args.part {
        play(part, &args.directory)?;
        return Ok(figures);
    }
    for gib in &args.gib {
        let home = tempfile::tempdir_in(&args.directory)?;
        let log = home.path().join("log");
        LogTypes::run(fill(&log, (gib * (1u64 << 30) as f64) as u64))?;
        let segments = segments(&log)?.len();
        for (cache, cached) in [("cached", true), ("not cached", false)] {
            let (mut ours, mut floor) = (Vec::new(), Vec::new());
            for time in 0..args.times {
                kill_while_appending(&log, Duration::from_millis(300 + 170 * time as u64))?;
                floor.push(until_done(&log, Part::Floor, cached)?);
                ours.push(until_done(&log, Part::Start, cached)?);
            }
            figures.add_beside(
                format!("{gib} GiB ({segments} segments), {cache}: median"),
                median(&mut ours),
                "ms",
                ("reading the last segment", median(&mut floor)),
            );
            figures.add(
                format!("{gib} GiB ({segments} segments), {cache}: longest"),
                ours[ours.len() - 1],
                "ms",
            );
        }
    }
    if let Some(leaders) = args.leaders {
        let home = tempfile::tempdir_in(&args.directory)?;
        let log = home.path().join("log");
        LogTypes::run(fill_with_leaders(&log, args.entries, leaders))?;
        for (cache, cached) in [("cached", true), ("not cached", false)] {
            let mut took = (0..args.times)
                .map(|_| until_done(&log, Part::Leaders, cached))
                .collect::<Result<Vec<_>>>()?;
            figures.add(
                format!("{} entries of {leaders} leaders, {cache}: median", args.entries),
                median(&mut took),
                "ms",
            );
        }
    }
    Ok(figures)
}

async fn fill_with_leaders(log: &Path, entries: u64, leaders: u64) -> Result<()> {
    const GROUP: u64 = 4096;
    let mut appended = Appended::open(log, 64).await?;
    for group in 0..entries.div_ceil(GROUP) {
        appended.term = 1 + group * GROUP * leaders / entries;
        appended.append(GROUP as usize).await?;
    }
    Ok(appended.store.close().await?)
}

async fn fill(log: &Path, bytes: u64) -> Result<()> {
    let mut appended = Appended::open(log, BODY_BYTES).await?;
    while appended.store.state().bytes < bytes {
        appended.append(256).await?;
    }
    Ok(appended.store.close().await?)
}

fn kill_while_appending(log: &Path, after: Duration) -> Result<()> {
    let (mut child, _) = start(log, Part::Append)?;
    #[allow(clippy::disallowed_methods, reason = "a benchmark lives in real time")]
    std::thread::sleep(after);
    ensure!(child.try_wait()?.is_none(), "the appending process has stopped by itself");
    child.kill()?;
    child.wait()?;
    Ok(())
}

/// Time from the start of a child process until it is done, in milliseconds.
fn until_done(log: &Path, part: Part, cached: bool) -> Result<f64> {
    if !cached {
        for file in std::fs::read_dir(log)? {
            let file = std::fs::File::open(file?.path())?;
            file.sync_all()?;
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
    }
    let (mut child, took) = start(log, part)?;
    ensure!(child.wait()?.success(), "a child process failed");
    Ok(took.as_secs_f64() * 1e3)
}

/// Starts a child process, and returns the time until it was done.
fn start(log: &Path, part: Part) -> Result<(Child, Duration)> {
    let name = match part {
        Part::Append => "append",
        Part::Start => "start",
        Part::Floor => "floor",
        Part::Leaders => "leaders",
    };
    let began = now();
    let mut child = Command::new(std::env::current_exe()?)
        .args(["restart", "--part", name, "--directory"])
        .arg(log)
        .stdout(Stdio::piped())
        .spawn()?;
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().context("its output is piped")?).read_line(&mut line)?;
    let took = began.elapsed();
    ensure!(line.trim() == DONE, "unexpected output of {name}: {line:?}");
    Ok((child, took))
}

/// Runs the role of a child process.
fn play(part: Part, log: &Path) -> Result<()> {
    match part {
        Part::Append => LogTypes::run(async {
            let mut appended = Appended::open(log, BODY_BYTES).await?;
            appended.append(1).await?;
            say_done()?;
            loop {
                appended.append(GROUP).await?;
            }
        }),
        Part::Start => LogTypes::run(async {
            let mut appended = Appended::open(log, BODY_BYTES).await?;
            let last = appended.store.state().last.context("the log is empty")?.index;
            for index in [0, last] {
                ensure!(
                    appended.store.read(index, index, 0).await?.len() == 1,
                    "entry {index} is missing"
                );
            }
            appended.append(1).await?;
            say_done()
        }),
        Part::Leaders => LogTypes::run(async {
            let mut store = Appended::open(log, 1).await?.store;
            let (first, last) = (store.log_id(0), store.state().last);
            let (first, last) = first.zip(last).context("the log is empty")?;
            ensure!(!store.get_key_log_ids(first..=last).await?.is_empty(), "no leader was found");
            say_done()
        }),
        Part::Floor => {
            let last = segments(log)?.pop().context("there is no segment")?;
            std::hint::black_box(std::fs::read(last)?);
            say_done()
        }
    }
}

fn say_done() -> Result<()> {
    let mut out = std::io::stdout();
    writeln!(out, "{DONE}")?;
    Ok(out.flush()?)
}

/// The files of all segments, in order.
fn segments(log: &Path) -> Result<Vec<PathBuf>> {
    let paths =
        std::fs::read_dir(log)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    let named = |path: &PathBuf| {
        path.file_name().is_some_and(|n| n.to_string_lossy().starts_with("segment-"))
    };
    let mut segments: Vec<_> = paths.into_iter().filter(named).collect();
    segments.sort();
    Ok(segments)
}
