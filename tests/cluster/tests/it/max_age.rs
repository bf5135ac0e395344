//! Reads with a greatest age are local while the log answers. The simulator checks their bound
//! under all faults.

use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, Position, Version};
use beam_tests::layouts::one_view_each;
use beam_tests::{SimCluster, ms, seconds, simulate};
use std::time::Duration;

const MAX_AGE: Duration = ms(300);

async fn version(client: &Client) -> Result<Version, ClientError> {
    Ok(client.query_all("ASK { ?s ?p ?o }", Position::Recent).await?.version)
}

#[test]
fn a_read_with_an_age_is_local_and_misses_no_older_write() {
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, one_view_each).await?;
        let (env, datacenters) = (cluster.env(), cluster.topology.datacenters.clone());
        let clients = cluster.clients().await?;
        let writer = &clients[&datacenters[0]];
        writer.update("INSERT DATA { <urn:a> <urn:is> 0 }").await?;

        // Only the first read of a page waits for the log, also after a pause.
        for client in clients.values() {
            let bounded = client.with_max_age(MAX_AGE);
            version(&bounded).await?;
            env.sleep(10 * MAX_AGE).await;
            let began = env.now();
            for _ in 0..5 {
                version(&bounded).await?;
                bounded.version_of(Position::Recent).await?;
            }
            ensure!(env.now() - began < ms(50), "ten reads took {:?}", env.now() - began);
        }

        let apart = &clients[&datacenters[2]].within(seconds(5));
        let bounded = apart.with_max_age(MAX_AGE);
        let session = bounded.session();
        session.query_all("ASK {}").await?;
        cluster.cut_off(&datacenters[2]);

        let written = writer.update("INSERT DATA { <urn:a> <urn:is> 1 }").await?.version;
        env.sleep(MAX_AGE).await;

        ensure!(version(apart).await? < written);
        ensure!(version(&apart.with_max_age(seconds(3600))).await? < written);
        let latest = apart.query_all("ASK {}", Position::Latest).await.unwrap_err();
        let refusals = [
            version(&bounded).await.unwrap_err(),
            bounded.version_of(Position::Recent).await.unwrap_err(),
            session.query_all("ASK {}").await.unwrap_err(),
            bounded.graph(None, Position::Recent).await.map(drop).unwrap_err(),
            bounded.database_list(Position::Recent).await.unwrap_err(),
        ];
        for refusal in refusals {
            ensure!(refusal.kind() == latest.kind(), "{refusal}, instead of {latest}");
        }

        cluster.heal();
        ensure!(version(&bounded.within(seconds(30))).await? >= written);
        Ok(())
    });
}
