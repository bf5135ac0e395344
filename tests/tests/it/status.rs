//! What `beam status` reports is judged by what the nodes answer now, not by what the others
//! remember of them.

use anyhow::{Result, ensure};
use beam_client::Client;
use beam_control::health::{Cause, Finding, Quorum, Severity, diagnose, gather};
use beam_disk::sim::Loss;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::{Code, Name};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

async fn findings(cluster: &SimCluster, client: &Client) -> Result<Vec<Finding>> {
    Ok(diagnose(&gather(client).await?.reports(&cluster.topology)).findings)
}

fn is_led(findings: &[Finding]) -> bool {
    !findings.iter().any(|finding| matches!(finding.cause, Cause::NoLeader { .. }))
}

#[test]
fn a_lost_quorum_is_reported_at_once() {
    with_large_stack(|| {
        SimWorld::run(91, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 12).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let client = &clients[&cluster.topology.datacenters[0]];
            client.update("INSERT DATA { <urn:a> <urn:p> 1 }").await?;
            ensure!(findings(&cluster, client).await?.is_empty());

            // The survivor remembers its leader, or that it led.
            let [va, or, ie] =
                ["log-va", "log-or", "log-ie"].map(|node| Name::new(node).expect("a name"));
            cluster.kill_node(&ie, Loss::Nothing).await;
            ensure!(is_led(&findings(&cluster, client).await?), "two of three are a majority");
            cluster.kill_node(&or, Loss::Nothing).await;
            for pause in [0, 30] {
                env.sleep(Duration::from_secs(pause)).await;
                let found = findings(&cluster, client).await?;
                let Cause::NoLeader { quorum, silent } = &found[0].cause else {
                    anyhow::bail!("{found:?}")
                };
                ensure!(found[0].severity == Severity::Unavailable);
                ensure!(
                    *quorum == Some(Quorum { voters: 3, responding: 1 })
                        && *silent == [ie.clone(), or.clone()]
                );
            }
            let error = client.update("INSERT DATA { <urn:a> <urn:p> 2 }").await.err();
            let error = error.ok_or_else(|| anyhow::anyhow!("a write without a quorum"))?;
            ensure!(error.code() == Some(Code::NoQuorum), "{error:?}");
            ensure!(
                error.to_string().contains("2 of 3 voters do not respond (log-ie, log-or)"),
                "{error}"
            );

            cluster.start_node(&or).await?;
            client.update("INSERT DATA { <urn:a> <urn:p> 3 }").await?;
            ensure!(is_led(&findings(&cluster, client).await?));

            // Nor does a dead leader lead, and its successor does.
            cluster.start_node(&ie).await?;
            env.sleep(Duration::from_secs(5)).await;
            cluster.kill_node(&va, Loss::Nothing).await;
            ensure!(
                is_led(&findings(&cluster, client).await?),
                "the election takes less than the status"
            );
            Ok(())
        })
    });
}

#[test]
fn a_dead_view_is_reported_at_once() {
    with_large_stack(|| {
        SimWorld::run(92, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 12).await?;
            let clients = cluster.clients(PATIENCE).await?;
            let client = &clients[&cluster.topology.datacenters[0]];
            let view = Name::new("view-or-1a")?;
            cluster.kill_node(&view, Loss::Nothing).await;
            let found = findings(&cluster, client).await?;
            let is_it = |finding: &Finding| {
                matches!(
                    &finding.cause,
                    Cause::ViewUnreachable { node, .. }
                        if *node == view
                )
            };
            ensure!(found.iter().any(is_it), "{found:?}");
            Ok(())
        })
    });
}
