//! Which graphs an update would empty, so that the page can ask before it runs the update.

use crate::http::body::{Incoming, Response, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::protocols::sparql;
use crate::quota::Work;
use beam_engine::{Emptied, QueryError, Request, Text};
use beam_wire::env::Control;
use serde_json::{Value, json};

/// Parses the update in the body, and does not run it.
pub async fn emptied(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _long_text = sparql::read_body(exchange, body).await?;
    let Some((Request::Update, text)) = sparql::operation(exchange)? else {
        return Err(Problem::invalid(
            "only an update empties graphs: send one as application/sparql-update",
        ));
    };
    let _permit = exchange.permit(Work::Parse).await?;
    let text = text.to_owned();
    let base = exchange.url("sparql");
    let env = exchange.env().clone();
    let control = Control::default();
    let limits = sparql::limits(exchange, control.clone());
    let parsing = Box::pin(async move {
        let update = Text { base: Some(&base), ..Text::new(&text) }.update(&limits, &env).await?;
        Ok::<_, QueryError>(update.emptied())
    });
    let emptied = control.supervise(exchange.env(), parsing).await?;
    Ok(json(&json!({ "emptied": emptied.iter().map(describe).collect::<Vec<_>>() })))
}

fn describe(emptied: &Emptied) -> Value {
    match emptied {
        Emptied::Default => json!({ "kind": "default" }),
        Emptied::Named => json!({ "kind": "named" }),
        Emptied::Matched => json!({ "kind": "matched" }),
        Emptied::Graph(iri) => json!({ "kind": "graph", "iri": iri }),
    }
}
