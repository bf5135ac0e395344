//! Runs many seeds, each in a process of its own, and reports what they have found.

/// As `println!`, but the program ends quietly if its reader is gone, as after `| head`.
macro_rules! say {
    ($($text:tt)*) => {
        crate::batch::report::line(format_args!($($text)*))
    };
}

pub mod child;
mod find;
mod report;
mod shrink;

use crate::check::{Checker, Violation};
use crate::run::Outcome;
use crate::{Args, counters};
use anyhow::Result;
use child::Order;
use report::Totals;
use std::num::NonZero;
use std::ops::ControlFlow::{self, Break, Continue};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

pub fn run(args: &Args) -> Result<ExitCode> {
    // In a run, a wrong filter would look like a crash.
    child::logged()?;
    let jobs = args.jobs.or(std::thread::available_parallelism().ok()).map_or(1, NonZero::get);
    if let Some(bugs) = &args.find {
        return find::run(args, bugs, jobs);
    }

    let required = match &args.story {
        Some(story) => story.counters(),
        None if args.shared_bucket => counters::of_shared_bucket(),
        None => counters::all(),
    };
    let totals = Mutex::new(Totals::default());
    let failures = Mutex::new(Vec::new());
    in_parallel(jobs, orders(args), |order| {
        let (outcome, took) = run_seed(&order, args.twice)?;
        report::run(&order, &outcome, args.timeline);
        let mut totals = totals.lock().expect("no holder panics");
        totals.add(&outcome, took);

        let mut is_over = args.until_reached && totals.never_reached(&required).is_empty();
        if outcome.violation.is_some() {
            is_over |= !args.keep_going;
            failures.lock().expect("no holder panics").push((order, outcome));
        }
        Ok(if is_over { Break(()) } else { Continue(()) })
    })?;

    let (totals, failures) = (totals.into_inner()?, failures.into_inner()?);
    if totals.runs == 0 && args.with.is_empty() {
        anyhow::bail!("none of these seeds has a shared bucket: only every fifth seed has one");
    }
    anyhow::ensure!(totals.runs > 0, "none of these seeds has all of {:?}", args.with);
    let count = failures.len();
    let is_batch = (totals.runs > 1 || args.until_reached) && (count == 0 || args.keep_going);
    totals.print(is_batch);
    let never_reached = totals.never_reached(&required);
    match failures.into_iter().min_by_key(|(order, _)| order.seed) {
        Some(_) if args.keep_going => say!("{count} of {} seeds have failed.", totals.runs),
        Some(failure) => {
            // A single run cannot show that two runs differ.
            let is_final = args.no_shrink || failure.1.has_violated(Checker::Determinism);
            let (order, outcome) = if is_final { failure } else { shrink::shrink(failure, jobs)? };
            report::failure(&order, &outcome);
        }
        None if is_batch && !never_reached.is_empty() => {
            say!(
                "No violation, but this batch has never reached {}. Run more seeds.",
                never_reached.join(", ")
            );
            return Ok(ExitCode::from(3));
        }
        None => {
            say!("No violation.");
            return Ok(ExitCode::SUCCESS);
        }
    }
    Ok(ExitCode::FAILURE)
}

/// The runs that the arguments ask for.
fn orders(args: &Args) -> impl Iterator<Item = Order> + Send {
    let seeds = args.seeds.iter().cloned().flatten();
    let orders = seeds.map(|seed| Order::new(args, seed)).filter(|order| order.has_all(&args.with));
    orders.filter(|order| !args.shared_bucket || order.whole_scenario().has_shared_bucket())
}

/// Works on several items at once. After an error or a `Break`, it finishes those that have begun,
/// and begins no more.
fn in_parallel<T>(
    jobs: usize,
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> Result<ControlFlow<()>> + Sync,
) -> Result<()> {
    let items = Mutex::new(items);
    let next = || items.lock().expect("no holder panics").next();
    let is_over = AtomicBool::new(false);
    let worker = || -> Result<()> {
        while !is_over.load(Relaxed)
            && let Some(item) = next()
        {
            let flow = work(item).inspect_err(|_| is_over.store(true, Relaxed))?;
            is_over.fetch_or(flow.is_break(), Relaxed);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("no worker panics"))
    })
}

fn run_seed(order: &Order, twice: bool) -> Result<(Outcome, std::time::Duration)> {
    let (seed, events) = (order.seed, order.whole_scenario().events.len());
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
            let text = format!(
                "two processes have sent other packets: {} and {}",
                outcome.packets, again.packets
            );
            outcome.violation = Some(Violation { checker: Checker::Determinism, at, text });
        }
    }
    Ok((outcome, took))
}
