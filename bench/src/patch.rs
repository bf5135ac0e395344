//! RDF Patch over HTTP, compared with an upload of the same facts as N-Triples.
//!
//! Each request is one transaction in a new database, and is timed until a query sees its facts.
//! The kinds take turns.

use crate::facts::mix;
use crate::figures::Figures;
use crate::http_client::HttpClient;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Result, ensure};
use tokio::net::TcpStream;

const PATCH: &str = "application/rdf-patch";
const TSV: &str = "text/tab-separated-values";

/// The rows of each block of the patch that has many.
const BLOCK_ROWS: usize = 10;

#[derive(clap::Args)]
pub struct Args {
    /// The facts of each request
    #[arg(long, default_value_t = 1_000_000)]
    facts: u64,
    /// How often each request is sent
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    turns: u64,
}

pub fn run(args: Args) -> Result<Figures> {
    let triples = Vec::from_iter((0..args.facts).map(triple));
    let rows =
        |triples: &[String]| String::from_iter(triples.iter().map(|triple| format!("A {triple}")));
    // The last delete makes the reader check every insert against later rows.
    let blocks = String::from_iter(
        triples.chunks(BLOCK_ROWS).map(|block| format!("TX .\n{}TC .\n", rows(block))),
    );
    let requests = [
        ("upload", "application/n-triples", triples.concat()),
        ("patch", PATCH, format!("TX .\n{}TC .\n", rows(&triples))),
        ("patch of many blocks", PATCH, blocks + "D <urn:none> <urn:none> <urn:none> .\n"),
    ];

    let mut rates = requests.each_ref().map(|_| Vec::new());
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let beam = Beam::empty(1, three_logs()).await?;
        let gateway = beam.start_gateway()?;
        for turn in 0..args.turns {
            for (kind, (_, media_type, body)) in requests.iter().enumerate() {
                let database = format!("d{turn}-{kind}");
                beam.client.create_database(&database).await?;
                let mut http =
                    HttpClient::new(TcpStream::connect(gateway.address).await?, "/sparql");

                let began = now();
                http.send(
                    "POST",
                    &format!("/db/{database}/store?default"),
                    media_type,
                    "*/*",
                    body,
                )
                .await?;
                let count = "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }";
                let count = http
                    .send(
                        "POST",
                        &format!("/db/{database}/sparql"),
                        "application/sparql-query",
                        TSV,
                        count,
                    )
                    .await?;
                rates[kind].push(args.facts as f64 / began.elapsed().as_secs_f64());

                ensure!(
                    count == format!("?n\n{}\n", args.facts),
                    "the database has {count:?} facts"
                );
                beam.rest().await?;
            }
        }
        anyhow::Ok(())
    })?;

    let mut figures = Figures::new("patch");
    let floor = median(&mut rates[0]);
    for ((name, ..), rates) in requests.iter().zip(&mut rates).skip(1) {
        figures.add_beside(*name, median(rates), "rows/s", ("upload", floor));
    }
    Ok(figures)
}

/// A line of N-Triples. Each subject has ten facts, of which half are links and half are texts.
fn triple(number: u64) -> String {
    let value = mix(number) % 1_000_000;
    let object = match number % 2 {
        0 => format!("<http://example.org/thing/{value}>"),
        _ => format!("\"the value {value} of a thing\""),
    };
    format!(
        "<http://example.org/thing/{}> <http://example.org/property/{}> {object} .\n",
        number / 10,
        number % 10
    )
}
