//! Without a preferred datacenter, the leader goes where it serves best.

use super::{PATIENCE, Site};
use anyhow::Result;
use beam_server::local::checks::leader_datacenter;
use beam_testbed::{TopologyBuilder, name};
use beam_tests::{seconds, with_large_stack};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Change;
use futures::future::try_join_all;

#[test]
fn the_leader_returns_to_the_middle_and_stays() {
    with_large_stack(|| SimWorld::run(11, |world| placement(world, 120)));
}

#[test]
#[ignore = ".ci/long large"]
fn the_leader_stays_for_an_hour_of_even_load() {
    with_large_stack(|| SimWorld::run(12, |world| placement(world, 3600)));
}

async fn placement(world: SimWorld, stay_seconds: u64) -> Result<()> {
    let builder = TopologyBuilder::new(&["va", "or", "ie"]).everywhere("log", &[Role::Log]);
    let builder =
        builder.everywhere("one", &[Role::View, Role::Api]).everywhere("two", &[Role::View]);
    let builder = builder.link("va", "or", 60).link("va", "ie", 70).link("or", "ie", 130);
    let mut site =
        Site::start(world, builder.with(|topology| topology.verdicts.slots_log2 = 12)).await?;
    let clients = site.cluster.clients(PATIENCE).await?;
    let write_for = async |length| {
        let end = site.env.now() + seconds(length);
        while site.env.now() < end {
            try_join_all(
                clients.values().map(|client| client.update("INSERT DATA { <urn:a> <urn:b> 1 }")),
            )
            .await?;
            site.env.sleep(seconds(2)).await;
        }
        let moves = site
            .client
            .repairs()
            .await?
            .records
            .iter()
            .map(beam_control::repairs::sentence)
            .collect::<Vec<_>>();
        anyhow::Ok((leader_datacenter(&site.client).await?, moves))
    };

    site.change(Change::Lead { node: name("log-ie") }).await?;
    let (leader, moves) = write_for(120).await?;
    let expected = "move the leader from log-ie to log-va: requests take 6";
    assert!(
        leader == name("va") && matches!(&moves[..], [only] if only.starts_with(expected)),
        "{leader}: {moves:?}"
    );
    assert_eq!(write_for(stay_seconds).await?, (leader, moves));
    Ok(())
}
