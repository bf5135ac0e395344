//! Runs many seeds, each in a process of its own, and reports what they have found.

/// As `println!`, but the program ends quietly if its reader is gone, as after `| head`.
macro_rules! say {
    ($($text:tt)*) => {
        crate::batch::report::line(format_args!($($text)*))
    };
}

pub mod child;
mod report;
mod shrink;

use crate::Args;
use crate::check::{Checker, Violation};
use crate::run::Outcome;
use crate::scenario::Scenario;
use anyhow::Result;
use child::Order;
use report::Totals;
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

pub fn run(args: &Args) -> Result<ExitCode> {
    // In a run, a wrong filter would look like a crash.
    child::logged()?;
    let is_wanted = |seed: &u64| args.with.iter().all(|kind| Scenario::draw(*seed).has(*kind));
    let seeds = Mutex::new(args.seeds.iter().cloned().flatten().filter(is_wanted));
    let (totals, failures) = (Mutex::new(Totals::default()), Mutex::new(Vec::new()));
    let is_over = AtomicBool::new(false);
    let work = || -> Result<()> {
        while let Some(seed) = next(&seeds).filter(|_| !is_over.load(Relaxed)) {
            let order = Order { seed, only: args.only.clone(), planted: args.plant.clone() };
            let (outcome, took) = run_seed(&order, args.twice).inspect_err(|_| is_over.store(true, Relaxed))?;
            report::run(&order, &outcome, args.timeline);
            totals.lock().expect("no holder panics").add(seed, &outcome, took);
            if outcome.violation.is_some() {
                is_over.fetch_or(!args.keep_going, Relaxed);
                failures.lock().expect("no holder panics").push((order, outcome));
            }
        }
        Ok(())
    };
    let jobs = args.jobs.or(std::thread::available_parallelism().ok()).map_or(1, NonZero::get);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("no worker panics"))
    })?;

    let (totals, failures) = (totals.into_inner()?, failures.into_inner()?);
    anyhow::ensure!(totals.runs > 0, "none of these seeds has all of {:?}", args.with);
    let count = failures.len();
    let is_batch = totals.runs > 1 && (count == 0 || args.keep_going);
    totals.print(is_batch);
    match failures.into_iter().min_by_key(|(order, _)| order.seed) {
        Some(_) if args.keep_going => say!("{count} of {} seeds have failed.", totals.runs),
        Some(failure) => {
            // A single run cannot show that two runs differ.
            let is_final = args.no_shrink || failure.1.has_violated(Checker::Determinism);
            let (order, outcome) = if is_final { failure } else { shrink::shrink(failure, jobs)? };
            report::failure(&order, &outcome);
        }
        None if is_batch && !totals.never_reached().is_empty() => {
            say!(
                "No violation, but this batch has never reached {}. Run more seeds.",
                totals.never_reached().join(", ")
            );
            return Ok(ExitCode::from(3));
        }
        None => {
            if is_batch {
                let few = Vec::from_iter(totals.few_seeds().iter().map(u64::to_string));
                say!("These seeds are enough to reach every counter: {}", few.join(","));
            }
            say!("No violation.");
            return Ok(ExitCode::SUCCESS);
        }
    }
    Ok(ExitCode::FAILURE)
}

fn next(seeds: &Mutex<impl Iterator<Item = u64>>) -> Option<u64> {
    seeds.lock().expect("no holder panics").next()
}

fn run_seed(order: &Order, twice: bool) -> Result<(Outcome, std::time::Duration)> {
    let (seed, events) = (order.seed, Scenario::draw(order.seed).events.len());
    if let Some(number) = order.only.iter().flatten().find(|number| **number >= events) {
        anyhow::bail!("seed {seed} has no event {number}: its {events} events are numbered from 0");
    }
    let (mut outcome, took) = order.run()?;
    if twice && outcome.violation.is_none() {
        let (again, _) = order.run()?;
        if again.packets_hash != outcome.packets_hash {
            let lines = outcome.timeline.iter().zip(&again.timeline);
            let differing = lines.into_iter().find(|(a, b)| (a.at, &a.text) != (b.at, &b.text));
            let at = differing.map_or(outcome.simulated, |(line, _)| line.at);
            let text = format!("two processes have sent other packets: {} and {}", outcome.packets, again.packets);
            outcome.violation = Some(Violation { checker: Checker::Determinism, at, text });
        }
    }
    Ok((outcome, took))
}
