//! Spare log nodes replace dead voters.

use super::{Site, two_and_a_witness};
use anyhow::Result;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_testbed::name;
use beam_tests::{seconds, with_large_stack};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;

const SPARE_AFTER_SECONDS: u64 = 20;

async fn with_spare_in(datacenter: &str, world: SimWorld) -> Result<Site> {
    let mut topology = two_and_a_witness(&[]).node("spare", datacenter, &[Role::Log]).build();
    topology.log_spares.insert(name("spare"));
    topology.log.spare_after = Some(seconds(SPARE_AFTER_SECONDS));
    let site = Site::start_with(world, topology).await?;
    assert_eq!(site.members().await?, "log-ie log-or log-va spare?");
    Ok(site)
}

#[test]
fn a_spare_replaces_a_dead_voter_which_returns_as_the_spare() {
    with_large_stack(|| SimWorld::run(7, replacement));
}

async fn replacement(world: SimWorld) -> Result<()> {
    let mut site = with_spare_in("or", world).await?;
    for (dead, members) in
        [("log-or", "log-ie log-or? log-va spare"), ("spare", "log-ie log-or log-va spare?")]
    {
        site.cluster.kill_node(&name(dead), Loss::Unsynced).await;
        let died = site.env.now();
        // Each write must succeed.
        while site.members().await? != members || !site.health().await?.findings.is_empty() {
            site.client.update("INSERT DATA { <urn:a> <urn:b> <urn:c> }").await?;
            assert!(
                site.env.now() - died < seconds(SPARE_AFTER_SECONDS + 30),
                "{:?}",
                site.health().await?.findings
            );
            site.env.sleep(seconds(1)).await;
        }
        assert!(site.env.now() - died >= seconds(SPARE_AFTER_SECONDS));
        assert_eq!(site.health().await?.replaced, [name(dead)].into());

        site.write_until_truncated("log-va").await?;
        site.cluster.start_node(&name(dead)).await?;
        site.until("it is back", |health| health.findings.is_empty() && health.replaced.is_empty())
            .await?;
    }
    let replaced = |voter, spare| {
        format!("replace voter {voter} by spare {spare}: it has not responded for 20s")
    };
    assert_eq!(site.repairs().await?, [replaced("log-or", "spare"), replaced("spare", "log-or")]);

    site.cluster.kill_node(&name("log-ie"), Loss::Unsynced).await;
    site.write(1).await?;
    site.check_facts(&site.client).await
}

#[test]
fn a_spare_waits_during_a_pause_a_drain_and_an_outage_of_its_datacenter() {
    with_large_stack(|| SimWorld::run(8, waiting));
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut site = with_spare_in("or", world).await?;
    let stays = async |site: &Site, seconds_more: u64| {
        site.env.sleep(seconds(seconds_more)).await;
        anyhow::Ok(site.members().await? == "log-ie log-or log-va spare?")
    };

    site.cluster.kill_node(&name("log-ie"), Loss::Unsynced).await;
    assert!(stays(&site, 2 * SPARE_AFTER_SECONDS).await?, "the spare is in another datacenter");
    site.cluster.start_node(&name("log-ie")).await?;
    site.healthy().await?;

    site.cluster.lose_datacenter(&name("or"), Loss::Unsynced).await;
    site.env.sleep(seconds(2 * SPARE_AFTER_SECONDS)).await;
    site.cluster.start_node(&name("spare")).await?;
    assert!(stays(&site, SPARE_AFTER_SECONDS / 2).await?, "the spare has only started first");
    site.cluster.return_datacenter(&name("or")).await?;
    site.healthy().await?;

    site.change(Change::Drain { datacenter: name("or") }).await?;
    site.cluster.kill_node(&name("log-or"), Loss::Unsynced).await;
    assert!(stays(&site, 2 * SPARE_AFTER_SECONDS).await?, "it is drained");
    site.pause_repairs(Some(seconds(3 * SPARE_AFTER_SECONDS))).await?;
    site.change(Change::Return { datacenter: name("or") }).await?;
    assert!(stays(&site, 2 * SPARE_AFTER_SECONDS).await?, "repairs are paused");
    assert!(!stays(&site, 2 * SPARE_AFTER_SECONDS).await?, "the pause has ended");
    Ok(())
}

#[test]
fn a_pause_needs_only_a_majority_of_the_voters_and_keeps_no_empty_voter_out() {
    with_large_stack(|| SimWorld::run(11, pausing));
}

async fn pausing(world: SimWorld) -> Result<()> {
    let mut site = with_spare_in("or", world).await?;
    site.cluster.lose_datacenter(&name("or"), Loss::Unsynced).await;
    site.pause_repairs(Some(seconds(3600))).await?;

    site.cluster.set_disk(&name("log-or"), SimDisk::new(&site.env, SimDiskOptions::default()));
    site.cluster.return_datacenter(&name("or")).await?;
    site.healthy().await?;
    assert_eq!(site.repairs().await?, ["rebuild the log of log-or: its disk is empty"]);

    for node in ["log-ie", "log-or", "log-va", "spare"] {
        site.cluster.kill_node(&name(node), Loss::Unsynced).await;
    }
    assert!(site.repairs().await.is_err(), "an unknown record is not an empty one");
    Ok(())
}

#[test]
fn a_spare_takes_over_although_the_leader_keeps_changing() {
    with_large_stack(|| SimWorld::run(7, changing_leaders));
}

async fn changing_leaders(world: SimWorld) -> Result<()> {
    let mut site = with_spare_in("ie", world).await?;

    site.cluster.kill_node(&name("log-ie"), Loss::Unsynced).await;
    for leader in ["log-or", "log-va"].repeat(3) {
        site.change(Change::Lead { node: name(leader) }).await?;
        site.env.sleep(seconds(SPARE_AFTER_SECONDS / 2)).await;
    }
    assert_eq!(site.members().await?, "log-ie? log-or log-va spare");
    Ok(())
}
