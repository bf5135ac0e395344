//! An upload whose document the gateway fetches from a URL. It reaches only what `LOAD` may reach,
//! and only for callers who may use that.

use super::choices::Choices;
use super::{Content, Reader, Syntax, Upload, limits};
use crate::http::body::Incoming;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_web::{Response, Web, WebError};
use beam_wire::Code;
use futures::stream::{self, StreamExt};
use hyper::StatusCode;
use std::sync::Arc;

impl<'e> Upload<'e> {
    /// The document at the URL in the parameter `source-url`, or else the body.
    pub async fn of_url_or_body(
        exchange: &'e Exchange<'e>,
        body: Incoming,
    ) -> Result<Upload<'e>, Problem> {
        let Some(url) = exchange.parameters.one("source-url")? else {
            return Upload::of(exchange, body);
        };
        if exchange.has_content(body).await? {
            return Err(Problem::invalid(
                "the request has both `source-url` and a body: send only one",
            ));
        }

        let mut choices = Choices::of(exchange)?;
        let response = Box::pin(fetch(exchange, url)).await?;
        let (limit, allowance) = limits(exchange);
        limit.check(response.bytes().unwrap_or(0))?;

        let said = response.options(url);
        choices.base = choices.base.or(said.base);
        let syntax = Syntax {
            format: choices.format,
            peer_format: None,
            expected: said.expected,
            encoding: choices.encoding.or(said.encoding),
            is_rdf_star: said.is_rdf_star,
        };
        let name = response.endpoint();
        let chunks =
            stream::try_unfold((response, 0), move |(mut response, received)| async move {
                let Some(chunk) = response.chunk().await.map_err(failure)? else { return Ok(None) };
                let received = received + chunk.len() as u64;
                limit.check(received).map(|()| Some((chunk, (response, received))))
            });

        let reader = Reader { exchange, choices, limit, allowance, fact_bytes: Arc::default() };
        Ok(Upload {
            reader,
            content: Content::Document(syntax, Some(name)),
            chunks: chunks.boxed(),
        })
    }
}

async fn fetch(exchange: &Exchange<'_>, url: &str) -> Result<Response, Problem> {
    let caller = &exchange.caller;
    if !caller.federate {
        return Err(Problem::denied(format!(
            "{caller} may not load from a URL: that needs a token with --federate"
        )));
    }

    let topology =
        exchange.cluster.topology().unwrap_or_else(|| exchange.gateway.monitor.topology.clone());
    let policy = Arc::new(topology.federation.clone());
    let web = exchange.env().blocking(|| Web::restricted(policy)).await.map_err(failure)?;
    let silent = |_| {
        failure(WebError::Unavailable {
            why: "the server has not answered in time".into(),
            retry_after: None,
        })
    };
    exchange
        .env()
        .timeout(exchange.timeout()?, web.request(url, None))
        .await
        .map_err(silent)?
        .map_err(failure)
}

fn failure(error: WebError) -> Problem {
    let detail = format!("`source-url` cannot be loaded: {error}. Nothing was changed");
    match error {
        WebError::Refused(_) => Problem::of_code(Code::Unsupported, detail),
        _ => Problem::new(StatusCode::BAD_GATEWAY, "upstream", detail),
    }
}
