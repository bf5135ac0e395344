//! Followers of RDF Patch on a simulated cluster.

use anyhow::{Result, ensure};
use beam_client::Client;
use beam_disk::sim::Loss;
use beam_load::patch::{AtEnd, Event, Files, Follower, Nodes, Source};
use beam_load::{Observer, Start};
use beam_rdf::read::patch::Checks;
use beam_tests::layouts::one_view_each;
use beam_tests::{ClientExt, PATIENCE, SimCluster, ms, seeds, simulate};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use futures::future::try_join;
use std::path::Path;
use std::sync::Arc;

const PATCHES: usize = 16;

struct Silent;

impl Observer for Silent {
    fn note(&self, _: &str) {}
}

pub async fn follow(env: &Env, client: &Client, file: &Path, at_end: AtEnd) -> Result<()> {
    let destination =
        Nodes { client: client.clone(), timeout: PATIENCE, observer: Arc::new(Silent) };
    let source = Source::Files(Files { path: file.into(), at_end });
    let mut report = |_: Event<'_>| {};
    let follower = Follower::new(
        env,
        &destination,
        source,
        "orders".into(),
        at_end,
        Checks::default(),
        &mut report,
    );
    follower.run(Start::Resume).await
}

/// Replaces the fact of each new patch by one with this round. A patch that is applied again then
/// gets a second round.
async fn consume(client: &Client, round: usize) -> Result<()> {
    let update = format!(
        "DELETE {{ ?s <urn:is> 'new' }} INSERT {{ ?s <urn:round> {round} }} WHERE {{ ?s <urn:is> \
         'new' }}"
    );
    client.update(&update).await?;
    Ok(())
}

#[test]
fn two_followers_that_are_killed_at_any_time_apply_each_patch_once() {
    for seed in seeds(0..2) {
        simulate(seed, killed_followers);
    }
}

async fn killed_followers(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, one_view_each).await?;
    let env = cluster.env();
    let datacenters = cluster.topology.datacenters.clone();
    let clients = cluster.clients_everywhere().await?;
    let (one, other) = (&clients[&datacenters[1]], &clients[&datacenters[2]]);
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("orders.rdfp");

    let mut patches = String::new();
    for round in 0..PATCHES {
        patches += &format!("TX .\nA <urn:order:{round}> <urn:is> \"new\" .\nTC .\n");
        std::fs::write(&file, &patches)?;
        if round == PATCHES / 2 {
            cluster.lose_datacenter(&datacenters[0], Loss::Unsynced).await;
        }

        let both = try_join(
            follow(&env, one, &file, AtEnd::Wait),
            follow(&env, other, &file, AtEnd::Wait),
        );
        let ended = env.timeout(ms(env.random_u64() % 800), both).await;
        ensure!(ended.is_err(), "a follower has ended by itself: {ended:?}");
        consume(one, round).await?;
    }
    follow(&env, other, &file, AtEnd::Stop).await?;
    consume(one, PATCHES).await?;

    let rows = async |query| anyhow::Ok(one.rows(query).await?.len());
    assert_eq!(
        rows("SELECT DISTINCT ?s { ?s <urn:round> ?round }").await?,
        PATCHES,
        "none is lost"
    );
    assert_eq!(rows("SELECT * { ?s <urn:round> ?round }").await?, PATCHES, "none is applied twice");
    assert!(
        rows("SELECT DISTINCT ?round { ?s <urn:round> ?round }").await? > 2,
        "the killed followers have worked"
    );
    Ok(())
}
