//! `POST /shacl` validates a version against the shapes in its body, as in Fuseki.

use crate::http::body::{Incoming, Response};
use crate::http::problem::Problem;
use crate::http::{negotiate, results};
use crate::pipeline::download;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read};
use crate::pipeline::upload::Upload;
use beam_client::{DEFAULT_GRAPH, Statement, UNION_GRAPH};

/// Answers with the report, whether the data conforms or not.
pub async fn serve(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    exchange.parameters.only(&["graph", "at", "timeout", "format", "output"])?;
    negotiate::graph(exchange)?;
    let caller = &exchange.caller;
    let graph = match exchange.parameters.one("graph")? {
        None => None,
        Some("union" | UNION_GRAPH) => Some(UNION_GRAPH),
        Some("default" | DEFAULT_GRAPH) => caller.may_read(None).map(|()| Some(DEFAULT_GRAPH))?,
        named => caller.may_read(download::term(named).as_ref()).map(|()| named)?,
    };
    let shapes = Upload::of(exchange, body)?.triples().await?;
    let named = graph.filter(|graph| ![UNION_GRAPH, DEFAULT_GRAPH].contains(graph));
    let graph = graph.map(str::to_owned);
    let validation = exchange.env().blocking(move || Statement::validation(&shapes, graph.as_deref())).await?;

    let begin = |position| async move {
        if named.is_some() && !download::look_for(exchange, named, position).await?.1 {
            return Err(download::missing(named));
        }
        let answer = exchange.client()?.query_statement(&caller.own(validation), position).await?;
        Ok((answer.version(), results::respond(exchange, answer, ())))
    };
    read(exchange, Wanted::volatile(), begin).await
}
