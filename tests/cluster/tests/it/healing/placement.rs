//! Without a preferred datacenter, the leader goes where it serves best.

use super::HealingCluster;
use anyhow::Result;
use beam_server::local::checks::leader_datacenter;
use beam_tests::layouts::empty_topology;
use beam_tests::{ClientExt, name, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;
use futures::future::try_join_all;

#[test]
fn the_leader_returns_to_the_middle_and_stays() {
    simulate(11, async |world| placement(world, 60).await);
}

#[test]
#[ignore = ".ci/long large"]
fn the_leader_stays_for_an_hour_of_even_load() {
    simulate(12, async |world| placement(world, 3600).await);
}

async fn placement(world: SimWorld, stay_seconds: u64) -> Result<()> {
    let builder = empty_topology(&["va", "or", "ie"]).everywhere("log", &[Role::Log]);
    let builder =
        builder.everywhere("one", &[Role::View, Role::Api]).everywhere("two", &[Role::View]);
    let builder = builder.link("va", "or", 60).link("va", "ie", 70).link("or", "ie", 130);
    let mut story = HealingCluster::start(world, builder).await?;
    let clients = story.cluster.clients().await?;
    let write_for = async |length| {
        let end = story.env.now() + seconds(length);
        while story.env.now() < end {
            try_join_all(
                clients.values().map(|client| client.update("INSERT DATA { <urn:a> <urn:b> 1 }")),
            )
            .await?;
            story.env.sleep(seconds(2)).await;
        }
        let moves = story.client.repair_sentences().await?;
        anyhow::Ok((leader_datacenter(&story.client).await?, moves))
    };

    story.operator.change_log(Change::Lead { node: name("log-ie") }, false).await?;
    let (leader, moves) = write_for(120).await?;
    let expected = "move the leader from log-ie to log-va: requests take 6";
    assert!(
        leader == name("va") && matches!(&moves[..], [only] if only.starts_with(expected)),
        "{leader}: {moves:?}"
    );
    assert_eq!(write_for(stay_seconds).await?, (leader, moves));
    Ok(())
}
