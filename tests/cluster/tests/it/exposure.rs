//! An innocent query whose api node and two views are lost while it runs.

use anyhow::{Result, ensure};
use beam_client::{ClientError, Position, QueryResult};
use beam_disk::sim::Loss;
use beam_tests::layouts::one_replica;
use beam_tests::{SimCluster, ms, seconds, simulate};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Role};
use std::time::Duration;

const PATIENCE: Duration = seconds(300);

#[test]
fn a_query_survives_the_loss_of_its_datacenter() {
    simulate(1, async |world| {
        ensure!(lose_nodes_under_a_query(world, true).await??.rows.len() == 10);
        Ok(())
    });
}

/// The log node of the datacenter is still there, so this looks like the work of the query.
#[test]
fn a_query_fails_once_if_only_its_own_nodes_are_lost() {
    simulate(2, async |world| {
        let error =
            lose_nodes_under_a_query(world, false).await?.expect_err("it goes to no third node");
        ensure!(
            error.to_string().contains("not sent to another node") && !error.is_retryable(),
            "{error}"
        );
        Ok(())
    });
}

/// Returns the outcome of the query, and checks that it is answered when it is sent again.
async fn lose_nodes_under_a_query(
    world: SimWorld,
    with_log_node: bool,
) -> Result<Result<QueryResult, ClientError>> {
    let change = |topology: &mut Topology| {
        one_replica(topology);
        topology.query.hedge = Some(false);
    };
    let mut cluster = SimCluster::start_with(world, change).await?;
    let (env, topology) = (cluster.env(), cluster.topology.clone());
    let home = &topology.datacenters[0];
    cluster.clients().await?;
    let client =
        cluster.client_within(home, &topology.datacenters, ClientRole::Writer, PATIENCE).await?;
    let facts: String = (0..20).map(|i| format!("<urn:{i}> <urn:is> {i} . ")).collect();
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    env.sleep(seconds(2)).await;
    // The api node fetches its statistics now.
    client.query_all("SELECT ?s { ?s <urn:is> ?n FILTER(?n < 5) }", Position::Recent).await?;

    // The first partition is slow, so the query still runs there when the second one has been
    // claimed.
    cluster.set_link("api-va", "view-va-1a", Link::of(ms(100)));
    let query = "SELECT ?s { ?s <urn:is> ?n FILTER(?n < 10) }";
    let losing = async {
        env.sleep(ms(100)).await;
        for node in
            topology.nodes_in(home).filter(|node| with_log_node || !node.has_role(Role::Log))
        {
            cluster.kill_node(&node.name, Loss::Nothing).await;
        }
    };
    let (outcome, ()) = futures::join!(client.query_all(query, Position::Recent), losing);
    ensure!(client.query_all(query, Position::Recent).await?.rows.len() == 10);
    Ok(outcome)
}
