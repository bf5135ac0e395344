//! `POST /shacl` validates a version against the shapes in its body, as in Fuseki.

use super::body::{Incoming, Response};
use super::exchange::Exchange;
use super::problem::Problem;
use super::upload::Upload;
use super::version::Reading;
use super::{negotiate, results, store};
use beam_client::{DEFAULT_GRAPH, Scope, Statement, UNION_GRAPH};
use hyper::Method;

/// Answers with the report, whether the data conforms or not.
pub async fn serve(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    if exchange.head.method != Method::POST {
        return Err(Problem::method("POST"));
    }
    exchange.parameters.only(&["graph", "at", "timeout", "format", "output"])?;
    negotiate::graph(exchange)?;
    let caller = &exchange.caller;
    let slot = caller.enter()?;
    let graph = match exchange.parameters.one("graph")? {
        None => None,
        Some("union" | UNION_GRAPH) => Some(UNION_GRAPH),
        Some("default" | DEFAULT_GRAPH) => caller.may_read(None).map(|()| Some(DEFAULT_GRAPH))?,
        named => caller.may_read(store::term(named).as_ref()).map(|()| named)?,
    };
    let shapes = Upload::of(exchange, body)?.triples().await?;
    let scope = Scope { read: caller.read.clone(), memory_bytes: caller.limits.memory_bytes, ..Scope::default() };
    let named = graph.filter(|graph| ![UNION_GRAPH, DEFAULT_GRAPH].contains(graph));
    let graph = graph.map(str::to_owned);
    let validation = exchange.env().blocking(move || Statement::validation(&shapes, graph.as_deref())).await?;
    let reading = Reading::of(exchange, None::<()>).await?;
    if named.is_some() {
        let (_, exists) = store::look_for(exchange, named, reading.position).await?;
        if !exists {
            return Err(store::missing(named));
        }
    }
    let answer = exchange.client()?.query_statement(&caller.own(validation.scope(scope)), reading.position).await?;
    let version = answer.version();
    Ok(reading.label(results::respond(exchange, answer, slot).await?, version))
}
