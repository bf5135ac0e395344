//! A failing log disk takes the log role out of service, and nothing else. The role returns by
//! itself when the disk works again.

use anyhow::{Context, Result, ensure};
use beam_disk::sim::Loss;
use beam_tests::layouts::{one_replica, views_in_va};
use beam_tests::{ClientExt, PATIENCE, SimCluster, name, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::Topology;

/// The leader's node has the only api role of its datacenter.
fn combine(topology: &mut Topology) {
    views_in_va(topology);
    one_replica(topology);
    topology.nodes.retain(|node| !(node.datacenter.as_str() == "va" && node.has_role(Role::Api)));
    for node in topology.nodes.iter_mut().filter(|node| node.name.as_str() == "log-va") {
        node.roles.push(Role::Api);
    }
}

#[test]
fn the_other_roles_of_a_node_outlive_its_log_disk() {
    simulate(190, outlive);
}

async fn outlive(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, combine).await?;
    let (env, node) = (cluster.env(), name("log-va"));
    let client = cluster.writer().await?;
    let (log, disk) = (cluster.log("va")?, cluster.log_disk(&node));
    let serves = async |what: &str| {
        client.update(&format!("INSERT DATA {{ <urn:{what}> <urn:p> 1 }}")).await?;
        let rows = client.rows(&format!("SELECT * {{ <urn:{what}> ?p ?o }}")).await?;
        ensure!(rows.len() == 1, "{what}");
        Ok(())
    };
    serves("before").await?;

    disk.fail_syncs(true);
    serves("failing").await?;
    env.sleep(seconds(3)).await;
    ensure!(cluster.ended(&node).is_none(), "{:?}", cluster.ended(&node));
    let says_why = |text: &str| text.contains("out of service") && text.contains("syncs fail");
    let refused =
        log.status(&node, env.now() + PATIENCE).await.err().context("the log has opened again")?;
    ensure!(says_why(&refused.message), "{refused}");

    cluster.restart_node(&node, Loss::Nothing).await?;
    serves("restarted").await?;
    // The connection to the killed process ends with its next keepalive.
    env.sleep(seconds(3)).await;
    let refused =
        log.status(&node, env.now() + PATIENCE).await.err().context("the log has not opened")?;
    ensure!(says_why(&refused.message), "{refused}");

    disk.fail_syncs(false);
    env.sleep(seconds(15)).await;
    serves("repaired").await?;
    let newest = log.tail(true, env.now() + PATIENCE).await?.index;
    env.sleep(seconds(3)).await;
    let status = log.status(&node, env.now() + PATIENCE).await?;
    ensure!(status.warnings.is_empty() && status.info.committed >= Some(newest), "{status:?}");
    Ok(())
}

#[test]
fn writes_resume_by_themselves_after_the_files_of_most_voters_have_failed() {
    simulate(191, async |world| {
        let mut cluster = SimCluster::start_with(world, combine).await?;
        let env = cluster.env();
        let client = cluster.writer().await?;
        let insert = |value: u32| format!("INSERT DATA {{ <urn:a> <urn:p> {value} }}");
        client.update(&insert(1)).await?;

        let disks = ["log-va", "log-or"].map(|node| cluster.log_disk(node));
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
        let rows = client.rows("SELECT ?o { <urn:a> <urn:p> ?o }").await?;
        ensure!(rows.len() == 2, "{:?}", rows);
        env.sleep(seconds(15)).await;
        let reopened =
            client.vitals().await?.into_iter().filter(|vitals| vitals.counters.log_reopenings > 0);
        let reopened = Vec::from_iter(reopened.map(|vitals| vitals.node.to_string()));
        ensure!(reopened == ["log-or", "log-va"], "{reopened:?}");
        Ok(())
    });
}
