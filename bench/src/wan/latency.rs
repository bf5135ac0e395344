//! Latencies of one kind of call from all datacenters, with a fixed number in flight.

use super::operation::{Operation, Site};
use super::run::{Latency, Percentiles, Run};
use anyhow::Result;
use beam_wire::Name;
use beam_wire::env::Env;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hdrhistogram::Histogram;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Tasks that share the calls in flight of one datacenter.
const TASKS_MAX: usize = 4;
/// The longest warm-up before each measurement.
const WARM_MAX: Duration = Duration::from_secs(1);

/// The calls of one task.
struct Calls {
    latency_us: Histogram<u64>,
    answered_in_time: u64,
    failed: u64,
    error: Option<String>,
}

/// Measures all datacenters at the same time. `in_flight` is their sum, but each has at least one
/// call in flight.
pub async fn measure(
    run: &Run,
    sites: &[Site],
    operation: Operation,
    in_flight: usize,
    time: Duration,
) -> Result<Vec<Latency>> {
    let callers =
        futures::future::try_join_all(sites.iter().map(|site| site.caller(operation))).await?;
    let callers = callers.into_iter().map(|caller| {
        let (datacenter, caller) = (caller.site.datacenter.clone(), Arc::new(caller));
        let call = move || {
            let caller = caller.clone();
            async move { caller.call().await }
        };
        (datacenter, call)
    });
    measure_calls(run, &sites[0].env, callers.collect(), operation, in_flight, time).await
}

/// As [`measure`], with any calls from each datacenter.
pub async fn measure_calls<C, F>(
    run: &Run,
    env: &Env,
    callers: Vec<(Name, C)>,
    operation: Operation,
    in_flight: usize,
    time: Duration,
) -> Result<Vec<Latency>>
where
    C: Fn() -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Result<()>> + Send + 'static,
{
    let begin = env.now() + WARM_MAX.min(time / 2);
    let share = (in_flight / callers.len()).max(1);
    let count = share.min(TASKS_MAX);
    let start = |(datacenter, call): (Name, C)| {
        let tasks = (0..count).map(|task| {
            let part = share / count + usize::from(task < share % count);
            let (ended, calls) = oneshot::channel();
            let calling = keep_calling(env.clone(), call.clone(), part, begin, begin + time);
            // The receiver is gone if the measurement was interrupted.
            (env.tasks().serve("bench.call", async move { _ = ended.send(calling.await) }), calls)
        });
        (datacenter, tasks.collect::<Vec<_>>())
    };
    // All start before the first is awaited.
    let started: Vec<_> = callers.into_iter().map(start).collect();
    let mut latencies = Vec::new();
    for (datacenter, tasks) in started {
        let mut all = Calls::new();
        for (_task, calls) in tasks {
            all.add(calls.await?)?;
        }
        let floor_ms = run.floor_ms(operation, &datacenter);
        latencies.push(Latency {
            operation,
            datacenter,
            in_flight,
            count: all.latency_us.len(),
            per_second: all.answered_in_time as f64 / time.as_secs_f64(),
            failed: all.failed,
            error: all.error,
            floor_ms,
            percentiles: Percentiles::of(&all.latency_us, floor_ms),
        });
    }
    Ok(latencies)
}

/// Keeps this many calls in flight until `end`, and waits for the last answers. Only calls after
/// `begin` are recorded.
async fn keep_calling<F: Future<Output = Result<()>>>(
    env: Env,
    call: impl Fn() -> F,
    in_flight: usize,
    begin: Instant,
    end: Instant,
) -> Calls {
    let timed = || async {
        let sent = env.now();
        (call().await, sent, env.now())
    };
    let mut calls = Calls::new();
    let mut flying: FuturesUnordered<_> = (0..in_flight).map(|_| timed()).collect();
    while let Some((outcome, sent, done)) = flying.next().await {
        calls.answered_in_time += u64::from(outcome.is_ok() && (begin..end).contains(&done));
        if sent >= begin {
            calls.record(outcome, done - sent);
        }
        if done < end {
            flying.push(timed());
        }
    }
    calls
}

impl Calls {
    fn new() -> Calls {
        let latency_us = Histogram::new_with_bounds(1, 600_000_000, 3).expect("valid bounds");
        Calls { latency_us, answered_in_time: 0, failed: 0, error: None }
    }

    fn record(&mut self, outcome: Result<()>, took: Duration) {
        match outcome {
            Ok(()) => self.latency_us.saturating_record(took.as_micros() as u64),
            Err(error) => {
                self.failed += 1;
                self.error.get_or_insert_with(|| format!("{error:#}"));
            }
        }
    }

    fn add(&mut self, other: Calls) -> Result<()> {
        self.latency_us.add(&other.latency_us)?;
        self.answered_in_time += other.answered_in_time;
        self.failed += other.failed;
        self.error = self.error.take().or(other.error);
        Ok(())
    }
}
