//! A transaction that does not commit gives its room back, also on a quiet cluster.

use super::{TEXT_BYTES, ensure_readable, fact, graph, run, run_with, used_bytes};
use anyhow::{Result, ensure};
use beam_client::{BulkTransaction, Client, ClientError, Edit, Position, Scope};
use beam_tests::layouts::one_datacenter;
use beam_tests::{ClientExt, SimCluster, eventually, noise, seconds};
use beam_wire::ClientRole;
use beam_wire::message::space::ABANDONED_AFTER;
use beam_wire::topology::Topology;
use std::time::Duration;

const FACTS: u64 = 200;
const BYTES: u64 = FACTS * TEXT_BYTES as u64;

/// A transaction whose parts are in the log.
async fn begin(client: &Client) -> Result<BulkTransaction> {
    let mut bulk = client.bulk().await?;
    for number in 0..FACTS {
        bulk.insert(fact(number), graph()).await?;
    }
    bulk.flush().await?;
    Ok(bulk)
}

async fn ensure_parts_are_stored(cluster: &SimCluster) -> Result<()> {
    let is_stored = |used_bytes: &u64| *used_bytes > BYTES / 4;
    eventually("the views have the parts")
        .within(seconds(30))
        .sees(async || Ok(used_bytes(cluster)), is_stored)
        .await?;
    Ok(())
}

/// Also checks that erase then reaches the facts.
async fn ensure_room_returns(
    cluster: &mut SimCluster,
    admin: &Client,
    within: Duration,
) -> Result<()> {
    let returns = eventually("the room is given back").within(within).every_ms(1000);
    returns.sees(async || Ok(used_bytes(cluster)), |used_bytes| *used_bytes < BYTES / 16).await?;

    cluster.operator().await?.erase().await?;
    let nodes = cluster.nodes_having(&noise(7, TEXT_BYTES)[..12])?;
    ensure!(nodes.is_empty(), "{nodes:?} still have a text");
    ensure_readable(admin).await
}

#[test]
fn a_transaction_that_is_dropped_is_released_at_once() {
    run(1, async |mut cluster, admin| {
        let bulk = begin(&admin).await?;
        ensure_parts_are_stored(&cluster).await?;
        drop(bulk);
        ensure_room_returns(&mut cluster, &admin, seconds(30)).await
    });
}

#[test]
fn the_transaction_of_a_client_that_has_left_is_released_within_minutes() {
    run(2, async |mut cluster, admin| {
        let client = cluster.client_in("va", ClientRole::Writer).await?;
        let bulk = begin(&client).await?;
        ensure_parts_are_stored(&cluster).await?;
        client.close().await;
        drop(bulk);

        cluster.sleep(ABANDONED_AFTER / 2).await;
        ensure_parts_are_stored(&cluster).await?;
        ensure_room_returns(&mut cluster, &admin, ABANDONED_AFTER).await
    });
}

#[test]
fn a_slow_writer_keeps_its_parts() {
    run(3, async |cluster, admin| {
        let bulk = begin(&admin).await?;
        cluster.sleep(ABANDONED_AFTER * 2).await;
        bulk.commit().await?;
        let rows = admin.rows("SELECT ?s { GRAPH ?g { ?s <urn:text> ?o } }").await?;
        ensure!(rows.len() as u64 == FACTS);
        Ok(())
    });
}

#[test]
fn the_drop_of_a_database_frees_its_parts() {
    run(4, async |mut cluster, admin| {
        admin.create_database("tenant").await?;
        let _bulk = begin(&admin.database("tenant")).await?;
        ensure_parts_are_stored(&cluster).await?;
        admin.drop_database("tenant").await?;
        ensure_room_returns(&mut cluster, &admin, seconds(30)).await
    });
}

/// An update that inserts [`FACTS`] texts of [`fact`], each for a subject of its own.
fn large_update() -> String {
    let values = String::from_iter((0..FACTS).map(|number| format!(" {number}")));
    let hashes =
        Vec::from_iter((0..160).map(|at| format!("SHA512(CONCAT(STR(?n), '-{at}'))"))).join(", ");
    let marker = &noise(7, TEXT_BYTES)[..12];
    format!(
        "INSERT {{ <urn:s> <urn:text> ?text }} WHERE {{ VALUES ?n {{{values} }} \
         BIND(CONCAT('{marker}', {hashes}) AS ?text) }}"
    )
}

#[test]
fn an_update_that_is_refused_is_released_at_once() {
    run(5, async |mut cluster, admin| {
        let shape = "[] sh:targetSubjectsOf <urn:text> ; sh:property [ sh:path <urn:text> ; \
                     sh:maxCount 1 ]";
        let (prefix, shapes) =
            ("PREFIX sh: <http://www.w3.org/ns/shacl#>", beam_client::SHAPES_GRAPH);
        admin.update(&format!("{prefix} INSERT DATA {{ GRAPH <{shapes}> {{ {shape} }} }}")).await?;
        let before = admin.version_of(Position::Latest).await?.version.index;

        ensure!(admin.update(&large_update()).await.is_err(), "the shape has allowed it");
        cluster.sleep(seconds(10)).await;
        let entries = admin.version_of(Position::Latest).await?.version.index.0 - before.0;
        ensure!(entries >= 3, "{entries} entries: it has had no parts");
        ensure_room_returns(&mut cluster, &admin, seconds(20)).await
    });
}

#[test]
fn an_open_transaction_that_is_rolled_back_is_released_at_once() {
    // Its inserts go ahead from a third of that memory on.
    let little_memory = |topology: &mut Topology| {
        one_datacenter(topology);
        topology.query.memory_mib = Some(10);
    };
    run_with(6, little_memory, async |mut cluster, admin| {
        let transaction = admin.begin().await?;
        let edits = (0..FACTS)
            .map(|number| Ok::<_, ClientError>(vec![Edit::Insert(fact(number), graph())]));
        transaction.edit(&Scope::default(), futures::stream::iter(edits)).await?;
        ensure_parts_are_stored(&cluster).await?;
        transaction.rollback().await?;
        ensure_room_returns(&mut cluster, &admin, seconds(30)).await
    });
}
