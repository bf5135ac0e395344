//! `beam query`: runs a SPARQL query, and prints its result to stdout.

use super::database::DatabaseConnection;
use super::logging::note;
use super::remote::{self, Gateway, Target};
use super::sparql::Visible;
use super::sparql::bind::Bindings;
use super::sparql::hint::{self, Caller};
use super::{plan, runtime, sparql, table};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Answer, Client, ErrorKind, QueryPlan, Row, Scope, Statement, Term};
use beam_engine::{Request, Written};
use beam_rdf::format::Format as TripleFormat;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::write;
use beam_rdf::write::RowFormat;
use beam_wire::Position;
use beam_wire::message::api::Shape;
use beam_wire::time::When;
use clap::builder::ArgPredicate;
use std::io::Write;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// A SPARQL 1.1 query; - reads it from stdin, @FILE from a file
    sparql: String,
    /// The version to read: latest (includes all committed writes; the default, unless a token has an age), recent (fastest), or a past version as INDEX, EPOCH.INDEX, a time such as 2026-12-26T14:05Z, or -10m
    #[arg(long, allow_hyphen_values = true)]
    #[arg(default_value_if("max_age", ArgPredicate::IsPresent, "recent"))]
    at: Option<String>,
    /// Read a recent version that has every write older than this, such as 200ms
    #[arg(long, value_name = "DURATION", value_parser = super::duration::parse)]
    max_age: Option<Duration>,
    /// Output format: table for SELECT and ASK, ttl for CONSTRUCT and DESCRIBE by default. A table is printed when complete, other formats as rows arrive
    #[arg(long = "output", value_enum)]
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
    bindings: Bindings,
    #[command(flatten)]
    visible: Visible,
    #[command(flatten)]
    connection: DatabaseConnection,
}

/// The format of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// A table for people
    Table,
    /// SPARQL results JSON; JSON-LD for triples
    Json,
    /// CSV: plain values
    Csv,
    /// TSV: terms in Turtle syntax
    Tsv,
    /// SPARQL results XML
    Xml,
    /// Turtle, for triples
    #[value(alias = "turtle")]
    Ttl,
    /// N-Triples, for triples
    #[value(alias = "ntriples")]
    Nt,
    /// JSON-LD, for triples
    Jsonld,
    /// RDF/XML, for triples
    #[value(alias = "rdfxml")]
    Rdf,
}

impl Format {
    /// Whether it is a format for results of this kind.
    pub fn fits(self, shape: &Shape) -> bool {
        matches!(self, Format::Ttl | Format::Nt | Format::Jsonld | Format::Rdf) == matches!(shape, Shape::Graph)
    }
}

/// Rows per write.
const ROWS: usize = 1000;

impl Args {
    fn at(&self) -> &str {
        self.at.as_deref().unwrap_or("latest")
    }

    /// The parameter that names its position to a gateway; none leaves that to the token. A gateway of an earlier release ignores an
    /// age, and then reads the latest version.
    fn position_parameter(&self) -> Option<(&'static str, String)> {
        match self.max_age.filter(|_| self.at() == "recent") {
            Some(max_age) => Some(("max-age", max_age.as_secs_f64().to_string())),
            None => self.at.clone().map(|at| ("at", at)),
        }
    }

    /// Whether the text or the output needs the prefixes of the database.
    fn needs_prefixes(&self, text: &str) -> bool {
        matches!(self.format, None | Some(Format::Table | Format::Ttl)) || !Written::undeclared(text).is_empty()
    }
}

pub fn run(args: Args, target: Option<Target>) -> Result<()> {
    let has_choice = matches!(args.at(), "latest" | "recent");
    ensure!(
        has_choice || args.max_age.is_none(),
        "--at names one version, which --max-age cannot change: give only one of them"
    );
    let text = sparql::read(&args.sparql)?;
    if let Some(target) = target {
        return target
            .run(args.connection.cluster.limit(), async |gateway| through_gateway(&args, &text, gateway).await);
    }
    runtime()?.block_on(args.connection.with_client(async |client| {
        let client = &args.max_age.map_or_else(|| client.clone(), |max_age| client.with_max_age(max_age));
        let position = position_of(args.at(), client).await?;
        // The author knows the prefixes of today. A load stores its own after its facts.
        let of_prefixes = if let Position::Exact(version) = position { Position::AtLeast(version) } else { position };
        let known = match args.needs_prefixes(&text) {
            true => match client.settings(of_prefixes).await {
                // It has been dropped since.
                Err(error) if error.kind() == ErrorKind::NoDatabase => sparql::known_prefixes(client, position).await?,
                settings => sparql::prefixes_of(settings?),
            },
            false => Prefixes::common(),
        };
        let written = args.bindings.written(&text, Request::Query, &known)?;
        let scope = Scope { memory_bytes: args.memory_mib.map(|mib| u64::from(mib) << 20), ..Scope::default() };
        let statement = args.bindings.in_statement(args.visible.statement(&written).scope(scope));
        let query = Query { client, written: &written, statement, position };
        if args.explain || args.analyze {
            return query.print_plan(args.analyze, args.format).await;
        }
        let mut answer = query.ask().await?;
        if print(&mut answer, args.format, written.prefixes()).await? == Found::Nothing {
            hint::after_query(&query, answer.version(), Caller::Command).await;
        }
        if let Some(summary) = answer.summary().filter(|_| args.stats) {
            let (facts, requests, hedges) = (summary.facts_fetched, summary.requests, summary.hedges);
            eprintln!("version {}: fetched {facts} facts in {requests} requests ({hedges} hedged)", answer.version());
        }
        Ok(())
    }))
}

async fn through_gateway(args: &Args, text: &str, gateway: &Gateway) -> Result<()> {
    let when: When = args.at().parse().context("--at")?;
    let position = args.position_parameter();
    let position = Vec::from_iter(position.iter().map(|(name, value)| (*name, value.as_str())));
    let of_prefixes =
        if matches!(when, When::Latest | When::Recent) { position.as_slice() } else { &[("at", "recent")] };
    let known = match args.needs_prefixes(text) {
        true => gateway.known_prefixes(of_prefixes).await?,
        false => Prefixes::common(),
    };
    let written = args.bindings.written(text, Request::Query, &known)?;
    // The gateway would count places in the text with its added prefixes, and would resolve relative IRIs against its own URL.
    if let Some(mistake) = written.mistake() {
        return Err(mistake.into());
    }
    args.bindings.check(gateway).await?;
    if args.explain || args.analyze {
        check_plan_format(args.format)?;
        let analyze = args.analyze.to_string();
        let parameters = [&position[..], &[("analyze", analyze.as_str())]].concat();
        let url = args.bindings.in_url(gateway.url_to_read("api/plan", args.visible, &parameters))?;
        let request = gateway.query(url, written.complete());
        return write_plan(&remote::plan(gateway, request).await?, args.analyze, args.format, written.prefixes());
    }

    let parameters = [&position[..], &[("notice", "true")]].concat();
    let url = args.bindings.in_url(gateway.url_to_read("sparql", args.visible, &parameters))?;
    let response = gateway.read(gateway.query_for_result(url, written.complete())).await?;
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    if let Some((version, time)) = header("beam-version").zip(header("beam-time")) {
        eprintln!("reading version {version}, the newest at {time}");
    }
    let found = remote::read(gateway, response, async |rows| print(rows, args.format, written.prefixes()).await);
    if found.await? == Found::Nothing {
        hint::through_gateway(gateway, &written, args.visible, args.at()).await;
    }
    Ok(())
}

/// A query as its author wrote it, and as it is sent.
pub struct Query<'a> {
    pub client: &'a Client,
    pub written: &'a Written<'a>,
    pub statement: Statement,
    pub position: Position,
}

impl Query<'_> {
    /// Runs the query. Places in an error are those of the text as written.
    pub async fn ask(&self) -> Result<Answer> {
        let asked = self.client.query_statement(&self.statement, self.position).await;
        asked.map_err(|error| sparql::explain(error, self.written))
    }

    /// Prints the plan to stdout. `analyze` runs the query, and adds its measurements.
    pub async fn print_plan(&self, analyze: bool, format: Option<Format>) -> Result<()> {
        check_plan_format(format)?;
        let found = self.client.explain_statement(&self.statement, self.position, analyze).await;
        let found = found.map_err(|error| sparql::explain(error, self.written))?;
        write_plan(&found, analyze, format, self.written.prefixes())
    }
}

fn check_plan_format(format: Option<Format>) -> Result<()> {
    match format {
        None | Some(Format::Table | Format::Json) => Ok(()),
        Some(other) => bail!("a plan is printed with --output table or json, not {}", name(other)),
    }
}

fn write_plan(found: &QueryPlan, analyzed: bool, format: Option<Format>, prefixes: &Prefixes) -> Result<()> {
    let mut out = std::io::stdout().lock();
    match format {
        Some(Format::Json) => writeln!(out, "{:#}", plan::document(found, analyzed))?,
        _ => plan::write(&mut out, found, analyzed, prefixes)?,
    }
    Ok(())
}

/// The position that `--at` names. For a time, a note says which version that is.
pub async fn position_of(at: &str, client: &Client) -> Result<Position> {
    let when: When = at.parse().context("--at")?;
    let Some(time) = when.time(client.now()) else { return Ok(client.position_of(when).await?) };
    let version = client.version_at(time).await?;
    eprintln!("reading version {version}, the newest at {time}");
    Ok(Position::Exact(version))
}

/// What a result holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No row or triple, `false`, or the one row that aggregates make of no rows.
    Nothing,
    /// Any other result.
    Something,
}

/// The result of a query while it arrives, from an api node or from a gateway.
pub trait Results {
    fn shape(&self) -> &Shape;

    /// The next row or triple; none at the end of a complete result.
    async fn next(&mut self) -> Result<Option<Row>>;

    /// Why rows may be missing. It is known after the last row.
    fn notice(&self) -> Option<String>;
}

impl Results for Answer {
    fn shape(&self) -> &Shape {
        Answer::shape(self)
    }

    async fn next(&mut self) -> Result<Option<Row>> {
        Ok(Answer::next(self).await?)
    }

    fn notice(&self) -> Option<String> {
        Answer::notice(self).map(ToString::to_string)
    }
}

/// Prints a result to stdout. The prefixes are for tables and Turtle.
pub async fn print(answer: &mut impl Results, format: Option<Format>, prefixes: &Prefixes) -> Result<Found> {
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let shape = answer.shape().clone();
    let mut is_empty = shape != Shape::Boolean(true);
    let mut may_be_count = matches!(shape, Shape::Solutions { .. });
    let mut next = async || {
        let row = answer.next().await?;
        if let Some(row) = &row {
            is_empty = std::mem::take(&mut may_be_count) && is_aggregate_of_nothing(row);
        }
        anyhow::Ok(row)
    };
    match shape {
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
                Some(Format::Json | Format::Jsonld) => TripleFormat::JsonLd,
                Some(Format::Rdf) => TripleFormat::RdfXml,
                Some(other) => {
                    bail!(
                        "CONSTRUCT and DESCRIBE return triples: use --output ttl, nt, jsonld or rdf, not {}",
                        name(other)
                    )
                }
            };
            let mut triples = write::Triples::start(format, &mut out).with_prefixes(prefixes.iter());
            while let Some(row) = next().await? {
                triples.write_row(row)?;
            }
            triples.finish()?;
        }
        Shape::Solutions { variables } => match rows(format)? {
            None => {
                let mut rows = table::Rows::new(&variables);
                while let Some(row) = next().await? {
                    rows.add(&row, prefixes);
                }
                let note = rows.print(&mut out)?;
                out.flush()?;
                eprintln!("{note}");
            }
            Some(format) => {
                let mut rows = write::Rows::start(format, &mut out, &variables)?;
                let mut chunk = vec![];
                while let Some(row) = next().await? {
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
    while next().await?.is_some() {}
    out.flush()?;
    if let Some(notice) = answer.notice() {
        note(format_args!("notice: {notice}"));
    }
    Ok(if is_empty { Found::Nothing } else { Found::Something })
}

/// Without rows, COUNT, SUM and AVG are 0, GROUP_CONCAT is empty, and the other aggregates are unbound.
fn is_aggregate_of_nothing(row: &Row) -> bool {
    let is_zero = |term: &Term| matches!(term, Term::Literal { lexical, .. } if lexical == "0" || lexical.is_empty());
    row.iter().all(Option::is_none) || row.iter().flatten().any(is_zero)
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
            bail!("SELECT and ASK return rows: use --output table, json, csv, tsv or xml, not {}", name(other))
        }
    })
}

fn name(format: Format) -> String {
    format!("{format:?}").to_lowercase()
}
