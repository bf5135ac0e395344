//! Spares take over from dead replicas.

use super::{PATIENCE, Site, findings, two_and_a_witness};
use anyhow::Result;
use beam_control::health::Health;
use beam_control::partitions::describe;
use beam_control::repartition::{Layout, Nodes, plan};
use beam_control::upgrade;
use beam_disk::sim::Loss;
use beam_testbed::{TopologyBuilder, name, partition};
use beam_tests::{seconds, with_large_stack};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;
use std::sync::Arc;

const SPARE_AFTER_SECONDS: u64 = 20;

/// In `va`, `va-1` has all data, `va-2` and `va-3` have one half each, and there are two spares.
fn topology() -> TopologyBuilder {
    let builder = two_and_a_witness(&[]).node("va-3", "va", &[Role::View]).partition(2, 2);
    builder.spare("spare-a", "va").spare("spare-b", "va").with(|topology| {
        topology.view.spare_after = Some(seconds(SPARE_AFTER_SECONDS));
        topology
            .nodes
            .iter_mut()
            .filter(|node| node.name == name("va-2"))
            .for_each(|node| node.serves = partition(1, 2));
    })
}

/// What each spare that responds holds.
fn spares(health: &Health) -> Vec<String> {
    health.spares.iter().map(|spare| format!("{}:{}", spare.node, describe(&spare.holds))).collect()
}

#[test]
fn a_spare_takes_over_from_a_dead_replica() {
    with_large_stack(|| SimWorld::run(5, takeover));
}

async fn takeover(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology()).await?;
    // The spare will have to copy, since the log no longer has the first facts.
    site.write_until_truncated("log-va").await?;

    site.cluster.kill_node(&name("va-3"), Loss::Unsynced).await;
    site.env.sleep(seconds(SPARE_AFTER_SECONDS - 5)).await;
    let health = site.health().await?;
    assert_eq!(
        (spares(&health), health.is_fully_replicated),
        (vec!["spare-a:".into(), "spare-b:".into()], false)
    );
    assert_eq!(site.healthy().await?.replaced, [name("va-3")].into());
    let expected =
        "replace view va-3 by spare spare-a, for partition 2/2: it has not responded for 20s";
    assert_eq!(site.repairs().await?, [expected]);
    site.write_until_truncated("log-va").await?;

    site.cluster.kill_node(&name("spare-a"), Loss::Unsynced).await;
    site.cluster.wipe_view(&name("spare-a"))?;
    site.cluster.start_node(&name("spare-a")).await?;
    let health = site
        .until("the spare has copied its view again", |health| health.is_fully_replicated)
        .await?;
    assert_eq!(spares(&health), ["spare-b:"], "one spare is enough");

    // The operator accepts the loss, and no node restarts.
    site.cluster.retire_node(&name("va-3")).await;
    let nodes = &mut Arc::make_mut(&mut site.cluster.topology).nodes;
    nodes
        .iter_mut()
        .filter(|node| node.name == name("spare-a"))
        .for_each(|node| node.serves = partition(2, 2));
    site.cluster.reload_topology()?;
    assert_eq!(spares(&site.healthy().await?), ["spare-b:"]);

    // It has the only copy of its half now.
    for node in ["va-1", "or-2"] {
        site.cluster.kill_node(&name(node), Loss::Unsynced).await;
    }
    site.cluster.kill_node(&name("or-1"), Loss::Unsynced).await;
    site.cluster.wipe_view(&name("or-1"))?;
    site.cluster.start_node(&name("or-1")).await?;
    site.check_facts(&site.client).await
}

#[test]
fn free_spares_hinder_nothing_and_wait_for_the_end_of_a_drain() {
    with_large_stack(|| SimWorld::run(6, waiting));
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology()).await?;
    site.write(1).await?;
    let (peers, directory, log) = site.cluster.nodes(&name("va"))?;
    directory.ready(&site.env, PATIENCE).await?;
    let formats = upgrade::survey(&site.env, &peers, &directory, &log).await.reads;
    assert!(
        formats.values().all(Result::is_ok) && formats.contains_key(&name("spare-a")),
        "{formats:?}"
    );
    let reports = Nodes { env: site.env.clone(), peers, directory }.survey().await;
    let plan = plan(Layout { partitions: "3".parse()?, replicas: 2 }, &reports);
    assert_eq!((plan.impossible, plan.targets.len()), (None, 5));

    site.change(Change::Drain { datacenter: name("va") }).await?;
    site.cluster.kill_node(&name("va-2"), Loss::Unsynced).await;
    site.cluster.kill_node(&name("spare-a"), Loss::Unsynced).await;
    site.env.sleep(seconds(3 * SPARE_AFTER_SECONDS)).await;
    let health = site.health().await?;
    assert_eq!(spares(&health), ["spare-b:"]);
    assert!(findings(&health).contains("view spare-a does not respond"));
    site.change(Change::Return { datacenter: name("va") }).await?;
    site.until("the next spare has taken over", |health| health.replaced == [name("va-2")].into())
        .await?;

    // It takes over again if it loses its list of views.
    site.cluster.kill_node(&name("spare-b"), Loss::Nothing).await;
    std::fs::remove_file(site.cluster.view_directory(&name("spare-b")).join("holdings.json"))?;
    site.cluster.start_node(&name("spare-b")).await?;
    site.until("it serves again", |health| {
        health.replaced == [name("va-2")].into() && health.is_fully_replicated
    })
    .await?;

    // The replica returns as a spare, stays one over a restart, and takes over in its turn.
    site.cluster.return_datacenter(&name("va")).await?;
    let are_free =
        |health: &Health| health.findings.is_empty() && spares(health) == ["va-2:", "spare-a:"];
    site.until("the replica is a spare", are_free).await?;
    site.cluster.kill_node(&name("va-2"), Loss::Unsynced).await;
    site.cluster.start_node(&name("va-2")).await?;
    site.env.sleep(seconds(SPARE_AFTER_SECONDS)).await;
    site.until("it is still a spare", are_free).await?;
    for node in ["spare-a", "spare-b"] {
        site.cluster.kill_node(&name(node), Loss::Unsynced).await;
    }
    site.until("it has taken over", |health| {
        health.replaced == [name("spare-b")].into() && health.is_fully_replicated
    })
    .await?;
    site.check_facts(&site.client).await?;

    // A replica that is declared a spare by mistake keeps its data.
    site.cluster.kill_node(&name("va-3"), Loss::Nothing).await;
    let nodes = &mut Arc::make_mut(&mut site.cluster.topology).nodes;
    nodes.iter_mut().filter(|node| node.name == name("va-3")).for_each(|node| node.serves.clear());
    site.cluster.start_node(&name("va-3")).await?;
    site.env.sleep(seconds(SPARE_AFTER_SECONDS)).await;
    assert!(spares(&site.health().await?).contains(&"va-3:2/2".into()));
    Ok(())
}

#[test]
fn a_replaced_node_that_returns_as_a_declared_spare_gives_its_view_up_safely() {
    with_large_stack(|| SimWorld::run(7, declared));
}

async fn declared(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology()).await?;
    site.write(1).await?;
    site.cluster.kill_node(&name("va-3"), Loss::Unsynced).await;
    site.until("a spare has taken over", |health| {
        health.replaced == [name("va-3")].into() && health.is_fully_replicated
    })
    .await?;

    // The operator writes the exchange into the topology.
    for node in &mut Arc::make_mut(&mut site.cluster.topology).nodes {
        match node.name.as_str() {
            "va-3" => node.serves.clear(),
            "spare-a" => node.serves = partition(2, 2),
            _ => {}
        }
    }
    site.cluster.reload_topology()?;

    // The node returns while its successor is down, and while no other spare could step in.
    for node in ["spare-a", "spare-b"] {
        site.cluster.kill_node(&name(node), Loss::Unsynced).await;
    }
    site.cluster.start_node(&name("va-3")).await?;
    site.env.sleep(seconds(2 * SPARE_AFTER_SECONDS)).await;
    assert_eq!(spares(&site.health().await?), ["va-3:2/2"]);

    site.cluster.return_datacenter(&name("va")).await?;
    site.until("it is a free spare", |health| {
        health.findings.is_empty() && spares(health) == ["va-3:", "spare-b:"]
    })
    .await?;
    assert!(site.repairs().await?.last().is_some_and(|last| last.contains("it has returned")));
    site.check_facts(&site.client).await
}
