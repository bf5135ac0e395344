//! Updates of any size: a graph is copied, deleted fact by fact, and cleared, while queries are
//! sent at a fixed rate.
//!
//! Each update is measured beside one that finds nothing to change, and the queries beside those of
//! an idle cluster.

use crate::cluster::{Cluster, Measured, PATIENCE, send_at_rate};
use crate::facts::terms;
use crate::figures::Figures;
use crate::usage::peak_mib;
use anyhow::{Result, ensure};
use beam_client::{
    Client, ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, Term, batches,
};
use beam_wire::Name;
use futures::future::try_join;
use futures::stream;
use std::cell::Cell;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// Number of facts that each update changes
    #[arg(long, default_value_t = 3_200_000)]
    facts: u64,
    /// Queries a second
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
}

const API: &str = "api-1";
const VIEW: &str = "view-1a";
/// Timeout of one update.
const UPDATE_WITHIN: Duration = Duration::from_secs(1800);
/// How long the queries are measured without an update.
const IDLE: Duration = Duration::from_secs(10);

/// The updates, and the graph whose facts are counted afterwards.
const UPDATES: [(&str, &str, &str); 5] = [
    ("find nothing to delete", "DELETE WHERE { GRAPH <urn:none> { ?s ?p ?o } }", "urn:none"),
    ("copy into a graph", "COPY DEFAULT TO <urn:first>", "urn:first"),
    ("copy into another graph", "COPY <urn:first> TO <urn:second>", "urn:second"),
    (
        "delete fact by fact",
        "DELETE { GRAPH <urn:first> { ?s ?p ?o } } INSERT { <urn:first> <urn:is> <urn:deleted> } \
         WHERE { GRAPH <urn:first> { ?s ?p ?o } }",
        "urn:first",
    ),
    ("clear", "CLEAR GRAPH <urn:second>", "urn:second"),
];

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut cluster = Cluster::prepare(&[(API, Default::default())], false).await?;
        cluster.start().await?;
        let (api, view) = (Name::new(API)?, Name::new(VIEW)?);
        let client = cluster.client().await?;
        let facts =
            stream::iter((0..args.facts).map(|number| Ok::<_, ClientError>((terms(number), None))));
        client.load(batches(facts, FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| ()).await?;
        cluster.wait_until_applied(UPDATE_WITHIN).await?;

        let mut figures = Figures::new("bulk");
        let idle = cluster.query_at_rate(&api, args.rate, IDLE).await?;
        let peak_of = |node| peak_mib(cluster.processes.process(node)?);
        let mut nothing = None;
        for (name, update, graph) in UPDATES {
            let (began, over) = (cluster.env.now(), Cell::new(false));
            let updating = async {
                client.within(UPDATE_WITHIN).update(update).await?;
                let acknowledged = cluster.env.now() - began;
                cluster.wait_until_applied(UPDATE_WITHIN).await?;
                over.set(true);
                anyhow::Ok((acknowledged, cluster.env.now() - began))
            };
            let querying = async {
                let mut measured = Measured::start(began, UPDATE_WITHIN)?;
                let ended = |outcome, sent| measured.add(outcome, sent, cluster.env.now());
                send_at_rate(
                    &cluster.env,
                    args.rate,
                    |_| !over.get(),
                    || cluster.query(&api),
                    ended,
                )
                .await?;
                anyhow::Ok(measured)
            };
            let ((acknowledged, applied), queries) = try_join(updating, querying).await?;
            ensure!(queries.failed == 0, "{} queries failed during {name:?}", queries.failed);
            let floor = *nothing.get_or_insert(acknowledged.as_secs_f64());
            let floor = Some(("nothing to change", floor));
            figures.add_to_row(name, "acknowledged after", acknowledged.as_secs_f64(), "s", floor);
            figures.add_to_row(name, "applied after", applied.as_secs_f64(), "s", None);
            for (percent, column) in [(50.0, "p50 of queries"), (99.0, "p99 of queries")] {
                let floor = Some(("idle", idle.percentile(percent)));
                figures.add_to_row(name, column, queries.percentile(percent), "ms", floor);
            }
            figures.add_to_row(name, "peak memory of a view", peak_of(&view)?, "MiB", None);
            figures.add_to_row(name, "peak memory of the api node", peak_of(&api)?, "MiB", None);
            let expected = if name.starts_with("copy") { args.facts } else { 0 };
            let found = count(&client, graph).await?;
            ensure!(
                found >= expected && (expected > 0 || found == 0),
                "after {name:?} there are {found} facts"
            );
        }
        Ok(figures)
    })
}

async fn count(client: &Client, graph: &str) -> Result<u64> {
    let query = format!(
        "SELECT (COUNT(*) AS ?n) {{ GRAPH <{graph}> {{ ?s <http://example.com/predicate/1> ?o }} \
         }}"
    );
    match client
        .within(PATIENCE)
        .query_all(&query, Position::Latest)
        .await?
        .rows
        .pop()
        .and_then(|mut row| row.pop())
    {
        Some(Some(Term::Literal { lexical, .. })) => Ok(lexical.parse::<u64>()? * 8),
        other => anyhow::bail!("a count returned {other:?}"),
    }
}
