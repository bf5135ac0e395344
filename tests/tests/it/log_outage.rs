//! A failing log disk takes the log role out of service, and nothing else.

use anyhow::{Context, Result, ensure};
use beam_client::Position;
use beam_disk::sim::Loss;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// The leader's node has the only api role of its datacenter.
fn combine(topology: &mut Topology) {
    topology.verdicts.slots_log2 = 14;
    topology.nodes.retain(|node| !(node.datacenter.as_str() == "va" && node.has_role(Role::Api)));
    for node in topology.nodes.iter_mut().filter(|node| node.name.as_str() == "log-va") {
        node.roles.push(Role::Api);
    }
}

#[test]
fn the_other_roles_of_a_node_outlive_its_log_disk() {
    with_large_stack(|| SimWorld::run(190, outlive));
}

async fn outlive(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start(world, 0.0, combine).await?;
    let (env, va, node) = (cluster.env(), Name::new("va")?, Name::new("log-va")?);
    let client = cluster.clients(PATIENCE).await?.remove(&va).context("a client")?;
    let (log, disk) = (cluster.log(&va)?, cluster.disk(&node).context("a log disk")?);
    let serves = async |what: &str| {
        client.update(&format!("INSERT DATA {{ <urn:{what}> <urn:p> 1 }}")).await?;
        let found = client.query_all(&format!("SELECT * {{ <urn:{what}> ?p ?o }}"), Position::Latest).await?;
        ensure!(found.rows.len() == 1, "{what}");
        Ok(())
    };
    serves("before").await?;

    disk.fail_syncs(true);
    serves("failing").await?;
    env.sleep(Duration::from_secs(1)).await;
    ensure!(cluster.ended(&node).is_none(), "{:?}", cluster.ended(&node));
    let status = log.status(&node, env.now() + PATIENCE).await?;
    let says_why = |text: &str| text.contains("out of service") && text.contains("syncs fail");
    ensure!(status.info.leader.is_none() && status.warnings.iter().any(|warning| says_why(warning)), "{status:?}");

    cluster.kill_node(&node, Loss::Nothing).await;
    cluster.start_node(&node).await?;
    serves("restarted").await?;
    // The connection to the killed process ends with its next keepalive.
    env.sleep(Duration::from_secs(3)).await;
    let refused = log.status(&node, env.now() + PATIENCE).await.err().context("the log has not opened")?;
    ensure!(says_why(&refused.message), "{refused}");

    disk.fail_syncs(false);
    cluster.kill_node(&node, Loss::Nothing).await;
    cluster.start_node(&node).await?;
    serves("repaired").await?;
    let newest = log.tail(true, env.now() + PATIENCE).await?.index;
    env.sleep(Duration::from_secs(3)).await;
    let status = log.status(&node, env.now() + PATIENCE).await?;
    ensure!(status.warnings.is_empty() && status.info.committed >= Some(newest), "{status:?}");
    Ok(())
}
