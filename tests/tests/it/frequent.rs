//! Views leave frequent objects out of their object space. That evens their rows, and changes no
//! answer.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position};
use beam_control::verify::verify;
use beam_disk::sim::Loss;
use beam_remote::view::RemoteViews;
use beam_server::local::checks::until_serving;
use beam_store::Store;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Size, Sizes};
use beam_wire::topology::{Node, Topology};
use beam_wire::{Name, Range, Role};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// After this time without writes, views have done their background work.
const REST: Duration = Duration::from_secs(10);
const RETAINED: u64 = 20;

#[test]
fn rows_are_even_across_32_partitions_although_three_classes_have_a_third_of_the_facts() {
    with_large_stack(|| {
        SimWorld::run(1, |world| async move {
            let sizes = Sizes::default().with(Size::FrequentFacts, 100);
            let mut cluster = start(world.with_sizes(sizes), 32).await?;
            let (_, client) = cluster.clients(PATIENCE).await?.pop_first().context("a client")?;
            for first in (0..9000).step_by(3000) {
                insert(&client, first..first + 3000).await?;
            }
            cluster.env().sleep(2 * REST).await;
            expect_instances(&client, Position::Latest, 3000).await?;

            let mut rows = Vec::new();
            for view in views(&cluster) {
                cluster.kill_node(&view.name, Loss::Nothing).await;
                let directory = cluster.view_directory(&view.name);
                let store = Store::open(
                    &directory,
                    &cluster.topology.cluster,
                    &view.serves,
                    &cluster.store_options(),
                )?;
                rows.push(store.snapshot().segments().map(|segment| segment.rows()).sum::<u64>());
            }
            let mean = rows.iter().sum::<u64>() / 32;
            ensure!(mean > 2000 && rows.iter().all(|rows| 10 * rows <= 12 * mean), "{rows:?}");
            Ok(())
        })
    });
}

#[test]
fn frequent_objects_survive_deletes_restarts_and_copies_into_other_partitions() {
    with_large_stack(|| {
        SimWorld::run(2, |world| async move {
            let mut cluster = start(world.with_sizes(Sizes::tiny()), 4).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let (home, client) = clients.first_key_value().context("a client")?;
            let before = insert(client, 0..150).await?;
            env.sleep(REST).await;
            ensure!(!env.sizes().never_reached().contains(&Size::FrequentFacts));
            client.update("DELETE WHERE { <urn:0> ?p ?o }").await?;
            expect_instances(client, before, 50).await?;

            let mut instances = 49;
            // Equal partitions copy images, and others copy rows.
            for (round, partitions) in [3, 3, 1, 2].into_iter().enumerate() {
                for i in 0..RETAINED {
                    client
                        .update(&format!("INSERT DATA {{ <urn:round{round}> <urn:number> {i} }}"))
                        .await?;
                }
                env.sleep(REST).await;
                cluster.truncate_log(client, RETAINED * (round as u64 + 1), PATIENCE).await?;
                let old = views(&cluster);
                for part in 0..partitions {
                    cluster
                        .join_node(view_like(&old[0], &format!("r{round}"), part, partitions)?, 0.0)
                        .await?;
                }
                env.sleep(REST).await;
                until_serving(&env, &clients, PATIENCE).await?;
                insert(client, 300 + 3 * round..303 + 3 * round).await?;
                instances += 1;
                client.update("INSERT DATA { GRAPH <urn:g> { <urn:x> a <urn:class0> } }").await?;
                let mut clearing = client.bulk().await?;
                clearing.clear_graph(Some(&beam_wire::Term::Iri("urn:g".into())));
                clearing.commit().await?;
                env.sleep(REST).await;

                let (peers, directory, _) = cluster.nodes(home)?;
                let report = verify(
                    &env,
                    &RemoteViews::start(&env, peers, directory, home.clone()),
                    true,
                    env.now() + PATIENCE,
                )
                .await;
                ensure!(
                    report.findings.is_empty()
                        && report.compared.len() == old.len() + partitions as usize,
                    "{report:?}"
                );

                for view in old {
                    cluster.retire_node(&view.name).await;
                }
                for view in views(&cluster) {
                    cluster.kill_node(&view.name, Loss::Nothing).await;
                    cluster.start_node(&view.name).await?;
                }
                env.sleep(6 * REST).await;
                expect_instances(client, Position::Latest, instances).await?;
            }
            Ok(())
        })
    });
}

/// One datacenter, with one view of each partition.
async fn start(world: SimWorld, partitions: u32) -> Result<SimCluster> {
    let mut like = None;
    let without_views = |topology: &mut Topology| {
        like = topology.nodes_with(Role::View).next().cloned();
        topology.datacenters.truncate(1);
        topology.links.clear();
        topology.nodes.retain(|node| {
            node.datacenter == topology.datacenters[0] && !node.has_role(Role::View)
        });
        topology.verdicts.slots_log2 = 12;
        topology.view.checkpoint = Some(RETAINED);
    };
    let mut cluster = SimCluster::prepare(world, 0.0, without_views)?;
    for part in 0..partitions {
        cluster
            .add_node(view_like(like.as_ref().context("a view")?, "first", part, partitions)?, 0.0);
    }
    cluster.publish_dns();
    for node in cluster.topology.nodes.clone() {
        cluster.start_node(&node.name).await?;
    }
    Ok(cluster)
}

fn view_like(like: &Node, generation: &str, part: u32, partitions: u32) -> Result<Node> {
    let mut view = Node { name: Name::new(format!("view-{generation}-{part}"))?, ..like.clone() };
    view.serves.iter_mut().for_each(|served| served.range = Range::partition(part, partitions));
    Ok(view)
}

fn views(cluster: &SimCluster) -> Vec<Node> {
    cluster.topology.nodes_with(Role::View).cloned().collect()
}

/// Each node is of one of three classes, and has two more facts.
async fn insert(client: &Client, nodes: std::ops::Range<usize>) -> Result<Position> {
    let facts = nodes.map(|i| {
        format!(
            "<urn:{i}> a <urn:class{}> ; <urn:next> <urn:{}> ; <urn:number> {i} .\n",
            i % 3,
            i + 1
        )
    });
    let update =
        format!("INSERT DATA {{ {} <urn:a> <urn:next> <urn:class0> }}", String::from_iter(facts));
    Ok(Position::Exact(client.update(&update).await?.version))
}

/// Finds the instances of the first class by every way that leads to the object space.
async fn expect_instances(client: &Client, at: Position, count: usize) -> Result<()> {
    for (pattern, rows) in [
        ("?s a <urn:class0>", count),
        ("?s ?p <urn:class0>", count + 1),
        ("<urn:a> <urn:next> ?class . ?s ?p ?class", count + 1),
        ("<urn:a> <urn:next> ?class . ?s a ?class . ?s <urn:number> ?n", count),
        ("<urn:a> (<urn:next>/^a)+ ?s", count),
    ] {
        let found = client.query_all(&format!("SELECT * {{ {pattern} }}"), at).await?.rows.len();
        ensure!(found == rows, "{pattern} has {found} rows, not {rows}");
    }
    Ok(())
}
