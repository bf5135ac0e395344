//! Spare log nodes replace dead voters.

use super::{HealingCluster, two_and_a_witness};
use anyhow::Result;
use beam_disk::sim::Loss;
use beam_tests::{name, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;

const SPARE_AFTER_SECONDS: u64 = 20;

async fn with_spare_in(datacenter: &str, world: SimWorld) -> Result<HealingCluster> {
    let topology =
        two_and_a_witness(&[]).node("spare", datacenter, &[Role::Log]).with(|topology| {
            topology.log_spares.insert(name("spare"));
            topology.log.spare_after = Some(seconds(SPARE_AFTER_SECONDS));
        });
    let story = HealingCluster::start(world, topology).await?;
    assert_eq!(story.members().await?, "log-ie log-or log-va spare?");
    Ok(story)
}

#[test]
fn a_spare_replaces_a_dead_voter_which_returns_as_the_spare() {
    simulate(7, replacement);
}

async fn replacement(world: SimWorld) -> Result<()> {
    let mut story = with_spare_in("or", world).await?;
    for (dead, members) in
        [("log-or", "log-ie log-or? log-va spare"), ("spare", "log-ie log-or log-va spare?")]
    {
        story.cluster.kill_node(dead, Loss::Unsynced).await;
        let died = story.env.now();
        // Each write must succeed.
        while story.members().await? != members || !story.health().await?.findings.is_empty() {
            story.client.update("INSERT DATA { <urn:a> <urn:b> <urn:c> }").await?;
            assert!(
                story.env.now() - died < seconds(SPARE_AFTER_SECONDS + 30),
                "{:?}",
                story.health().await?.findings
            );
            story.env.sleep(seconds(1)).await;
        }
        assert!(story.env.now() - died >= seconds(SPARE_AFTER_SECONDS));
        assert_eq!(story.health().await?.replaced, [name(dead)].into());

        story.write_until_truncated("log-va").await?;
        story.cluster.start_node(dead).await?;
        story
            .until("it is back", |health| health.findings.is_empty() && health.replaced.is_empty())
            .await?;
    }
    let replaced = |voter, spare| {
        format!("replace voter {voter} by spare {spare}: it has not responded for 20s")
    };
    assert_eq!(story.repairs().await?, [replaced("log-or", "spare"), replaced("spare", "log-or")]);

    story.cluster.kill_node("log-ie", Loss::Unsynced).await;
    story.write(1).await?;
    story.check_facts(&story.client).await
}

#[test]
fn a_spare_waits_during_a_pause_a_drain_and_an_outage_of_its_datacenter() {
    simulate(8, waiting);
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut story = with_spare_in("or", world).await?;
    let stays = async |story: &HealingCluster, seconds_more: u64| {
        story.env.sleep(seconds(seconds_more)).await;
        anyhow::Ok(story.members().await? == "log-ie log-or log-va spare?")
    };

    story.cluster.kill_node("log-ie", Loss::Unsynced).await;
    assert!(stays(&story, 2 * SPARE_AFTER_SECONDS).await?, "the spare is in another datacenter");
    story.cluster.start_node("log-ie").await?;
    story.healthy().await?;

    story.cluster.lose_datacenter("or", Loss::Unsynced).await;
    story.env.sleep(seconds(2 * SPARE_AFTER_SECONDS)).await;
    story.cluster.start_node("spare").await?;
    assert!(stays(&story, SPARE_AFTER_SECONDS / 2).await?, "the spare has only started first");
    story.cluster.return_datacenter("or").await?;
    story.healthy().await?;

    story.operator.change_log(Change::Drain { datacenter: name("or") }, false).await?;
    story.cluster.kill_node("log-or", Loss::Unsynced).await;
    assert!(stays(&story, 2 * SPARE_AFTER_SECONDS).await?, "it is drained");
    story.operator.pause_repairs(seconds(3 * SPARE_AFTER_SECONDS)).await?;
    story.operator.change_log(Change::Return { datacenter: name("or") }, false).await?;
    assert!(stays(&story, 2 * SPARE_AFTER_SECONDS).await?, "repairs are paused");
    assert!(!stays(&story, 2 * SPARE_AFTER_SECONDS).await?, "the pause has ended");
    Ok(())
}

#[test]
fn a_pause_needs_only_a_majority_of_the_voters_and_keeps_no_empty_voter_out() {
    simulate(11, pausing);
}

async fn pausing(world: SimWorld) -> Result<()> {
    let mut story = with_spare_in("or", world).await?;
    story.cluster.lose_datacenter("or", Loss::Unsynced).await;
    story.operator.pause_repairs(seconds(3600)).await?;

    story.cluster.wipe_logs(&["log-or"]);
    story.cluster.return_datacenter("or").await?;
    story.healthy().await?;
    assert_eq!(story.repairs().await?, ["rebuild the log of log-or: its disk is empty"]);

    story.cluster.kill_nodes(&["log-ie", "log-or", "log-va", "spare"], Loss::Unsynced).await;
    assert!(story.repairs().await.is_err(), "an unknown record is not an empty one");
    Ok(())
}

#[test]
fn a_spare_takes_over_although_the_leader_keeps_changing() {
    simulate(7, changing_leaders);
}

async fn changing_leaders(world: SimWorld) -> Result<()> {
    let mut story = with_spare_in("ie", world).await?;

    story.cluster.kill_node("log-ie", Loss::Unsynced).await;
    for leader in ["log-or", "log-va"].repeat(3) {
        story.operator.change_log(Change::Lead { node: name(leader) }, false).await?;
        story.env.sleep(seconds(SPARE_AFTER_SECONDS / 2)).await;
    }
    assert_eq!(story.members().await?, "log-ie? log-or log-va spare");
    Ok(())
}
