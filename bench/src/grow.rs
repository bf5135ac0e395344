//! What one more view server costs: the CPU time and the bytes from its start until all views rest again.
//!
//! Each partitioning gets a cluster of its own, with each node in a process. The floor is what the views have spent on
//! loading the same facts.

use crate::figures::Figures;
use crate::loaded::Beam;
use crate::logs::{self, UNLIMITED_MIB};
use crate::operator::Operator;
use crate::usage::{cpu_seconds, loopback_bytes, wait_for_rest};
use anyhow::{Result, ensure};
use beam_client::Position;
use beam_control::repartition::{Layout, Nodes, Plan, plan};
use beam_testbed::{Process, TopologyBuilder, eventually, name};
use beam_wire::{Partitioning, Role};
use std::path::PathBuf;
use std::time::Duration;

const FLOOR: &str = "loading";
const NEW_NODE: &str = "view-new";
const STALL_MAX: Duration = Duration::from_secs(600);
const COUNT: &str = "SELECT (COUNT(*) AS ?n) (COUNT(DISTINCT ?s) AS ?subjects) { ?s ?p ?o }";

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// The partitionings to reach from one partition less
    #[arg(long, value_delimiter = ',', default_value = "5,4+1")]
    to: Vec<Partitioning>,
    /// Run the nodes with this `beam`, to compare releases
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// What the views have spent so far.
#[derive(Clone, Copy)]
struct Spent {
    cpu_seconds: f64,
    megabytes: f64,
}

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut figures = Figures::new("grow");
    for partitioning in &args.to {
        runtime.block_on(measure(&args, *partitioning, &mut figures))?;
    }
    Ok(figures)
}

async fn measure(args: &Args, to: Partitioning, figures: &mut Figures) -> Result<()> {
    let mut beam = start(args, to).await?;
    let empty = Spent::so_far(&beam)?;
    beam.load(&args.file).await?;
    wait_until_all_rest(&beam).await?;
    let loaded = Spent::so_far(&beam)?;
    let expected = beam.client.query_all(COUNT, Position::Latest).await?.rows;

    let before = Spent::so_far(&beam)?;
    beam.nodes.run(&name(NEW_NODE))?;
    repartition(&beam, to).await?;
    wait_until_all_rest(&beam).await?;
    let after = Spent::so_far(&beam)?;

    ensure!(beam.client.query_all(COUNT, Position::Latest).await?.rows == expected, "the facts have changed");
    let row = format!("from {} to {to}", to.count() - 1);
    let load_seconds = loaded.cpu_seconds - empty.cpu_seconds;
    figures.add_to_row(
        &row,
        "CPU of all views",
        after.cpu_seconds - before.cpu_seconds,
        "s",
        Some((FLOOR, load_seconds)),
    );
    let load_megabytes = loaded.megabytes - empty.megabytes;
    figures.add_to_row(&row, "sent", after.megabytes - before.megabytes, "MB", Some((FLOOR, load_megabytes)));
    Ok(())
}

/// Does what `beam views repartition` does, once the new node responds.
async fn repartition(beam: &Beam, partitions: Partitioning) -> Result<()> {
    let (peers, directory) = Operator::of(&beam.nodes).nodes(Role::View)?;
    let nodes = Nodes { env: beam.nodes.env.clone(), peers, directory };
    let layout = Layout { partitions, replicas: 1 };

    let planned = async || Ok(plan(layout, &nodes.survey().await));
    let has_all_nodes = |plan: &Plan| plan.targets.len() == partitions.count() as usize;
    let plan = eventually("all views respond").sees(planned, has_all_nodes).await?;
    Ok(nodes.carry_out(layout, &plan.targets, STALL_MAX, |_| {}).await?)
}

/// Starts all nodes but the new one.
async fn start(args: &Args, to: Partitioning) -> Result<Beam> {
    let from = match to.added() {
        0 => Partitioning::new(to.count() - 1, 0)?,
        added => Partitioning::new(to.count() - added, added - 1)?,
    };
    // Among equal partitions, the one in the middle leaves the most data where it is.
    let new_partition = if to.added() == 0 { to.count().div_ceil(2) } else { to.count() };

    let mut topology = TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log]).node("api", "a", &[Role::Api]);
    for number in 1..=from.count() {
        topology = topology.node(&format!("view-{number}"), "a", &[Role::View]).partition_of(number, from);
    }
    topology = topology.node(NEW_NODE, "a", &[Role::View]).partition_of(new_partition, to);
    topology = topology.with(|topology| topology.view.copy_mib_per_second = Some(UNLIMITED_MIB));

    let program = args.program.clone().map_or_else(std::env::current_exe, Ok)?;
    Beam::of(logs::start_program(program, topology, |node| node.name.as_str() != NEW_NODE).await?).await
}

async fn wait_until_all_rest(beam: &Beam) -> Result<()> {
    futures::future::try_join_all(running_views(beam).map(wait_for_rest)).await.map(drop)
}

fn running_views(beam: &Beam) -> impl Iterator<Item = &Process> {
    beam.nodes.topology.nodes_with(Role::View).filter_map(|node| beam.nodes.process(&node.name).ok())
}

impl Spent {
    fn so_far(beam: &Beam) -> Result<Spent> {
        let cpu_seconds = running_views(beam).map(cpu_seconds).sum::<Result<_>>()?;
        Ok(Spent { cpu_seconds, megabytes: loopback_bytes()? / 1e6 })
    }
}
