//! Spares take over from dead replicas.

use super::{HealingCluster, two_and_a_witness};
use anyhow::Result;
use beam_control::health::Health;
use beam_control::partitions::describe;
use beam_control::repartition::{Layout, plan};
use beam_control::upgrade;
use beam_disk::sim::Loss;
use beam_testbed::TopologyBuilder;
use beam_tests::{Operator, findings, name, partition, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;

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
    simulate(5, takeover);
}

async fn takeover(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology()).await?;
    // The spare will have to copy, since the log no longer has the first facts.
    story.write_until_truncated("log-va").await?;

    story.cluster.kill_node("va-3", Loss::Unsynced).await;
    story.env.sleep(seconds(SPARE_AFTER_SECONDS - 5)).await;
    let health = story.health().await?;
    assert_eq!(
        (spares(&health), health.is_fully_replicated),
        (vec!["spare-a:".into(), "spare-b:".into()], false)
    );
    assert_eq!(story.healthy().await?.replaced, [name("va-3")].into());
    let expected =
        "replace view va-3 by spare spare-a, for partition 2/2: it has not responded for 20s";
    assert_eq!(story.repairs().await?, [expected]);
    story.write_until_truncated("log-va").await?;

    story.cluster.kill_node("spare-a", Loss::Unsynced).await;
    story.cluster.wipe_view("spare-a")?;
    story.cluster.start_node("spare-a").await?;
    let health = story
        .until("the spare has copied its view again", |health| health.is_fully_replicated)
        .await?;
    assert_eq!(spares(&health), ["spare-b:"], "one spare is enough");

    // The operator accepts the loss, and no node restarts.
    story.cluster.retire_node("va-3").await;
    story.cluster.set_serves("spare-a", partition(2, 2));
    story.cluster.reload_topology()?;
    assert_eq!(spares(&story.healthy().await?), ["spare-b:"]);

    // It has the only copy of its half now.
    story.cluster.kill_nodes(&["va-1", "or-2"], Loss::Unsynced).await;
    story.cluster.kill_node("or-1", Loss::Unsynced).await;
    story.cluster.wipe_view("or-1")?;
    story.cluster.start_node("or-1").await?;
    story.check_facts(&story.client).await
}

#[test]
fn free_spares_hinder_nothing_and_wait_for_the_end_of_a_drain() {
    simulate(6, waiting);
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology()).await?;
    story.write(1).await?;
    let Operator { env, peers, directory, log, .. } = &story.operator;
    let formats = upgrade::survey(env, peers, directory, log).await.reads;
    assert!(
        formats.values().all(Result::is_ok) && formats.contains_key(&name("spare-a")),
        "{formats:?}"
    );
    let reports = story.operator.nodes().survey().await;
    let plan = plan(Layout { partitions: "3".parse()?, replicas: 2 }, &reports);
    assert_eq!((plan.impossible, plan.targets.len()), (None, 5));

    story.operator.change_log(Change::Drain { datacenter: name("va") }, false).await?;
    story.cluster.kill_node("va-2", Loss::Unsynced).await;
    story.cluster.kill_node("spare-a", Loss::Unsynced).await;
    story.env.sleep(seconds(3 * SPARE_AFTER_SECONDS)).await;
    let health = story.health().await?;
    assert_eq!(spares(&health), ["spare-b:"]);
    assert!(findings(&health).contains("view spare-a does not respond"));
    story.operator.change_log(Change::Return { datacenter: name("va") }, false).await?;
    story
        .until("the next spare has taken over", |health| health.replaced == [name("va-2")].into())
        .await?;

    // It takes over again if it loses its list of views.
    story.cluster.kill_node("spare-b", Loss::Nothing).await;
    std::fs::remove_file(story.cluster.view_directory("spare-b").join("holdings.json"))?;
    story.cluster.start_node("spare-b").await?;
    story
        .until("it serves again", |health| {
            health.replaced == [name("va-2")].into() && health.is_fully_replicated
        })
        .await?;

    // The replica returns as a spare, stays one over a restart, and takes over in its turn.
    story.cluster.return_datacenter("va").await?;
    let are_free =
        |health: &Health| health.findings.is_empty() && spares(health) == ["va-2:", "spare-a:"];
    story.until("the replica is a spare", are_free).await?;
    story.cluster.restart_node("va-2", Loss::Unsynced).await?;
    story.env.sleep(seconds(SPARE_AFTER_SECONDS)).await;
    story.until("it is still a spare", are_free).await?;
    story.cluster.kill_nodes(&["spare-a", "spare-b"], Loss::Unsynced).await;
    story
        .until("it has taken over", |health| {
            health.replaced == [name("spare-b")].into() && health.is_fully_replicated
        })
        .await?;
    story.check_facts(&story.client).await?;

    // A replica that is declared a spare by mistake keeps its data.
    story.cluster.kill_node("va-3", Loss::Nothing).await;
    story.cluster.set_serves("va-3", Vec::new());
    story.cluster.start_node("va-3").await?;
    story.env.sleep(seconds(SPARE_AFTER_SECONDS)).await;
    assert!(spares(&story.health().await?).contains(&"va-3:2/2".into()));
    Ok(())
}

#[test]
fn a_replaced_node_that_returns_as_a_declared_spare_gives_its_view_up_safely() {
    simulate(7, declared);
}

async fn declared(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology()).await?;
    story.write(1).await?;
    story.cluster.kill_node("va-3", Loss::Unsynced).await;
    story
        .until("a spare has taken over", |health| {
            health.replaced == [name("va-3")].into() && health.is_fully_replicated
        })
        .await?;

    // The operator writes the exchange into the topology.
    story.cluster.set_serves("va-3", Vec::new());
    story.cluster.set_serves("spare-a", partition(2, 2));
    story.cluster.reload_topology()?;

    // The node returns while its successor is down, and while no other spare could step in.
    story.cluster.kill_nodes(&["spare-a", "spare-b"], Loss::Unsynced).await;
    story.cluster.start_node("va-3").await?;
    story.env.sleep(seconds(2 * SPARE_AFTER_SECONDS)).await;
    assert_eq!(spares(&story.health().await?), ["va-3:2/2"]);

    story.cluster.return_datacenter("va").await?;
    story
        .until("it is a free spare", |health| {
            health.findings.is_empty() && spares(health) == ["va-3:", "spare-b:"]
        })
        .await?;
    assert!(story.repairs().await?.last().is_some_and(|last| last.contains("it has returned")));
    story.check_facts(&story.client).await
}
