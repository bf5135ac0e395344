//! Queries and updates that are far larger than a usual frame.

use anyhow::{Context, ensure};
use beam_client::{ClientError, Position, TEXT_BYTES_MAX};
use beam_tests::layouts::one_view_each;
use beam_tests::{ClientExt, SimCluster, seconds, simulate};

/// The text, with a comment that gives it this size.
fn padded(text: &str, bytes: usize) -> String {
    format!("{text} #{}", "x".repeat(bytes - text.len() - 2))
}

#[test]
fn every_call_of_the_sdk_takes_a_long_text() {
    const BYTES: usize = 3 << 20;
    const SELECT: &str = "SELECT ?o { <urn:s> <urn:p> ?o }";
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, one_view_each).await?;
        let clients = cluster.clients_everywhere().await?;
        let client = clients.values().next().context("a client")?;
        client.update(&padded("INSERT DATA { <urn:s> <urn:p> 1 }", BYTES)).await?;
        let query = padded(SELECT, BYTES);
        ensure!(client.rows(&query).await?.len() == 1);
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
        ensure!(cluster.env().now() - began < seconds(1), "a refusal takes no transfer");
        Ok(())
    });
}
