//! The plan of a query, for the page's tree.

use crate::http::body::{Incoming, Response, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{Wanted, read};
use crate::protocols::sparql;
use crate::rights::Right;
use beam_client::Operator;
use beam_engine::Request;
use serde_json::{Value, json};

/// Answers with the operators of the query in the body, each followed by its inputs. With
/// `analyze=true`, the query is run and measured.
pub async fn plan(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _long_text = sparql::read_body(exchange, body).await?;
    let Some((Request::Query, text)) = sparql::operation(exchange)? else {
        return Err(Problem::invalid(
            "only a query has a plan: send one as application/sparql-query",
        ));
    };
    exchange.ticket.set_query(text);
    explain(exchange, text).await
}

async fn explain(exchange: &Exchange<'_>, text: &str) -> Result<Response, Problem> {
    let analyze = exchange.parameters.switch("analyze")?.unwrap_or(false);
    let statement = &sparql::query_statement(exchange, text).await?;
    let begin = |position| async move {
        let plan = match exchange.client()?.explain_statement(statement, position, analyze).await {
            Ok(plan) => plan,
            Err(error) => return Err(sparql::explain(exchange, Request::Query, text, error).await),
        };
        let reads_all = exchange.caller.has(Right::ReadAll);
        let operators =
            Vec::from_iter(plan.operators.iter().map(|operator| describe(operator, reads_all)));
        let document = json!({
            "version": plan.version.to_string(),
            "operators": operators,
            "confined": !reads_all,
        });
        Ok((plan.version, std::future::ready(Ok(json(&document)))))
    };
    read(exchange, Wanted::volatile(), begin).await
}

/// Estimates can rest on the facts of all graphs, so only a caller who may read those gets them.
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
