//! The leader's datacenter is lost under load and returns: no acknowledged write is missing in any datacenter. Simulations are
//! deterministic: the same seed gives the same packets.

use anyhow::{Context, Result, ensure};
use beam_disk::sim::Loss;
use beam_node::demo::checks;
use beam_node::demo::traffic::Traffic;
use beam_tests::SimCluster;
use beam_wire::ClientRole;
use beam_wire::env::sim::{SimWorld, Trace};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug, PartialEq)]
struct Outcome {
    trace: Trace,
    lost: String,
    acknowledged: Vec<u64>,
    queries_ok: u64,
}

fn story(seed: u64) -> Result<Outcome> {
    SimWorld::run(seed, |world| async move {
        let mut cluster = SimCluster::start(world.clone(), 0.001, |topology| topology.verdicts.slots_log2 = 14).await?;
        let env = cluster.env();
        let datacenters = cluster.topology.datacenters.clone();
        let clients = cluster.clients_everywhere(PATIENCE).await.context("at the start")?;

        let traffic = Traffic::start(&env, &clients, vec![]);
        env.sleep(Duration::from_secs(3)).await;
        let before = traffic.ledger.writes();
        ensure!(before > 0, "no write was acknowledged: {:?}", traffic.ledger.take_error());

        let lost = checks::leader_datacenter(&clients[&datacenters[0]]).await?;
        cluster.lose_datacenter(&lost, Loss::Torn).await;
        env.sleep(Duration::from_secs(8)).await;
        let without = traffic.ledger.writes();
        ensure!(without > before, "no write was acknowledged without {lost}: {:?}", traffic.ledger.take_error());

        cluster.return_datacenter(&lost).await?;
        checks::until_serving(&env, &clients, PATIENCE).await.context("after the return")?;
        env.sleep(Duration::from_secs(2)).await;
        let ledger = traffic.stop(&env).await;

        let acknowledged: BTreeSet<u64> = ledger.acknowledged().into_iter().collect();
        for datacenter in &datacenters {
            // Only its own api node is asked.
            let only = [datacenter.clone()];
            let client = cluster.client(datacenter, &only, ClientRole::Reader).await?;
            let found = checks::read_back(&client).await.with_context(|| format!("from {datacenter}"))?;
            let missing: Vec<_> = acknowledged.difference(&found).collect();
            ensure!(missing.is_empty(), "{datacenter} lacks {missing:?}");
        }
        ensure!(ledger.not_found.load(Relaxed) == 0, "a Latest read missed a write that was acknowledged before");
        let queries_ok = ledger.queries_ok.load(Relaxed);
        ensure!(queries_ok > 0, "no query was answered: {:?}", ledger.take_error());
        let acknowledged = acknowledged.into_iter().collect();
        Ok(Outcome { trace: world.net().trace(), lost: lost.to_string(), acknowledged, queries_ok })
    })
    .with_context(|| format!("seed {seed}"))
}

#[test]
fn losing_a_datacenter_loses_no_acknowledged_write_and_runs_are_deterministic() {
    let first = story(1).unwrap();
    println!(
        "{} packets, {} of them lost; {} writes acknowledged",
        first.trace.packets,
        first.trace.lost,
        first.acknowledged.len()
    );
    assert_eq!(first, story(1).unwrap(), "the same seed gives the same packets");
    let other = story(2).unwrap();
    assert_ne!(first.trace, other.trace, "another seed gives other packets");
}
