//! The same queries on the same data through the gateway, through the SDK, and by oxigraph's
//! server.
//!
//! The cluster has three log nodes, and one node that is view and api node. All three ways make the
//! text of each result, as JSON. Figures are medians of [turns](crate::turns).

use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::interleaved::{RATE_TURN, Series, in_turns};
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::peers::Peer;
use crate::way::{Way, lookups};
use anyhow::{Context, Result, ensure};
use beam_wire::env::Env;
use futures::future::try_join_all;
use std::path::PathBuf;

/// The best case of each way gets this many times the turns of the others.
const BEST_TURNS: u16 = 5;
/// How often each way fetches the large result.
const LARGE_TURNS: u16 = 9;
/// Queries whose results are compared.
const COMPARED: usize = 100;

#[derive(clap::Args)]
pub struct Args {
    /// RDF with facts in the default graph, in any format of `beam load`
    file: PathBuf,
    /// Also measure oxigraph's server: the path of its binary
    #[arg(long, value_name = "PATH")]
    oxigraph: Option<PathBuf>,
    /// How often each way is measured with each number in flight, for 0.2 s
    #[arg(
        long,
        default_value_t = 25,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    turns: u16,
    /// Queries in flight; over HTTP each has a connection
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [1, 16, 32, 64, 128, 256],
        value_name = "COUNT",
        value_parser = clap::value_parser!(u16).range(1..=256)
    )]
    in_flight: Vec<u16>,
    /// Rows of the large result
    #[arg(long, default_value_t = 300_000)]
    rows: usize,
}

pub fn run(args: Args) -> Result<Figures> {
    let queries = lookups(&args.file)?;
    let oxigraph = args
        .oxigraph
        .as_deref()
        .map(|binary| Peer::oxigraph(binary, &Dataset::write(&args.file, 1)?))
        .transpose()?;
    // One thread, as each client of a server would have.
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let beam = Beam::start(&args.file, 1, three_logs()).await?;
        let gateway = beam.start_gateway()?;
        let mut ways =
            vec![Way::Http(gateway.address, "/sparql?at=recent"), Way::Sdk(beam.client.clone())];
        ways.extend(oxigraph.iter().map(Peer::way));
        try_join_all(ways.iter().map(|way| way.warm_up(&queries))).await?;
        compare(&ways, &queries).await?;
        measure(beam.client.env(), &args, &ways, &queries).await
    })
}

/// Compares the numbers of rows: labels of blank nodes differ.
async fn compare(ways: &[Way], queries: &[String]) -> Result<()> {
    let mut connections = try_join_all(ways.iter().map(Way::connect)).await?;
    for query in queries.iter().step_by(queries.len().div_ceil(COMPARED)) {
        let mut rows = Vec::new();
        for connection in &mut connections {
            let result: serde_json::Value = serde_json::from_slice(&connection.ask(query).await?)?;
            rows.push(
                result["results"]["bindings"].as_array().context("a result has no bindings")?.len(),
            );
        }
        ensure!(
            rows.iter().all(|count| *count == rows[0] && *count > 0),
            "{query} has {rows:?} rows"
        );
    }
    Ok(())
}

async fn measure(env: &Env, args: &Args, ways: &[Way], queries: &[String]) -> Result<Figures> {
    let mut figures = Figures::new("http");
    let small =
        async |(in_flight, way): &(u16, &Way)| way.rate(env, queries, *in_flight, RATE_TURN).await;
    let cases: Vec<_> =
        args.in_flight.iter().flat_map(|count| ways.iter().map(|way| (*count, way))).collect();
    let [rates, p99] = in_turns(&cases, args.turns, small).await?;
    for ((in_flight, rates), p99) in
        args.in_flight.iter().zip(rates.chunks(ways.len())).zip(p99.chunks(ways.len()))
    {
        add(&mut figures, &format!("small queries, {in_flight} in flight"), "queries/s", rates);
        add(&mut figures, &format!("their p99, {in_flight} in flight"), "us", p99);
    }

    // The best cases are measured anew: the highest of several medians is partly luck.
    let best_of = |way: usize| {
        let own = cases.iter().zip(&rates).skip(way).step_by(ways.len());
        own.max_by(|(_, a), (_, b)| a.median().total_cmp(&b.median())).map(|(case, _)| *case)
    };
    let best: Vec<_> = (0..ways.len()).filter_map(best_of).collect();
    best.iter()
        .for_each(|(in_flight, way)| eprintln!("{way} is fastest with {in_flight} in flight"));
    let [rates, _] = in_turns(&best, args.turns.saturating_mul(BEST_TURNS), small).await?;
    add(&mut figures, "small queries, each way at its best", "queries/s", &rates);
    for (other, unit) in rates[1..].iter().zip(["% of the SDK", "% of oxigraph"]) {
        figures.add("the same, turn by turn", 100.0 * rates[0].relative_to(other).median(), unit);
    }

    let query = format!("SELECT * {{ ?s ?p ?o }} LIMIT {}", args.rows);
    let large = async |way: &Way| {
        let (mut connection, began) = (way.connect().await?, env.now());
        Ok([connection.ask(&query).await?.len() as f64 / 1e6 / (env.now() - began).as_secs_f64()])
    };
    let [rates] = in_turns(ways, LARGE_TURNS, large).await?;
    add(&mut figures, &format!("a result of {} rows", args.rows), "MB/s", &rates);
    Ok(figures)
}

fn add(figures: &mut Figures, name: &str, unit: &'static str, by_way: &[Series]) {
    let (floor, peer) =
        (("the SDK", by_way[1].median()), by_way.get(2).map(|peer| ("oxigraph", peer.median())));
    figures.add_compared(name, by_way[0].median(), unit, Some(floor), peer);
}
