//! Two full datacenters and a witness.

use super::{Site, two_and_a_witness};
use anyhow::Result;
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::with_large_stack;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;
use std::sync::Arc;

#[test]
fn two_datacenters_and_a_witness_survive_the_loss_of_any() {
    with_large_stack(|| SimWorld::run(1, story));
}

async fn story(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, two_and_a_witness(&[])).await?;
    assert!(site.cluster.topology.warnings().is_empty());
    site.until_leader_is_in(&["va", "or"]).await?;
    let why = site.impossible(Change::Lead { node: name("log-ie") }).await?;
    assert!(why.starts_with("log-ie is in the witness `ie`"), "{why}");
    site.write_until_truncated("log-ie").await?;

    for (leading, lost, survivor) in [("va", "va", "or"), ("or", "or", "va"), ("va", "ie", "va")] {
        // The nodes follow `[log] preferred` without a restart.
        Arc::make_mut(&mut site.cluster.topology).log.preferred = Some(name(leading));
        site.cluster.reload_topology()?;
        site.until_leader_is_in(&[leading]).await?;
        // From `va`, the witness gets the last write before `or` does.
        site.write(1).await?;
        site.cluster.lose_datacenter(&name(lost), Loss::Unsynced).await;
        site.write(1).await?;
        site.check_facts(&site.client).await?;
        site.until_leader_is_in(&[survivor]).await?;
        let health =
            site.until("status sees the loss", |health| health.is_down(&name(lost))).await?;
        assert!(!health.survives_loss_of(&name(survivor)));
        site.cluster.return_datacenter(&name(lost)).await?;
        site.healthy().await?;
    }
    Ok(())
}
