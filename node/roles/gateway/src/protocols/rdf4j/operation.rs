//! Queries and updates, with the parameters and the meaning that the protocol gives them.

use super::path::repository_url;
use crate::http::body::{self, Incoming, Response};
use crate::http::problem::{Malformed, Problem};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::fingerprint;
use crate::protocols::{sparql, tags};
use crate::quota::Permit;
use beam_client::{DEFAULT_GRAPH, Statement};
use beam_engine::Request;
use beam_wire::message::request::TemplateGraphs;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use std::collections::BTreeSet;

/// How Java's client names the stored default graph in a dataset.
const NULL_CONTEXTS: [&str; 3] =
    ["null", "http://rdf4j.org/schema/rdf4j#nil", "http://www.openrdf.org/schema/sesame#nil"];

/// Answers the query of a request.
pub async fn query(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _long_text = read_parameters(exchange, body).await?;
    let exchange = &*exchange;
    let text = text(exchange, Request::Query)?;
    exchange.ticket.set_query(text);
    let statement = statement(exchange, Request::Query, text).await?;
    sparql::run_query(exchange, &statement).await.map_err(|problem| problem.about(Malformed::Query))
}

/// Whether a POST to `statements` has an update, and not facts.
pub fn is_update(head: &Parts) -> bool {
    let media_type = body::media_type(&head.headers);
    let mut parameters =
        url::form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    match media_type.as_ref().map(mime::Mime::essence_str) {
        Some("application/sparql-update" | "application/x-www-form-urlencoded") => true,
        _ => parameters.any(|(name, _)| name == "update"),
    }
}

/// Commits the update of a request.
pub async fn update(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _long_text = read_parameters(exchange, body).await?;
    let text = text(exchange, Request::Update)?;
    let statement = statement(exchange, Request::Update, text).await?;
    commit(exchange, &statement).await.map_err(|problem| problem.about(Malformed::Query))
}

/// Commits an update as one transaction.
pub async fn commit(exchange: &Exchange<'_>, statement: &Statement) -> Result<Response, Problem> {
    sparql::run_update(exchange, sparql::Endpoint::Both, statement, exchange.timeout()?).await
}

/// Adds the body, if there is one, to the parameters. Returns the place of a long one, which must
/// be held as long as its text.
pub async fn read_parameters(
    exchange: &mut Exchange<'_>,
    body: Incoming,
) -> Result<Option<Permit>, Problem> {
    let has_body =
        !exchange.head.method.is_safe() && exchange.head.headers.contains_key(CONTENT_TYPE);
    let permit = if has_body { sparql::read_body(exchange, body).await? } else { None };

    // GraphDB's client sends all parameters twice, in the URL and in the body. RDF4J's sends an
    // empty one beside the text.
    let has_text = ["query", "update"]
        .into_iter()
        .flat_map(|name| exchange.parameters.all(name))
        .any(|t| !t.is_empty());
    let mut seen = BTreeSet::new();
    exchange.parameters.retain(|name, value| {
        let is_placeholder = has_text && value.is_empty() && matches!(name, "query" | "update");
        !is_placeholder && seen.insert(fingerprint([name, value]))
    });
    // Clients send `infer=true` unasked. It must not turn inference on in a database that has none.
    if exchange.parameters.switch("infer")? == Some(true) {
        exchange.parameters.retain(|name, _| name != "infer");
    }
    Ok(permit)
}

/// The text of a request, if it has the expected kind.
pub fn text<'e>(exchange: &'e Exchange<'_>, expected: Request) -> Result<&'e str, Problem> {
    if let Some(language) =
        exchange.parameters.one("queryLn")?.filter(|name| !name.eq_ignore_ascii_case("sparql"))
    {
        let detail = format!("the query language `{language:.100}` is not supported: use SPARQL");
        return Err(Problem::invalid(detail).about(Malformed::Language));
    }
    let repository = || repository_url(exchange, exchange.database);
    match (sparql::operation(exchange)?, expected) {
        (Some((Request::Query, text)), Request::Query)
        | (Some((Request::Update, text)), Request::Update) => Ok(text),
        (_, Request::Query) => Err(Problem::invalid(format!(
            "the request has no query: send the parameter `query`, or a body of \
             application/sparql-query. Updates go to {}/statements, or to a transaction with \
             action=UPDATE",
            repository()
        ))),
        (_, Request::Update) => Err(Problem::invalid(
            "the request has no update: send the parameter `update`, or a body of \
             application/sparql-update. For facts, set Content-Type to their format",
        )),
    }
}

/// A text with the parameters and the caller's rights. Its default graph is the union, unless the
/// request says otherwise.
pub async fn statement(
    exchange: &Exchange<'_>,
    request: Request,
    text: &str,
) -> Result<Statement, Problem> {
    let mut statement = match request {
        Request::Query => sparql::query_statement(exchange, text)
            .await
            .map_err(|problem| problem.about(Malformed::Query))?,
        Request::Update => {
            tags::complete(exchange, sparql::statement(exchange, request, text)?).await?
        }
    };
    statement.options.union_default_graph.get_or_insert(true);
    statement.deletes_from_all_graphs =
        exchange.parameters.switch("delete-from-all-graphs")?.unwrap_or(true);

    let mut insert = exchange
        .parameters
        .one("insert-graph-uri")?
        .filter(|iri| !iri.is_empty())
        .map(str::to_owned);
    let mut delete = sparql::graphs_in(exchange, request, "remove-graph-uri")?;

    let default_graphs =
        statement.scope.dataset.iter_mut().flat_map(|dataset| &mut dataset.default);
    for iri in default_graphs
        .chain(&mut insert)
        .chain(&mut delete)
        .filter(|iri| NULL_CONTEXTS.contains(&iri.as_str()))
    {
        DEFAULT_GRAPH.clone_into(iri);
    }
    statement.set_template_graphs(TemplateGraphs { insert, delete });
    Ok(statement)
}

/// The value of `baseURI`, which other protocols do not have. Clients send it with or without angle
/// brackets.
pub fn base_iri(exchange: &Exchange<'_>) -> Result<Option<String>, Problem> {
    if !super::serves(exchange) {
        return Ok(None);
    }
    let given = exchange.parameters.one("baseURI")?.unwrap_or_default();
    let iri = given.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')).unwrap_or(given);
    Ok(Some(iri.to_owned()).filter(|iri| !iri.is_empty()))
}
