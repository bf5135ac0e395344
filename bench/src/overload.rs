//! Query load beyond the capacity of the cluster. The capacity is the highest throughput of
//! closed-loop clients. Then queries are sent at multiples of it, at a fixed rate independent of
//! answers: how many are answered, their latency, and how the rest is refused.
//!
//! The speed of a shared machine varies, so measurements alternate in short rounds, and each load
//! is a multiple of the capacity in the same round.
//!
//! Nodes and clients have half of the cores each, so that generating load does not slow down the
//! nodes. Rates include only queries that were answered while others were sent.

use crate::cluster::{Cluster, Measured};
use crate::cores::{self, Cores};
use crate::figures::Figures;
use anyhow::{Context, Result};
use beam_wire::Name;
use beam_wire::topology::Query;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// Numbers of closed-loop clients, to find the capacity
    #[arg(long, value_delimiter = ',', default_values_t = [8, 32, 128])]
    callers: Vec<usize>,
    /// Duration of each measurement, over all rounds
    #[arg(long, default_value_t = 20.0, value_name = "SECONDS")]
    seconds: f64,
    /// Number of rounds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Queries per second, as multiples of the capacity
    #[arg(long, value_delimiter = ',', default_values_t = [0.5, 2.0, 4.0])]
    loads: Vec<f64>,
    /// Length of the api node's queue, instead of its default
    #[arg(long)]
    waiting: Option<u32>,
    /// Let clients and nodes share all cores
    #[arg(long)]
    together: bool,
}

const API: &str = "api-1";
/// Warm-up before each measurement.
const WARM: Duration = Duration::from_secs(2);

pub fn run(args: Args) -> Result<Figures> {
    let mut figures = Figures::new("overload");
    let cores = if args.together { None } else { Cores::apart()? };
    match &cores {
        Some(cores) => {
            let (nodes, callers) = cores.counts();
            figures.add("cores of the nodes", nodes.into(), "cores");
            figures.add("cores of the clients", callers.into(), "cores");
            cores.become_caller()?;
        }
        None => figures.add("cores shared by nodes and clients", cores::usable()?.into(), "cores"),
    }
    // Its threads inherit the CPU affinity of this one.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let settings = Query { waiting: args.waiting, ..Query::default() };
        let mut cluster = Cluster::prepare(&[(API, settings)], false).await?;
        cluster.cores = cores;
        cluster.start().await?;
        let (api, turn) = (&Name::new(API)?, Duration::from_secs_f64(args.seconds) / args.rounds);
        let mut closed: Vec<Option<Measured>> = args.callers.iter().map(|_| None).collect();
        let mut loaded: Vec<Option<Measured>> = args.loads.iter().map(|_| None).collect();
        ask(&cluster, args.callers[0], WARM).await?;
        for _ in 0..args.rounds {
            let mut most = 0.0;
            for (callers, all) in args.callers.iter().zip(&mut closed) {
                let measured = ask(&cluster, *callers, turn).await?;
                most = measured.per_second().max(most);
                add(all, measured)?;
            }
            for (load, all) in args.loads.iter().zip(&mut loaded) {
                add(all, cluster.query_at_rate(api, most * load, turn).await?)?;
            }
        }
        for (callers, measured) in args.callers.iter().zip(closed.iter().flatten()) {
            figures.add(
                format!("{callers} closed-loop clients"),
                measured.per_second(),
                "queries/s",
            );
            figures.add("  p99", measured.percentile(99.0), "ms");
        }
        let most = closed.iter().flatten().max_by(|a, b| a.per_second().total_cmp(&b.per_second()));
        let most = most.context("--callers is empty")?;
        for (load, measured) in args.loads.iter().zip(loaded.iter().flatten()) {
            report(*load, measured, most, &mut figures);
        }
        Ok(figures)
    })
}

fn add(all: &mut Option<Measured>, more: Measured) -> Result<()> {
    *all = Some(match all.take() {
        Some(before) => before.and(&more)?,
        None => more,
    });
    Ok(())
}

/// The results of one load, compared with the capacity.
fn report(load: f64, loaded: &Measured, most: &Measured, figures: &mut Figures) {
    let floor = ("the capacity", most.per_second());
    figures.add_beside(
        format!("{load} times the capacity: answered"),
        loaded.per_second(),
        "queries/s",
        floor,
    );
    figures.add_beside("  offered", loaded.offered_per_second(), "queries/s", floor);
    for percent in [50.0, 99.0, 100.0] {
        let floor = ("p99 at capacity", most.percentile(99.0));
        figures.add_beside(
            format!("  p{percent} of answers"),
            loaded.percentile(percent),
            "ms",
            floor,
        );
    }
    let all = (loaded.answered + loaded.refused + loaded.failed) as f64;
    figures.add("  refused", 100.0 * loaded.refused as f64 / all, "%");
    if loaded.refused > 0 {
        figures.add(
            "  p99 of refusals",
            loaded.refusal_us.value_at_percentile(99.0) as f64 / 1e3,
            "ms",
        );
    }
    figures.add("  failed otherwise", 100.0 * loaded.failed as f64 / all, "%");
}

/// Runs closed-loop clients: each sends its next query after the answer to the last one.
async fn ask(cluster: &Cluster, callers: usize, time: Duration) -> Result<Measured> {
    let (api, env) = (&Name::new(API)?, &cluster.env);
    let began = env.now();
    let mut measured = Measured::start(began, time)?;
    let one = || async {
        let sent = env.now();
        (cluster.query(api).await, sent)
    };
    let mut asked: FuturesUnordered<_> = (0..callers).map(|_| one()).collect();
    while let Some((outcome, sent)) = asked.next().await {
        measured.add(outcome, sent, env.now())?;
        if env.now() - began < time {
            asked.push(one());
        }
    }
    Ok(measured)
}
