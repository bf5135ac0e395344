//! Bulk loading: 100,000 facts, with many transactions in flight.
//!
//! ```text
//! beam dev                    # in another terminal
//! cargo run --release -p beam-client --example load_many
//! ```
//!
//! Options as in `read_your_write`.

use beam_client::{Client, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, Term, batches};
use futures::stream;
use std::error::Error;

const FACTS: usize = 100_000;

#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::builder().args(std::env::args())?.open().await?;
    let measured = format!("urn:beam:example:load:{:032x}", client.env().random_u128());

    let predicate = Term::Iri(measured.clone());
    let facts = (0..FACTS).map(move |number| {
        let place = Term::Iri(format!("urn:beam:example:place:{number}"));
        Ok::<_, Box<dyn Error>>((
            [place, predicate.clone(), Term::string(number.to_string())],
            None,
        ))
    });
    let start = client.env().now();
    let batches = batches(stream::iter(facts), FACTS_PER_TRANSACTION);
    let loaded = client
        .load(batches, LOADS_IN_FLIGHT, |progress| println!("{} facts", progress.facts))
        .await?;
    println!(
        "{} facts in {} transactions, {:?}",
        loaded.facts,
        loaded.transactions,
        client.env().now() - start
    );

    // This version includes all of them.
    let version = loaded.version.ok_or("nothing was loaded")?;
    let count = format!("SELECT (COUNT(*) AS ?n) {{ ?place <{measured}> ?number }}");
    println!("{:?}", client.query_all(&count, Position::AtLeast(version)).await?.rows);
    client.close().await;
    Ok(())
}
