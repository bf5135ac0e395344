//! A new command format is activated on a running cluster in which one node cannot read it.

use anyhow::{Context, Result, ensure};
use beam_control::upgrade::{UpgradeRefused, decide, survey, upgrade};
use beam_disk::sim::Loss;
use beam_server::local::checks;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::command::FORMAT;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::view::{ViewProblem, ViewProblems};
use beam_wire::quic::Lane;
use beam_wire::{Name, Position};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// The format that all nodes but one can read.
const NEXT: u16 = FORMAT + 1;

#[test]
fn a_node_that_cannot_read_the_new_format_is_named_and_then_stops_applying() {
    with_large_stack(story);
}

fn story() -> Result<()> {
    SimWorld::run(11, |world| async move {
        let mut cluster =
            SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
        let env = cluster.env();
        let datacenters = cluster.topology.datacenters.clone();
        let clients = cluster.clients(PATIENCE).await?;
        let home = &datacenters[0];
        let (peers, directory, log) = cluster.nodes(home)?;
        env.sleep(Duration::from_secs(1)).await;
        let found = survey(&env, &peers, &directory, &log).await;
        ensure!(
            found.in_force == Some(FORMAT) && found.reads.len() == cluster.topology.nodes.len(),
            "{found:?}"
        );
        ensure!(
            matches!(decide(&found, NEXT), Err(UpgradeRefused::Older { .. })),
            "no node can read it yet"
        );
        ensure!(decide(&found, FORMAT) == Err(UpgradeRefused::NotNewer { in_force: FORMAT }));

        // A rolling upgrade that forgets one view.
        let outdated = Name::new("view-or-1a")?;
        for node in cluster.topology.clone().nodes.iter().filter(|node| node.name != outdated) {
            cluster.formats.insert(node.name.clone(), NEXT);
            cluster.kill_node(&node.name, Loss::Nothing).await;
            cluster.start_node(&node.name).await?;
            env.sleep(Duration::from_secs(1)).await;
        }
        checks::until_serving(&env, &clients, PATIENCE)
            .await
            .context("after the rolling upgrade")?;
        let found = survey(&env, &peers, &directory, &log).await;
        ensure!(
            decide(&found, NEXT)
                == Err(UpgradeRefused::Older { nodes: vec![(outdated.clone(), FORMAT)] }),
            "{found:?}"
        );
        // A node that does not respond may be too old as well.
        cluster.kill_node(&outdated, Loss::Nothing).await;
        let found = survey(&env, &peers, &directory, &log).await;
        let unreachable = decide(&found, NEXT).unwrap_err();
        ensure!(
            matches!(
                &unreachable,
                UpgradeRefused::Unreachable { nodes }
                    if nodes.iter().any(|(node, _)| *node == outdated)
            ),
            "{unreachable}"
        );
        cluster.start_node(&outdated).await?;
        checks::until_serving(&env, &clients, PATIENCE).await?;

        // If forced, the format takes effect at one index; the outdated node stops there.
        let at = upgrade(&log, NEXT, env.now() + PATIENCE).await?;
        env.sleep(Duration::from_secs(5)).await;
        let why_it_stopped = async || {
            let node = directory.find(&outdated).context("its address")?;
            let peer = peers.peer(&node.target(), Lane::Calls).await?;
            match peer.ask(&ViewProblems, env.now() + PATIENCE).await?.problems.pop() {
                Some((_, ViewProblem::CannotApply { why, .. })) => Ok(why),
                other => anyhow::bail!("{outdated} has not stopped: {other:?}"),
            }
        };
        let why = why_it_stopped().await?;
        let expected = format!(
            "entry {} puts command format {NEXT} in force, and this version of Beam reads formats \
             up to {FORMAT}",
            at.index
        );
        ensure!(why.contains(&expected), "{why}");
        for node in &cluster.topology.nodes {
            ensure!(cluster.ended(&node.name).is_none(), "{} has stopped", node.name);
        }
        for client in clients.values() {
            client
                .update("INSERT DATA { <urn:a> <urn:is> 1 }")
                .await
                .context("a write after the upgrade")?;
            let answer =
                client.query_all("SELECT ?v { <urn:a> <urn:is> ?v }", Position::Latest).await?;
            ensure!(answer.rows.len() == 1, "{} rows", answer.rows.len());
        }
        let found = survey(&env, &peers, &directory, &log).await;
        ensure!(found.in_force == Some(NEXT), "{found:?}");
        // A restart without its data does not help.
        cluster.kill_node(&outdated, Loss::Nothing).await;
        cluster.wipe_view(&outdated)?;
        cluster.start_node(&outdated).await?;
        env.sleep(Duration::from_secs(30)).await;
        ensure!(
            why_it_stopped().await?.contains(&expected),
            "it serves entries that it cannot read"
        );
        Ok(())
    })
}
