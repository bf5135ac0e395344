//! What `[log] local_reads` means for the SDK. `log/local_reads.rs` tests the log itself.

use anyhow::ensure;
use beam_client::Position;
use beam_tests::{SimCluster, ms, with_large_stack};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(3);

#[test]
fn a_stopped_clock_makes_queries_stale_but_decides_no_write() {
    with_large_stack(|| {
        SimWorld::run(1, |world| async move {
            let mut cluster =
                SimCluster::start(world.clone(), 0.0, |topology| topology.log.local_reads = true)
                    .await?;
            let (env, topology) = (cluster.env(), cluster.topology.clone());
            let clients = cluster.clients(PATIENCE).await?;
            let (writer, home) =
                (clients[&topology.datacenters[0]].within(10 * PATIENCE), &topology.datacenters[2]);
            let apart = &clients[home];
            writer.update("INSERT DATA { <urn:a> <urn:is> 0 }").await?;
            env.sleep(4 * PATIENCE).await;

            apart.query_all("ASK {}", Position::Latest).await?;
            let began = env.now();
            apart.query_all("ASK {}", Position::Latest).await?;
            apart.version_to_read(Position::Latest).await?;
            ensure!(env.now() - began < ms(20), "two reads took {:?}", env.now() - began);

            cluster.cut_off(home);
            for node in topology.nodes_in(home).filter(|node| node.has_role(Role::Log)) {
                world.host(node.name.as_str()).set_clock_speed(0.0);
            }
            let written = writer.update("INSERT DATA { <urn:b> <urn:is> 1 }").await?.version;
            ensure!(apart.query_all("ASK {}", Position::Latest).await?.version < written);

            const DELETE: &str = "DELETE WHERE { <urn:b> <urn:is> ?any }";
            let in_transaction = async {
                let open = apart.begin().await?;
                open.update(DELETE).await?;
                open.commit().await
            };
            ensure!(in_transaction.await.is_err(), "a transaction has found nothing to delete");
            ensure!(apart.update(DELETE).await.is_err(), "an update has found nothing to delete");
            ensure!(apart.version_of(Position::Latest).await.is_err());
            Ok(())
        })
    });
}
