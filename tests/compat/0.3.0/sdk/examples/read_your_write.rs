//! Sessions: writes through one datacenter, and reads the write through another one.
//!
//! ```text
//! beam dev                    # in another terminal
//! cargo run -p beam-client --example read_your_write
//! ```
//!
//! Options of all examples: `--topology FILE` (default `topology.toml`), `--certs DIR`
//! (`beam-data/certs`), `--client NAME` (`admin`), or the environment variables BEAM_TOPOLOGY,
//! BEAM_CERTS and BEAM_CLIENT.

use beam_client::{Builder, Client, Position, Term};
use std::error::Error;

#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let config = Client::builder().args(std::env::args())?.load()?;
    let first = config.topology.datacenters.first().ok_or("the topology has no datacenter")?;
    let last = config.topology.datacenters.last().ok_or("the topology has no datacenter")?;
    let near = Client::connect(config.env.clone(), config.options.clone().prefer(first)).await?;
    let far = Client::connect(config.env.clone(), config.options.clone().prefer(last)).await?;

    let note = format!("urn:beam:example:note:{:032x}", config.env.random_u128());
    let session = near.session();
    let start = config.env.now();
    let outcome = session
        .update(&format!("INSERT DATA {{ <{note}> <urn:beam:example:says> \"hello\" }}"))
        .await?;
    println!(
        "wrote <{note}> through {first}: version {}, {:?}",
        outcome.version,
        config.env.now() - start
    );

    // A session can continue with another client, also in another process.
    let seen = session.seen().ok_or("the session has written")?;
    let continued = far.session_from(seen);
    let start = config.env.now();
    let result = continued.query_all(&format!("SELECT ?text {{ <{note}> ?says ?text }}")).await?;
    println!(
        "read through {last} at version {}, {:?}: {:?}",
        result.version,
        config.env.now() - start,
        result.rows
    );
    if result.rows != [vec![Some(Term::string("hello"))]] {
        return Err("a session must read its own writes".into());
    }

    // Without a session, `Latest` is a linearizable read: it includes everything acknowledged
    // before, by any client.
    let mut facts = Builder::new();
    let iri = |text: &str| Term::Iri(text.to_owned());
    facts.delete([iri(&note), iri("urn:beam:example:says"), Term::string("hello")], None)?;
    let version = far.write(facts).await?;
    println!("deleted it through {last}: version {version}");
    let result =
        near.query_all(&format!("ASK {{ <{note}> ?says ?text }}"), Position::Latest).await?;
    println!("exists according to {first} at version {}: {:?}", result.version, result.boolean());

    near.close().await;
    far.close().await;
    Ok(())
}
