//! `beam log upgrade`: puts a newer command format in force.

use crate::client::connection::Connection;
use crate::options::confirm::refuse;
use crate::options::report::Report;
use anyhow::Result;
use beam_control::upgrade::{decide, survey, upgrade};
use comfy_table::{Table, presets};
use serde_json::json;

#[derive(clap::Args)]
#[command(after_help = "\
An upgrade cannot be undone. Install the new version of beam on all nodes first.")]
pub struct Args {
    /// The new format: the one in force, plus 1
    format: u16,
    /// Show the formats that each node reads, and change nothing
    #[arg(long, alias = "dry-run")]
    plan: bool,
    /// Upgrade even if some nodes are too old or do not respond: their views stop
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: Args) -> Result<()> {
    let (peers, directory, log, env) = args.connection.open_nodes().await?;
    let found = survey(&env, &peers, &directory, &log).await;
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["NODE", "READS FORMATS UP TO"]);
    for (node, reads) in &found.reads {
        table
            .add_row([node.to_string(), reads.as_ref().map_or_else(String::clone, u16::to_string)]);
    }
    args.report.line(table);
    args.report.line(format_args!(
        "format in force: {}",
        found.in_force.map_or("unknown".to_owned(), |format| format.to_string())
    ));
    match decide(&found, args.format) {
        Err(refused) if args.force && refused.can_be_forced() => eprintln!("warning: {refused}"),
        Err(refused) => return Err(refuse(&refused, refused.can_be_forced())),
        Ok(()) => {}
    }
    let nodes = found.reads.iter().map(|(node, reads)| {
        json!({
            "node": node,
            "reads_up_to": reads.as_ref().ok(),
            "error": reads.as_ref().err(),
        })
    });
    let nodes = Vec::from_iter(nodes);
    if args.plan {
        args.report
            .document(json!({ "nodes": nodes, "in_force": found.in_force, "committed": null }));
        return Ok(());
    }
    let at = upgrade(&log, args.format, env.now() + args.connection.limit()).await?;
    args.report.line(format_args!("format {} is in force after version {at}", args.format));
    args.report
        .document(json!({ "nodes": nodes, "in_force": args.format, "committed": at.to_string() }));
    Ok(())
}
