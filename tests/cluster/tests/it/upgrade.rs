//! A new command format is activated on a running cluster in which one node cannot read it.

use anyhow::{Context, ensure};
use beam_control::upgrade::{UpgradeRefused, decide, survey, upgrade};
use beam_disk::sim::Loss;
use beam_tests::layouts::one_view_each;
use beam_tests::{ClientExt, PATIENCE, SimCluster, name, seconds, simulate};
use beam_wire::command::FORMAT;
use beam_wire::message::view::{ViewProblem, ViewProblems};

/// The format that all nodes but one can read.
const NEXT: u16 = FORMAT + 1;

#[test]
fn a_node_that_cannot_read_the_new_format_is_named_and_then_stops_applying() {
    simulate(11, async |world| {
        let mut cluster = SimCluster::start_with(world, one_view_each).await?;
        let env = cluster.env();

        let clients = cluster.clients().await?;
        let operator = cluster.operator().await?;
        let survey =
            async || survey(&env, &operator.peers, &operator.directory, &operator.log).await;
        env.sleep(seconds(1)).await;
        let found = survey().await;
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
        let outdated = name("view-or-1a");
        for node in cluster.topology.clone().nodes.iter().filter(|node| node.name != outdated) {
            cluster.formats.insert(node.name.clone(), NEXT);
            cluster.restart_node(&node.name, Loss::Nothing).await?;
            env.sleep(seconds(1)).await;
        }
        cluster.until_serving(&clients).await.context("after the rolling upgrade")?;
        let found = survey().await;
        ensure!(
            decide(&found, NEXT)
                == Err(UpgradeRefused::Older { nodes: vec![(outdated.clone(), FORMAT)] }),
            "{found:?}"
        );
        // A node that does not respond may be too old as well.
        cluster.kill_node(&outdated, Loss::Nothing).await;
        let found = survey().await;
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
        cluster.until_serving(&clients).await?;

        // If forced, the format takes effect at one index; the outdated node stops there.
        let at = upgrade(&operator.log, NEXT, env.now() + PATIENCE).await?;
        env.sleep(seconds(5)).await;
        let why_it_stopped =
            async || match operator.ask(&outdated, &ViewProblems).await?.problems.pop() {
                Some((_, ViewProblem::CannotApply { why, .. })) => Ok(why),
                other => anyhow::bail!("{outdated} has not stopped: {other:?}"),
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
            let rows = client.rows("SELECT ?v { <urn:a> <urn:is> ?v }").await?;
            ensure!(rows.len() == 1, "{} rows", rows.len());
        }
        let found = survey().await;
        ensure!(found.in_force == Some(NEXT), "{found:?}");
        // A restart without its data does not help.
        cluster.restart_wiped(&outdated).await?;
        env.sleep(seconds(30)).await;
        ensure!(
            why_it_stopped().await?.contains(&expected),
            "it serves entries that it cannot read"
        );
        Ok(())
    });
}
