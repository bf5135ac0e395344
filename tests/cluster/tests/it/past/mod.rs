//! The past of a cluster: its times, its history, and reverts.

mod revert;
mod times;

use anyhow::Result;
use beam_client::{Client, Position, Version};
use beam_rdf::write::text;
use beam_tests::layouts::{standard, views_in_va};
use beam_tests::{ClientExt, SimCluster, name, seconds, simulate};
use beam_wire::ClientRole;
use beam_wire::env::Sizes;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use std::collections::BTreeSet;
use std::time::Duration;

const PATIENCE: Duration = seconds(120);

/// Runs a story on three log nodes and two replicas of each of two partitions.
fn run(sizes: Sizes, story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>) {
    simulate(40, async |world| start(world.with_sizes(sizes), standard, story).await);
}

/// Runs a story with the usual sizes, after a change of that cluster.
fn run_with(change: fn(&mut Topology), story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>) {
    simulate(40, async |world| start(world, change, story).await);
}

async fn start(
    world: SimWorld,
    change: fn(&mut Topology),
    story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>,
) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, |topology| {
        views_in_va(topology);
        change(topology);
    })
    .await?;
    let datacenters = cluster.topology.datacenters.clone();
    let client =
        cluster.client(&name("va"), &datacenters, ClientRole::Admin).await?.within(PATIENCE);
    client.holds("?s ?p ?o").await?;
    story(cluster, client).await
}

async fn update(client: &Client, sparql: &str) -> Result<Version> {
    Ok(client.update(&format!("PREFIX : <urn:> {sparql}")).await?.version)
}

/// All facts of a version, as N-Quads.
async fn facts(client: &Client, position: Position) -> Result<BTreeSet<String>> {
    let rows = client
        .query_all("SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }", position)
        .await?
        .rows;
    let line = |row: &beam_client::Row| {
        Ok(row.iter().flatten().map(text).collect::<Result<Vec<_>, _>>()?.join(" "))
    };
    rows.iter().map(line).collect()
}
