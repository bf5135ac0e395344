//! `beam views list`: every view of every node.

use super::nodes;
use crate::client::connection::Connection;
use crate::commands::status::state_name;
use crate::options::report::Output;
use anyhow::Result;
use beam_control::coverage::Newest;
use beam_control::health::silent;
use beam_control::partitions::{describe, differ, topology_lines};
use beam_control::repartition::NodeReport;
use beam_wire::message::view::{Instance, Served, ViewInstancesReply, ViewState};
use comfy_table::{Table, presets};
use serde_json::json;

pub async fn run(output: Output, connection: Connection) -> Result<()> {
    let reports = nodes(&connection).await?.survey().await;
    let warnings: Vec<String> = reports.iter().filter_map(warning).collect();
    match output {
        Output::Table => print(&reports, &warnings),
        Output::Json => {
            println!("{}", serde_json::to_string_pretty(&document(&reports, &warnings))?)
        }
    }
    Ok(())
}

fn newest(reports: &[NodeReport]) -> Newest {
    let views = reports.iter().flat_map(|node| &node.views).flat_map(|reply| &reply.instances);
    Newest::of(views.map(|view| &view.status))
}

/// A node that does not respond, or that holds other partitions than its topology says.
fn warning(report: &NodeReport) -> Option<String> {
    let node = &report.node;
    let reply = match &report.views {
        Ok(reply) => reply,
        Err(error) => return Some(silent(node, error)),
    };
    let held = held(reply);
    if reply.topology.is_empty() && !held.is_empty() {
        return Some(format!(
            "spare {node} has taken over partition {}, and is no longer free",
            describe(&held)
        ));
    }
    differ(&held, &reply.topology).then(|| {
        let fix = topology_lines(&held)
            .map(|lines| format!(": set {} in topology.toml", lines.replace('\n', ", ")));
        let (held, topology) = (describe(&held), describe(&reply.topology));
        format!(
            "{node} holds partition {held}, and its topology says {topology}{}",
            fix.unwrap_or_default()
        )
    })
}

/// The ranges that a node holds, without views that drain.
pub fn held(reply: &ViewInstancesReply) -> Vec<Served> {
    let staying = reply.instances.iter().filter(|view| view.status.state != ViewState::Draining);
    staying.flat_map(|view| view.status.serves.clone()).collect()
}

fn print(reports: &[NodeReport], warnings: &[String]) {
    let mut table = Table::new();
    let header = [
        "NODE",
        "DATACENTER",
        "VIEW",
        "STATE",
        "PARTITION",
        "APPLIED",
        "LAG",
        "COPIED",
        "FACTS",
        "SIZE",
    ];
    table.load_style(presets::NOTHING).set_header(header);
    let newest = newest(reports);
    for node in reports {
        let Ok(reply) = &node.views else {
            let row = [node.node.as_str(), node.datacenter.as_str(), "-", "not responding"];
            table.add_row(row);
            continue;
        };
        if node.is_free_spare() {
            table.add_row([node.node.as_str(), node.datacenter.as_str(), "-", "free spare"]);
        }
        for view in &reply.instances {
            table.add_row(row(node, view, newest));
        }
    }
    println!("{table}");
    if !warnings.is_empty() {
        println!();
    }
    for warning in warnings {
        println!("warning: {warning}");
    }
}

fn row(node: &NodeReport, view: &Instance, newest: Newest) -> Vec<String> {
    let status = &view.status;
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    vec![
        node.node.to_string(),
        node.datacenter.to_string(),
        view.number.to_string(),
        state_name(status.state).to_owned(),
        describe(&status.serves),
        status.applied.to_string(),
        newest.lag(status).to_string(),
        or_dash(view.copied.map(|copied| copied.to_string())),
        status.facts.to_string(),
        or_dash(view.disk_bytes.map(|bytes| indicatif::HumanBytes(bytes).to_string())),
    ]
}

fn document(reports: &[NodeReport], warnings: &[String]) -> serde_json::Value {
    let served = |serves: &[Served]| {
        let one = |s: &Served| json!({ "space": s.space.as_str(), "range": s.range.to_string() });
        serves.iter().map(one).collect::<Vec<_>>()
    };
    let newest = newest(reports);
    let view = |view: &Instance| {
        let status = &view.status;
        let lag = newest.lag(status);
        json!({
            "number": view.number,
            "state": format!("{:?}", status.state).to_lowercase(),
            "partitions": describe(&status.serves),
            "serves": served(&status.serves),
            "applied": status.applied.0,
            "committed": status.committed.0,
            "behind": lag,
            "oldest": status.oldest.0,
            "copied": view.copied,
            "facts": status.facts,
            "disk_bytes": view.disk_bytes,
            "calls": status.calls,
        })
    };
    let nodes = reports.iter().map(|node| match &node.views {
        Ok(reply) => json!({
            "node": node.node.as_str(), "datacenter": node.datacenter.as_str(),
            "views": reply.instances.iter().map(view).collect::<Vec<_>>(),
            "topology": describe(&reply.topology), "free_bytes": reply.free_bytes,
            "spare": reply.topology.is_empty(),
        }),
        Err(error) => json!({
            "node": node.node.as_str(),
            "datacenter": node.datacenter.as_str(),
            "error": error.message,
        }),
    });
    json!({ "version": 1, "nodes": nodes.collect::<Vec<_>>(), "warnings": warnings })
}
