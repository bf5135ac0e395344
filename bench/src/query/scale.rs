//! What more view servers gain. One log node, one api node and each view run in a process of their
//! own.
//!
//! With a machine for each process, the busiest one sets the pace. So this measures CPU time, which
//! says that even if the processes share two cores. All clusters run at once and take turns. The
//! first one is the floor of the others, and their answers must have as many rows as its own.

use super::geometric_mean;
use super::workload::{Case, Workload};
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs;
use crate::usage::{cpu_seconds, loopback_bytes, own_cpu_seconds, written_bytes};
use anyhow::{Context, Result, ensure};
use beam_client::Position;
use beam_rdf::read::open;
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use std::path::Path;

const FLOOR: &str = "the first cluster";
/// A query is counted as slow if its busiest process takes more than this many times as long as in
/// the first cluster.
const RATIO_MAX: f64 = 2.0;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    workload: Workload,
    /// The numbers of partitions to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [1, 2, 4, 8],
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    partitions: Vec<u32>,
}

/// What a cluster has spent on some work.
#[derive(Clone)]
struct Spent {
    /// The CPU time of each process: the log node, the api node, and then the views.
    cpu_ms: Vec<f64>,
    /// The bytes between all processes, including the client.
    bytes: f64,
    /// The requests of the api node to views.
    requests: f64,
}

/// What a load has cost until the views rest again.
struct Load {
    nodes: Spent,
    client_ms: f64,
    /// The CPU time for reading the same file on one thread, and dropping its facts.
    reader_ms: f64,
    /// The bytes that all views together have written.
    written_bytes: f64,
    kept_bytes: f64,
}

pub fn run(args: Args) -> Result<Figures> {
    let home = tempfile::tempdir()?;
    let (file, cases) = args.workload.prepare(home.path())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(&args, &file, &cases))
}

async fn measure(args: &Args, file: &Path, cases: &[Case]) -> Result<Figures> {
    let mut figures = Figures::new("scale");
    let mut clusters = Vec::new();
    let mut loads = Vec::new();
    for partitions in &args.partitions {
        let beam = start(args, *partitions).await?;
        loads.push(load(&beam, file).await?);
        clusters.push(beam);
        eprintln!("Beam in {partitions}: loaded");
    }
    add_loads(&mut figures, args, &loads);

    let mut by_case = Vec::new();
    for case in cases {
        let spent = run_case(&clusters, case).await.with_context(|| case.name.clone())?;
        add_rows(&mut figures, args, &case.name, &spent);
        by_case.push(spent);
    }
    add_totals(&mut figures, args, &by_case);
    Ok(figures)
}

async fn start(args: &Args, partitions: u32) -> Result<Beam> {
    let mut topology =
        TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log]).node("api", "a", &[Role::Api]);
    for i in 1..=partitions {
        topology = topology.node(&format!("view-{i}"), "a", &[Role::View]).partition(i, partitions);
    }
    let program = args.workload.program()?;
    Beam::of(logs::start_program(program, topology, |_| true).await?).await
}

async fn load(beam: &Beam, file: &Path) -> Result<Load> {
    let before_reading = own_cpu_seconds()?;
    open(file, None, 1)?.try_for_each(|quad| quad.map(drop))?;
    let (before_loading, before) = (own_cpu_seconds()?, Spent::so_far(beam)?);
    beam.load(file).await?;
    let client_ms = 1e3 * (own_cpu_seconds()? - before_loading);

    let kept_bytes = beam.rest().await? as f64;
    let views = beam.nodes.topology.nodes_with(Role::View);
    Ok(Load {
        nodes: Spent::so_far(beam)?.with(&before, |now, before| now - before),
        client_ms,
        reader_ms: 1e3 * (before_loading - before_reading),
        written_bytes: views
            .map(|view| written_bytes(beam.nodes.process(&view.name)?))
            .sum::<Result<_>>()?,
        kept_bytes,
    })
}

fn add_loads(figures: &mut Figures, args: &Args, loads: &[Load]) {
    add_rows(figures, args, "load", &Vec::from_iter(loads.iter().map(|load| load.nodes.clone())));
    for (partitions, load) in args.partitions.iter().zip(loads) {
        let all_ms = load.nodes.all_ms() + load.client_ms;
        let name = format!("load in {partitions}, all with the client");
        figures.add_beside(name, all_ms, "ms", ("the reader alone", load.reader_ms));
        let name = format!("load in {partitions}, written by views");
        figures.add_beside(
            name,
            load.written_bytes / 1e6,
            "MB",
            ("their size", load.kept_bytes / 1e6),
        );
    }
}

/// Returns the medians of each cluster.
async fn run_case(clusters: &[Beam], case: &Case) -> Result<Vec<Spent>> {
    let mut runs = vec![Vec::new(); clusters.len()];
    for text in &case.texts {
        let mut expected = None;
        for (beam, runs) in clusters.iter().zip(&mut runs) {
            let (rows, spent) = ask(beam, text).await?;
            let expected = *expected.get_or_insert(rows);
            ensure!(
                rows == expected,
                "one cluster returns {rows} rows, and the first one {expected}"
            );
            runs.push(spent);
        }
    }
    Ok(runs.iter().map(|runs| Spent::median(&runs[1..])).collect())
}

/// Also returns the number of rows.
async fn ask(beam: &Beam, query: &str) -> Result<(usize, Spent)> {
    let before = Spent::so_far(beam)?;
    let mut answer = beam.client.query(query, Position::Recent).await?;
    let mut rows = 0;
    while answer.next().await?.is_some() {
        rows += 1;
    }

    let requests = answer.summary().context("the answer has no summary")?.requests.into();
    let spent = Spent::so_far(beam)?.with(&before, |now, before| now - before);
    Ok((rows, Spent { requests, ..spent }))
}

/// Adds a row for each cluster.
fn add_rows(figures: &mut Figures, args: &Args, name: &str, spent: &[Spent]) {
    for (partitions, own) in args.partitions.iter().zip(spent) {
        let row = format!("{name} in {partitions}");
        let floor = &spent[0];
        figures.add_to_row(
            &row,
            "busiest",
            own.busiest_ms(),
            "ms",
            Some((FLOOR, floor.busiest_ms())),
        );
        figures.add_to_row(&row, "api node", own.cpu_ms[1], "ms", None);
        figures.add_to_row(
            &row,
            "busiest view",
            own.busiest_view_ms(),
            "ms",
            Some((FLOOR, floor.busiest_view_ms())),
        );
        figures.add_to_row(&row, "all", own.all_ms(), "ms", Some((FLOOR, floor.all_ms())));
        figures.add_to_row(&row, "sent", own.bytes / 1e3, "kB", None);
        figures.add_to_row(&row, "to views", own.requests, "requests", None);
    }
}

/// `by_case` has what each cluster has spent on each query.
fn add_totals(figures: &mut Figures, args: &Args, by_case: &[Vec<Spent>]) {
    let of_cluster = |cluster: usize| by_case.iter().map(move |spent| spent[cluster].clone());
    let sum = |cluster| of_cluster(cluster).reduce(|sum, spent| sum.with(&spent, |a, b| a + b));
    add_rows(
        figures,
        args,
        "all queries",
        &Vec::from_iter((0..args.partitions.len()).filter_map(sum)),
    );

    let busiest = |cluster| Vec::from_iter(of_cluster(cluster).map(|spent| spent.busiest_ms()));
    let floors = busiest(0);
    for (cluster, partitions) in args.partitions.iter().enumerate().skip(1) {
        let own = busiest(cluster);
        let name = format!("busiest in {partitions}, geometric mean");
        figures.add_beside(name, geometric_mean(&own), "ms", (FLOOR, geometric_mean(&floors)));
        let slow =
            own.iter().zip(&floors).filter(|(own, floor)| **own > RATIO_MAX * **floor).count();
        figures.add(format!("busiest in {partitions}, above {RATIO_MAX}"), slow as f64, "queries");
    }
}

impl Spent {
    fn so_far(beam: &Beam) -> Result<Spent> {
        let nodes = beam.nodes.topology.nodes.iter();
        let cpu_ms = nodes.map(|node| Ok(1e3 * cpu_seconds(beam.nodes.process(&node.name)?)?));
        Ok(Spent {
            cpu_ms: cpu_ms.collect::<Result<_>>()?,
            bytes: loopback_bytes()?,
            requests: 0.0,
        })
    }

    /// Combines each of its figures with that of another.
    fn with(&self, other: &Spent, combine: fn(f64, f64) -> f64) -> Spent {
        Spent {
            cpu_ms: self
                .cpu_ms
                .iter()
                .zip(&other.cpu_ms)
                .map(|(own, other)| combine(*own, *other))
                .collect(),
            bytes: combine(self.bytes, other.bytes),
            requests: combine(self.requests, other.requests),
        }
    }

    fn median(runs: &[Spent]) -> Spent {
        let of =
            |figure: &dyn Fn(&Spent) -> f64| median(&mut Vec::from_iter(runs.iter().map(figure)));
        Spent {
            cpu_ms: (0..runs[0].cpu_ms.len())
                .map(|process| of(&|run| run.cpu_ms[process]))
                .collect(),
            bytes: of(&|run| run.bytes),
            requests: of(&|run| run.requests),
        }
    }

    fn busiest_ms(&self) -> f64 {
        highest(&self.cpu_ms)
    }

    fn busiest_view_ms(&self) -> f64 {
        highest(&self.cpu_ms[2..])
    }

    fn all_ms(&self) -> f64 {
        self.cpu_ms.iter().sum()
    }
}

fn highest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}
