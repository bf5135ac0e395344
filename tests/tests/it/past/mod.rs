//! The past of a cluster: its times, its history, and reverts.

mod revert;
mod times;

use anyhow::Result;
use beam_client::{Client, LogIndex, Position, Version};
use beam_rdf::write::text;
use beam_testbed::name;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::Sizes;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Role};
use std::collections::BTreeSet;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);

/// Runs a story on three log nodes and two replicas of each of two partitions.
fn run(
    sizes: Sizes,
    change: fn(&mut Topology),
    story: impl AsyncFnOnce(SimCluster, Client) -> Result<()> + Send + 'static,
) {
    with_large_stack(move || {
        SimWorld::run(40, |world| async move {
            let mut cluster = SimCluster::start(world.with_sizes(sizes), 0.0, |topology| {
                topology.verdicts.slots_log2 = 16;
                topology
                    .nodes
                    .retain(|node| !node.has_role(Role::View) || node.datacenter == name("va"));
                change(topology);
            })
            .await?;
            let datacenters = cluster.topology.datacenters.clone();
            let client = cluster
                .client_within(&name("va"), &datacenters, ClientRole::Admin, PATIENCE)
                .await?;
            client.query_all("ASK { ?s ?p ?o }", Position::Latest).await?;
            story(cluster, client).await
        })
    });
}

async fn update(client: &Client, sparql: &str) -> Result<Version> {
    Ok(client.update(&format!("PREFIX : <urn:> {sparql}")).await?.version)
}

fn before(version: Version) -> Version {
    Version { index: LogIndex(version.index.0 - 1), ..version }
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
