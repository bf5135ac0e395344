//! What `beam status` reports is judged by what the nodes answer now, not by what the others
//! remember of them.

use anyhow::ensure;
use beam_control::health::{Cause, Finding, Quorum, Severity};
use beam_disk::sim::Loss;
use beam_tests::layouts::{one_partition, smallest_healthy};
use beam_tests::{SimCluster, assert_refused, name, seconds, simulate};
use beam_wire::Code;

fn is_led(findings: &[Finding]) -> bool {
    !findings.iter().any(|finding| matches!(finding.cause, Cause::NoLeader { .. }))
}

#[test]
fn a_lost_quorum_is_reported_at_once() {
    simulate(91, async |world| {
        let mut cluster = SimCluster::start_with(world, one_partition).await?;
        let env = cluster.env();
        let client = &cluster.writer().await?;
        client.update("INSERT DATA { <urn:a> <urn:p> 1 }").await?;
        ensure!(cluster.health(client).await?.findings.is_empty());

        // The survivor remembers its leader, or that it led.
        let [va, or, ie] = ["log-va", "log-or", "log-ie"].map(name);
        cluster.kill_node(&ie, Loss::Nothing).await;
        ensure!(is_led(&cluster.health(client).await?.findings), "two of three are a majority");
        cluster.kill_node(&or, Loss::Nothing).await;
        for pause in [0, 30] {
            env.sleep(seconds(pause)).await;
            let found = cluster.health(client).await?.findings;
            let Cause::NoLeader { quorum, silent } = &found[0].cause else {
                anyhow::bail!("{found:?}")
            };
            ensure!(found[0].severity == Severity::Unavailable);
            ensure!(
                *quorum == Some(Quorum { voters: 3, responding: 1 })
                    && *silent == [ie.clone(), or.clone()]
            );
        }
        let write = client.update("INSERT DATA { <urn:a> <urn:p> 2 }").await;
        assert_refused(write, Code::NoQuorum, "2 of 3 voters do not respond (log-ie, log-or)");

        cluster.start_node(&or).await?;
        client.update("INSERT DATA { <urn:a> <urn:p> 3 }").await?;
        ensure!(is_led(&cluster.health(client).await?.findings));

        // Nor does a dead leader lead, and its successor does.
        cluster.start_node(&ie).await?;
        env.sleep(seconds(5)).await;
        cluster.kill_node(&va, Loss::Nothing).await;
        ensure!(
            is_led(&cluster.health(client).await?.findings),
            "the election takes less than the status"
        );
        Ok(())
    });
}

#[test]
fn a_dead_view_is_reported_at_once() {
    simulate(92, async |world| {
        let mut cluster = SimCluster::start_with(world, smallest_healthy).await?;
        let client = &cluster.writer().await?;
        let view = name("view-or-1a");
        cluster.kill_node(&view, Loss::Nothing).await;
        let found = cluster.health(client).await?.findings;
        let is_it = |finding: &Finding| {
            matches!(
                &finding.cause,
                Cause::ViewUnreachable { node, .. }
                    if *node == view
            )
        };
        ensure!(found.iter().any(is_it), "{found:?}");
        Ok(())
    });
}
