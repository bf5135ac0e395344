//! `beam status --queries` and `beam cancel`.

use super::connect::Connection;
use super::logging::note;
use super::report::Report;
use super::{Output, runtime};
use anyhow::{Context, Result, ensure};
use beam_control::health::excerpt;
use beam_wire::message::query::{ApiQueries, QueryRecord};
use beam_wire::quic::{CallOptions, Lane, NodeAddress};
use beam_wire::{Name, Role};
use comfy_table::{Table, presets};
use serde_json::json;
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
    let unknown = || format!("no query {:016x} is running: `beam status --queries` lists those that are", args.id);
    let (node, query) = runtime()?.block_on(ask(&args.connection, Some(args.id)))?.pop().with_context(unknown)?;
    args.report.line(format_args!("cancelled the query of {} on {node} after {:.1?}", query.client, query.time));
    args.report.document(json!({
        "cancelled": format!("{:016x}", args.id), "node": node, "client": query.client,
        "time_ms": query.time.as_secs_f64() * 1e3,
    }));
    Ok(())
}

pub fn list(connection: &Connection, output: Output) -> Result<()> {
    let mut queries = runtime()?.block_on(ask(connection, None))?;
    queries.sort_by_key(|(_, query)| (query.outcome.is_some(), Reverse(query.time)));
    let (mut table, mut documents) = (Table::new(), Vec::new());
    table.load_style(presets::NOTHING).set_header(["ID", "STATE", "TIME", "NODE", "CLIENT", "QUERY"]);
    for (node, QueryRecord { id, client, sparql, time, outcome }) in queries {
        let (id, state, time_ms) =
            (format!("{id:016x}"), outcome.unwrap_or_else(|| "running".into()), time.as_secs_f64() * 1e3);
        documents.push(
            json!({ "id": id, "state": state, "time_ms": time_ms, "node": node, "client": client, "query": sparql }),
        );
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
        Output::Json => println!("{:#}", json!({ "queries": documents })),
        Output::Table => println!("{table}"),
    }
    Ok(())
}

/// Asks all api nodes.
async fn ask(connection: &Connection, cancel: Option<u64>) -> Result<Vec<(Name, QueryRecord)>> {
    let (peers, directory, _, env) = connection.open_nodes().await?;
    let of = async |api: &NodeAddress| {
        let (peer, mut queries) = (peers.peer(&api.target(), Lane::Calls).await?, Vec::new());
        let mut replies = peer.call(&ApiQueries { cancel }, CallOptions { deadline: None }).await?;
        while let Some(query) = replies.next().await? {
            queries.push((api.node.clone(), query));
        }
        anyhow::Ok(queries)
    };
    let (apis, mut answers) = (directory.nodes_everywhere(Role::Api), Vec::new());
    let asked = futures::future::join_all(apis.iter().map(|api| env.timeout(ANSWER_WITHIN, of(api)))).await;
    for (api, answer) in apis.iter().zip(asked) {
        match answer.context("it does not answer").flatten() {
            Ok(queries) => answers.push(queries),
            Err(error) => note(format_args!("warning: the queries of {} are unknown: {error}", api.node)),
        }
    }
    ensure!(!answers.is_empty(), "no api node has answered: see `beam status`");
    Ok(answers.concat())
}
