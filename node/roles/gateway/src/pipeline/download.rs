//! The read of whole graphs. It may take the time of a transfer, and needs a slot.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::resolve;
use crate::quota::{Permit, Work};
use beam_client::{Answer, ClientError, Statement};
use beam_wire::message::api::SMALL_GRAPH_FACTS_MAX;
use beam_wire::own::own_statement;
use beam_wire::{Code, Position, Term, Version};
use futures::future::select_ok;
use std::time::Duration;

/// Waits for a slot for the download of one graph; none is the default graph. A small graph does
/// not wait for large ones.
pub async fn permit(
    exchange: &Exchange<'_>,
    graph: Option<&Term>,
    at: Position,
) -> Result<Permit, Problem> {
    match exchange.permit_within(Work::Download, Duration::ZERO).await {
        Ok(permit) => Ok(permit),
        Err(_) if Box::pin(is_small(exchange, graph, at)).await? => {
            let slots =
                [Work::Download, Work::SmallDownload].map(|work| Box::pin(exchange.permit(work)));
            select_ok(slots).await.map(|(permit, _)| permit)
        }
        Err(_) => exchange.permit(Work::Download).await,
    }
}

async fn is_small(
    exchange: &Exchange<'_>,
    graph: Option<&Term>,
    at: Position,
) -> Result<bool, Problem> {
    let pattern = if graph.is_some() { "GRAPH ?g { ?s ?p ?o }" } else { "?s ?p ?o" };
    let text =
        format!("ASK {{ {{ SELECT ?s {{ {pattern} }} OFFSET {SMALL_GRAPH_FACTS_MAX} LIMIT 1 }} }}");
    let mut statement =
        Statement::new(own_statement(&text)).infer(false).union_default_graph(false);
    statement.bindings.extend(graph.map(|graph| ("g".to_owned(), graph.clone())));

    // At an exact version, the query would sort the whole graph. The newest one is a good guess.
    let at = if matches!(at, Position::Exact(_)) { Position::Recent } else { at };
    Ok(exchange.client()?.query_statement(&exchange.caller.own(statement), at).await?.boolean()
        == Some(false))
}

/// Begins to read a graph by its IRI; none is the default graph. The permit must be held as long as
/// the answer.
pub async fn graph(
    exchange: &Exchange<'_>,
    iri: Option<&str>,
    at: Version,
) -> Result<(Answer, Permit), Problem> {
    let (graph, at) = (term(iri), Position::Exact(at));
    let permit = permit(exchange, graph.as_ref(), at).await?;
    let client = exchange.cluster.within(exchange.caller.limits.transfer_timeout);
    Ok((begin(exchange, client.graph(graph.as_ref(), at)).await?, permit))
}

/// Waits for the beginning of an answer within the time limit of a query. The rest may take that of
/// a transfer.
pub async fn begin(
    exchange: &Exchange<'_>,
    beginning: impl Future<Output = Result<Answer, ClientError>>,
) -> Result<Answer, Problem> {
    let timeout = exchange.timeout()?;
    let begun = exchange.env().timeout(timeout, beginning).await;
    let too_late = |_| {
        let seconds = timeout.as_secs_f64();
        let detail = format!(
            "no api node began to read the graph within {seconds} s: they are busy with other \
             graphs, or down"
        );
        Problem::of_code(Code::Unavailable, detail)
    };
    Ok(begun.map_err(too_late)??)
}

/// The version of a position, and whether the graph exists in it.
pub async fn look_for(
    exchange: &Exchange<'_>,
    graph: Option<&str>,
    position: Position,
) -> Result<(Version, bool), Problem> {
    let Some(iri) = graph else { return Ok((resolve(exchange, position).await?.version, true)) };
    let statement = exchange.caller.own(Statement::graph_exists(iri));
    let answer = exchange.client()?.query_statement(&statement, position).await?;
    Ok((answer.version(), answer.boolean() == Some(true)))
}

/// The graph with an IRI; none is the default graph.
pub fn term(graph: Option<&str>) -> Option<Term> {
    graph.map(|iri| Term::Iri(iri.to_owned()))
}

/// The problem of a graph that does not exist.
pub fn missing(graph: Option<&str>) -> Problem {
    Problem::not_found(format!("the graph <{}> has no facts", graph.unwrap_or_default()))
}
