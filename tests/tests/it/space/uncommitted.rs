//! A transaction that does not commit gives its room back, also on a quiet cluster.

use super::{Site, TEXT_BYTES, fact, graph, run, run_with_memory};
use crate::erase::{erase_in, nodes_having};
use anyhow::{Result, ensure};
use beam_client::{BulkTransaction, Client, ClientError, Edit, Position, Scope};
use beam_testbed::{eventually, name};
use beam_tests::{noise, seconds};
use beam_wire::message::space::ABANDONED_AFTER;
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

impl Site {
    async fn ensure_parts_are_stored(&self) -> Result<()> {
        let is_stored = |used_bytes: &u64| *used_bytes > BYTES / 4;
        eventually("the views have the parts")
            .within(seconds(30))
            .sees(async || Ok(self.used_bytes()), is_stored)
            .await?;
        Ok(())
    }

    /// Also checks that erase then reaches the facts.
    async fn ensure_room_returns(&mut self, within: Duration) -> Result<()> {
        let returns = eventually("the room is given back").within(within).every_ms(1000);
        returns.sees(async || Ok(self.used_bytes()), |used_bytes| *used_bytes < BYTES / 16).await?;

        erase_in(&mut self.cluster).await??;
        let nodes = nodes_having(&self.cluster, &noise(7, TEXT_BYTES)[..12])?;
        ensure!(nodes.is_empty(), "{nodes:?} still have a text");
        self.ensure_readable().await
    }
}

#[test]
fn a_transaction_that_is_dropped_is_released_at_once() {
    run(1, async |mut site| {
        let bulk = begin(&site.admin).await?;
        site.ensure_parts_are_stored().await?;
        drop(bulk);
        site.ensure_room_returns(seconds(30)).await
    });
}

#[test]
fn the_transaction_of_a_client_that_has_left_is_released_within_minutes() {
    run(2, async |mut site| {
        let client =
            site.cluster.client(&name("va"), &[name("va")], beam_wire::ClientRole::Writer).await?;
        let bulk = begin(&client).await?;
        site.ensure_parts_are_stored().await?;
        client.close().await;
        drop(bulk);

        site.env.sleep(ABANDONED_AFTER / 2).await;
        site.ensure_parts_are_stored().await?;
        site.ensure_room_returns(ABANDONED_AFTER).await
    });
}

#[test]
fn a_slow_writer_keeps_its_parts() {
    run(3, async |site| {
        let bulk = begin(&site.admin).await?;
        site.env.sleep(ABANDONED_AFTER * 2).await;
        bulk.commit().await?;
        let found = site
            .admin
            .query_all("SELECT ?s { GRAPH ?g { ?s <urn:text> ?o } }", Position::Latest)
            .await?;
        ensure!(found.rows.len() as u64 == FACTS);
        Ok(())
    });
}

#[test]
fn the_drop_of_a_database_frees_its_parts() {
    run(4, async |mut site| {
        site.admin.create_database("tenant").await?;
        let _bulk = begin(&site.admin.database("tenant")).await?;
        site.ensure_parts_are_stored().await?;
        site.admin.drop_database("tenant").await?;
        site.ensure_room_returns(seconds(30)).await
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
    run(5, async |mut site| {
        let shape = "[] sh:targetSubjectsOf <urn:text> ; sh:property [ sh:path <urn:text> ; \
                     sh:maxCount 1 ]";
        let (prefix, shapes) =
            ("PREFIX sh: <http://www.w3.org/ns/shacl#>", beam_client::SHAPES_GRAPH);
        site.admin
            .update(&format!("{prefix} INSERT DATA {{ GRAPH <{shapes}> {{ {shape} }} }}"))
            .await?;
        let before = site.admin.version_of(Position::Latest).await?.version.index;

        ensure!(site.admin.update(&large_update()).await.is_err(), "the shape has allowed it");
        site.env.sleep(seconds(10)).await;
        let entries = site.admin.version_of(Position::Latest).await?.version.index.0 - before.0;
        ensure!(entries >= 3, "{entries} entries: it has had no parts");
        site.ensure_room_returns(seconds(20)).await
    });
}

#[test]
fn an_open_transaction_that_is_rolled_back_is_released_at_once() {
    // Its inserts go ahead from a third of that memory on.
    run_with_memory(6, Some(10), async |mut site| {
        let transaction = site.admin.begin().await?;
        let edits = (0..FACTS)
            .map(|number| Ok::<_, ClientError>(vec![Edit::Insert(fact(number), graph())]));
        transaction.edit(&Scope::default(), futures::stream::iter(edits)).await?;
        site.ensure_parts_are_stored().await?;
        transaction.rollback().await?;
        site.ensure_room_returns(seconds(30)).await
    });
}
