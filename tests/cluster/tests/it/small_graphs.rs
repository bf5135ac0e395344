//! What reading and replacing one small graph costs a cluster of several partitions, and its other
//! clients.

use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, Position};
use beam_tests::layouts::logs_and_va;
use beam_tests::{SimCluster, iri, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::{Term, Version};
use std::cell::Cell;
use std::time::Duration;

const PATIENCE: Duration = seconds(120);

/// `urn:g` has the objects `urn:a` and `urn:b`.
async fn start(world: SimWorld) -> Result<(SimCluster, Client)> {
    let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
    let client = cluster.writer().await?.within(PATIENCE);
    client.update("INSERT DATA { GRAPH <urn:g> { <urn:s> <urn:p> <urn:a>, <urn:b> } }").await?;
    Ok((cluster, client))
}

/// As a PUT to `/store` does it.
async fn replace(client: &Client, object: &str) -> Result<Version, ClientError> {
    let mut bulk = client.bulk().await?;
    bulk.clear_graph(Some(&iri("urn:g")));
    bulk.insert([iri("urn:s"), iri("urn:p"), iri(object)], Some(iri("urn:g"))).await?;
    bulk.commit().await
}

async fn objects(client: &Client, at: Version) -> Result<Vec<Term>> {
    let found =
        client.query_all("SELECT ?o { GRAPH <urn:g> { ?s ?p ?o } }", Position::Exact(at)).await?;
    Ok(found.rows.into_iter().flatten().flatten().collect())
}

#[test]
fn replacing_a_small_graph_conflicts_only_with_its_readers() {
    simulate(1, async |world| {
        let (_cluster, client) = start(world).await?;
        for (read, object, expected) in [("urn:other", "urn:b", 1), ("urn:g", "urn:c", 2)] {
            let (client, attempts) = (&client, &Cell::new(0));
            let committed = client.transaction(|transaction| async move {
                transaction.query(&format!("SELECT * {{ GRAPH <{read}> {{ ?s ?p ?o }} }}")).await?;
                if attempts.replace(attempts.get() + 1) == 0 {
                    replace(client, object).await?;
                }
                transaction.insert([iri("urn:has"), iri("urn:read"), iri(read)], None)?;
                Ok::<_, ClientError>(())
            });
            let found = objects(client, committed.await?.version).await?;
            ensure!(found == [iri(object)], "the graph has {found:?}");
            ensure!(
                attempts.get() == expected,
                "a reader of {read} took {} attempts",
                attempts.get()
            );
        }
        Ok(())
    });
}

/// There are more replacements than each has attempts, so some end as clears.
#[test]
fn each_of_many_replacements_at_once_leaves_only_its_own_facts() {
    simulate(2, async |world| {
        let (_cluster, client) = start(world).await?;
        let written: Vec<String> = (0..8).map(|number| format!("urn:{number}")).collect();
        let versions =
            futures::future::try_join_all(written.iter().map(|object| replace(&client, object)))
                .await?;
        for (object, version) in written.iter().zip(versions) {
            let found = objects(&client, version).await?;
            ensure!(found == [iri(object)], "the graph has {found:?} at {version}");
        }
        Ok(())
    });
}

#[test]
fn a_small_graph_is_read_or_counted_with_one_request_to_each_partition() {
    simulate(3, async |world| {
        let (_cluster, client) = start(world).await?;
        for (number, form) in ["SELECT ?o", "SELECT (COUNT(*) AS ?n)"].into_iter().enumerate() {
            let graph = format!("<urn:graph:{number}>");
            // A number needs no request for its term.
            client
                .update(&format!("INSERT DATA {{ GRAPH {graph} {{ <urn:s> <urn:p> 1 }} }}"))
                .await?;
            let query = format!("{form} {{ GRAPH {graph} {{ ?s ?p ?o }} }}");
            // This fetches the statistics of all graphs, which later queries share.
            client.query_all("ASK { GRAPH <urn:g> { ?s ?p ?o } }", Position::Latest).await?;
            let found = client.query_all(&query, Position::Latest).await?;
            ensure!(found.rows.len() == 1, "{query} has returned {:?}", found.rows);
            let requests = found.summary.requests - found.summary.hedges;
            ensure!(requests == 2, "{form} took {requests} requests");
        }
        Ok(())
    });
}
