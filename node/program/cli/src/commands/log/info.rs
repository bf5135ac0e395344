//! `beam log info`: what each log node holds, the leader, and what the log is retained for.

use crate::client::connection::{Connection, topology_at};
use crate::options::report::Output;
use anyhow::{Result, bail};
use beam_control::coverage::ViewReport;
use beam_control::truncation::{TruncateOptions, Truncation, decide};
use beam_fanout::Fanout;
use beam_remote::view::{RemoteViews, Views};
use beam_wire::env::Env;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::ViewStatusReply;
use beam_wire::quic::NodeAddress;
use beam_wire::{CallError, LogIndex, Name};
use comfy_table::{Table, presets};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// How long views may take to report their state.
const VIEWS_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn run(output: Output, connection: Connection) -> Result<()> {
    let topology = topology_at(&connection.topology)?;
    let (peers, directory, log, env) = connection.open_nodes().await?;
    let deadline = env.now() + connection.limit();
    let nodes = log.nodes();
    let views = RemoteViews::start(&env, peers, directory, connection.near(&topology)?);
    let asked = futures::future::join_all(nodes.iter().map(|n| log.info(&n.node, deadline)));
    let (mut infos, has_leader, ()): (Vec<Result<LogInfoReply, CallError>>, bool, ()) =
        futures::future::join3(asked, log.has_leader(), await_views(&env, &views)).await;
    if !has_leader {
        infos.iter_mut().flatten().for_each(|info| info.leader = None);
    }
    let answered = infos.iter().filter(|i| i.is_ok()).count();
    let keep_from =
        Fanout::new(env.clone(), views.clone(), true).kept_from(topology.log.retained_for()).await;
    // It fails only if no log node responds, which is reported below.
    let backups = log.backups(env.now() + VIEWS_TIMEOUT).await.unwrap_or_default().backups;
    let options =
        TruncateOptions { keep_from, ..TruncateOptions::of(&topology) }.with_backups(&backups);
    let truncation = truncation(&options, &views, &infos);
    let retention = truncation.as_ref().map(|(truncation, options)| truncation.sentence(options));
    match output {
        Output::Table => {
            let mut table = Table::new();
            let header = [
                "NODE",
                "RAFT ID",
                "TERM",
                "LEADER",
                "FIRST",
                "LAST",
                "COMMITTED",
                "SIZE",
                "VOTERS",
            ];
            table.load_style(presets::NOTHING).set_header(header);
            for (node, info) in nodes.iter().zip(&infos) {
                table.add_row(match info {
                    Ok(info) => row(info),
                    Err(error) => vec![node.node.to_string(), error.to_string()],
                });
            }
            println!("{table}");
            if let Some(retention) = &retention {
                println!("\n{retention}");
            }
        }
        Output::Json => {
            let documents = nodes.iter().zip(&infos).map(|(node, info)| document(&node.node, info));
            let nodes = documents.collect::<Vec<_>>();
            let truncation = truncation.map(|(truncation, options)| truncation.document(&options));
            let document = json!({
                "version": 1,
                "nodes": nodes,
                "retention": truncation,
            });
            println!("{}", serde_json::to_string_pretty(&document)?);
        }
    }
    if answered == 0 {
        bail!(CallError::elsewhere(beam_wire::Code::Unavailable, "no log node responds"));
    }
    Ok(())
}

/// Waits until every view has reported its state, or time is up.
pub(super) async fn await_views(env: &Env, views: &RemoteViews) {
    let until = env.now() + VIEWS_TIMEOUT;
    loop {
        let changed = views.changed();
        let all = views.all();
        let is_complete = !all.is_empty() && all.iter().all(|(_, status)| status.is_ok());
        if is_complete || env.timeout_at(until, changed).await.is_err() {
            return;
        }
    }
}

/// What may be truncated, and what the rest is retained for; none if no log node responds.
fn truncation(
    options: &TruncateOptions,
    views: &RemoteViews,
    infos: &[Result<LogInfoReply, CallError>],
) -> Option<(Truncation, TruncateOptions)> {
    let views = views.all();
    let options = options.with(views.iter().map(|(address, _)| &address.datacenter));
    let truncation = decide(&options, &reports(&views), infos.iter().flatten())?;
    Some((truncation, options))
}

/// The views that respond.
pub(super) fn reports(
    views: &[(NodeAddress, Result<Arc<ViewStatusReply>, CallError>)],
) -> Vec<ViewReport<'_>> {
    let reports = views.iter().filter_map(|(NodeAddress { node, datacenter, .. }, status)| {
        Some(ViewReport { node, datacenter, status: status.as_ref().ok()? })
    });
    reports.collect()
}

fn text(index: Option<LogIndex>) -> String {
    index.map_or("-".to_owned(), |i| i.to_string())
}

fn row(info: &LogInfoReply) -> Vec<String> {
    let voters: Vec<_> = info.members.iter().filter(|m| m.voter).map(|m| m.node.as_str()).collect();
    vec![
        info.node.to_string(),
        format!("{:x}", info.raft_id),
        info.term.to_string(),
        info.leader.as_ref().map_or("-".to_owned(), Name::to_string),
        info.first.to_string(),
        text(info.last),
        text(info.committed),
        indicatif::HumanBytes(info.bytes).to_string(),
        voters.join(" "),
    ]
}

fn document(node: &Name, info: &Result<LogInfoReply, CallError>) -> serde_json::Value {
    match info {
        Err(error) => json!({ "node": node.as_str(), "error": error.to_string() }),
        Ok(info) => json!({
            "node": node.as_str(),
            "raft_id": format!("{:x}", info.raft_id),
            "epoch": info.epoch.map(|e| e.0),
            "term": info.term,
            "leader": info.leader.as_ref().map(Name::as_str),
            "first": info.first.0,
            "last": info.last.map(|i| i.0),
            "committed": info.committed.map(|i| i.0),
            "bytes": info.bytes,
            "voters": info
                .members
                .iter()
                .filter(|m| m.voter)
                .map(|m| m.node.as_str())
                .collect::<Vec<_>>(),
        }),
    }
}
