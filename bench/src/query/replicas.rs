//! What idle replicas gain for one large query. Two clusters take turns: one has a single view, and
//! the other has several.
//!
//! All views are bound to one core, as on machines of one core each. They have to share that core
//! here, so the figures are CPU times.

use super::geometric_mean;
use super::workload::{Case, Workload};
use crate::cores::on_one_core;
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs;
use crate::usage::cpu_seconds;
use anyhow::{Context, Result, ensure};
use beam_client::{Position, Row};
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use beam_wire::topology::Node;
use std::path::Path;

const FLOOR: &str = "one view";
/// Shorter queries are not listed, nor are those with more rows.
const LARGE_MS: f64 = 40.0;
const ROWS_MAX: usize = 1000;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    workload: Workload,
    /// The number of views that hold all facts
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(2..))]
    replicas: u8,
}

/// CPU times in milliseconds.
#[derive(Clone, Copy)]
struct Spent {
    busiest_view: f64,
    /// The CPU time of the api node and of all views.
    all: f64,
    rows: usize,
}

pub fn run(args: Args) -> Result<Figures> {
    let home = tempfile::tempdir()?;
    let (file, cases) = args.workload.prepare(home.path())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(&args, &file, &cases))
}

async fn measure(args: &Args, file: &Path, cases: &[Case]) -> Result<Figures> {
    let mut figures = Figures::new("replicas");
    let one = loaded(&args.workload, 1, file).await?;
    let several = loaded(&args.workload, args.replicas, file).await?;

    let mut large = Vec::new();
    for case in cases {
        let [floor, own] =
            run_case([&one, &several], case).await.with_context(|| case.name.clone())?;
        if floor.busiest_view >= LARGE_MS && floor.rows <= ROWS_MAX {
            add_row(&mut figures, &case.name, own, floor);
            large.push([floor, own]);
        }
    }
    if !large.is_empty() {
        let [floor, own] = [0, 1].map(|cluster| {
            let mean = |figure: fn(&Spent) -> f64| {
                geometric_mean(&Vec::from_iter(large.iter().map(|pair| figure(&pair[cluster]))))
            };
            Spent {
                busiest_view: mean(|spent| spent.busiest_view),
                all: mean(|spent| spent.all),
                rows: 0,
            }
        });
        add_row(&mut figures, "these queries, geometric mean", own, floor);
    }
    Ok(figures)
}

fn add_row(figures: &mut Figures, row: &str, own: Spent, floor: Spent) {
    figures.add_to_row(
        row,
        "CPU of the busiest view",
        own.busiest_view,
        "ms",
        Some((FLOOR, floor.busiest_view)),
    );
    figures.add_to_row(row, "CPU of all nodes", own.all, "ms", Some((FLOOR, floor.all)));
}

async fn loaded(workload: &Workload, replicas: u8, file: &Path) -> Result<Beam> {
    let mut topology =
        TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log]).node("api", "a", &[Role::Api]);
    for number in 1..=replicas {
        topology = topology.node(&format!("view-{number}"), "a", &[Role::View]);
    }
    let mut nodes =
        logs::start_program(workload.program()?, topology, |node| !node.has_role(Role::View))
            .await?;
    for view in nodes.topology.clone().nodes_with(Role::View) {
        on_one_core(|| nodes.run(&view.name))??;
    }

    let beam = Beam::of(nodes).await?;
    beam.load(file).await?;
    beam.rest().await?;
    Ok(beam)
}

/// Returns the medians of each cluster.
async fn run_case(clusters: [&Beam; 2], case: &Case) -> Result<[Spent; 2]> {
    // Any replica may get a query that is not split, so all caches must be warm.
    for _ in clusters[1].nodes.topology.nodes_with(Role::View) {
        timed(clusters[1], &case.texts[0]).await?;
    }
    let mut runs = Vec::new();
    for text in &case.texts {
        let [floor, own] = [timed(clusters[0], text).await?, timed(clusters[1], text).await?];
        ensure!(
            floor.rows == own.rows,
            "one view returns {} rows, and several {}",
            floor.rows,
            own.rows
        );
        runs.push([floor, own]);
    }
    Ok([0, 1].map(|cluster| {
        let of = |figure: fn(&Spent) -> f64| {
            median(&mut Vec::from_iter(runs[1..].iter().map(|run| figure(&run[cluster]))))
        };
        Spent {
            busiest_view: of(|run| run.busiest_view),
            all: of(|run| run.all),
            rows: runs[1][cluster].rows,
        }
    }))
}

async fn timed(beam: &Beam, query: &str) -> Result<Spent> {
    let nodes =
        Vec::from_iter(beam.nodes.topology.nodes.iter().filter(|node| !node.has_role(Role::Log)));
    let milliseconds = |node: &Node| Ok(1e3 * cpu_seconds(beam.nodes.process(&node.name)?)?);
    let before = nodes.iter().copied().map(milliseconds).collect::<Result<Vec<_>>>()?;

    let mut answer = beam.client.query(query, Position::Recent).await?;
    let (mut row, mut spent) = (Row::new(), Spent { busiest_view: 0.0, all: 0.0, rows: 0 });
    while answer.next_into(&mut row).await? {
        spent.rows += 1;
    }

    for (node, before) in nodes.into_iter().zip(before) {
        let own = milliseconds(node)? - before;
        spent.all += own;
        if node.has_role(Role::View) {
            spent.busiest_view = spent.busiest_view.max(own);
        }
    }
    Ok(spent)
}
