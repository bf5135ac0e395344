//! Timeouts and errors: short timeouts for single calls, errors by category, and a write that is
//! retried safely although its response was lost.
//!
//! ```text
//! beam dev --wan us-eu        # in another terminal
//! cargo run -p beam-client --example deadlines_and_errors
//! ```
//!
//! Options as in `read_your_write`.

use beam_client::{Client, ClientError, ErrorKind, Position, Term};
use std::error::Error;
use std::time::Duration;

/// Too short for a round trip to another datacenter.
const SHORT: Duration = Duration::from_millis(16);

#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let config = Client::builder().args(std::env::args())?.load()?;
    // The api nodes of the preferred datacenter are used first, and those of the others if they
    // fail or are slow.
    for datacenter in &config.topology.datacenters {
        let client =
            Client::connect(config.env.clone(), config.options.clone().prefer(datacenter)).await?;
        println!("with preferred datacenter {datacenter}, {} answers", client.api_load().await?.0);
        client.close().await;
    }
    let client = Client::connect(config.env, config.options).await?;

    // Errors have a category, and say whether a retry can succeed.
    match client.query_all("SELECT what { is this }", Position::Recent).await {
        Err(error) if error.kind() == ErrorKind::RequestRejected && !error.is_retryable() => {
            println!("rejected: {error}")
        }
        other => return Err(format!("invalid SPARQL was not rejected: {other:?}").into()),
    }

    // The timeout includes all retries within a call. The client limits the rate of retries over
    // all calls, so this loop needs no pause.
    let mut timeout = SHORT;
    let version = loop {
        match client.within(timeout).query_all("ASK {}", Position::Latest).await {
            Ok(result) => break result.version,
            Err(error) if error.is_retryable() => println!("failed within {timeout:?}: {error}"),
            Err(error) => return Err(error.into()),
        }
        timeout *= 2;
    };
    println!("the log is at {version}; the query took less than {timeout:?}");

    // If the response to a write is lost, it may or may not be committed. With an idempotency key,
    // a retry is safe.
    let counter = format!("urn:beam:example:count:{:032x}", client.env().random_u128());
    let increment = format!(
        "DELETE {{ <{counter}> <urn:is> ?n }} INSERT {{ <{counter}> <urn:is> ?next }} WHERE {{ \
         OPTIONAL {{ <{counter}> <urn:is> ?n }} BIND(COALESCE(?n, 0) + 1 AS ?next) }}"
    );
    let (_, id) = client.new_id().await?;
    let mut timeout = SHORT;
    let outcome = loop {
        match client.within(timeout).update_as(id, &increment).await {
            Ok(outcome) => break outcome,
            Err(error @ ClientError::OutcomeUnknown { .. }) if error.may_be_known_later() => {
                println!("may be committed within {timeout:?}: {error}");
            }
            Err(error) if error.is_retryable() => {
                println!("not committed within {timeout:?}: {error}")
            }
            Err(error) => return Err(error.into()),
        }
        timeout *= 2;
    };
    let when = if outcome.attempts == 0 { "by an earlier call" } else { "by this call" };
    println!("committed {when}, at version {}", outcome.version);

    let result = client
        .query_all(&format!("SELECT ?n {{ <{counter}> <urn:is> ?n }}"), Position::Latest)
        .await?;
    client.close().await;
    let one = Term::Literal {
        lexical: "1".to_owned(),
        datatype: "http://www.w3.org/2001/XMLSchema#integer".to_owned(),
    };
    if result.rows == [vec![Some(one)]] {
        Ok(())
    } else {
        Err(format!("the counter is {:?}", result.rows).into())
    }
}
