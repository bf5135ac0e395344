//! Prints the result of a query, or its plan.

use super::logging::note;
use super::{plan, table};
use crate::client::Results;
use anyhow::{Result, bail};
use beam_client::{QueryPlan, Row, Shape, Term};
use beam_rdf::format::Format as TripleFormat;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::write::{self, RowFormat};
use std::io::Write;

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
        matches!(self, Format::Ttl | Format::Nt | Format::Jsonld | Format::Rdf)
            == matches!(shape, Shape::Graph)
    }
}

/// Rows per write.
const ROWS: usize = 1000;

/// What a result holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No row or triple, `false`, or the one row that aggregates make of no rows.
    Nothing,
    /// Any other result.
    Something,
}

/// Prints a result to stdout. The prefixes are for tables and Turtle.
pub async fn print(
    answer: &mut dyn Results,
    format: Option<Format>,
    prefixes: &Prefixes,
) -> Result<Found> {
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
                        "CONSTRUCT and DESCRIBE return triples: use --output ttl, nt, jsonld or \
                         rdf, not {}",
                        name(other)
                    )
                }
            };
            let mut triples =
                write::Triples::start(format, &mut out).with_prefixes(prefixes.iter());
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

/// Without rows, COUNT, SUM and AVG are 0, GROUP_CONCAT is empty, and the other aggregates are
/// unbound.
fn is_aggregate_of_nothing(row: &Row) -> bool {
    let is_zero = |term: &Term| {
        matches!(
            term,
            Term::Literal { lexical, .. }
                if lexical == "0" || lexical.is_empty()
        )
    };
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
            bail!(
                "SELECT and ASK return rows: use --output table, json, csv, tsv or xml, not {}",
                name(other)
            )
        }
    })
}

fn name(format: Format) -> String {
    format!("{format:?}").to_lowercase()
}

/// Fails unless a plan can be printed in this format.
pub fn check_plan_format(format: Option<Format>) -> Result<()> {
    match format {
        None | Some(Format::Table | Format::Json) => Ok(()),
        Some(other) => bail!("a plan is printed with --output table or json, not {}", name(other)),
    }
}

/// Prints a plan to stdout.
pub fn print_plan(
    found: &QueryPlan,
    analyzed: bool,
    format: Option<Format>,
    prefixes: &Prefixes,
) -> Result<()> {
    let mut out = std::io::stdout().lock();
    match format {
        Some(Format::Json) => writeln!(out, "{:#}", plan::document(found, analyzed))?,
        _ => plan::write(&mut out, found, analyzed, prefixes)?,
    }
    Ok(())
}
