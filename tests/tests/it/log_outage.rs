//! A failing log disk takes the log role out of service, and nothing else. The role returns by
//! itself when the disk works again.

use anyhow::{Context, Result, ensure};
use beam_client::Position;
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::{SimCluster, seconds, with_large_stack};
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
        let found = client
            .query_all(&format!("SELECT * {{ <urn:{what}> ?p ?o }}"), Position::Latest)
            .await?;
        ensure!(found.rows.len() == 1, "{what}");
        Ok(())
    };
    serves("before").await?;

    disk.fail_syncs(true);
    serves("failing").await?;
    env.sleep(Duration::from_secs(3)).await;
    ensure!(cluster.ended(&node).is_none(), "{:?}", cluster.ended(&node));
    let says_why = |text: &str| text.contains("out of service") && text.contains("syncs fail");
    let refused =
        log.status(&node, env.now() + PATIENCE).await.err().context("the log has opened again")?;
    ensure!(says_why(&refused.message), "{refused}");

    cluster.kill_node(&node, Loss::Nothing).await;
    cluster.start_node(&node).await?;
    serves("restarted").await?;
    // The connection to the killed process ends with its next keepalive.
    env.sleep(Duration::from_secs(3)).await;
    let refused =
        log.status(&node, env.now() + PATIENCE).await.err().context("the log has not opened")?;
    ensure!(says_why(&refused.message), "{refused}");

    disk.fail_syncs(false);
    env.sleep(Duration::from_secs(15)).await;
    serves("repaired").await?;
    let newest = log.tail(true, env.now() + PATIENCE).await?.index;
    env.sleep(Duration::from_secs(3)).await;
    let status = log.status(&node, env.now() + PATIENCE).await?;
    ensure!(status.warnings.is_empty() && status.info.committed >= Some(newest), "{status:?}");
    Ok(())
}

#[test]
fn writes_resume_by_themselves_after_the_files_of_most_voters_have_failed() {
    with_large_stack(|| {
        SimWorld::run(191, async |world| {
            let mut cluster = SimCluster::start(world, 0.0, combine).await?;
            let (env, va) = (cluster.env(), Name::new("va")?);
            let client = cluster.clients(PATIENCE).await?.remove(&va).context("a client")?;
            let insert = |value: u32| format!("INSERT DATA {{ <urn:a> <urn:p> {value} }}");
            client.update(&insert(1)).await?;

            let disks = ["log-va", "log-or"]
                .map(|node| cluster.disk(&name(node)).expect("a log node has a disk"));
            let fail = |fails| {
                for disk in &disks {
                    disk.fail_syncs(fails);
                    disk.fail_opens(fails);
                }
            };
            fail(true);
            ensure!(
                client.within(seconds(4)).update(&insert(1)).await.is_err(),
                "a majority has synced"
            );
            env.sleep(seconds(90)).await;
            fail(false);

            client.within(seconds(20)).update(&insert(2)).await?;
            let found =
                client.query_all("SELECT ?o { <urn:a> <urn:p> ?o }", Position::Latest).await?;
            ensure!(found.rows.len() == 2, "{:?}", found.rows);
            env.sleep(seconds(15)).await;
            let reopened = client
                .vitals()
                .await?
                .into_iter()
                .filter(|vitals| vitals.counters.log_reopenings > 0);
            let reopened = Vec::from_iter(reopened.map(|vitals| vitals.node.to_string()));
            ensure!(reopened == ["log-or", "log-va"], "{reopened:?}");
            Ok(())
        })
    });
}
