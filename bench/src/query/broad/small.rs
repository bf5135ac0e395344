//! Times look-ups of one property, and writes of one fact. Every read sees all acknowledged writes.

use super::measure::Endpoint;
use crate::interleaved::in_turns;
use crate::query::median_ms;
use crate::usage::now;
use crate::way::lookups;
use anyhow::Result;
use std::cell::Cell;
use std::path::Path;

/// One turn has so many reads, and so many writes.
const REQUESTS: usize = 100;

#[derive(Clone, Copy)]
pub struct Medians {
    pub read_ms: f64,
    pub write_ms: f64,
}

/// Returns the times of each endpoint. Afterwards each has the facts that it had before.
pub async fn measure(endpoints: &[Endpoint], file: &Path, turns: u16) -> Result<Vec<Medians>> {
    let queries = lookups(file)?;
    let asked = Cell::new(0);
    let turn = async |endpoint: &Endpoint| {
        let mut connection = endpoint.updates.connect().await?;
        let (mut reads, mut writes) = (Vec::new(), Vec::new());
        for _ in 0..REQUESTS {
            let sent = now();
            connection.ask(&queries[asked.replace(asked.get() + 1) % queries.len()]).await?;
            reads.push(sent.elapsed());
        }
        for number in 0..REQUESTS {
            let verb = ["INSERT", "DELETE"][number % 2];
            let sent = now();
            connection
                .update(&format!(
                    "{verb} DATA {{ GRAPH <urn:small> {{ <urn:s> <urn:p> {} }} }}",
                    number / 2
                ))
                .await?;
            writes.push(sent.elapsed());
        }
        Ok([median_ms(reads), median_ms(writes)])
    };

    for endpoint in endpoints {
        endpoint.updates.warm_up(&queries).await?;
        turn(endpoint).await?;
    }
    let [reads, writes] = in_turns(endpoints, turns, turn).await?;
    let pairs = reads.iter().zip(&writes);
    Ok(pairs
        .map(|(reads, writes)| Medians { read_ms: reads.median(), write_ms: writes.median() })
        .collect())
}
