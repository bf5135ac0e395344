//! What `[log] local_reads` means for the SDK. `log/local_reads.rs` tests the log itself.

use anyhow::ensure;
use beam_client::Position;
use beam_tests::layouts::one_view_each;
use beam_tests::{ClientExt, SimCluster, ms, seconds, simulate};

#[test]
fn a_stopped_clock_makes_queries_stale_but_decides_no_write() {
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world.clone(), |topology| {
            one_view_each(topology);
            topology.log.local_reads = true;
        })
        .await?;
        let (env, topology) = (cluster.env(), cluster.topology.clone());
        let clients = cluster.clients().await?;
        let (writer, home) = (clients[&topology.datacenters[0]].clone(), &topology.datacenters[2]);
        let apart = clients[home].within(seconds(5));
        writer.update("INSERT DATA { <urn:a> <urn:is> 0 }").await?;
        env.sleep(seconds(12)).await;

        apart.query_all("ASK {}", Position::Latest).await?;
        let began = env.now();
        apart.query_all("ASK {}", Position::Latest).await?;
        apart.version_to_read(Position::Latest).await?;
        ensure!(env.now() - began < ms(20), "two reads took {:?}", env.now() - began);

        cluster.cut_off(home);
        world.host("log-ie").set_clock_speed(0.0);
        let written = writer.update("INSERT DATA { <urn:b> <urn:is> 1 }").await?.version;
        ensure!(apart.latest().await? < written);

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
    });
}
