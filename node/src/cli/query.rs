//! `beam query`: runs a SPARQL query, and prints its result to stdout.

use super::connect::Connection;
use super::{plan, runtime, sparql, table};
use anyhow::{Context, Result, bail};
use beam_client::{Answer, Client, Scope, Statement};
use beam_engine::{Request, Written};
use beam_rdf::format::Format as TripleFormat;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::write;
use beam_rdf::write::RowFormat;
use beam_wire::message::api::Shape;
use beam_wire::{LogIndex, Position, Version};
use std::io::Write;

#[derive(clap::Args)]
pub struct Args {
    /// A SPARQL 1.1 query; - reads it from stdin, @FILE from a file
    sparql: String,
    /// The version to read: latest (includes all committed writes), recent (fastest), or a past version as INDEX or EPOCH.INDEX
    #[arg(long, default_value = "latest")]
    at: String,
    /// Output format: table for SELECT and ASK, ttl for CONSTRUCT and DESCRIBE by default. A table is printed when complete, other formats as rows arrive
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Print the version that was read, and the number of requests, to stderr
    #[arg(long)]
    stats: bool,
    /// Print the plan with its estimates, without running the query
    #[arg(long, group = "plan", conflicts_with_all = ["stats", "memory_mib"])]
    explain: bool,
    /// Run the query, and print the plan with the rows, time and calls of each operator instead of the result
    #[arg(long, group = "plan", conflicts_with_all = ["stats", "memory_mib"])]
    analyze: bool,
    /// A lower limit of memory than the cluster's
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..))]
    memory_mib: Option<u32>,
    #[command(flatten)]
    connection: Connection,
}

/// The format of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// A table for people
    Table,
    /// SPARQL results JSON
    Json,
    /// CSV: plain values
    Csv,
    /// TSV: terms in Turtle syntax
    Tsv,
    /// SPARQL results XML
    Xml,
    /// Turtle, for triples
    Ttl,
    /// N-Triples, for triples
    Nt,
}

impl Format {
    /// Whether results of this kind can be written in it.
    pub fn fits(self, shape: &Shape) -> bool {
        matches!(self, Format::Ttl | Format::Nt) == matches!(shape, Shape::Graph)
    }
}

/// Rows per write.
const ROWS: usize = 1000;

pub fn run(args: Args) -> Result<()> {
    let (text, known) = (sparql::read(&args.sparql)?, Prefixes::common());
    let written = Written::new(&text, Request::Query, &known);
    runtime()?.block_on(args.connection.with_client(async |client| {
        let position = position_of(&args.at, client).await?;
        if args.explain || args.analyze {
            return print_plan(&args, client, &written, position).await;
        }
        let scope = Scope { memory_bytes: args.memory_mib.map(|mib| u64::from(mib) << 20), ..Scope::default() };
        let asked = client.query_statement(&Statement::new(written.complete()).scope(scope), position).await;
        let mut answer = asked.map_err(|error| sparql::explain(error, &written))?;
        let (version, format) = (answer.version(), args.format);
        print(&mut answer, format, written.prefixes()).await?;
        if let Some(summary) = answer.summary().filter(|_| args.stats) {
            let (facts, requests, hedges) = (summary.facts_fetched, summary.requests, summary.hedges);
            eprintln!("version {version}: fetched {facts} facts in {requests} requests ({hedges} hedged)");
        }
        Ok(())
    }))
}

async fn print_plan(args: &Args, client: &Client, written: &Written<'_>, position: Position) -> Result<()> {
    if let Some(other) = args.format.filter(|format| ![Format::Table, Format::Json].contains(format)) {
        bail!("a plan is printed with --format table or json, not {}", name(other));
    }
    let text = written.complete();
    let found =
        if args.analyze { client.analyze(&text, position).await } else { client.explain(&text, position).await };
    let (found, mut out) = (found.map_err(|error| sparql::explain(error, written))?, std::io::stdout().lock());
    match args.format {
        Some(Format::Json) => writeln!(out, "{:#}", plan::document(&found, args.analyze))?,
        _ => plan::write(&mut out, &found, args.analyze, written.prefixes())?,
    }
    Ok(())
}

/// The position that `--at` names.
pub async fn position_of(at: &str, client: &Client) -> Result<Position> {
    let (epoch, index) = match at {
        "latest" => return Ok(Position::Latest),
        "recent" => return Ok(Position::Recent),
        at => at.split_once('.').map_or((None, at), |(epoch, index)| (Some(epoch), index)),
    };
    let wrong = || format!("--at must be latest, recent, INDEX or EPOCH.INDEX, not {at:?}");
    let index = LogIndex(index.parse().with_context(wrong)?);
    let epoch = match epoch {
        Some(epoch) => beam_wire::Epoch(epoch.parse().with_context(wrong)?),
        // The newest epoch that views know: it works without the log.
        None => client.query_all("ASK {}", Position::Recent).await?.version.epoch,
    };
    Ok(Position::Exact(Version { epoch, index }))
}

/// Prints a result to stdout. The prefixes are for tables.
pub async fn print(answer: &mut Answer, format: Option<Format>, prefixes: &Prefixes) -> Result<()> {
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    match answer.shape().clone() {
        Shape::Boolean(value) => match rows(format)? {
            None => writeln!(out, "{value}")?,
            Some(format) => {
                write::boolean(format, &mut out, value)?;
            }
        },
        Shape::Graph => {
            let format = match format {
                None | Some(Format::Ttl) => TripleFormat::Turtle,
                Some(Format::Nt) => TripleFormat::NTriples,
                Some(other) => {
                    bail!("CONSTRUCT and DESCRIBE return triples: use --format ttl or nt, not {}", name(other))
                }
            };
            let mut triples = write::Triples::start(format, &mut out);
            while let Some(row) = answer.next().await? {
                triples.write_row(row)?;
            }
            triples.finish()?;
        }
        Shape::Solutions { variables } => match rows(format)? {
            None => {
                let mut rows = table::Rows::new(&variables);
                while let Some(row) = answer.next().await? {
                    rows.add(&row, prefixes);
                }
                let note = rows.print(&mut out)?;
                out.flush()?;
                eprintln!("{note}");
            }
            Some(format) => {
                let mut rows = write::Rows::start(format, &mut out, &variables)?;
                let mut chunk = vec![];
                while let Some(row) = answer.next().await? {
                    chunk.push(row);
                    if chunk.len() == ROWS {
                        rows.write(&chunk)?;
                        chunk.clear();
                    }
                }
                rows.write(&chunk)?;
                rows.finish()?;
            }
        },
    }
    // The summary comes after the last row.
    while answer.next().await?.is_some() {}
    out.flush()?;
    Ok(())
}

/// The row format; none for a table.
fn rows(format: Option<Format>) -> Result<Option<RowFormat>> {
    Ok(match format {
        None | Some(Format::Table) => None,
        Some(Format::Json) => Some(RowFormat::Json),
        Some(Format::Csv) => Some(RowFormat::Csv),
        Some(Format::Tsv) => Some(RowFormat::Tsv),
        Some(Format::Xml) => Some(RowFormat::Xml),
        Some(other) => {
            bail!("SELECT and ASK return rows: use --format table, json, csv, tsv or xml, not {}", name(other))
        }
    })
}

fn name(format: Format) -> String {
    format!("{format:?}").to_lowercase()
}
