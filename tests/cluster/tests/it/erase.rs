//! After `beam erase`, no file of any node has a deleted literal, and all other facts are still
//! there.

use anyhow::{Context, Result, ensure};
use beam_client::Client;
use beam_disk::sim::Loss;
use beam_tests::layouts::logs_and_va;
use beam_tests::{ClientExt, PATIENCE, SimCluster, iri, ms, name, seconds, simulate};
use beam_wire::env::sim::SimWorld;
use beam_wire::{ClientRole, Term};

/// Literals that leave in different ways, and one that another fact still has.
const DELETED: &str = "4qZ~r8!Kx0#mW2";
const CLEARED: &str = "9pL^c5&Vb7@hT1";
const SHARED: &str = "6dN*e3%Yj4$gU8";

/// Three log nodes, and two replicas of each of two partitions.
async fn start(world: SimWorld) -> Result<(SimCluster, Client)> {
    let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
    let client = cluster.client_in("va", ClientRole::Writer).await?.within(PATIENCE);
    let facts = format!(
        "<urn:a> <urn:says> '{DELETED}', '{SHARED}' . <urn:b> <urn:says> '{SHARED}' . GRAPH \
         <urn:g> {{ <urn:c> <urn:says> '{CLEARED}' }}"
    );
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    // Views write files meanwhile.
    cluster.sleep(seconds(5)).await;
    client.update("DELETE WHERE { <urn:a> ?p ?o }").await?;
    let mut clearing = client.bulk().await?;
    clearing.clear_graph(Some(&iri("urn:g")));
    // Without a part, the facts of so small a graph would be deleted singly.
    clearing.delete(["urn:no", "urn:such", "urn:fact"].map(iri), None).await?;
    clearing.flush().await?;
    clearing.commit().await?;
    cluster.sleep(seconds(5)).await;
    Ok((cluster, client))
}

fn ensure_erased(cluster: &SimCluster) -> Result<()> {
    for text in [DELETED, CLEARED] {
        let nodes = cluster.nodes_having(text)?;
        ensure!(nodes.is_empty(), "{nodes:?} still have {text}");
    }
    Ok(())
}

#[test]
fn deleted_literals_leave_all_files_and_the_others_stay() {
    simulate(71, async |world| {
        let (mut cluster, client) = start(world).await?;
        for text in [DELETED, CLEARED] {
            // Each log node has it, and both replicas of at least one partition.
            let nodes = cluster.nodes_having(text)?;
            ensure!(nodes.len() >= 5, "only {nodes:?} have {text} before it is erased");
        }
        let erasure = cluster.operator().await?.erase().await?;
        ensure!((erasure.logs.len(), erasure.views.len()) == (3, 4), "{erasure:?}");
        ensure_erased(&cluster)?;

        // Nothing comes back after a loss of power, and no view needs the entries that are
        // gone.
        let datacenters = cluster.topology.datacenters.clone();
        for datacenter in &datacenters {
            cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
        }
        cluster.start_all().await?;
        cluster.sleep(seconds(10)).await;
        client.update("INSERT DATA { <urn:d> <urn:says> 1 }").await?;
        let rows = client.rows("SELECT ?o { <urn:b> <urn:says> ?o }").await?;
        ensure!(rows == [[Some(Term::string(SHARED))]], "{:?}", rows);
        let report = cluster.operator().await?.ensure_views_agree(4).await?;
        ensure!(report.facts == Some(2), "{report:?}");
        ensure_erased(&cluster)
    });
}

#[test]
fn a_node_that_is_down_is_named_and_erased_when_it_is_back() {
    simulate(72, async |world| {
        let (mut cluster, _) = start(world).await?;
        for node in [name("view-va-1a"), name("log-ie")] {
            cluster.kill_node(&node, Loss::Unsynced).await;
            let error = cluster
                .operator()
                .await?
                .erase()
                .await
                .err()
                .context("it has succeeded without a node")?;
            ensure!(
                error.message.starts_with(&format!("erasing is not complete: {node}: ")),
                "{error}"
            );
            cluster.start_node(&node).await?;
            cluster.sleep(seconds(10)).await;
        }
        cluster.operator().await?.erase().await?;
        ensure_erased(&cluster)
    });
}

#[test]
fn views_that_were_down_erase_by_themselves_through_crashes() {
    simulate(74, async |world| {
        let (mut cluster, _) = start(world).await?;
        let down = [name("view-va-1a"), name("view-va-2a")];
        cluster.kill_nodes(&down, Loss::Unsynced).await;
        ensure!(cluster.operator().await?.erase().await.is_err());
        for view in &down {
            for lifetime_ms in [900, 1010, 1100] {
                cluster.start_node(view).await?;
                cluster.sleep(ms(lifetime_ms)).await;
                cluster.kill_node(view, Loss::Unsynced).await;
            }
            cluster.start_node(view).await?;
        }

        cluster.sleep(seconds(10)).await;
        for text in [DELETED, CLEARED] {
            let nodes = cluster.nodes_having(text)?;
            ensure!(
                nodes.iter().all(|node| node.as_str().starts_with("log-")),
                "{nodes:?} still have {text}"
            );
        }
        Ok(())
    });
}

/// The source of a copy keeps the copied files for three minutes, which is longer than this test is
/// patient.
#[test]
fn erasing_does_not_wait_for_the_files_that_a_replica_has_copied() {
    simulate(73, async |world| {
        let (mut cluster, client) = start(world).await?;
        // The log is truncated afterwards, so an empty view must copy.
        cluster.operator().await?.erase().await?;
        client.update(&format!("INSERT DATA {{ <urn:a> <urn:says> '{DELETED}' }}")).await?;
        cluster.sleep(seconds(5)).await;
        for view in [name("view-va-1b"), name("view-va-2b")] {
            cluster.kill_node(&view, Loss::Unsynced).await;
            cluster.wipe_view(&view)?;
            cluster.start_node(&view).await?;
        }
        cluster.sleep(seconds(10)).await;
        client.update("DELETE WHERE { <urn:a> ?p ?o }").await?;
        cluster.operator().await?.erase().await?;
        ensure_erased(&cluster)
    });
}
