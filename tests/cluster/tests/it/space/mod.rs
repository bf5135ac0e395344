//! Disks and quotas that fill, and transactions that never commit.

mod full;
mod uncommitted;

use anyhow::{Result, ensure};
use beam_client::{Builder, Client, ClientError, Term};
use beam_tests::layouts::one_datacenter;
use beam_tests::{ClientExt, PATIENCE, SimCluster, iri, noise, refused_with, seconds, simulate};
use beam_wire::topology::Topology;
use beam_wire::{Code, Role};

/// The size of each literal.
const TEXT_BYTES: usize = 20_000;

/// Runs a story on two replicas of each of two partitions, with an admin.
fn run(seed: u64, story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>) {
    run_with(seed, one_datacenter, story);
}

fn run_with(
    seed: u64,
    change: fn(&mut Topology),
    story: impl AsyncFnOnce(SimCluster, Client) -> Result<()>,
) {
    simulate(seed, async |world| {
        let mut cluster = SimCluster::start_with(world, |topology| {
            topology.log.segment_mib = Some(1);
            change(topology);
        })
        .await?;
        let admin = cluster.admin().await?.within(PATIENCE);
        admin.update("INSERT DATA { <urn:kept> <urn:p> 1 }").await?;
        // The views take up the newest format.
        cluster.sleep(seconds(10)).await;
        story(cluster, admin).await
    });
}

/// What the fullest view has on its disk.
fn used_bytes(cluster: &SimCluster) -> u64 {
    let used = |view| cluster.segment_disks(view).iter().map(|disk| disk.used()).sum();
    cluster.names(Role::View).iter().map(used).max().unwrap_or_default()
}

async fn ensure_readable(client: &Client) -> Result<()> {
    ensure!(client.within(seconds(2)).holds("<urn:kept> ?p ?o").await?);
    Ok(())
}

/// A fact with a text that does not compress.
fn fact(number: u64) -> [Term; 3] {
    [iri(format!("urn:s:{number}")), iri("urn:text"), Term::string(noise(number, TEXT_BYTES))]
}

fn graph() -> Option<Term> {
    Some(iri("urn:graph"))
}

async fn insert(client: &Client, number: u64) -> Result<(), ClientError> {
    let mut facts = Builder::new();
    facts.insert(fact(number), graph())?;
    client.write(facts).await.map(drop)
}

/// The message of a refusal for want of room.
fn refusal<T>(outcome: Result<T, ClientError>) -> Result<String> {
    refused_with(outcome, Code::Storage)
}
