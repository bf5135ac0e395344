//! A simulator of whole clusters: the real nodes and the real SDK, in one thread of virtual time,
//! under random faults. docs/internals/testing.md says how to use it.
//!
//! A seed draws a [`scenario`]. A [`run`] builds its [`site`], and lets the [`work`] of clients,
//! the [`faults`] and an [`operator`] act on it at the same time. Then everything heals, and the
//! operator follows the remedies of the status. The [`recorder`] keeps what happened, and the
//! checkers ([`check`]) judge it. A [`batch`] runs each seed in a process of its own.
//!
//! Every fifth seed runs several small clusters around a [`shared_bucket`] instead, and another
//! fifth has only [`pairs`] of faults.
//!
//! It does not simulate the HTTP gateway, the time that computing takes between two awaits, or
//! nodes of older releases.

// The compiler follows the future of a whole node to see that it is `Send`.
#![recursion_limit = "256"]

mod backups;
mod batch;
mod chance;
mod check;
mod counters;
mod drills;
mod faults;
mod operator;
mod pairs;
mod recorder;
mod run;
mod scenario;
mod shared_bucket;
mod site;
mod wear;
mod work;

use beam_wire::probe::Bug;
use clap::Parser;
use scenario::{Kind, Story};
use std::fmt::Debug;
use std::num::NonZero;
use std::ops::Range;
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates clusters of Beam under random faults, and checks everything that they answer.
///
/// Exits with 1 after a violation, or if a bug of --find survives. Exits with 3 if a batch of
/// several seeds has never reached some fault or branch.
#[derive(Parser)]
#[command(name = "beam-sim")]
struct Args {
    /// The seeds, separated by commas: each a number, or FROM..TO without TO
    #[arg(
        long,
        required = true,
        value_delimiter = ',',
        value_parser = parse_seeds,
        value_name = "SEEDS"
    )]
    seeds: Vec<Range<u64>>,
    /// Take the events and the work from this file, such as tests/sim/stories/disks.toml
    #[arg(long, value_parser = read_story, value_name = "FILE")]
    story: Option<Story>,
    /// Start no more seeds once all counters are reached; with --story, those of the story
    #[arg(long)]
    until_reached: bool,
    /// Search for a seed that finds each of these planted bugs in its story; without a value, each
    /// of all
    #[arg(long, value_delimiter = ',', num_args = 0.., value_name = "BUGS")]
    #[arg(value_parser = |text: &str| by_name(text, Bug::ALL))]
    #[arg(
        conflicts_with_all = ["until_reached", "only", "plant", "twice", "timeline", "keep_going"]
    )]
    find: Option<Vec<Bug>>,
    /// How many seeds run at once; by default one for each core
    #[arg(long, value_name = "N")]
    jobs: Option<NonZero<usize>>,
    /// Run only the seeds whose scenario has all of these kinds of events, such as LostMajority
    #[arg(
        long,
        value_delimiter = ',',
        value_parser = |text: &str| by_name(text, Kind::ALL),
        value_name = "KINDS"
    )]
    with: Vec<Kind>,
    /// Run only the seeds in which several clusters share the bucket of a backup
    #[arg(long, conflicts_with = "story")]
    shared_bucket: bool,
    /// Let only the events with these numbers happen; without a value, none
    #[arg(long, value_delimiter = ',', num_args = 0.., value_name = "NUMBERS")]
    only: Option<Vec<usize>>,
    /// Plant these bugs in the code, such as AckBeforeQuorum
    #[arg(
        long,
        value_delimiter = ',',
        value_parser = |text: &str| by_name(text, Bug::ALL),
        value_name = "BUGS"
    )]
    plant: Vec<Bug>,
    /// Run each seed in two processes, and fail if they differ in any packet
    #[arg(long)]
    twice: bool,
    /// Print the whole timeline of each run
    #[arg(long)]
    timeline: bool,
    /// Go on after a violation, and print only one line for it
    #[arg(long)]
    keep_going: bool,
    /// Report a violation without searching for the fewest events that cause it
    #[arg(long)]
    no_shrink: bool,
    /// Run one seed in this process and in this directory, and print its outcome as JSON
    #[arg(long, hide = true)]
    child: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let ended = if args.child { batch::child::serve(&args) } else { batch::run(&args) };
    ended.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| {
        text.parse::<u64>().map_err(|_| format!("\"{text}\" is no number: write 7, or 0..100"))
    };
    let seeds = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => number(text)?..number(text)?.saturating_add(1),
    };
    if seeds.is_empty() {
        Err("the range has no seed: its end is not included".into())
    } else {
        Ok(seeds)
    }
}

fn read_story(file: &str) -> Result<Story, String> {
    Story::read(file.as_ref()).map_err(|error| format!("{error:#}"))
}

fn by_name<T: Copy + Debug>(text: &str, all: &[T]) -> Result<T, String> {
    let found = all.iter().find(|each| format!("{each:?}").eq_ignore_ascii_case(text));
    found.copied().ok_or_else(|| format!("choose one of {all:?}"))
}
