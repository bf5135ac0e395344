//! `beam validate`: checks a version against SHACL shapes, and prints the report.

use crate::client::nodes::position_of;
use crate::options::database::DatabaseConnection;
use crate::options::iri::{GraphUse, IriOption, iri_of};
use crate::options::sparql;
use crate::output::shapes::{self, Origin};
use crate::output::table;
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Client, Position, Statement, Term, ValidationReport, ValidationResult};
use beam_rdf::format::Format as RdfFormat;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::write::Triples;
use beam_wire::own::own_statement;
use beam_wire::shacl::{RESULTS_MAX, SH};
use std::io::Write;
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Args {
    /// An RDF file with shapes; may be repeated. By default, the shapes of the database
    #[arg(long, value_name = "FILE")]
    shapes: Vec<PathBuf>,
    /// Check only this graph: an IRI, a prefixed name or `default`. By default, all graphs together
    #[arg(long, value_name = "GRAPH")]
    graph: Option<String>,
    /// Skip the constraints and targets that cannot run, with a warning, whatever the setting of
    /// this name says
    #[arg(long)]
    skip_unusable_shapes: bool,
    /// The version to check, as in `beam query`
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    at: String,
    /// A table for people, or the standard report in a format of RDF; json is JSON-LD
    #[arg(long = "output", value_enum, default_value = "table")]
    format: Format,
    #[command(flatten)]
    connection: DatabaseConnection,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Format {
    Table,
    #[value(alias = "turtle")]
    Ttl,
    #[value(alias = "ntriples")]
    Nt,
    #[value(name = "json", alias = "jsonld")]
    Jsonld,
    #[value(alias = "rdfxml")]
    Rdf,
}

pub fn run(args: Args) -> Result<()> {
    let (mut shapes, mut declared) = (Vec::new(), vec![("sh".to_owned(), SH.to_owned())]);
    for (number, path) in (1..).zip(&args.shapes) {
        let mut quads = beam_rdf::read::open(path, None, number)?;
        for quad in &mut quads {
            shapes.push(quad?.fact);
        }
        declared.extend(quads.progress().prefixes());
    }
    let graph = args.graph.as_deref().map(IriOption::parse_graph).transpose().context("--graph")?;
    runtime()?.block_on(args.connection.with_client(async |client| {
        let position = position_of(args.at.parse().context("--at")?, client).await?;
        let graph = match &graph {
            Some(graph) => {
                Some(graph.graph(client, &[position], GraphUse::Ordinary).await.and_then(iri_of)?)
            }
            None => None,
        };
        let graph = graph.as_deref();
        let origin = if args.shapes.is_empty() { Origin::Database } else { Origin::Files };
        if origin == Origin::Database {
            shapes = shapes::stored(client, position).await?;
            ensure!(!shapes.is_empty(), "the database has no shapes: name a file with --shapes");
        }
        let validation = match args.skip_unusable_shapes {
            true => Statement::validation_skipping_unusable(&shapes, graph)?,
            false => Statement::validation(&shapes, graph)?,
        };
        let (report, notice) = client.validate_with_notice(&validation, position).await?;
        shapes::describe(client, &shapes, origin, position).await?;
        let mut prefixes = sparql::known_prefixes(client, Position::Recent).await?;
        declared.iter().for_each(|(name, namespace)| prefixes.declare(name, namespace));
        let results = report.results();
        print(&report, &results, args.format, &prefixes)?;
        if let Some(notice) = notice {
            crate::output::logging::note(format_args!(
                "notice: The queries of the shapes may have missed violations. {notice}"
            ));
        }
        match results.len() {
            0 => say_that_it_conforms(client, graph, position).await,
            count @ ..RESULTS_MAX
                if results.iter().all(ValidationResult::is_warning)
                    && client.settings(position).await?.allow_shacl_warnings =>
            {
                eprintln!(
                    "The data has no violation. The setting allow-shacl-warnings lets {} pass.",
                    beam_load::plural::count(count as u64, "result")
                );
                Ok(())
            }
            1 => bail!("the data does not conform: 1 result"),
            RESULTS_MAX => bail!(
                "the data does not conform. The validation has ended after {RESULTS_MAX} results"
            ),
            count => bail!("the data does not conform: {count} results"),
        }
    }))
}

/// An empty database or default graph conforms to most shapes.
async fn say_that_it_conforms(
    client: &Client,
    graph: Option<&str>,
    position: Position,
) -> Result<()> {
    let from = graph.map(|iri| format!("FROM <{iri}>")).unwrap_or_default();
    let sparql = own_statement(&format!("ASK {from} {{ ?s ?p ?o }}"));
    let any_fact = Statement::new(sparql).union_default_graph(true).infer(false);
    let is_empty = client.query_statement(&any_fact, position).await?.boolean() == Some(false);
    eprintln!("The data conforms{}.", if is_empty { ", but it has no facts" } else { "" });
    Ok(())
}

fn print(
    report: &ValidationReport,
    results: &[ValidationResult],
    format: Format,
    prefixes: &Prefixes,
) -> Result<()> {
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let format = match format {
        Format::Table if results.is_empty() => return Ok(()),
        Format::Table => {
            let mut rows = table::Rows::new(
                &["node", "path", "value", "problem", "severity"].map(String::from),
            );
            for (depth, result) in results.iter().flat_map(ValidationResult::with_details) {
                let ValidationResult { focus, path, value, message, severity, .. } = result.clone();
                let message = "↳ ".repeat(depth) + &message;
                rows.add(
                    &[
                        Some(focus),
                        path,
                        value,
                        Some(Term::string(shortened(&message, prefixes))),
                        Some(severity),
                    ],
                    prefixes,
                );
            }
            let note = rows.print(&mut out)?;
            out.flush()?;
            eprintln!("{note}");
            return Ok(());
        }
        Format::Ttl => RdfFormat::Turtle,
        Format::Nt => RdfFormat::NTriples,
        Format::Jsonld => RdfFormat::JsonLd,
        Format::Rdf => RdfFormat::RdfXml,
    };
    let mut triples = Triples::start(format, out).with_prefixes(prefixes.iter());
    triples.write(&report.triples)?;
    Ok(triples.finish()?.flush()?)
}

/// A message with prefixed names for its IRIs.
fn shortened(message: &str, prefixes: &Prefixes) -> String {
    let short = |piece: &str| {
        let (before, iri) = piece.strip_suffix('>')?.rsplit_once('<')?;
        Some(format!("{before}{}", prefixes.shorten(iri)?))
    };
    message.split_inclusive('>').map(|piece| short(piece).unwrap_or_else(|| piece.into())).collect()
}
