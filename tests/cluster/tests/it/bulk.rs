//! Updates of more facts than a log entry holds: each is one version for readers, watchers and
//! replicas.

use anyhow::{Context, Result, ensure};
use beam_client::{ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, Watch, batches};
use beam_disk::sim::Loss;
use beam_tests::layouts::logs_and_va;
use beam_tests::{ClientExt, SimCluster, iri, ms, next_changes, noise, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::{Role, Term};
use futures::stream;
use std::time::Duration;

const PATIENCE: Duration = seconds(120);
/// More than one entry holds.
const FACTS: usize = 17_000;

/// The numbers of facts that the next version deletes and inserts.
async fn next_change(watch: &mut Watch) -> Result<(usize, usize)> {
    let changed = next_changes(watch).await?;
    let inserted = changed.facts.iter().filter(|change| change.inserted).count();
    Ok((changed.facts.len() - inserted, inserted))
}

/// A literal that takes several entries, and a frame of its own in each reply.
#[test]
fn a_long_literal_is_stored_and_read() {
    simulate(51, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let client = cluster.writer().await?.within(PATIENCE);
        let text = noise(51, 2_700_000);
        let written =
            client.insert([iri("urn:long"), iri("urn:p"), Term::string(text.clone())]).await?;
        let found = client
            .query_all("SELECT ?o { <urn:long> <urn:p> ?o }", Position::AtLeast(written))
            .await?;
        ensure!(found.rows == [[Some(Term::string(text))]], "{} rows", found.rows.len());
        Ok(())
    });
}

/// The api node asks the views for the command format, before it has noticed that they are gone.
#[test]
fn a_large_transaction_waits_while_no_view_runs() {
    simulate(52, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let env = cluster.env();
        let client = cluster.writer().await?.within(PATIENCE);
        let mut bulk = client.bulk().await?;
        bulk.insert(["urn:s", "urn:p", "urn:o"].map(iri), None).await?;
        let views = cluster.names(Role::View);
        cluster.kill_nodes(&views, Loss::Nothing).await;
        let committing = async {
            bulk.flush().await?;
            bulk.commit().await
        };
        let restarting = async {
            env.sleep(seconds(30)).await;
            cluster.start_nodes(&views).await
        };
        let (committed, restarted) = futures::join!(committing, restarting);
        restarted?;
        committed?;
        ensure!(client.count("?s <urn:p> ?o").await? == 1);
        Ok(())
    });
}

#[test]
fn large_updates_are_single_versions() {
    simulate(50, story);
}

async fn story(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
    let client = cluster.writer().await?.within(PATIENCE);
    let facts = (0..FACTS).map(|n| {
        let fact = [
            iri(format!("urn:s:{n}")),
            iri("urn:p"),
            Term::string(format!("an object, number {n}")),
        ];
        Ok::<_, ClientError>((fact, None))
    });
    let loaded = client
        .load(batches(stream::iter(facts), FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| {})
        .await?;
    let mut watch = client.watch(loaded.version.context("a version")?);

    client.update("COPY DEFAULT TO <urn:copy>").await?;
    ensure!(next_change(&mut watch).await? == (0, FACTS));
    ensure!(client.count("?s ?p ?o").await? == FACTS);
    ensure!(client.count("GRAPH <urn:copy> { ?s ?p ?o }").await? == FACTS);

    // A view that was killed in the middle applies the rest when it is back.

    let moving = client.update("MOVE <urn:copy> TO <urn:moved>");
    let killing = async {
        cluster.sleep(ms(400)).await;
        cluster.restart_node("view-va-1a", Loss::Unsynced).await
    };
    let (moved, killed) = futures::join!(moving, killing);
    moved?;
    killed?;
    ensure!(next_change(&mut watch).await? == (FACTS, FACTS));
    ensure!(client.count("GRAPH <urn:copy> { ?s ?p ?o }").await? == 0);
    ensure!(client.count("GRAPH <urn:moved> { ?s ?p ?o }").await? == FACTS);

    client
        .update("DELETE { ?s <urn:p> ?o } INSERT { ?s <urn:q> ?o } WHERE { ?s <urn:p> ?o }")
        .await?;
    ensure!(next_change(&mut watch).await? == (FACTS, FACTS));
    ensure!(client.count("?s <urn:q> ?o").await? == FACTS);

    client.update("DROP ALL").await?;
    ensure!(next_change(&mut watch).await? == (2 * FACTS, 0));
    ensure!(client.count("?s ?p ?o").await? == 0);
    client.update("INSERT DATA { <urn:s:1> <urn:p> 1 }").await?;
    ensure!(next_change(&mut watch).await? == (0, 1));
    ensure!(client.count("?s ?p ?o").await? == 1);
    Ok(())
}

/// Views judge each part of the second attempt to be a duplicate.
#[test]
fn a_transaction_of_several_parts_that_is_repeated_with_its_key_returns_the_first_version() {
    simulate(53, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let client = cluster.writer().await?.within(PATIENCE);
        let ((at, id), mut versions) = (client.new_id().await?, Vec::new());
        for _attempt in 0..2 {
            let mut bulk = client.bulk_as(id, at);
            for object in ["urn:a", "urn:b", "urn:c"] {
                bulk.insert(["urn:s", "urn:p", object].map(iri), None).await?;
                bulk.flush().await?;
            }
            versions.push(bulk.commit().await?);
        }
        ensure!(versions[0] == versions[1], "{versions:?}");
        ensure!(client.count("<urn:s> <urn:p> ?o").await? == 3);
        Ok(())
    });
}
