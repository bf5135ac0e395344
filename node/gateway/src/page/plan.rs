//! The plan of a query, for the page's tree.

use crate::body::{Incoming, Response, json};
use crate::exchange::Exchange;
use crate::problem::Problem;
use crate::rights::Right;
use crate::sparql;
use crate::version::Reading;
use beam_client::Operator;
use beam_engine::Request;
use serde_json::{Value, json};

/// Answers with the operators of the query in the body, each followed by its inputs. With `analyze=true`, the query is run and measured.
pub(super) async fn plan(mut exchange: Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _slot = exchange.caller.enter()?;
    let _long_text = sparql::read_body(&mut exchange, body).await?;
    let Some((Request::Query, text)) = sparql::operation(&exchange)? else {
        return Err(Problem::invalid("only a query has a plan: send one as application/sparql-query"));
    };
    exchange.running.run(&exchange, text, Box::pin(explain(&exchange, text))).await
}

async fn explain(exchange: &Exchange<'_>, text: &str) -> Result<Response, Problem> {
    let analyze = exchange.parameters.switch("analyze")?.unwrap_or(false);
    let statement = sparql::query_statement(exchange, text).await?;
    let position = Reading::of(exchange, None::<()>).await?.position;
    let plan = match exchange.client()?.explain_statement(&statement, position, analyze).await {
        Ok(plan) => plan,
        Err(error) => return Err(sparql::explain(exchange, Request::Query, text, error).await),
    };
    let reads_all = exchange.caller.has(Right::ReadAll);
    let operators: Vec<_> = plan.operators.iter().map(|operator| describe(operator, reads_all)).collect();
    Ok(json(&json!({ "version": plan.version.to_string(), "operators": operators, "confined": !reads_all })))
}

/// Nodes of earlier releases estimate by the facts of all graphs, so only a caller who may read those gets estimates.
fn describe(operator: &Operator, shows_estimate: bool) -> Value {
    json!({
        "depth": operator.depth,
        "label": operator.label,
        "estimate": shows_estimate.then_some(operator.estimate),
        "rows": operator.rows,
        "time_ms": operator.time.as_secs_f64() * 1e3,
        "views": operator.traffic,
    })
}
