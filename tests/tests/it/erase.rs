//! After `beam erase`, no file of any node has a deleted literal, and all other facts are still
//! there.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position};
use beam_control::erase::{Erasure, erase};
use beam_control::verify::verify;
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_remote::view::RemoteViews;
use beam_segments::{Memory, Pieces, Segment};
use beam_testbed::name;
use beam_tests::{SimCluster, seconds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::{CallError, ClientRole, Name, Role, Term, TermId};
use std::collections::BTreeSet;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Literals that leave in different ways, and one that another fact still has.
const DELETED: &str = "4qZ~r8!Kx0#mW2";
const CLEARED: &str = "9pL^c5&Vb7@hT1";
const SHARED: &str = "6dN*e3%Yj4$gU8";

/// The bytes of a file, followed by what it has compressed.
fn decoded(disk: &SimDisk, file: &str) -> Result<Vec<u8>> {
    let mut bytes = disk.bytes(file)?;
    if file.ends_with(".segment") {
        let segment = Segment::open(bytes.clone(), &Memory::new(1 << 20))?;
        for term in segment.terms_from(&TermId::DEFAULT_GRAPH)? {
            bytes.extend_from_slice(&term?.1);
        }
    } else if file.ends_with(".checkpoint") {
        let pieces = Pieces::open(bytes.clone())?;
        for number in 0..pieces.keys().len() {
            bytes.extend(pieces.read(number)?.unpack()?);
        }
    }
    Ok(bytes)
}

/// The nodes that have a text in any of their files.
pub fn nodes_having(cluster: &SimCluster, text: &str) -> Result<BTreeSet<Name>> {
    let mut found = BTreeSet::new();
    for node in &cluster.topology.nodes {
        let log_disk = cluster.disk(&node.name);
        for disk in cluster.segment_disks(&node.name).iter().chain(log_disk.as_deref()) {
            for file in disk.list()? {
                if decoded(disk, &file)?.windows(text.len()).any(|bytes| bytes == text.as_bytes()) {
                    found.insert(node.name.clone());
                }
            }
        }
    }
    Ok(found)
}

/// Three log nodes, and two replicas of each of two partitions.
async fn start(world: SimWorld) -> Result<(SimCluster, Client)> {
    let mut cluster = SimCluster::start(world, 0.0, |topology| {
        topology.verdicts.slots_log2 = 12;
        topology.nodes.retain(|node| node.has_role(Role::Log) || node.datacenter == name("va"));
    })
    .await?;
    let client =
        cluster.client_within(&name("va"), &[name("va")], ClientRole::Writer, PATIENCE).await?;
    let facts = format!(
        "<urn:a> <urn:says> '{DELETED}', '{SHARED}' . <urn:b> <urn:says> '{SHARED}' . GRAPH \
         <urn:g> {{ <urn:c> <urn:says> '{CLEARED}' }}"
    );
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    // Views write files meanwhile.
    cluster.env().sleep(seconds(5)).await;
    client.update("DELETE WHERE { <urn:a> ?p ?o }").await?;
    let mut clearing = client.bulk().await?;
    clearing.clear_graph(Some(&Term::Iri("urn:g".into())));
    // Without a part, the facts of so small a graph would be deleted singly.
    clearing
        .delete(["urn:no", "urn:such", "urn:fact"].map(|iri| Term::Iri(iri.into())), None)
        .await?;
    clearing.flush().await?;
    clearing.commit().await?;
    cluster.env().sleep(seconds(5)).await;
    Ok((cluster, client))
}

fn views_of(cluster: &mut SimCluster) -> Result<RemoteViews> {
    let (peers, directory, _) = cluster.nodes(&name("va"))?;
    Ok(RemoteViews::start(&cluster.env(), peers, directory, name("va")))
}

pub async fn erase_in(cluster: &mut SimCluster) -> Result<Result<Erasure, CallError>> {
    let (env, log, views) = (cluster.env(), cluster.log(&name("va"))?, views_of(cluster)?);
    Ok(erase(&env, &log, &views, env.now() + PATIENCE).await)
}

fn ensure_erased(cluster: &SimCluster) -> Result<()> {
    for text in [DELETED, CLEARED] {
        let nodes = nodes_having(cluster, text)?;
        ensure!(nodes.is_empty(), "{nodes:?} still have {text}");
    }
    Ok(())
}

#[test]
fn deleted_literals_leave_all_files_and_the_others_stay() {
    with_large_stack(|| {
        SimWorld::run(71, |world| async move {
            let (mut cluster, client) = start(world).await?;
            for text in [DELETED, CLEARED] {
                // Each log node has it, and both replicas of at least one partition.
                let nodes = nodes_having(&cluster, text)?;
                ensure!(nodes.len() >= 5, "only {nodes:?} have {text} before it is erased");
            }
            let erasure = erase_in(&mut cluster).await??;
            ensure!((erasure.logs.len(), erasure.views.len()) == (3, 4), "{erasure:?}");
            ensure_erased(&cluster)?;

            // Nothing comes back after a loss of power, and no view needs the entries that are
            // gone.
            let datacenters = cluster.topology.datacenters.clone();
            for datacenter in &datacenters {
                cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
            }
            for datacenter in &datacenters {
                cluster.return_datacenter(datacenter).await?;
            }
            cluster.env().sleep(seconds(10)).await;
            client.update("INSERT DATA { <urn:d> <urn:says> 1 }").await?;
            let found =
                client.query_all("SELECT ?o { <urn:b> <urn:says> ?o }", Position::Latest).await?;
            ensure!(found.rows == [[Some(Term::string(SHARED))]], "{:?}", found.rows);
            let (env, views) = (cluster.env(), views_of(&mut cluster)?);
            let report = verify(&env, &views, true, env.now() + PATIENCE).await;
            ensure!(
                report.all_agree() && report.compared.len() == 4 && report.facts == Some(2),
                "{report:?}"
            );
            ensure_erased(&cluster)
        })
    });
}

#[test]
fn a_node_that_is_down_is_named_and_erased_when_it_is_back() {
    with_large_stack(|| {
        SimWorld::run(72, |world| async move {
            let (mut cluster, _) = start(world).await?;
            for node in [name("view-va-1a"), name("log-ie")] {
                cluster.kill_node(&node, Loss::Unsynced).await;
                let error = erase_in(&mut cluster)
                    .await?
                    .err()
                    .context("it has succeeded without a node")?;
                ensure!(
                    error.message.starts_with(&format!("erasing is not complete: {node}: ")),
                    "{error}"
                );
                cluster.start_node(&node).await?;
                cluster.env().sleep(seconds(10)).await;
            }
            erase_in(&mut cluster).await??;
            ensure_erased(&cluster)
        })
    });
}

#[test]
fn views_that_were_down_erase_by_themselves_through_crashes() {
    with_large_stack(|| {
        SimWorld::run(74, |world| async move {
            let (mut cluster, _) = start(world).await?;
            let down = [name("view-va-1a"), name("view-va-2a")];
            for view in &down {
                cluster.kill_node(view, Loss::Unsynced).await;
            }
            ensure!(erase_in(&mut cluster).await?.is_err());
            for view in &down {
                for lifetime_ms in [900, 1010, 1100] {
                    cluster.start_node(view).await?;
                    cluster.env().sleep(Duration::from_millis(lifetime_ms)).await;
                    cluster.kill_node(view, Loss::Unsynced).await;
                }
                cluster.start_node(view).await?;
            }

            cluster.env().sleep(seconds(10)).await;
            for text in [DELETED, CLEARED] {
                let nodes = nodes_having(&cluster, text)?;
                ensure!(
                    nodes.iter().all(|node| node.as_str().starts_with("log-")),
                    "{nodes:?} still have {text}"
                );
            }
            Ok(())
        })
    });
}

/// The source of a copy keeps the copied files for three minutes, which is longer than this test is
/// patient.
#[test]
fn erasing_does_not_wait_for_the_files_that_a_replica_has_copied() {
    with_large_stack(|| {
        SimWorld::run(73, |world| async move {
            let (mut cluster, client) = start(world).await?;
            // The log is truncated afterwards, so an empty view must copy.
            erase_in(&mut cluster).await??;
            client.update(&format!("INSERT DATA {{ <urn:a> <urn:says> '{DELETED}' }}")).await?;
            cluster.env().sleep(seconds(5)).await;
            for view in [name("view-va-1b"), name("view-va-2b")] {
                cluster.kill_node(&view, Loss::Unsynced).await;
                cluster.wipe_view(&view)?;
                cluster.start_node(&view).await?;
            }
            cluster.env().sleep(seconds(10)).await;
            client.update("DELETE WHERE { <urn:a> ?p ?o }").await?;
            erase_in(&mut cluster).await??;
            ensure_erased(&cluster)
        })
    });
}
