//! Change streams: follows the changes that this program makes, stops in the middle, and resumes
//! with another client.
//!
//! ```text
//! beam dev                    # in another terminal
//! cargo run -p beam-client --example watch_changes
//! ```
//!
//! Options as in `read_your_write`.

use beam_client::{Client, Position, Version, Watch};
use std::error::Error;

const CHANGES: usize = 10;

#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let config = Client::builder().args(std::env::args())?.load()?;
    let first = config.topology.datacenters.first().ok_or("the topology has no datacenter")?;
    let last = config.topology.datacenters.last().ok_or("the topology has no datacenter")?;
    let near = Client::connect(config.env.clone(), config.options.clone().prefer(first)).await?;
    let far = Client::connect(config.env.clone(), config.options.clone().prefer(last)).await?;
    let counter = format!("urn:beam:example:counter:{:032x}", config.env.random_u128());
    let start = far.query_all("ASK {}", Position::Latest).await?.version;

    let mut written = Vec::new();
    for number in 0..CHANGES {
        let update = format!(
            "DELETE {{ <{counter}> <urn:is> ?old }} INSERT {{ <{counter}> <urn:is> {number} }} \
             WHERE {{ OPTIONAL {{ <{counter}> <urn:is> ?old }} }}"
        );
        written.push(near.update(&update).await?.version);
        // Inserting an existing fact is not a change, and is not in the stream.
        near.update(&format!("INSERT DATA {{ <{counter}> <urn:is> {number} }}")).await?;
    }

    let mut watch = far.watch(start);
    let mut seen = follow(&mut watch, &counter, CHANGES / 2).await?;
    let processed = seen.last().copied().ok_or("the stream returned no changes")?;
    println!("stopped after version {processed}, resuming from there");
    drop(watch);
    let mut watch = near.watch(processed);
    seen.extend(follow(&mut watch, &counter, CHANGES - CHANGES / 2).await?);
    near.close().await;
    far.close().await;
    if seen == written {
        Ok(())
    } else {
        Err(format!("received {seen:?} instead of {written:?}").into())
    }
}

/// The next versions that changed the counter.
async fn follow(
    watch: &mut Watch,
    counter: &str,
    count: usize,
) -> Result<Vec<Version>, Box<dyn Error>> {
    let mut versions = Vec::new();
    while versions.len() < count {
        let changes = watch.next().await?;
        let is_counter = |term: &beam_client::Term| {
            matches!(
                term,
                beam_client::Term::Iri(iri)
                    if iri == counter
            )
        };
        if changes.facts.iter().any(|change| is_counter(&change.fact[0])) {
            for change in &changes.facts {
                println!(
                    "{} {} {:?}",
                    changes.version,
                    if change.inserted { "+" } else { "-" },
                    change.fact[2]
                );
            }
            versions.push(changes.version);
        }
    }
    Ok(versions)
}
