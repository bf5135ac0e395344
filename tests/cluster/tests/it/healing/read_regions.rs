//! A read region answers queries, and nothing ever gives it a vote.

use super::{HealingCluster, PATIENCE, two_and_a_witness};
use anyhow::Result;
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_client::Position;
use beam_disk::sim::Loss;
use beam_server::node::BackupUse;
use beam_testbed::TopologyBuilder;
use beam_tests::recover::{apply_plan, plan_recovery};
use beam_tests::{eventually, findings, name, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;
use beam_wire::{ClientRole, Role};
use std::sync::Arc;

const MEMBERS: &str = "log-au? log-ie log-or log-va";

/// With the read region `au`, which has a single view. Its log node is the first of the file.
fn topology() -> TopologyBuilder {
    let builder = two_and_a_witness(&["au"]).node("au-1", "au", &[Role::View, Role::Api]).node(
        "log-au",
        "au",
        &[Role::Log],
    );
    builder.link("va", "au", 100).link("or", "au", 100).link("ie", "au", 100).with(|topology| {
        topology.read_regions.insert(name("au"));
        topology.nodes.rotate_right(1);
    })
}

#[test]
fn a_read_region_has_no_vote_and_holds_nothing_up() {
    simulate(2, without_a_vote);
}

async fn without_a_vote(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology()).await?;
    let (au, log_au) = (name("au"), name("log-au"));
    assert_eq!(story.members().await?, MEMBERS);
    let why = story.impossible(Change::Promote { nodes: vec![log_au.clone()] }).await?;
    assert!(why.starts_with("log-au is in the read region `au`"), "{why}");

    // Of four voters, two would be no quorum.
    story.cluster.lose_datacenter(&au, Loss::Unsynced).await;
    story.cluster.lose_datacenter("ie", Loss::Unsynced).await;
    story.write_until_truncated("log-va").await?;
    assert!(story.health().await?.is_down(&au));

    // It returns too late for the log, and with an empty log disk.
    story.cluster.wipe_logs(&[&log_au]);
    story.cluster.return_datacenter(&au).await?;
    story.cluster.return_datacenter("ie").await?;
    story.healthy().await?;
    assert_eq!(story.members().await?, MEMBERS);
    let near = story.cluster.client_in(&au, ClientRole::Reader).await?;
    story.check_facts(&near).await?;
    story.cluster.cut_off(&au);
    let recent = near.query_all("SELECT ?s { ?s ?p ?o }", Position::Recent).await?;
    assert_eq!(recent.rows.len(), story.written, "the region answers from its own view");
    Ok(())
}

#[test]
fn a_recovery_keeps_the_data_of_a_read_region_and_gives_it_no_vote() {
    simulate(3, recovery);
}

async fn recovery(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology()).await?;
    let va = name("va");
    // Of the log nodes that are left, only that of the read region has the last write.
    story.write(1).await?;
    story.cluster.kill_node("log-va", Loss::Nothing).await;
    story.write(1).await?;
    story.env.sleep(seconds(2)).await;
    for lost in ["or", "ie"] {
        story.cluster.lose_datacenter(lost, Loss::Unsynced).await;
    }
    story.cluster.start_node("log-va").await?;
    story.env.sleep(seconds(15)).await;

    let plan = plan_recovery(&mut story.cluster, &va).await??;
    assert_eq!((plan.founder.as_str(), plan.joining.len()), ("log-va", 0));
    apply_plan(&mut story.cluster, &va, &plan, PATIENCE).await?;
    let members = async || {
        story.cluster.restart_requested().await?;
        story.members().await
    };
    eventually("the learner has joined the new epoch")
        .sees(members, |members| members == "log-au? log-va")
        .await?;
    story.write(1).await?;
    story.check_facts(&story.client).await?;
    let advice = findings(&story.health().await?);
    assert!(advice.contains("its only voter is log-va") && !advice.contains("promote"), "{advice}");
    Ok(())
}

#[test]
fn a_restore_gives_a_read_region_no_vote_and_leaves_a_spare_free() {
    simulate(7, restore);
}

async fn restore(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, topology().spare("spare", "va")).await?;
    story.write(2).await?;
    let (source, store) = (story.cluster.backup_source("va")?, Memory::new(&story.env));
    story.cluster.update_backup(&source, &store).await?;
    story.cluster.lose_everything(|_| {}).await?;
    story.cluster.start_from(&store.client(), BackupUse::Restore(Goal::Latest)).await?;
    // Api nodes start only once the log is restored.
    story.env.sleep(seconds(10)).await;
    let health = story.healthy().await?;
    assert_eq!((story.members().await?.as_str(), health.spares[0].holds.len()), (MEMBERS, 0));
    story.check_facts(&story.client).await
}

#[test]
fn a_read_region_joins_running_nodes() {
    simulate(4, joining);
}

async fn joining(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, two_and_a_witness(&[])).await?;
    story.write(1).await?;
    let (au, later) = (name("au"), topology().build());
    let file = Arc::make_mut(&mut story.cluster.topology);
    (file.datacenters, file.read_regions) = (later.datacenters.clone(), later.read_regions.clone());
    later.nodes_in(&au).for_each(|node| story.cluster.add_node(node.clone()));
    story.cluster.return_datacenter(&au).await?;
    story.env.sleep(seconds(45)).await;
    let unknown = findings(&story.health().await?);
    assert!(
        unknown
            .contains("topology.toml has log-au and au-1, of which api node va-1 has no address"),
        "{unknown}"
    );

    story.cluster.reload_topology()?;
    story.healthy().await?;
    assert_eq!(story.members().await?, MEMBERS);

    // A file in which a voter is in a read region does not take its vote away, and the status says
    // so.
    Arc::make_mut(&mut story.cluster.topology).read_regions.insert(name("or"));
    let voter = findings(&story.health().await?);
    assert!(
        voter.contains(
            "log-or: it votes, although `or` is a read region: run beam log remove log-or"
        ),
        "{voter}"
    );
    Ok(())
}
