//! Disks and quotas that fill, and transactions that never commit.

mod full;
mod uncommitted;

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, Client, ClientError, Position, Term};
use beam_testbed::name;
use beam_tests::{SimCluster, noise, seconds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Sizes};
use beam_wire::{ClientRole, Code, Name, Role};

/// The size of each literal.
const TEXT_BYTES: usize = 20_000;

/// Three log nodes, one api node, and two replicas of each of two partitions.
struct Site {
    cluster: SimCluster,
    env: Env,
    admin: Client,
}

fn run(seed: u64, story: impl AsyncFnOnce(Site) -> Result<()> + Send + 'static) {
    run_with_memory(seed, None, story);
}

fn run_with_memory(
    seed: u64,
    memory_mib: Option<u32>,
    story: impl AsyncFnOnce(Site) -> Result<()> + Send + 'static,
) {
    with_large_stack(move || {
        SimWorld::run(seed, async |world| {
            let mut cluster =
                SimCluster::start(world.with_sizes(Sizes::default()), 0.0, |topology| {
                    topology.verdicts.slots_log2 = 12;
                    topology.log.segment_mib = Some(1);
                    topology.query.memory_mib = memory_mib;
                    topology
                        .nodes
                        .retain(|node| node.has_role(Role::Log) || node.datacenter == name("va"));
                })
                .await?;
            let admin = cluster
                .client_within(&name("va"), &[name("va")], ClientRole::Admin, seconds(60))
                .await?;
            admin.update("INSERT DATA { <urn:kept> <urn:p> 1 }").await?;
            // The views take up the newest format.
            cluster.env().sleep(seconds(10)).await;
            story(Site { env: cluster.env(), cluster, admin }).await
        })
    });
}

impl Site {
    fn views(&self) -> Vec<Name> {
        self.cluster.topology.nodes_with(Role::View).map(|view| view.name.clone()).collect()
    }

    /// What the fullest view has on its disk.
    fn used_bytes(&self) -> u64 {
        let used =
            |view: &Name| self.cluster.segment_disks(view).iter().map(|disk| disk.used()).sum();
        self.views().iter().map(used).max().unwrap_or_default()
    }

    async fn ensure_readable(&self) -> Result<()> {
        let found = self
            .admin
            .within(seconds(2))
            .query_all("ASK { <urn:kept> ?p ?o }", Position::Latest)
            .await?;
        ensure!(found.boolean() == Some(true));
        Ok(())
    }
}

/// A fact with a text that does not compress.
fn fact(number: u64) -> [Term; 3] {
    [
        Term::Iri(format!("urn:s:{number}")),
        Term::Iri("urn:text".into()),
        Term::string(noise(number, TEXT_BYTES)),
    ]
}

fn graph() -> Option<Term> {
    Some(Term::Iri("urn:graph".into()))
}

async fn insert(client: &Client, number: u64) -> Result<(), ClientError> {
    let mut facts = Builder::new();
    facts.insert(fact(number), graph())?;
    client.write(facts).await.map(drop)
}

/// The message of a refusal for want of room.
fn refusal<T>(outcome: Result<T, ClientError>) -> Result<String> {
    let error = outcome.err().context("it was not refused")?;
    ensure!(error.code() == Some(Code::Storage), "{error}");
    Ok(error.to_string())
}
