//! What one more view server costs: the CPU time and the bytes from its start until all views rest
//! again.
//!
//! Each partitioning gets a cluster of its own, with default settings and each node in a process.
//! The floor is what the views have spent on loading the same facts. With many copies of a file,
//! and with queries, this is the life of a large database.

use crate::copies::Copies;
use crate::dataset::Texts;
use crate::figures::Figures;
use crate::loaded::{Beam, load_quads};
use crate::logs;
use crate::operator::Operator;
use crate::query::{Query, read_queries};
use crate::usage::{allocated_bytes, cpu_seconds, loopback_bytes, now, peak_mib, wait_for_rest};
use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, Position};
use beam_control::repartition::{Layout, Nodes, Plan, plan};
use beam_rdf::read::{Format, read};
use beam_testbed::{Process, TopologyBuilder, eventually, name};
use beam_wire::{Partitioning, Role};
use std::path::PathBuf;
use std::time::Duration;

const FLOOR: &str = "loading";
const NEW_NODE: &str = "view-new";
const STALL_MAX: Duration = Duration::from_secs(600);
/// The default of clients and of the command line.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
const COUNT: &str = "SELECT (COUNT(*) AS ?n) (COUNT(DISTINCT ?s) AS ?subjects) { ?s ?p ?o }";

#[derive(clap::Args)]
pub struct Args {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: PathBuf,
    /// The partitionings to reach from one partition less. With 1, no server is added
    #[arg(long, value_delimiter = ',', default_value = "5,4+1")]
    to: Vec<Partitioning>,
    /// The size to measure, in copies of the file's default graph. Each copy has its own names and
    /// texts
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    copies: u32,
    /// A directory of .rq files to run before the server is added
    #[arg(long, value_name = "DIRECTORY")]
    queries: Option<PathBuf>,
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
    let queries = args.queries.as_deref().map_or(Ok(Vec::new()), read_queries)?;
    let mut figures = Figures::echoed("grow");
    for partitioning in &args.to {
        runtime.block_on(measure(&args, *partitioning, &queries, &mut figures))?;
    }
    Ok(figures)
}

async fn measure(
    args: &Args,
    to: Partitioning,
    queries: &[Query],
    figures: &mut Figures,
) -> Result<()> {
    let mut beam = start(args, to).await?;
    let empty = Spent::so_far(&beam)?;
    let row = if to.count() > 1 {
        format!("from {} to {to}", to.count() - 1)
    } else {
        "one view".to_owned()
    };
    load(&beam, args, &row, figures).await?;
    let loaded = Spent::so_far(&beam)?;
    for query in queries {
        time_query(&beam.client.within(QUERY_TIMEOUT), query, figures).await;
    }
    if !queries.is_empty() {
        add_sizes(&beam, &format!("{row}, after the queries"), figures)?;
    }
    if to.count() == 1 {
        return Ok(());
    }
    let expected = beam.client.query_all(COUNT, Position::Latest).await?.rows;

    let (before, began) = (Spent::so_far(&beam)?, now());
    beam.nodes.run(&name(NEW_NODE))?;
    repartition(&beam, to).await?;
    figures.add(format!("{row}, repartitioned after"), began.elapsed().as_secs_f64(), "s");
    wait_until_all_rest(&beam).await?;
    let after = Spent::so_far(&beam)?;

    ensure!(
        beam.client.query_all(COUNT, Position::Latest).await?.rows == expected,
        "the facts have changed"
    );
    let load_seconds = loaded.cpu_seconds - empty.cpu_seconds;
    figures.add_to_row(
        &row,
        "CPU of all views",
        after.cpu_seconds - before.cpu_seconds,
        "s",
        Some((FLOOR, load_seconds)),
    );
    let load_megabytes = loaded.megabytes - empty.megabytes;
    figures.add_to_row(
        &row,
        "sent",
        after.megabytes - before.megabytes,
        "MB",
        Some((FLOOR, load_megabytes)),
    );
    Ok(())
}

async fn load(beam: &Beam, args: &Args, row: &str, figures: &mut Figures) -> Result<()> {
    let (text, facts) = Copies::of(&args.file, args.copies, Texts::Own)?;
    let began = now();
    load_quads(&beam.client, read(text, "the copies", Format::NTriples, 1)?).await?;
    beam.applied().await?;
    figures.add(
        format!("{row}, loaded and applied"),
        facts as f64 / began.elapsed().as_secs_f64(),
        "facts/s",
    );

    wait_until_all_rest(beam).await?;
    figures.add(format!("{row}, loaded and merged after"), began.elapsed().as_secs_f64(), "s");
    add_sizes(beam, &format!("{row}, after the load"), figures)
}

/// A query that exceeds a limit has no time, and its error is printed.
async fn time_query(client: &Client, query: &Query, figures: &mut Figures) {
    let began = now();
    let reading = async {
        let mut answer = client.query(&query.text, Position::Recent).await?;
        while answer.next().await?.is_some() {}
        Ok::<_, ClientError>(())
    };
    match reading.await {
        Ok(()) => figures.add(&query.name, began.elapsed().as_secs_f64(), "s"),
        Err(error) => {
            eprintln!("{}: {error}", query.name);
            figures.add(
                format!("{}, not answered after", query.name),
                began.elapsed().as_secs_f64(),
                "s",
            );
        }
    }
}

/// Adds the largest directory and the highest peak of memory among the nodes of each role.
fn add_sizes(beam: &Beam, row: &str, figures: &mut Figures) -> Result<()> {
    for role in [Role::Log, Role::Api, Role::View] {
        let (mut disk_mb, mut memory_mib) = (0.0f64, 0.0f64);
        for node in
            beam.nodes.topology.nodes_with(role).filter(|node| node.name.as_str() != NEW_NODE)
        {
            disk_mb = disk_mb
                .max(allocated_bytes(&beam.nodes.home.data_of(node.name.as_str()))? as f64 / 1e6);
            memory_mib = memory_mib.max(peak_mib(beam.nodes.process(&node.name)?)?);
        }
        figures.add(format!("{row}, disk of a {role} node"), disk_mb, "MB");
        figures.add(format!("{row}, peak memory of a {role} node"), memory_mib, "MiB");
    }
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
        0 => Partitioning::new((to.count() - 1).max(1), 0)?,
        added => Partitioning::new(to.count() - added, added - 1)?,
    };
    // Among equal partitions, the one in the middle leaves the most data where it is.
    let new_partition = if to.added() == 0 { to.count().div_ceil(2) } else { to.count() };

    let mut topology =
        TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log]).node("api", "a", &[Role::Api]);
    for number in 1..=from.count() {
        topology =
            topology.node(&format!("view-{number}"), "a", &[Role::View]).partition_of(number, from);
    }
    topology = topology.node(NEW_NODE, "a", &[Role::View]).partition_of(new_partition, to);

    let program = args.program.clone().map_or_else(std::env::current_exe, Ok)?;
    Beam::of(logs::start_program(program, topology, |node| node.name.as_str() != NEW_NODE).await?)
        .await
}

async fn wait_until_all_rest(beam: &Beam) -> Result<()> {
    futures::future::try_join_all(running_views(beam).map(wait_for_rest)).await.map(drop)
}

fn running_views(beam: &Beam) -> impl Iterator<Item = &Process> {
    beam.nodes
        .topology
        .nodes_with(Role::View)
        .filter_map(|node| beam.nodes.process(&node.name).ok())
}

impl Spent {
    fn so_far(beam: &Beam) -> Result<Spent> {
        let cpu_seconds = running_views(beam).map(cpu_seconds).sum::<Result<_>>()?;
        Ok(Spent { cpu_seconds, megabytes: loopback_bytes()? / 1e6 })
    }
}
