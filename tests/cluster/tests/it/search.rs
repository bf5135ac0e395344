//! Text indexes outlast what happens to their views.

use anyhow::{Result, ensure};
use beam_client::{Analyzer, Client, Indexes, Position, Statement};
use beam_control::repartition::Layout;
use beam_disk::sim::Loss;
use beam_tests::layouts::partition_into;
use beam_tests::{ClientExt, PATIENCE, SimCluster, eventually, name, simulate};
use beam_wire::Term;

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
    let rows = client.rows(SEARCH).await?;
    ensure!(rows.len() == 9, "{rows:?}");
    Ok(rows)
}

#[test]
fn scores_stay_the_same_through_restarts_copies_and_a_repartitioning() {
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, |topology| {
            partition_into(topology, 2, &["va", "or"]);
            topology.view.checkpoint = Some(10);
        })
        .await?;
        let client = cluster.admin().await?.within(PATIENCE);
        for round in 0..20 {
            let facts = String::from_iter(
                (0..20).map(|n| format!("<urn:{round}> <urn:says> 'text {n} of round {round}' .")),
            );
            client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        }
        let scanned = client.rows(SEARCH).await?;
        client.set_text_index("urn:says", Analyzer::Words).await?;
        ensure!(search_in_index(&client).await? == scanned);
        cluster.truncate_log(&client, 11).await?;
        for (view, is_wiped) in [(name("view-va-1a"), false), (name("view-va-1b"), true)] {
            cluster.kill_node(&view, Loss::Nothing).await;
            ensure!(client.rows(SEARCH).await? == scanned, "without {view}");
            if is_wiped {
                cluster.wipe_view(&view)?;
            }
            cluster.start_node(&view).await?;
            ensure!(search_in_index(&client).await? == scanned, "with {view}");
        }
        let whole = Layout { partitions: "1".parse()?, replicas: 2 };
        cluster.operator().await?.repartition(whole).await?;
        ensure!(search_in_index(&client).await? == scanned);
        Ok(())
    });
}
