//! Small queries and updates of one token, while another takes all that it can of a resource.

#![allow(clippy::disallowed_methods, reason = "a benchmark runs in real time")]

use super::{Connection, Shared, begin, step};
use crate::figures::Figures;
use crate::usage::now;
use anyhow::{Result, bail};
use futures::future::{pending, try_join_all};
use hdrhistogram::Histogram;
use std::time::Duration;
use tokio::time::sleep;

const FACTS: u32 = 2000;
/// More connections than a token has places for.
const CONNECTIONS: usize = 40;
/// The time in which the greedy token's requests get their places.
const SETTLING: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(2);
const RETRY_AFTER: Duration = Duration::from_secs(1);
const ENDLESS: &str = "ASK { ?a <urn:p> ?c FILTER EXISTS { ?d <urn:p> ?f FILTER EXISTS { ?g \
                       <urn:p> ?i FILTER(?c + ?f + ?i < 0) } } }";

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Resource {
    /// Queries without end
    Cores,
    /// Open transactions with long literals
    Memory,
    /// Patches that expand, and never end
    Files,
    /// Uploads that never end
    Parts,
    /// Downloads that are not read
    Downloads,
    /// Change feeds that are not read
    Feeds,
}

impl Resource {
    pub const ALL: [Resource; 6] = [
        Resource::Cores,
        Resource::Memory,
        Resource::Files,
        Resource::Parts,
        Resource::Downloads,
        Resource::Feeds,
    ];
}

/// The times of small requests, in microseconds.
struct Timed {
    queries: Histogram<u64>,
    updates: Histogram<u64>,
    failed: u32,
}

pub async fn measure(
    shared: &Shared,
    resource: Resource,
    requests: u32,
    figures: &mut Figures,
) -> Result<()> {
    prepare(shared).await?;
    let alone = time_requests(shared, requests).await?;

    if let Resource::Memory = resource {
        fill_transactions(shared).await?;
    }
    let holding = try_join_all((0..CONNECTIONS).map(|_| hold(shared, resource)));
    let timing = async {
        sleep(SETTLING).await;
        time_requests(shared, requests).await
    };
    let beside = tokio::select! { biased;
        timed = timing => timed?,
        held = holding => bail!("the greedy token has stopped: {held:?}"),
    };

    let name = format!("{resource:?}").to_lowercase();
    let p99_ms = |times: &Histogram<u64>| times.value_at_percentile(99.0) as f64 / 1e3;
    figures.add_beside(
        format!("{name}: p99 of queries"),
        p99_ms(&beside.queries),
        "ms",
        ("alone", p99_ms(&alone.queries)),
    );
    figures.add_beside(
        format!("{name}: p99 of updates"),
        p99_ms(&beside.updates),
        "ms",
        ("alone", p99_ms(&alone.updates)),
    );
    figures.add(format!("{name}: failed"), beside.failed.into(), "requests");
    Ok(())
}

/// Stores small facts, a long literal, and a graph that no socket's buffers hold.
async fn prepare(shared: &Shared) -> Result<()> {
    let mut connection = shared.connect(&shared.modest).await?;
    let numbers = String::from_iter(
        (0..FACTS).map(|number| format!("<urn:s:{number}> <urn:p> {number} .\n")),
    );
    let facts = format!("{numbers} <urn:long> <urn:text> '{}' .", "x".repeat(1_000_000));
    connection.send("POST", "/store?default", "text/turtle", "*/*", &facts).await?;
    connection
        .update(
            "INSERT { GRAPH <urn:large> { ?s <urn:q> ?text } } WHERE { ?s <urn:p> ?n FILTER(?n < \
             30) ?l <urn:text> ?text }",
        )
        .await
}

async fn time_requests(shared: &Shared, requests: u32) -> Result<Timed> {
    let mut connection = shared.connect(&shared.modest).await?;
    let mut timed = Timed { queries: Histogram::new(3)?, updates: Histogram::new(3)?, failed: 0 };
    for subject in (0..requests).map(|number| format!("<urn:s:{}>", number % FACTS)) {
        sleep(PAUSE).await;
        let began = now();
        let answered =
            connection.query(&format!("SELECT ?n {{ {subject} <urn:p> ?n }}"), "text/csv").await;
        timed.queries.record(began.elapsed().as_micros() as u64)?;

        let increment = format!(
            "DELETE {{ {subject} <urn:p> ?n }} INSERT {{ {subject} <urn:p> ?m }} WHERE {{ \
             {subject} <urn:p> ?n BIND(?n + 1 AS ?m) }}"
        );
        let began = now();
        let committed = connection.update(&increment).await;
        timed.updates.record(began.elapsed().as_micros() as u64)?;
        timed.failed += u32::from(answered.is_err()) + u32::from(committed.is_err());
    }
    Ok(timed)
}

/// Opens transactions until the server refuses more, with steps that get smaller after each
/// refusal.
async fn fill_transactions(shared: &Shared) -> Result<()> {
    let mut connection = shared.connect(&shared.greedy).await?;
    for literals in [100, 12, 1] {
        let insert = format!(
            "INSERT {{ ?s <urn:q> ?new }} WHERE {{ {{ SELECT ?s {{ ?s <urn:p> ?n }} LIMIT \
             {literals} }} ?l <urn:text> ?text BIND(CONCAT(STR(?s), ?text) AS ?new) }}"
        );
        while let Ok(transaction) = begin(&mut connection, "").await
            && step(&mut connection, &transaction, &insert).await.is_ok()
        {}
    }
    Ok(())
}

/// Holds a place without end. A request that the server refuses is sent again, or is left.
async fn hold(shared: &Shared, resource: Resource) -> Result<()> {
    let mut connection = shared.connect(&shared.greedy).await?;
    match resource {
        Resource::Cores => loop {
            _ = connection.query(ENDLESS, "*/*").await;
            sleep(RETRY_AFTER).await;
        },
        Resource::Memory => {}
        Resource::Files => {
            let rows =
                String::from_iter((0..20_000).map(|number| format!("D p:a p:b p:{number} .\n")));
            let patch = format!("PA \"p\" <urn:{}> .\n{rows}", "x".repeat(2000));
            leave_open(&mut connection, "PATCH", "application/rdf-patch", &patch).await;
        }
        Resource::Parts => {
            let facts = String::from_iter(
                (0..100_000).map(|number| format!("<urn:part:{number}> <urn:q> {number} .\n")),
            );
            leave_open(&mut connection, "POST", "text/turtle", &facts).await;
        }
        Resource::Downloads => {
            connection.begin("GET", "/store?graph=urn:large", ["", "*/*"], "", 0).await?
        }
        Resource::Feeds => {
            connection.begin("GET", "/changes", ["", "text/event-stream"], "", 0).await?
        }
    }
    pending().await
}

/// Sends all of a body but its last byte, or as much as the server takes before it refuses the
/// request.
async fn leave_open(connection: &mut Connection, method: &str, media_type: &str, body: &str) {
    _ = connection
        .begin(method, "/store?graph=urn:greedy", [media_type, "*/*"], body, body.len() + 1)
        .await;
}
