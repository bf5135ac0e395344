//! `beam status --queries` and `beam cancel`: the queries and the open transactions of all api
//! nodes.

use crate::client::connection::Connection;
use crate::options::report::Output;
use crate::options::report::Report;
use crate::output::logging::note;
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_control::health::excerpt;
use beam_wire::message::Call;
use beam_wire::message::open::{ApiTransactions, OpenRecord};
use beam_wire::message::query::{ApiQueries, QueryRecord};
use beam_wire::quic::{CallOptions, Lane, NodeAddress, Peer};
use beam_wire::{CallError, Name, Role};
use comfy_table::{Table, presets};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::Duration;

/// The timeout for each api node.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// The characters of a query that a table shows.
const TEXT_MAX: usize = 80;

#[derive(clap::Args)]
pub struct CancelArgs {
    /// The id that `beam status --queries` shows
    #[arg(value_parser = |id: &str| u64::from_str_radix(id, 16))]
    id: u64,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub fn cancel(args: CancelArgs) -> Result<()> {
    let (cancel, id) = (Some(args.id), format!("{:016x}", args.id));
    let Found { mut queries, mut transactions } =
        runtime()?.block_on(ask(&args.connection, cancel))?;
    let (what, node, client, time) = match (queries.pop(), transactions.pop()) {
        (Some((node, query)), _) => ("query", node, query.client, query.time),
        (None, Some((node, transaction))) => {
            ("transaction", node, transaction.user.unwrap_or(transaction.client), transaction.time)
        }
        (None, None) => {
            bail!(
                "no query {id} is running, and no such transaction is open: `beam status \
                 --queries` lists them"
            )
        }
    };
    args.report.line(format_args!("cancelled the {what} of {client} on {node} after {time:.1?}"));
    args.report.document(json!({
        "cancelled": id,
        "node": node,
        "client": client,
        "time_ms": time.as_secs_f64() * 1e3,
    }));
    Ok(())
}

pub fn list(connection: &Connection, output: Output) -> Result<()> {
    let Found { mut queries, mut transactions } = runtime()?.block_on(ask(connection, None))?;
    transactions.sort_by_key(|(_, transaction)| Reverse(transaction.time));
    queries.sort_by_key(|(_, query)| (query.outcome.is_some(), Reverse(query.time)));
    let (mut table, mut documents) = (Table::new(), Vec::new());
    table
        .load_style(presets::NOTHING)
        .set_header(["ID", "STATE", "TIME", "NODE", "CLIENT", "QUERY"]);
    for (node, QueryRecord { id, client, sparql, time, outcome }) in queries {
        let (id, state, time_ms) = (
            format!("{id:016x}"),
            outcome.unwrap_or_else(|| "running".into()),
            time.as_secs_f64() * 1e3,
        );
        documents.push(json!({
            "id": id,
            "state": state,
            "time_ms": time_ms,
            "node": node,
            "client": client,
            "query": sparql,
        }));
        table.add_row([
            id,
            state,
            format!("{time:.1?}"),
            node.to_string(),
            client.to_string(),
            excerpt(&sparql, TEXT_MAX),
        ]);
    }
    match output {
        Output::Json => {
            let transactions = Vec::from_iter(transactions.iter().map(describe));
            println!("{:#}", json!({ "queries": documents, "transactions": transactions }));
        }
        Output::Table if transactions.is_empty() => println!("{table}"),
        Output::Table => println!("{table}\n\n{}", table_of(&transactions)),
    }
    Ok(())
}

fn describe((node, transaction): &(Name, OpenRecord)) -> Value {
    let OpenRecord { id, client, user, database, time, memory_bytes } = transaction;
    json!({
        "id": format!("{id:016x}"),
        "time_ms": time.as_secs_f64() * 1e3,
        "node": node,
        "client": client,
        "user": user,
        "database": database,
        "memory_bytes": memory_bytes,
    })
}

fn table_of(transactions: &[(Name, OpenRecord)]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "TRANSACTION",
        "OPEN FOR",
        "NODE",
        "CLIENT",
        "USER",
        "DATABASE",
        "MEMORY",
    ]);
    for (node, OpenRecord { id, client, user, database, time, memory_bytes }) in transactions {
        table.add_row([
            format!("{id:016x}"),
            format!("{time:.1?}"),
            node.to_string(),
            client.to_string(),
            user.as_ref().map_or("-".to_owned(), Name::to_string),
            database.to_string(),
            format!("{} MiB", memory_bytes.div_ceil(1 << 20)),
        ]);
    }
    table
}

/// What the api nodes have listed or cancelled, each with its node.
#[derive(Default)]
struct Found {
    queries: Vec<(Name, QueryRecord)>,
    transactions: Vec<(Name, OpenRecord)>,
}

async fn all_replies<C: Call>(peer: &Peer, request: C) -> Result<Vec<(Name, C::Reply)>, CallError> {
    let (mut replies, mut all) =
        (peer.call(&request, CallOptions { deadline: None }).await?, Vec::new());
    while let Some(reply) = replies.next().await? {
        all.push((peer.info().hello.name.clone(), reply));
    }
    Ok(all)
}

/// Asks all api nodes.
async fn ask(connection: &Connection, cancel: Option<u64>) -> Result<Found> {
    let (peers, directory, _, env) = connection.open_nodes().await?;
    let of = async |api: &NodeAddress| {
        let peer = peers.peer(&api.target(), Lane::Calls).await?;
        let queries = all_replies(&peer, ApiQueries { cancel }).await?;
        let transactions = all_replies(&peer, ApiTransactions { user: None, cancel }).await?;
        anyhow::Ok(Found { queries, transactions })
    };
    let (apis, mut answers) = (directory.nodes_everywhere(Role::Api), Vec::new());
    let asked =
        futures::future::join_all(apis.iter().map(|api| env.timeout(ANSWER_WITHIN, of(api)))).await;
    for (api, answer) in apis.iter().zip(asked) {
        match answer.context("it does not answer").flatten() {
            Ok(found) => answers.push(found),
            Err(error) => {
                note(format_args!("warning: the queries of {} are unknown: {error}", api.node))
            }
        }
    }
    ensure!(!answers.is_empty(), "no api node has answered: see `beam status`");

    let mut all = Found::default();
    for Found { queries, transactions } in answers {
        all.queries.extend(queries);
        all.transactions.extend(transactions);
    }
    Ok(all)
}
