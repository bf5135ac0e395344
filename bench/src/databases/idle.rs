//! What it takes to create many databases, and what they cost while they are idle. The floor is a
//! cluster with `default` alone.

use super::Args;
use crate::figures::Figures;
use crate::interleaved::{in_turns, median};
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::{cpu_seconds, now, open_files, resident_mib};
use anyhow::{Result, ensure};
use beam_client::Position;
use beam_testbed::Process;
use beam_wire::Role;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use std::cell::Cell;
use std::time::Duration;

const FLOOR: &str = "none";

/// The numbers of small writes that are under way at once.
const IN_FLIGHT: [u16; 2] = [1, 16];

/// The databases that are filled at once.
const FILLED_AT_ONCE: usize = 16;

/// How long a cluster takes writes in one turn.
const WRITE_TURN: Duration = Duration::from_secs(1);

/// How long the CPU time of clusters at rest is measured.
const REST: Duration = Duration::from_secs(5);

struct Cluster {
    beam: Beam,
    /// The small writes so far. Each adds a new fact to `default`.
    writes: Cell<u64>,
}

pub async fn measure(args: &Args, figures: &mut Figures) -> Result<()> {
    let clusters = [Cluster::start(args).await?, Cluster::start(args).await?];
    let [crowded, plain] = &clusters;
    create(args, crowded, plain, figures).await?;
    fill(args, &crowded.beam).await?;
    futures::try_join!(crowded.beam.rest(), plain.beam.rest())?;

    // The mean, because a median would hide the turns in which a view saves its state.
    for in_flight in IN_FLIGHT {
        let [rates] =
            in_turns(&clusters, args.turns, async |cluster| Ok([cluster.rate(in_flight).await?]))
                .await?;
        let name = format!("{} idle: writes, {in_flight} in flight", args.idle);
        figures.add_beside(name, rates[0].mean(), "writes/s", (FLOOR, rates[1].mean()));
    }

    futures::try_join!(crowded.beam.rest(), plain.beam.rest())?;
    at_rest(args, crowded, plain, figures).await
}

fn database(number: u16) -> String {
    format!("idle-{number}")
}

/// Creates the databases one by one. After each, the other cluster takes one small write.
async fn create(
    args: &Args,
    crowded: &Cluster,
    plain: &Cluster,
    figures: &mut Figures,
) -> Result<()> {
    let (crowded_before, plain_before) = (crowded.last_entry().await?, plain.last_entry().await?);
    let (mut creation_ms, mut write_ms) = (Vec::new(), Vec::new());
    for number in 0..args.idle {
        let sent = now();
        crowded.beam.client.create_database(&database(number)).await?;
        creation_ms.push(sent.elapsed().as_secs_f64() * 1e3);

        let sent = now();
        plain.write().await?;
        write_ms.push(sent.elapsed().as_secs_f64() * 1e3);
    }

    let for_each = |entries: u64| entries as f64 / f64::from(args.idle);
    let of_creation = for_each(crowded.last_entry().await? - crowded_before);
    let of_write = for_each(plain.last_entry().await? - plain_before);
    figures.add_beside(
        "creating a database: log entries",
        of_creation,
        "entries",
        ("a small write", of_write),
    );
    let floor = ("a small write", median(&mut write_ms));
    figures.add_beside("creating a database: time", median(&mut creation_ms), "ms", floor);
    Ok(())
}

/// Writes to each database and reads it once, so that the nodes have made whatever they keep for
/// it.
async fn fill(args: &Args, beam: &Beam) -> Result<()> {
    let fill_one = async |number| {
        let client = beam.client.database(&database(number));
        let fact = |subject| {
            format!("<urn:s:{subject}> <urn:label> 'number {subject} of database {number}' .\n")
        };
        client
            .update(&format!(
                "INSERT DATA {{ {} }}",
                String::from_iter((0..args.idle_facts).map(fact))
            ))
            .await?;

        let rows = client.query_all("SELECT * { ?s ?p ?o }", Position::Latest).await?.rows.len();
        ensure!(
            rows == usize::from(args.idle_facts),
            "{} has {rows} facts",
            client.database_name()
        );
        Ok(())
    };
    stream::iter(0..args.idle).map(fill_one).buffer_unordered(FILLED_AT_ONCE).try_collect().await
}

async fn at_rest(
    args: &Args,
    crowded: &Cluster,
    plain: &Cluster,
    figures: &mut Figures,
) -> Result<()> {
    let name = |what: &str| format!("{} idle: {what}", args.idle);
    for (node, role) in [("a view with api", Role::View), ("a log node", Role::Log)] {
        let (with, without) = (crowded.most(role, resident_mib)?, plain.most(role, resident_mib)?);
        figures.add_beside(name(&format!("memory of {node}")), with, "MiB", (FLOOR, without));
        figures.add(name(&format!("added memory of {node}")), with - without, "MiB");
    }
    let floor = (FLOOR, plain.most(Role::View, open_files)?);
    figures.add_beside(
        name("open files of a view"),
        crowded.most(Role::View, open_files)?,
        "files",
        floor,
    );

    let (crowded_before, plain_before) = (crowded.cpu_seconds()?, plain.cpu_seconds()?);
    crowded.beam.client.env().sleep(REST).await;
    let percent = |seconds: f64| 100.0 * seconds / REST.as_secs_f64();
    let floor = (FLOOR, percent(plain.cpu_seconds()? - plain_before));
    figures.add_beside(
        name("all nodes at rest"),
        percent(crowded.cpu_seconds()? - crowded_before),
        "% of a core",
        floor,
    );
    Ok(())
}

impl Cluster {
    async fn start(args: &Args) -> Result<Cluster> {
        let cluster = Cluster {
            beam: Beam::empty(args.partitions, three_logs()).await?,
            writes: Cell::new(0),
        };
        // A new cluster appends entries of its own before it takes the first write.
        cluster.write().await?;
        Ok(cluster)
    }

    async fn write(&self) -> Result<()> {
        let number = self.writes.replace(self.writes.get() + 1);
        self.beam
            .client
            .update(&format!("INSERT DATA {{ <urn:s:{number}> <urn:p> {number} }}"))
            .await?;
        Ok(())
    }

    /// Small writes a second.
    async fn rate(&self, in_flight: u16) -> Result<f64> {
        let before = self.writes.get();
        let began = now();
        let keep_writing = async |_| {
            while began.elapsed() < WRITE_TURN {
                self.write().await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..in_flight).map(keep_writing)).await?;
        self.beam.applied().await?;
        Ok((self.writes.get() - before) as f64 / began.elapsed().as_secs_f64())
    }

    async fn last_entry(&self) -> Result<u64> {
        Ok(self.beam.client.version_of(Position::Latest).await?.version.index.0)
    }

    /// The highest figure among the nodes of a role.
    fn most(&self, role: Role, figure: fn(&Process) -> Result<f64>) -> Result<f64> {
        let nodes = &self.beam.nodes;
        nodes
            .topology
            .nodes_with(role)
            .try_fold(0.0, |most, node| Ok(figure(nodes.process(&node.name)?)?.max(most)))
    }

    fn cpu_seconds(&self) -> Result<f64> {
        let nodes = &self.beam.nodes;
        nodes.topology.nodes.iter().map(|node| cpu_seconds(nodes.process(&node.name)?)).sum()
    }
}
