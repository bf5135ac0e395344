//! What the simulator prints.

use super::child::Order;
use crate::check::Checker;
use crate::counters;
use crate::operator::repair::HEALTHY_WITHIN;
use crate::recorder::Line;
use crate::run::Outcome;
use crate::scenario::Scenario;
use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::io::{ErrorKind, Write};
use std::time::Duration;

/// The lines of a timeline that are shown before a violation, and the characters of each.
/// `--timeline` shows all.
const LINES_MAX: usize = 80;
const CHARACTERS_MAX: usize = 200;

/// See `say!`.
pub fn line(text: Arguments<'_>) {
    if let Err(error) = writeln!(std::io::stdout(), "{text}") {
        if error.kind() != ErrorKind::BrokenPipe {
            eprintln!("error: cannot write the report: {error}");
        }
        std::process::exit(2);
    }
}

#[derive(Default)]
pub struct Totals {
    pub runs: usize,
    simulated: Duration,
    took: Duration,
    slowest_healing: Duration,
    counters: BTreeMap<String, u64>,
}

impl Totals {
    pub fn add(&mut self, outcome: &Outcome, took: Duration) {
        self.runs += 1;
        self.simulated += outcome.simulated;
        self.took += took;
        self.slowest_healing = self.slowest_healing.max(outcome.healed_in);
        outcome
            .counters
            .iter()
            .for_each(|(name, count)| *self.counters.entry(name.clone()).or_default() += count);
    }

    pub fn never_reached(&self, required: &[String]) -> Vec<String> {
        required.iter().filter(|name| !self.counters.contains_key(*name)).cloned().collect()
    }

    pub fn print(&self, with_counters: bool) {
        for (title, names) in counters::by_title().into_iter().filter(|_| with_counters) {
            say!("\n{title}");
            for row in names.chunks(4) {
                let cell = |name: &String| {
                    format!("{:>8} {name:<22}", self.counters.get(name).unwrap_or(&0))
                };
                say!("{}", row.iter().map(cell).collect::<String>().trim_end());
            }
        }
        let (hours, rate) =
            (self.simulated.as_secs_f64() / 3600.0, self.simulated.div_duration_f64(self.took));
        say!(
            "\nSeeds: {}. Simulated: {hours:.2} cluster-hours, {rate:.0} for each core-hour.",
            self.runs
        );
        if !self.slowest_healing.is_zero() {
            say!(
                "Slowest healing: {} s, of at most {} s.",
                self.slowest_healing.as_secs(),
                HEALTHY_WITHIN.as_secs()
            );
        }
    }
}

/// One line for a run, after its timeline if that is wanted.
pub fn run(order: &Order, outcome: &Outcome, with_timeline: bool) {
    let timeline =
        if with_timeline { lines(&outcome.timeline, usize::MAX).concat() } else { String::new() };
    let result = match &outcome.violation {
        Some(violation) => {
            format!(
                "VIOLATION of {:?} at {:.3} s: {}",
                violation.checker,
                violation.at.as_secs_f64(),
                violation.text
            )
        }
        None => format!("{:016x}  {}", outcome.packets_hash, order.scenario()),
    };
    say!("{timeline}seed {}: {result}", order.seed);
}

pub fn failure(order: &Order, outcome: &Outcome) {
    let Some(violation) = &outcome.violation else { return };
    let scenario = order.scenario();
    say!("\nSeed {}: {}", order.seed, order.whole_scenario());
    if scenario.has_shared_bucket() {
        say!(
            "A node is named by its cluster and its datacenter. Clusters named `check` restore a \
             copy of the bucket."
        );
    } else {
        say!("A node is named by its datacenter and its roles: l for log, v for view, a for api.");
    }
    say!("\nEvents of this run");
    events(&scenario, &outcome.timeline).iter().for_each(|line| say!("{line}"));
    let before = outcome.timeline.partition_point(|line| line.at <= violation.at);
    let lines = lines(&outcome.timeline[..before], CHARACTERS_MAX);
    let shown = &lines[lines.len().saturating_sub(LINES_MAX)..];
    say!(
        "\nTimeline in seconds: the last {} of {} lines\n{}",
        shown.len(),
        lines.len(),
        shown.concat()
    );
    say!(
        "VIOLATION of {:?} at {:.3} s: {}",
        violation.checker,
        violation.at.as_secs_f64(),
        violation.text
    );
    let how = if violation.checker == Checker::Determinism { "--twice" } else { "--no-shrink" };
    say!(
        "\nTo repeat it: cargo run --release -p beam-sim -- {} --timeline {how}",
        order.arguments().join(" ")
    );
}

/// What each event has done first, in the order of time. That of their numbers differs, because
/// operations wait for one another.
fn events(scenario: &Scenario, timeline: &[Line]) -> Vec<String> {
    let (mut fired, mut others) = (Vec::new(), Vec::new());
    for event in &scenario.events {
        let beginnings = [format!("{event}:"), format!("{event} is not done")];
        match timeline
            .iter()
            .find(|line| beginnings.iter().any(|beginning| line.text.starts_with(beginning)))
        {
            Some(line) => fired.push(line),
            None => others.push(format!("{:>9}  {event} has not fired", "")),
        }
    }
    fired.sort_by_key(|line| line.at);
    fired
        .iter()
        .map(|line| format!("{:>9.3}  {}", line.at.as_secs_f64(), line.text))
        .chain(others)
        .collect()
}

/// Leaves out a line if its node has said the same just before.
fn lines(timeline: &[Line], characters_max: usize) -> Vec<String> {
    let mut last: BTreeMap<&str, &str> = BTreeMap::new();
    let new = timeline.iter().filter(|line| {
        line.text == "starts" || last.insert(&line.by, &line.text) != Some(&line.text)
    });
    new.map(|Line { at, by, text }| {
        format!(
            "{:>9.3}  {by:<9} {}\n",
            at.as_secs_f64(),
            text.chars().take(characters_max).collect::<String>()
        )
    })
    .collect()
}
