//! A load that is refused half-way reports all that it has committed.

use super::setup::{Clients, Setup};
use anyhow::{Result, bail, ensure};
use beam_client::{Builder, ClientError, LoadError, SETTINGS_GRAPH, Term};
use beam_tests::{ClientExt, iri};

const BATCHES: usize = 10;

/// The api node refuses one batch at once, while all others still wait for a quorum in other
/// datacenters.
#[test]
fn a_refused_load_counts_the_batches_that_were_in_flight() {
    Setup::default().run(async |clients| one_batch_is_refused(clients).await);
}

async fn one_batch_is_refused(clients: Clients) -> Result<()> {
    let batch = |number: usize| {
        let graph = (number == BATCHES / 2).then(|| iri(SETTINGS_GRAPH));
        let mut facts = Builder::new();
        facts.insert([iri("urn:s"), iri("urn:p"), Term::string(number.to_string())], graph)?;
        Ok::<_, ClientError>(facts)
    };
    let batches = futures::stream::iter((0..BATCHES).map(batch));
    let Err(LoadError::Write { loaded, .. }) = clients.writer.load(batches, BATCHES, |_| ()).await
    else {
        bail!("a writer has changed the settings");
    };

    let stored = clients.writer.rows("SELECT ?o { <urn:s> <urn:p> ?o }").await?.len();
    ensure!(stored >= BATCHES / 2, "only {stored} batches were in flight");
    ensure!(loaded.facts == stored as u64, "the load reports {} of {stored} facts", loaded.facts);
    Ok(())
}
