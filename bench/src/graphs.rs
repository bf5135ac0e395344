//! One small graph among many, over HTTP: by SPARQL and by `/store`.
//!
//! The requests of one kind are each for another graph.
//! The floor of a read is a look-up of one fact, and that of a write is the insertion of one fact.
//! The time of a write includes a read of its result, so it shows what the views do for it, too.

use crate::facts::mix;
use crate::figures::Figures;
use crate::http_client::HttpClient;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Result, ensure};
use std::io::{BufWriter, Write};
use tokio::net::TcpStream;

/// The facts of each graph.
const FACTS: usize = 11;
const TSV: &str = "text/tab-separated-values";
const N_TRIPLES: &str = "application/n-triples";
/// The requests of each kind, which take turns.
const TURNS: u64 = 300;
const LISTINGS: usize = 5;

#[derive(clap::Args)]
pub struct Args {
    /// The numbers of graphs to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [50_000, 500_000],
        value_parser = clap::value_parser!(u64).range(4 * TURNS..)
    )]
    graphs: Vec<u64>,
    /// The numbers of partitions to measure
    #[arg(long, value_delimiter = ',', default_values_t = [1, 2])]
    partitions: Vec<u32>,
}

#[derive(Clone, Copy)]
enum Request {
    LookUp,
    Select,
    Count,
    Get,
    Insert,
    Replace,
    Put,
    Drop,
    Delete,
}

/// The first of each list is the floor of the others.
const READS: [(&str, Request); 4] = [
    ("look up a fact", Request::LookUp),
    ("SELECT", Request::Select),
    ("COUNT", Request::Count),
    ("GET", Request::Get),
];
const WRITES: [(&str, Request); 5] = [
    ("insert a fact", Request::Insert),
    ("DROP and INSERT", Request::Replace),
    ("PUT", Request::Put),
    ("DROP", Request::Drop),
    ("DELETE", Request::Delete),
];

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut figures = Figures::new("graphs");
    for graphs in args.graphs {
        let mut file = BufWriter::new(tempfile::Builder::new().suffix(".nq").tempfile()?);
        for graph in 0..graphs {
            triples(graph, 0)
                .try_for_each(|triple| writeln!(file, "{triple} <urn:graph:{graph}> ."))?;
        }
        let file = file.into_inner()?;
        for partitions in &args.partitions {
            let first = figures.figures.len();
            runtime.block_on(async {
                let beam = Beam::start(file.path(), *partitions, three_logs()).await?;
                let gateway = beam.start_gateway()?;
                let socket = TcpStream::connect(gateway.address).await?;
                socket.set_nodelay(true)?;
                measure(&mut HttpClient::new(socket, "/sparql?at=recent"), graphs, &mut figures)
                    .await
            })?;
            let case = format!("{graphs} in {partitions}");
            figures.figures[first..]
                .iter_mut()
                .for_each(|figure| figure.name = format!("{case}: {}", figure.name));
        }
    }
    Ok(figures)
}

/// A revision of the facts of a graph. They have several subjects, so they lie in several
/// partitions.
fn triples(graph: u64, revision: u64) -> impl Iterator<Item = String> {
    (0..FACTS as u64).map(move |i| {
        let value = mix(graph * 1000 + revision * 100 + i) % 1_000_000;
        format!("<urn:thing:{graph}:{}> <urn:property:{i}> \"the value {value} of a thing\"", i % 3)
    })
}

async fn measure(
    http: &mut HttpClient<TcpStream>,
    graphs: u64,
    figures: &mut Figures,
) -> Result<()> {
    let mut times = Vec::new();
    for _ in 0..LISTINGS {
        let began = now();
        let count =
            http.query("SELECT (COUNT(DISTINCT ?g) AS ?n) { GRAPH ?g { ?s ?p ?o } }", TSV).await?;
        times.push(began.elapsed().as_secs_f64() * 1e6 / graphs as f64);
        ensure!(count == format!("?n\n{graphs}\n"), "there are {count:?} graphs");
    }
    figures.add("list, for each graph", median(&mut times) * 1e3, "ns");
    for requests in [&READS[..], &WRITES] {
        let mut times = vec![Vec::new(); requests.len()];
        for turn in 0..TURNS {
            for (number, (_, request)) in requests.iter().enumerate() {
                let (graph, began) =
                    ((turn * 4 + number as u64 % 4) * (graphs / (4 * TURNS)), now());
                send(http, *request, graph).await?;
                times[number].push(began.elapsed().as_secs_f64() * 1e6);
            }
        }
        let floor = (requests[0].0, median(&mut times[0]));
        requests
            .iter()
            .zip(&mut times)
            .for_each(|((name, _), times)| figures.add_beside(*name, median(times), "µs", floor));
    }
    Ok(())
}

/// Sends a request for a graph, and checks its result.
async fn send(http: &mut HttpClient<TcpStream>, request: Request, graph: u64) -> Result<()> {
    let (name, store) = (format!("<urn:graph:{graph}>"), format!("/store?graph=urn:graph:{graph}"));
    let all = format!("{{ GRAPH {name} {{ ?s ?p ?o }} }}");
    let revised: String = triples(graph, 1).map(|triple| triple + " .\n").collect();
    let lines = |body: &[u8]| body.iter().filter(|byte| **byte == b'\n').count();
    let (found, expected) = match request {
        Request::LookUp => {
            let query = format!(
                "SELECT ?o {{ GRAPH {name} {{ <urn:thing:{graph}:0> <urn:property:0> ?o }} }}"
            );
            (lines(&http.query(&query, TSV).await?), 2)
        }
        Request::Select => (lines(&http.query(&format!("SELECT * {all}"), TSV).await?), 1 + FACTS),
        Request::Count => {
            let query = format!("SELECT (COUNT(*) AS ?n) {all} HAVING (COUNT(*) = {FACTS})");
            (lines(&http.query(&query, TSV).await?), 2)
        }
        Request::Get => (
            lines(
                &http.send("GET", &format!("{store}&at=recent"), N_TRIPLES, N_TRIPLES, "").await?,
            ),
            FACTS,
        ),
        Request::Insert => {
            http.update(&format!("INSERT DATA {{ GRAPH {name} {{ <urn:a> <urn:b> <urn:c> }} }}"))
                .await?;
            (latest_facts(http, &all).await?, FACTS + 1)
        }
        Request::Replace => {
            http.update(&format!(
                "DROP SILENT GRAPH {name}; INSERT DATA {{ GRAPH {name} {{ {revised} }} }}"
            ))
            .await?;
            (latest_facts(http, &all).await?, FACTS)
        }
        Request::Put => {
            http.send("PUT", &store, N_TRIPLES, "*/*", &revised).await?;
            (latest_facts(http, &all).await?, FACTS)
        }
        Request::Drop => {
            http.update(&format!("DROP SILENT GRAPH {name}")).await?;
            (latest_facts(http, &all).await?, 0)
        }
        Request::Delete => {
            http.send("DELETE", &store, N_TRIPLES, "*/*", "").await?;
            (latest_facts(http, &all).await?, 0)
        }
    };
    ensure!(found == expected, "graph {graph} has given {found} lines instead of {expected}");
    Ok(())
}

async fn latest_facts(http: &mut HttpClient<TcpStream>, pattern: &str) -> Result<usize> {
    let query = format!("SELECT ?p {pattern}");
    let rows =
        http.send("POST", "/sparql?at=latest", "application/sparql-query", TSV, &query).await?;
    Ok(rows.iter().filter(|byte| **byte == b'\n').count() - 1)
}
