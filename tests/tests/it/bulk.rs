//! Updates of more facts than a log entry holds: each is one version for readers, watchers and
//! replicas.

use anyhow::{Context, Result, ensure};
use beam_client::{
    Builder, Client, ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, Watch, batches,
};
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::{Role, Term};
use futures::stream;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);
/// More than one entry holds.
const FACTS: usize = 17_000;

async fn count(client: &Client, of: &str) -> Result<usize> {
    let answer =
        client.query_all(&format!("SELECT (COUNT(*) AS ?n) {{ {of} }}"), Position::Latest).await?;
    match answer.rows.first().and_then(|row| row[0].clone()) {
        Some(Term::Literal { lexical, .. }) => Ok(lexical.parse()?),
        other => anyhow::bail!("a count returned {other:?}"),
    }
}

/// The numbers of facts that the next version deletes and inserts.
async fn next_change(watch: &mut Watch) -> Result<(usize, usize)> {
    loop {
        match watch.next().await {
            Ok(changed) => {
                let inserted = changed.facts.iter().filter(|change| change.inserted).count();
                return Ok((changed.facts.len() - inserted, inserted));
            }
            Err(error) if error.is_retryable() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// A literal that takes several entries, and a frame of its own in each reply.
#[test]
fn a_long_literal_is_stored_and_read() {
    with_large_stack(|| {
        SimWorld::run(51, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let client = clients.values().next().context("a client")?.within(PATIENCE);
            let text: String =
                (0..2_500_000).map(|_| char::from(b'!' + env.random_below(90) as u8)).collect();
            let iri = |text: &str| Term::Iri(text.to_owned());
            let mut facts = Builder::new();
            facts.insert([iri("urn:long"), iri("urn:p"), Term::string(text.clone())], None)?;
            let written = client.write(facts).await?;
            let found = client
                .query_all("SELECT ?o { <urn:long> <urn:p> ?o }", Position::AtLeast(written))
                .await?;
            ensure!(found.rows == [[Some(Term::string(text))]], "{} rows", found.rows.len());
            Ok(())
        })
    });
}

/// The api node asks the views for the command format, before it has noticed that they are gone.
#[test]
fn a_large_transaction_waits_while_no_view_runs() {
    with_large_stack(|| {
        SimWorld::run(52, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let (env, clients) = (cluster.env(), cluster.clients(PATIENCE).await?);
            let client = clients[&name("va")].within(PATIENCE);
            let mut bulk = client.bulk().await?;
            bulk.insert(["urn:s", "urn:p", "urn:o"].map(|iri| Term::Iri(iri.to_owned())), None)
                .await?;
            let views: Vec<_> =
                cluster.topology.nodes_with(Role::View).map(|node| node.name.clone()).collect();
            for view in &views {
                cluster.kill_node(view, Loss::Nothing).await;
            }
            let committing = async {
                bulk.flush().await?;
                bulk.commit().await
            };
            let restarting = async {
                env.sleep(Duration::from_secs(30)).await;
                for view in &views {
                    cluster.start_node(view).await?;
                }
                anyhow::Ok(())
            };
            let (committed, restarted) = futures::join!(committing, restarting);
            restarted?;
            committed?;
            ensure!(count(&client, "?s <urn:p> ?o").await? == 1);
            Ok(())
        })
    });
}

#[test]
fn large_updates_are_single_versions() {
    with_large_stack(|| SimWorld::run(50, story));
}

async fn story(world: SimWorld) -> Result<()> {
    let home = name("va");
    let mut cluster = SimCluster::start(world, 0.0, |topology| {
        topology.verdicts.slots_log2 = 14;
        // Every view applies all of it, so there are no more than needed: two replicas of two
        // partitions.
        topology.nodes.retain(|node| !node.has_role(Role::View) || node.datacenter == home);
    })
    .await?;
    let clients = cluster.clients(PATIENCE).await?;
    let client = clients[&home].within(PATIENCE);
    let facts = (0..FACTS).map(|n| {
        let iri = |text: String| Term::Iri(text);
        let fact = [
            iri(format!("urn:s:{n}")),
            iri("urn:p".into()),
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
    ensure!(count(&client, "?s ?p ?o").await? == FACTS);
    ensure!(count(&client, "GRAPH <urn:copy> { ?s ?p ?o }").await? == FACTS);

    // A view that was killed in the middle applies the rest when it is back.
    let view = cluster.topology.nodes_with(Role::View).next().context("a view")?.name.clone();
    let moving = client.update("MOVE <urn:copy> TO <urn:moved>");
    let killing = async {
        cluster.env().sleep(Duration::from_millis(400)).await;
        cluster.kill_node(&view, Loss::Unsynced).await;
        cluster.start_node(&view).await
    };
    let (moved, killed) = futures::join!(moving, killing);
    moved?;
    killed?;
    ensure!(next_change(&mut watch).await? == (FACTS, FACTS));
    ensure!(count(&client, "GRAPH <urn:copy> { ?s ?p ?o }").await? == 0);
    ensure!(count(&client, "GRAPH <urn:moved> { ?s ?p ?o }").await? == FACTS);

    client
        .update("DELETE { ?s <urn:p> ?o } INSERT { ?s <urn:q> ?o } WHERE { ?s <urn:p> ?o }")
        .await?;
    ensure!(next_change(&mut watch).await? == (FACTS, FACTS));
    ensure!(count(&client, "?s <urn:q> ?o").await? == FACTS);

    client.update("DROP ALL").await?;
    ensure!(next_change(&mut watch).await? == (2 * FACTS, 0));
    ensure!(count(&client, "?s ?p ?o").await? == 0);
    client.update("INSERT DATA { <urn:s:1> <urn:p> 1 }").await?;
    ensure!(next_change(&mut watch).await? == (0, 1));
    ensure!(count(&client, "?s ?p ?o").await? == 1);
    Ok(())
}

/// Views judge each part of the second attempt to be a duplicate.
#[test]
fn a_transaction_of_several_parts_that_is_repeated_with_its_key_returns_the_first_version() {
    with_large_stack(|| {
        SimWorld::run(53, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let client = cluster.clients(PATIENCE).await?[&name("va")].within(PATIENCE);
            let ((at, id), mut versions) = (client.new_id().await?, Vec::new());
            for _attempt in 0..2 {
                let mut bulk = client.bulk_as(id, at);
                for object in ["urn:a", "urn:b", "urn:c"] {
                    bulk.insert(
                        ["urn:s", "urn:p", object].map(|iri| Term::Iri(iri.to_owned())),
                        None,
                    )
                    .await?;
                    bulk.flush().await?;
                }
                versions.push(bulk.commit().await?);
            }
            ensure!(versions[0] == versions[1], "{versions:?}");
            ensure!(count(&client, "<urn:s> <urn:p> ?o").await? == 3);
            Ok(())
        })
    });
}
