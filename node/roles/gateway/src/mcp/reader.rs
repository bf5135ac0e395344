//! The queries of one call: all at one version, with the caller's rights, and within one time
//! limit.
//!
//! At an exact version, a result is repeatable, so LIMIT first sorts all matches. A tool therefore
//! takes its samples in its first query, whose version the others then read.

use super::output::shorten;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{position, resolve};
use crate::protocols::sparql;
use crate::rights::Right;
use beam_client::{Row, Settings, Statement};
use beam_engine::Request;
use beam_rdf::prefixes::{Prefixes, SCHEMES};
use beam_wire::{Position, Term, Version};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Runs the queries of a tool.
pub struct Reader<'e> {
    pub exchange: &'e Exchange<'e>,
    pub version: Version,
    /// Only [`Reader::prefixes`] has those prefixes that the caller may see.
    pub settings: Arc<Settings>,
    pub prefixes: Prefixes,
    /// Whether the call has named its version.
    pub is_exact: bool,
    deadline: Instant,
}

impl<'e> Reader<'e> {
    /// Finds the version that the call names, if the caller may read it.
    pub async fn open(exchange: &'e Exchange<'e>) -> Result<Reader<'e>, Problem> {
        let deadline = exchange.env().now() + exchange.timeout()?;
        let position = position(exchange).await?;
        let version = resolve(exchange, position).await?.version;
        let settings = exchange.known.settings(&exchange.client()?, version).await?;
        let prefixes = visible_prefixes(exchange, &settings);
        let is_exact = matches!(position, Position::Exact(_));
        Ok(Reader { exchange, version, settings, prefixes, is_exact, deadline })
    }

    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(self.exchange.env().now())
    }

    /// A query whose default graph is the union of all graphs that the caller may read.
    pub fn statement(&self, text: &str) -> Result<Statement, Problem> {
        Ok(sparql::statement(self.exchange, Request::Query, text)?.union_default_graph(true))
    }

    /// As [`Reader::select`], for the first query. Unless the call has named its version, the
    /// reader moves on to that of the result.
    pub async fn select_first(&mut self, statement: Statement) -> Result<Vec<Row>, Problem> {
        let position = if self.is_exact {
            Position::Exact(self.version)
        } else {
            Position::AtLeast(self.version)
        };
        let (version, rows) = self.read(statement, position, self.time_left()).await?;
        self.version = version;
        Ok(rows)
    }

    /// All rows of a query that has a limit, with long literals shortened.
    pub async fn select(&self, statement: Statement) -> Result<Vec<Row>, Problem> {
        self.select_within(statement, self.time_left()).await
    }

    /// The same within a part of the time that is left.
    pub async fn select_within(
        &self,
        statement: Statement,
        time: Duration,
    ) -> Result<Vec<Row>, Problem> {
        Ok(self.read(statement, Position::Exact(self.version), time).await?.1)
    }

    async fn read(
        &self,
        statement: Statement,
        position: Position,
        time: Duration,
    ) -> Result<(Version, Vec<Row>), Problem> {
        let mut answer =
            self.exchange.client_within(time).query_statement(&statement, position).await?;
        let mut rows = Vec::new();
        while let Some(mut row) = answer.next().await? {
            row.iter_mut().flatten().for_each(shorten);
            rows.push(row);
        }
        Ok((answer.version(), rows))
    }

    /// The term that an argument names: `<IRI>`, a prefixed name, an IRI without brackets, or
    /// `_:label`.
    pub fn resource(&self, argument: &str, text: &str) -> Result<Term, Problem> {
        let text = text.trim();
        let namespace = |name| {
            self.prefixes.iter().find(|(own, _)| *own == name).map(|(_, namespace)| namespace)
        };
        let term = match (
            text.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')),
            text.split_once(':'),
        ) {
            (Some(iri), _) => Term::Iri(iri.to_owned()),
            (None, Some(("_", label))) => Term::Blank(label.to_owned()),
            (None, Some((name, local))) if !local.starts_with("//") => Term::Iri(
                namespace(name)
                    .map_or_else(|| text.to_owned(), |namespace| [namespace, local].concat()),
            ),
            (None, _) => Term::Iri(text.to_owned()),
        };
        match term.check() {
            Ok(()) => Ok(term),
            Err(error) => Err(Problem::invalid(format!(
                "`{argument}` must be an IRI or a prefixed name, which `search` and `schema` \
                 find: {error}"
            ))),
        }
    }
}

/// The common prefixes, and those of the database if the caller may see them.
pub fn visible_prefixes(exchange: &Exchange<'_>, settings: &Settings) -> Prefixes {
    if exchange.caller.has(Right::ReadPrefixes) {
        // Any writer may add a prefix with the name of a scheme, which would hide the IRIs of that
        // scheme.
        let is_scheme = |name: &str| name == "urn" || SCHEMES.contains(&name);
        Prefixes::of_database(
            &settings.prefixes.clone().into_iter().filter(|(name, _)| !is_scheme(name)).collect(),
        )
    } else {
        Prefixes::common()
    }
}

/// The union of some sub-selects, each with its number as `?part`.
pub fn parts(selects: impl IntoIterator<Item = String>) -> String {
    let numbered = selects
        .into_iter()
        .enumerate()
        .map(|(part, select)| format!("{{ {{ {select} }} BIND ({part} AS ?part) }}"));
    Vec::from_iter(numbered).join(" UNION ")
}

/// Takes the rows of one of the [`parts`] out of a result whose last column is `?part`, and drops
/// that column.
pub fn take_part(rows: &mut Vec<Row>, part: usize) -> Vec<Row> {
    let taken =
        rows.extract_if(.., |row| lexical(row.last().and_then(Option::as_ref)).parse() == Ok(part));
    Vec::from_iter(taken.map(|mut row| {
        row.pop();
        row
    }))
}

/// The text of a literal, such as a count. Empty for other terms.
pub fn lexical(term: Option<&Term>) -> &str {
    match term {
        Some(Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. }) => lexical,
        _ => "",
    }
}

/// `VALUES ?resource` with the IRIs among some terms of a result. An IRI that SPARQL cannot write
/// is left out.
pub fn values<'t>(terms: impl IntoIterator<Item = &'t Term>) -> String {
    let iris = terms.into_iter().filter_map(|term| match term {
        Term::Iri(iri) => beam_rdf::convert::check_iri(iri).is_ok().then(|| format!("<{iri}> ")),
        _ => None,
    });
    format!("VALUES ?resource {{ {}}}", String::from_iter(BTreeSet::from_iter(iris)))
}
