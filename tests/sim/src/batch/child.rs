//! One run in a process of its own. So runs share nothing, and one that aborts or spins is a
//! finding like any other.

use crate::Args;
use crate::check::{Checker, Violation};
use crate::run::{self, Outcome};
use crate::scenario::{Kind, Scenario, Story};
use anyhow::{Context, Result};
use beam_wire::probe::Bug;
use rustix::process::{Resource, Rlimit, setrlimit};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use tracing_subscriber::filter::Targets;

/// Without optimisation, the future of a whole cluster needs a large stack.
const STACK_BYTES: usize = 256 << 20;
/// A run that computes for longer than this in a simulated hour is spinning: virtual time advances
/// only while all tasks wait.
const PROCESSOR_SECONDS_MAX: u64 = if cfg!(debug_assertions) { 1800 } else { 300 };
/// A whole cluster with its few thousand facts needs a fraction of this.
const MEMORY_KIB_MAX: u64 = 2 << 20;

/// What to run.
#[derive(Clone)]
pub struct Order {
    pub seed: u64,
    /// Without a story, the seed draws the whole scenario.
    pub story: Option<Story>,
    /// The numbers of the events that happen; by default all.
    pub only: Option<Vec<usize>>,
    pub planted: Vec<Bug>,
}

impl Order {
    pub fn new(args: &Args, seed: u64) -> Order {
        Order {
            seed,
            story: args.story.clone(),
            only: args.only.clone(),
            planted: args.plant.clone(),
        }
    }

    /// The scenario with all of its events.
    pub fn whole_scenario(&self) -> Scenario {
        match &self.story {
            Some(story) => story.scenario(self.seed),
            None => Scenario::draw(self.seed),
        }
    }

    /// Whether the scenario has events of all these kinds.
    pub fn has_all(&self, kinds: &[Kind]) -> bool {
        let scenario = self.whole_scenario();
        kinds.iter().all(|kind| scenario.has(*kind))
    }

    pub fn scenario(&self) -> Scenario {
        let mut scenario = self.whole_scenario();
        scenario
            .events
            .retain(|event| self.only.as_ref().is_none_or(|only| only.contains(&event.number)));
        scenario
    }

    /// The arguments with which the simulator repeats this run.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = vec!["--seeds".to_owned(), self.seed.to_string()];
        if let Some(story) = &self.story {
            arguments.extend(["--story".to_owned(), story.file.display().to_string()]);
        }
        arguments
            .extend(self.planted.iter().flat_map(|bug| ["--plant".to_owned(), format!("{bug:?}")]));
        if let Some(only) = &self.only {
            arguments.push("--only".into());
            arguments.extend(
                (!only.is_empty())
                    .then(|| only.iter().map(usize::to_string).collect::<Vec<_>>().join(",")),
            );
        }
        arguments
    }

    /// Also returns the real time that it took.
    #[allow(clippy::disallowed_methods, reason = "this measures the simulator itself")]
    pub fn run(&self) -> Result<(Outcome, Duration)> {
        // Views sync real files thousands of times, which costs nothing in memory.
        let in_memory = std::env::var_os("TMPDIR").is_none().then_some(Path::new("/dev/shm"));
        let directory = in_memory
            .and_then(|memory| tempfile::tempdir_in(memory).ok())
            .map_or_else(tempfile::tempdir, Ok)?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("--child")
            .args(self.arguments())
            .current_dir(&directory)
            .env("TMPDIR", directory.path());
        let began = Instant::now();
        let output = command.output().context("cannot start the process of a run")?;
        let outcome = if output.status.success() {
            serde_json::from_slice(&output.stdout)?
        } else {
            let text = format!(
                "the process has ended with {}: {}",
                output.status,
                String::from_utf8_lossy(&output.stderr).trim()
            );
            Outcome {
                violation: Some(Violation { checker: Checker::Panic, at: Duration::ZERO, text }),
                ..Outcome::default()
            }
        };
        Ok((outcome, began.elapsed()))
    }
}

/// What that process does.
pub fn serve(args: &Args) -> Result<ExitCode> {
    let order = Order::new(args, args.seeds[0].start);
    let seconds = Some(PROCESSOR_SECONDS_MAX * (1 + order.scenario().length.as_secs() / 3600));
    setrlimit(Resource::Cpu, Rlimit { current: seconds, maximum: seconds })?;
    let logged = logged()?;
    let run = move || run::run(order.scenario(), order.planted, logged);
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(run)?;
    let mut outcome =
        thread.join().map_err(|_| anyhow::anyhow!("the simulator has panicked"))??;
    if let Some(kib) = peak_memory_kib().filter(|kib| *kib > MEMORY_KIB_MAX) {
        let text = format!("the cluster has taken {} MiB of memory", kib >> 10);
        outcome.violation.get_or_insert(Violation {
            checker: Checker::Resources,
            at: outcome.simulated,
            text,
        });
    }
    println!("{}", serde_json::to_string(&outcome)?);
    Ok(ExitCode::SUCCESS)
}

/// What nodes log into the timeline.
pub fn logged() -> Result<Targets> {
    let filter = std::env::var("BEAM_LOG").unwrap_or_else(|_| "beam=info".to_owned());
    filter.parse().with_context(|| {
        format!("BEAM_LOG={filter} is no filter: write it as in beam=info,beam_view=debug")
    })
}

/// Returns the peak memory of this process, or none on systems other than Linux.
fn peak_memory_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}
