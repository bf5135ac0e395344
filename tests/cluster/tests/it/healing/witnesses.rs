//! Two full datacenters and a witness.

use super::{HealingCluster, two_and_a_witness};
use anyhow::Result;
use beam_disk::sim::Loss;
use beam_tests::{name, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;

#[test]
fn two_datacenters_and_a_witness_survive_the_loss_of_any() {
    simulate(1, story);
}

async fn story(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, two_and_a_witness(&[])).await?;
    assert!(story.cluster.topology.warnings().is_empty());
    story.until_leader_is_in(&["va", "or"]).await?;
    let why = story.impossible(Change::Lead { node: name("log-ie") }).await?;
    assert!(why.starts_with("log-ie is in the witness `ie`"), "{why}");
    story.write_until_truncated("log-ie").await?;

    for (leading, lost, survivor) in [("va", "va", "or"), ("or", "or", "va"), ("va", "ie", "va")] {
        // The nodes follow `[log] preferred` without a restart.
        story.cluster.edit_topology(|topology| topology.log.preferred = Some(name(leading)));
        story.cluster.reload_topology()?;
        story.until_leader_is_in(&[leading]).await?;
        // From `va`, the witness gets the last write before `or` does.
        story.write(1).await?;
        story.cluster.lose_datacenter(lost, Loss::Unsynced).await;
        story.write(1).await?;
        story.check_facts(&story.client).await?;
        story.until_leader_is_in(&[survivor]).await?;
        let health =
            story.until("status sees the loss", |health| health.is_down(&name(lost))).await?;
        assert!(!health.survives_loss_of(&name(survivor)));
        story.cluster.return_datacenter(lost).await?;
        story.healthy().await?;
    }
    Ok(())
}
