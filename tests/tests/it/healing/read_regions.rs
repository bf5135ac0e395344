//! A read region answers queries, and nothing ever gives it a vote.

use super::{PATIENCE, Site, findings, two_and_a_witness};
use anyhow::Result;
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_server::node::BackupUse;
use beam_testbed::{TopologyBuilder, eventually, name};
use beam_tests::backups::bucket;
use beam_tests::recover::{apply_plan, plan_recovery};
use beam_tests::{seconds, with_large_stack};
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
    with_large_stack(|| SimWorld::run(2, without_a_vote));
}

async fn without_a_vote(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology()).await?;
    let (au, log_au) = (name("au"), name("log-au"));
    assert_eq!(site.members().await?, MEMBERS);
    let why = site.impossible(Change::Promote { nodes: vec![log_au.clone()] }).await?;
    assert!(why.starts_with("log-au is in the read region `au`"), "{why}");

    // Of four voters, two would be no quorum.
    site.cluster.lose_datacenter(&au, Loss::Unsynced).await;
    site.cluster.lose_datacenter(&name("ie"), Loss::Unsynced).await;
    site.write_until_truncated("log-va").await?;
    assert!(site.health().await?.is_down(&au));

    // It returns too late for the log, and with an empty log disk.
    site.cluster.set_disk(&log_au, SimDisk::new(&site.env, SimDiskOptions::default()));
    site.cluster.return_datacenter(&au).await?;
    site.cluster.return_datacenter(&name("ie")).await?;
    site.healthy().await?;
    assert_eq!(site.members().await?, MEMBERS);
    let near = site.cluster.client(&au, std::slice::from_ref(&au), ClientRole::Reader).await?;
    site.check_facts(&near).await?;
    site.cluster.cut_off(&au);
    let recent = near.query_all("SELECT ?s { ?s ?p ?o }", beam_client::Position::Recent).await?;
    assert_eq!(recent.rows.len(), site.written, "the region answers from its own view");
    Ok(())
}

#[test]
fn a_recovery_keeps_the_data_of_a_read_region_and_gives_it_no_vote() {
    with_large_stack(|| SimWorld::run(3, recovery));
}

async fn recovery(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology()).await?;
    let va = name("va");
    // Of the log nodes that are left, only that of the read region has the last write.
    site.write(1).await?;
    site.cluster.kill_node(&name("log-va"), Loss::Nothing).await;
    site.write(1).await?;
    site.env.sleep(seconds(2)).await;
    for lost in ["or", "ie"] {
        site.cluster.lose_datacenter(&name(lost), Loss::Unsynced).await;
    }
    site.cluster.start_node(&name("log-va")).await?;
    site.env.sleep(seconds(15)).await;

    let plan = plan_recovery(&mut site.cluster, &va).await??;
    assert_eq!((plan.founder.as_str(), plan.joining.len()), ("log-va", 0));
    apply_plan(&mut site.cluster, &va, &plan, PATIENCE).await?;
    let members = async || {
        site.cluster.restart_requested().await?;
        site.members().await
    };
    eventually("the learner has joined the new epoch")
        .sees(members, |members| members == "log-au? log-va")
        .await?;
    site.write(1).await?;
    site.check_facts(&site.client).await?;
    let advice = findings(&site.health().await?);
    assert!(advice.contains("its only voter is log-va") && !advice.contains("promote"), "{advice}");
    Ok(())
}

#[test]
fn a_restore_gives_a_read_region_no_vote_and_leaves_a_spare_free() {
    with_large_stack(|| SimWorld::run(7, restore));
}

async fn restore(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, topology().spare("spare", "va")).await?;
    site.write(2).await?;
    let (source, store) = (site.cluster.backup_source(&name("va"))?, Memory::new(&site.env));
    Box::pin(update(&site.env, &source, &bucket(&store), &WriterOptions::default())).await?;
    site.cluster.lose_everything(|_| {}).await?;
    site.cluster.start_from(&store.client(), BackupUse::Restore(Goal::Latest)).await?;
    // Api nodes start only once the log is restored.
    site.env.sleep(seconds(10)).await;
    let health = site.healthy().await?;
    assert_eq!((site.members().await?.as_str(), health.spares[0].holds.len()), (MEMBERS, 0));
    site.check_facts(&site.client).await
}

#[test]
fn a_read_region_joins_running_nodes() {
    with_large_stack(|| SimWorld::run(4, joining));
}

async fn joining(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, two_and_a_witness(&[])).await?;
    site.write(1).await?;
    let (au, later) = (name("au"), topology().build());
    let file = Arc::make_mut(&mut site.cluster.topology);
    (file.datacenters, file.read_regions) = (later.datacenters.clone(), later.read_regions.clone());
    later.nodes_in(&au).for_each(|node| site.cluster.add_node(node.clone(), 0.0));
    site.cluster.return_datacenter(&au).await?;
    site.env.sleep(seconds(45)).await;
    let unknown = findings(&site.health().await?);
    assert!(
        unknown
            .contains("topology.toml has log-au and au-1, of which api node va-1 has no address"),
        "{unknown}"
    );

    site.cluster.reload_topology()?;
    site.healthy().await?;
    assert_eq!(site.members().await?, MEMBERS);

    // A file in which a voter is in a read region does not take its vote away, and the status says
    // so.
    Arc::make_mut(&mut site.cluster.topology).read_regions.insert(name("or"));
    let voter = findings(&site.health().await?);
    assert!(
        voter.contains(
            "log-or: it votes, although `or` is a read region: run beam log remove log-or"
        ),
        "{voter}"
    );
    Ok(())
}
