//! What more cores gain in one view. Two clusters take turns: the view of one is bound to a single
//! core, and that of the other has all.
//!
//! The *serial share* is the part of the view's CPU time that no other core could have taken. It
//! bounds the gain on any machine, also on one with more cores than this.

use super::geometric_mean;
use super::workload::{Case, Workload};
use crate::cores::{on_one_core, usable};
use crate::figures::Figures;
use crate::http_client::metrics;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs;
use crate::usage::{cpu_seconds, now, thread_cpu_seconds};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Position, Row};
use beam_server::local::ports::free_address;
use beam_testbed::TopologyBuilder;
use beam_wire::{Name, Role, Term};
use std::net::SocketAddr;
use std::path::Path;

const FLOOR: &str = "one core";
/// Shorter queries are not listed.
const LARGE_MS: f64 = 20.0;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    workload: Workload,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ViewCores {
    One,
    All,
}

/// A log node, an api node and a view, each in a process of its own.
struct Cluster {
    beam: Beam,
    view: Name,
    metrics: SocketAddr,
}

/// What some work has taken, in milliseconds.
#[derive(Clone, Copy)]
struct Spent {
    elapsed: f64,
    /// The CPU time of the view, and the part of it that any core could have taken.
    cpu: f64,
    parallel: f64,
}

pub fn run(args: Args) -> Result<Figures> {
    ensure!(usable()? > 1, "this benchmark needs at least two cores");
    let home = tempfile::tempdir()?;
    let (file, cases) = args.workload.prepare(home.path())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(&args.workload, &file, &cases))
}

async fn measure(workload: &Workload, file: &Path, cases: &[Case]) -> Result<Figures> {
    let mut figures = Figures::new("cores");
    let one = Cluster::start(workload, ViewCores::One).await?;
    let all = Cluster::start(workload, ViewCores::All).await?;
    let floor = one.load(file).await?;
    let before = all.stage_seconds().await?;
    add_row(&mut figures, "load", all.load(file).await?, floor);
    let (after, facts) = (all.stage_seconds().await?, all.facts().await?);
    for ((stage, before), (_, after)) in before.into_iter().zip(after) {
        figures.add(format!("load, for a fact: {stage}"), 1e6 * (after - before) / facts, "µs");
    }

    let mut large = Vec::new();
    for case in cases {
        let [floor, own] = run_case([&one, &all], case).await.with_context(|| case.name.clone())?;
        if floor.cpu >= LARGE_MS {
            add_row(&mut figures, &case.name, own, floor);
            large.push([floor, own]);
        }
    }

    if !large.is_empty() {
        let mean = |figure: fn(&[Spent; 2]) -> f64| {
            geometric_mean(&Vec::from_iter(large.iter().map(figure)))
        };
        let floor = (FLOOR, mean(|[floor, _]| floor.elapsed));
        figures.add_beside(
            "these queries, geometric mean",
            mean(|[_, own]| own.elapsed),
            "ms",
            floor,
        );
        let mut shares = Vec::from_iter(large.iter().map(|[_, own]| own.serial_percent()));
        figures.add("their serial share, median", median(&mut shares), "%");
    }
    Ok(figures)
}

fn add_row(figures: &mut Figures, row: &str, own: Spent, floor: Spent) {
    figures.add_to_row(row, "time", own.elapsed, "ms", Some((FLOOR, floor.elapsed)));
    figures.add_to_row(row, "CPU of the view", own.cpu, "ms", Some((FLOOR, floor.cpu)));
    figures.add_to_row(row, "serial share", own.serial_percent(), "%", None);
}

/// Returns the medians of each cluster.
async fn run_case(clusters: [&Cluster; 2], case: &Case) -> Result<[Spent; 2]> {
    let mut runs = [Vec::new(), Vec::new()];
    for text in &case.texts {
        let mut rows = [0; 2];
        for ((cluster, runs), rows) in clusters.iter().zip(&mut runs).zip(&mut rows) {
            runs.push(
                cluster
                    .timed(async || cluster.count_rows(text).await.map(|count| *rows = count))
                    .await?,
            );
        }
        ensure!(rows[0] == rows[1], "one core returns {} rows, and all cores {}", rows[0], rows[1]);
    }
    Ok(runs.map(|runs| {
        let of =
            |figure: fn(&Spent) -> f64| median(&mut Vec::from_iter(runs[1..].iter().map(figure)));
        Spent {
            elapsed: of(|run| run.elapsed),
            cpu: of(|run| run.cpu),
            parallel: of(|run| run.parallel),
        }
    }))
}

impl Cluster {
    async fn start(workload: &Workload, cores: ViewCores) -> Result<Cluster> {
        let topology = TopologyBuilder::new(&["a"])
            .node("log", "a", &[Role::Log])
            .node("api", "a", &[Role::Api])
            .node("view", "a", &[Role::View])
            .partition(1, 1);
        let (view, metrics): (Name, _) = ("view".parse()?, free_address()?);
        let mut nodes =
            logs::start_program(workload.program()?, topology, |node| node.name != view).await?;

        let mut command = nodes.home.command(&[]);
        command.args(nodes.node_arguments(&view)).arg("--metrics").arg(metrics.to_string());
        match cores {
            ViewCores::One => on_one_core(|| nodes.spawn(&view, &mut command))??,
            ViewCores::All => nodes.spawn(&view, &mut command)?,
        }
        Ok(Cluster { beam: Beam::of(nodes).await?, view, metrics })
    }

    /// The time is that until the facts can be read. The CPU time includes the merges after that.
    async fn load(&self, file: &Path) -> Result<Spent> {
        let (began, mut elapsed) = (now(), 0.0);
        let load = async || {
            self.beam.load(file).await?;
            elapsed = 1e3 * began.elapsed().as_secs_f64();
            self.beam.rest().await.map(drop)
        };
        let spent = self.timed(load).await?;
        Ok(Spent { elapsed, ..spent })
    }

    async fn count_rows(&self, query: &str) -> Result<usize> {
        let mut answer = self.beam.client.query(query, Position::Recent).await?;
        let (mut row, mut rows) = (Row::new(), 0);
        while answer.next_into(&mut row).await? {
            rows += 1;
        }
        Ok(rows)
    }

    async fn facts(&self) -> Result<f64> {
        let query = "SELECT (COUNT(*) AS ?n) { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
        match &self.beam.client.query_all(query, Position::Recent).await?.rows.concat()[..] {
            [Some(Term::Literal { lexical, .. })] => Ok(lexical.parse()?),
            other => bail!("the count of all facts is {other:?}"),
        }
    }

    async fn timed(&self, work: impl AsyncFnOnce() -> Result<()>) -> Result<Spent> {
        let view = self.beam.nodes.process(&self.view)?;
        let parallel_before = self.parallel_seconds().await?;
        let (cpu_before, began) = (cpu_seconds(view)?, now());
        work().await?;
        let (elapsed, cpu) = (began.elapsed().as_secs_f64(), cpu_seconds(view)? - cpu_before);
        let parallel = self.parallel_seconds().await? - parallel_before;
        Ok(Spent { elapsed: 1e3 * elapsed, cpu: 1e3 * cpu, parallel: 1e3 * parallel })
    }

    /// The CPU time so far of each stage of a load. Of the other processes, only an upper bound of
    /// their serial time is known.
    async fn stage_seconds(&self) -> Result<[(&'static str, f64); 5]> {
        let of_node = |node: &str| cpu_seconds(self.beam.nodes.process(&node.parse()?)?);
        let serial = async |stage: &str| {
            self.metric("beam_serial_cpu_seconds_total", &format!("stage=\"{stage}\"")).await
        };
        Ok([
            ("the thread of the client that sends", thread_cpu_seconds()?),
            ("all threads of the api node", of_node("api")?),
            ("all threads of the log node", of_node("log")?),
            ("serial time of applying", serial("apply").await?),
            ("serial time of merging", serial("merge").await?),
        ])
    }

    async fn parallel_seconds(&self) -> Result<f64> {
        self.metric("beam_parallel_cpu_seconds_total", "").await
    }

    /// Returns the value of a metric of the view, or 0 if its release lacks that metric.
    async fn metric(&self, name: &str, label: &str) -> Result<f64> {
        let text = metrics(self.metrics).await?;
        let sample = text.lines().find(|line| line.starts_with(name) && line.contains(label));
        Ok(sample.and_then(|line| line.rsplit(' ').next()).map_or(Ok(0.0), str::parse)?)
    }
}

impl Spent {
    fn serial_percent(&self) -> f64 {
        100.0 * (1.0 - self.parallel / self.cpu)
    }
}
