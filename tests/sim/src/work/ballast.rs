//! Large facts that fill links and disks. No client reads them on purpose.

use beam_client::{Builder, Client, ClientError, Term};
use beam_wire::Version;

const GRAPH: &str = "urn:ballast";

/// A fact with a text that does not compress.
pub fn fact(seed: u64, bytes: usize) -> [Term; 3] {
    [
        Term::Iri(format!("{GRAPH}:{seed}")),
        Term::Iri(GRAPH.into()),
        Term::string(beam_tests::noise(seed, bytes)),
    ]
}

/// Takes room in the log and in the views.
pub async fn insert(client: &Client, seed: u64, bytes: usize) -> Result<Version, ClientError> {
    let mut facts = Builder::new();
    facts.insert(fact(seed, bytes), Some(Term::Iri(GRAPH.into())))?;
    client.write(facts).await
}

/// Deletes a fact that does not exist, which takes room only in the log.
pub async fn delete(client: &Client, seed: u64, bytes: usize) -> Result<Version, ClientError> {
    let mut facts = Builder::new();
    facts.delete(fact(seed, bytes), None)?;
    client.write(facts).await
}

/// Removes all that was inserted.
pub async fn drop_all(client: &Client) -> Result<(), ClientError> {
    client.update(&format!("DROP SILENT GRAPH <{GRAPH}>")).await.map(drop)
}
