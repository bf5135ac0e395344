//! Lists and cancels what runs: queries, other long requests, and open transactions.
//!
//! Each token sees its own. An admin who may read all graphs of all databases sees all of them, and
//! also those that other clients have sent to the api nodes.

use crate::http::body::{Response, empty, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::running::{Asked, Ticket};
use crate::rights::Right;
use beam_client::{Client, NodeQueries};
use beam_client_core::OpenRecord;
use beam_wire::{Code, Name};
use hyper::StatusCode;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// How long the list waits for an api node that is down.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// A younger query of an api node is not listed: it may be one that began on this gateway while the
/// list was made. Neither is a younger request without a query.
const LISTED_AFTER: Duration = Duration::from_millis(200);

/// Answers with all that the caller may see, and with the api nodes whose queries are unknown.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (mut own, mut requests) = (Vec::new(), Vec::new());
    for ticket in visible(exchange) {
        let (Asked { route, method, caller, database, .. }, time) =
            (&ticket.asked, exchange.env().now() - ticket.since);
        let mut document =
            json!({ "id": format!("{:016x}", ticket.id), "time_ms": time.as_secs_f64() * 1e3 });
        (document["token"], document["database"]) = (json!(caller.token), json!(database));
        if let Some(query) = ticket.query() {
            document["query"] = json!(query);
            own.push(document);
        } else if time >= LISTED_AFTER {
            document["request"] = json!(format!("{method} {}", route.pattern()));
            requests.push(document);
        }
    }

    let sees_all = exchange.caller.has(Right::Operate);
    let cluster = exchange.cluster.within(NODE_TIMEOUT);
    let of_nodes = async { if sees_all { cluster.queries().await } else { Vec::new() } };
    let (nodes, transactions) = futures::join!(of_nodes, transactions(exchange));
    let others = nodes.iter().flat_map(|node| of_other_clients(node, &own));
    let unknown = nodes.iter().filter_map(|(node, queries)| {
        let error = queries.as_ref().err()?;
        Some(json!({ "node": node, "code": error.code.as_str(), "detail": error.message }))
    });
    Ok(json(&json!({
        "all": sees_all,
        "queries": Vec::from_iter(own.iter().cloned().chain(others)),
        "requests": requests,
        "transactions": Vec::from_iter(transactions.iter().map(describe_transaction)),
        "unknown": Vec::from_iter(unknown),
    })))
}

/// Cancels what the path names, if the caller may see that. Anything else looks as if it had ended.
pub async fn cancel(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let ended = || Problem::not_found("no query with this id is running: it may have ended");
    let id = u64::from_str_radix(exchange.wildcard(), 16).map_err(|_| ended())?;
    let cancelled = || Ok(empty(StatusCode::NO_CONTENT));
    if let Some(ticket) = visible(exchange).into_iter().find(|ticket| ticket.id == id) {
        let what = if ticket.query().is_some() { "query" } else { "request" };
        ticket.end(Problem::of_code(
            Code::Rejected,
            format!("the {what} was cancelled in the list of running queries"),
        ));
        return cancelled();
    }

    if transactions(exchange).await.iter().any(|(_, transaction)| transaction.id == id) {
        let nodes = owner(exchange).cancel_transaction(id).await;
        return if nodes.iter().any(|(_, found)| is_found(found)) {
            cancelled()
        } else {
            Err(ended())
        };
    }
    if !exchange.caller.has(Right::Operate) {
        return Err(ended());
    }

    let nodes = exchange.cluster.within(NODE_TIMEOUT).cancel_query(id).await;
    if nodes.iter().any(|(_, found)| is_found(found)) {
        return cancelled();
    }
    // Without an admin's certificate, the gateway has listed none of the api nodes' queries.
    let failure = nodes.iter().find_map(|(node, queries)| {
        let error = queries.as_ref().err().filter(|error| error.code != Code::Denied)?;
        Some(format!("the query may still run on api node {node}: {}. Try again", error.message))
    });
    Err(failure.map_or_else(ended, |detail| Problem::of_code(Code::Unavailable, detail)))
}

fn is_found<T, E>(records: &Result<Vec<T>, E>) -> bool {
    records.as_ref().is_ok_and(|records| !records.is_empty())
}

/// The other requests on this gateway that the caller may see.
fn visible(exchange: &Exchange<'_>) -> Vec<Arc<Ticket>> {
    let mut tickets = exchange.gateway.running.all();
    tickets.retain(|ticket| {
        ticket.belongs_to(&exchange.caller) && ticket.asked.route.pattern() != "/api/queries"
    });
    tickets
}

/// A client to which api nodes show the caller's transactions, or all of them.
fn owner(exchange: &Exchange<'_>) -> Client {
    if exchange.caller.has(Right::Operate) {
        exchange.cluster.within(NODE_TIMEOUT)
    } else {
        exchange.client_within(NODE_TIMEOUT)
    }
}

/// The open transactions that the caller may see, each with its api node. Those of a node that does
/// not answer are missing.
async fn transactions(exchange: &Exchange<'_>) -> Vec<(Name, OpenRecord)> {
    let mut all = Vec::new();
    for (node, found) in owner(exchange).open_transactions().await {
        let visible = found
            .into_iter()
            .flatten()
            .filter(|found| exchange.caller.databases.allows(&found.database));
        all.extend(visible.map(|transaction| (node.clone(), transaction)));
    }
    all
}

fn describe_transaction((node, transaction): &(Name, OpenRecord)) -> Value {
    let OpenRecord { id, client, user, database, time, memory_bytes } = transaction;
    json!({
        "id": format!("{id:016x}"),
        "time_ms": time.as_secs_f64() * 1e3,
        "token": user,
        "client": client,
        "node": node,
        "database": database,
        "memory_bytes": memory_bytes,
    })
}

/// The running queries of an api node, without one for each of the gateway's own that has the same
/// text.
fn of_other_clients((node, queries): &NodeQueries, own: &[Value]) -> Vec<Value> {
    let mut own_texts: Vec<_> = own.iter().filter_map(|query| query["query"].as_str()).collect();
    let mut others = Vec::new();
    for query in queries
        .iter()
        .flatten()
        .filter(|query| query.outcome.is_none() && query.time >= LISTED_AFTER)
    {
        if let Some(same) = own_texts.iter().position(|text| *text == query.sparql) {
            own_texts.swap_remove(same);
            continue;
        }
        let mut document = describe(query.id, query.time, &query.sparql);
        document["client"] = json!(query.client);
        document["node"] = json!(node);
        others.push(document);
    }
    others
}

fn describe(id: u64, time: Duration, text: &str) -> Value {
    json!({ "id": format!("{id:016x}"), "time_ms": time.as_secs_f64() * 1e3, "query": text })
}
