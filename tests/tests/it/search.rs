//! Text indexes outlast what happens to their views.

use crate::repartition::{carry_out, operator, partition_into, truncate_log};
use anyhow::{Result, ensure};
use beam_client::{Analyzer, Client, Indexes, Position, Statement};
use beam_control::repartition::Layout;
use beam_disk::sim::Loss;
use beam_testbed::{eventually, name};
use beam_tests::{SimCluster, seconds, with_large_stack};
use beam_wire::Term;
use beam_wire::env::sim::SimWorld;

const SEARCH: &str = "SELECT * { (?s ?score) <http://jena.apache.org/text#query> (<urn:says> \
                      'text 7' 9) } ORDER BY ?s";

/// Waits until all views have the index of `<urn:says>`, and searches in it.
pub async fn search_in_index(client: &Client) -> Result<Vec<Vec<Option<Term>>>> {
    let is_built = |indexes: &Indexes| {
        indexes
            .nodes
            .iter()
            .all(|(_, own)| matches!(own.as_deref(), Ok([one]) if one.missing_rows == 0))
    };
    eventually("the index is built")
        .sees(async || Ok(client.text_indexes().await?), is_built)
        .await?;
    let plan = format!(
        "{:?}",
        client.explain_statement(&Statement::new(SEARCH), Position::Latest, true).await?
    );
    ensure!(plan.contains("text index"), "{plan}");
    let rows = client.query_all(SEARCH, Position::Latest).await?.rows;
    ensure!(rows.len() == 9, "{rows:?}");
    Ok(rows)
}

#[test]
fn scores_stay_the_same_through_restarts_copies_and_a_repartitioning() {
    with_large_stack(|| {
        SimWorld::run(1, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| partition_into(topology, 2)).await?;
            let clients = cluster.clients(seconds(60)).await?;
            let client = cluster
                .client_within(
                    &name("va"),
                    &[name("va")],
                    beam_wire::ClientRole::Admin,
                    seconds(60),
                )
                .await?;
            for round in 0..50 {
                let facts =
                    String::from_iter((0..20).map(|n| {
                        format!("<urn:{round}> <urn:says> 'text {n} of round {round}' .")
                    }));
                client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
            }
            let scanned = client.query_all(SEARCH, Position::Latest).await?.rows;
            client.set_text_index("urn:says", Analyzer::Words).await?;
            ensure!(search_in_index(&client).await? == scanned);
            truncate_log(&mut cluster, &clients).await?;
            for (view, is_wiped) in [(name("view-va-1a"), false), (name("view-va-1b"), true)] {
                cluster.kill_node(&view, Loss::Nothing).await;
                ensure!(
                    client.query_all(SEARCH, Position::Latest).await?.rows == scanned,
                    "without {view}"
                );
                if is_wiped {
                    cluster.wipe_view(&view)?;
                }
                cluster.start_node(&view).await?;
                ensure!(search_in_index(&client).await? == scanned, "with {view}");
            }
            carry_out(
                &operator(&mut cluster).await?,
                Layout { partitions: "1".parse()?, replicas: 2 },
            )
            .await?;
            ensure!(search_in_index(&client).await? == scanned);
            Ok(())
        })
    });
}
