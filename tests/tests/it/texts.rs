//! Queries and updates that are far larger than a usual frame.

use anyhow::{Context, ensure};
use beam_client::{ClientError, Position, TEXT_BYTES_MAX};
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use std::time::Duration;

/// The text, with a comment that gives it this size.
fn padded(text: &str, bytes: usize) -> String {
    format!("{text} #{}", "x".repeat(bytes - text.len() - 2))
}

#[test]
fn every_call_of_the_sdk_takes_a_long_text() {
    const BYTES: usize = 3 << 20;
    const SELECT: &str = "SELECT ?o { <urn:s> <urn:p> ?o }";
    with_large_stack(|| {
        SimWorld::run(1, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 14).await?;
            let clients = cluster.clients_everywhere(Duration::from_secs(60)).await?;
            let client = clients.values().next().context("a client")?;
            client.update(&padded("INSERT DATA { <urn:s> <urn:p> 1 }", BYTES)).await?;
            let query = padded(SELECT, BYTES);
            ensure!(client.query_all(&query, Position::Latest).await?.rows.len() == 1);
            ensure!(!client.explain(&query, Position::Latest).await?.operators.is_empty());
            let query = &query;
            let read = client.transaction(|tx| async move { tx.query(query).await }).await?;
            ensure!(read.value.rows.len() == 1);

            let (too_long, began) = (padded(SELECT, TEXT_BYTES_MAX + 1), cluster.env().now());
            let refusals = [
                client.query(&too_long, Position::Latest).await.err(),
                client.explain(&too_long, Position::Latest).await.err(),
                client.update(&too_long).await.err(),
            ];
            for error in refusals {
                let error = error.context("an error")?;
                ensure!(
                    matches!(error, ClientError::TextTooLong(_))
                        && error.to_string().contains("beam load")
                );
            }
            ensure!(
                cluster.env().now() - began < Duration::from_secs(1),
                "a refusal takes no transfer"
            );
            Ok(())
        })
    });
}
