//! Views leave frequent objects out of their object space. That evens their rows, and changes no
//! answer.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position};
use beam_disk::sim::Loss;
use beam_tests::layouts::one_datacenter;
use beam_tests::{SimCluster, iri, name, partition, seconds, simulate};
use beam_wire::Role;
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Size, Sizes};
use beam_wire::topology::{Node, Topology};
use std::time::Duration;

/// After this time without writes, views have done their background work.
const REST: Duration = seconds(10);
const RETAINED: u64 = 20;

#[test]
fn rows_are_even_across_32_partitions_although_three_classes_have_a_third_of_the_facts() {
    simulate(1, async |world| {
        let sizes = Sizes::default().with(Size::FrequentFacts, 100);
        let mut cluster = start(world.with_sizes(sizes), 32).await?;
        let client = cluster.writer().await?;
        for first in (0..9000).step_by(3000) {
            insert(&client, first..first + 3000).await?;
        }
        cluster.sleep(2 * REST).await;
        expect_instances(&client, Position::Latest, 3000).await?;

        let mut rows = Vec::new();
        for view in views(&cluster) {
            cluster.kill_node(&view.name, Loss::Nothing).await;
            let store = cluster.open_store(&view.name)?;
            rows.push(store.snapshot().segments().map(|segment| segment.rows()).sum::<u64>());
        }
        let mean = rows.iter().sum::<u64>() / 32;
        ensure!(mean > 2000 && rows.iter().all(|rows| 10 * rows <= 12 * mean), "{rows:?}");
        Ok(())
    });
}

#[test]
fn frequent_objects_survive_deletes_restarts_and_copies_into_other_partitions() {
    simulate(2, async |world| {
        let mut cluster = start(world.with_sizes(Sizes::tiny()), 4).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let (_, client) = clients.first_key_value().context("a client")?;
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
            cluster.truncate_log(client, RETAINED * (round as u64 + 1)).await?;
            let old = views(&cluster);
            for part in 0..partitions {
                cluster
                    .join_node(view_like(&old[0], &format!("r{round}"), part, partitions))
                    .await?;
            }
            env.sleep(REST).await;
            cluster.until_serving(&clients).await?;
            insert(client, 300 + 3 * round..303 + 3 * round).await?;
            instances += 1;
            client.update("INSERT DATA { GRAPH <urn:g> { <urn:x> a <urn:class0> } }").await?;
            let mut clearing = client.bulk().await?;
            clearing.clear_graph(Some(&iri("urn:g")));
            clearing.commit().await?;
            env.sleep(REST).await;

            cluster.operator().await?.ensure_views_agree(old.len() + partitions as usize).await?;

            for view in old {
                cluster.retire_node(&view.name).await;
            }
            for view in views(&cluster) {
                cluster.restart_node(&view.name, Loss::Nothing).await?;
            }
            env.sleep(6 * REST).await;
            expect_instances(client, Position::Latest, instances).await?;
        }
        Ok(())
    });
}

/// One datacenter, with one view of each partition.
async fn start(world: SimWorld, partitions: u32) -> Result<SimCluster> {
    let mut like = None;
    let without_views = |topology: &mut Topology| {
        like = topology.nodes_with(Role::View).next().cloned();
        one_datacenter(topology);
        topology.nodes.retain(|node| !node.has_role(Role::View));
        topology.view.checkpoint = Some(RETAINED);
    };
    let mut cluster = SimCluster::prepare(world, without_views)?;
    for part in 0..partitions {
        cluster.add_node(view_like(like.as_ref().context("a view")?, "first", part, partitions));
    }
    cluster.start_all().await?;
    Ok(cluster)
}

fn view_like(like: &Node, generation: &str, part: u32, partitions: u32) -> Node {
    let name = name(&format!("view-{generation}-{part}"));
    Node { name, serves: partition(part + 1, partitions), ..like.clone() }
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
