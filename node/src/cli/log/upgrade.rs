//! `beam log upgrade`: puts a newer command format in force.

use crate::cli::confirm::refuse;
use crate::cli::connect::Connection;
use anyhow::Result;
use beam_control::upgrade::{decide, survey, upgrade};
use comfy_table::{Table, presets};

#[derive(clap::Args)]
#[command(after_help = "\
An upgrade cannot be undone. Install the new version of beam on all nodes first.")]
pub struct Args {
    /// The new format: the one in force, plus 1
    format: u16,
    /// Show the formats that each node reads, and change nothing
    #[arg(long, visible_alias = "dry-run")]
    plan: bool,
    /// Upgrade even if some nodes are too old or do not respond: their views stop
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: Args) -> Result<()> {
    let (peers, directory, log, env) = args.connection.open_nodes().await?;
    let found = survey(&env, &peers, &directory, &log).await;
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["NODE", "READS FORMATS UP TO"]);
    for (node, reads) in &found.reads {
        table.add_row([node.to_string(), reads.as_ref().map_or_else(String::clone, u16::to_string)]);
    }
    println!("{table}");
    println!("format in force: {}", found.in_force.map_or("unknown".to_owned(), |format| format.to_string()));
    match decide(&found, args.format) {
        Err(refused) if args.force && refused.can_be_forced() => eprintln!("warning: {refused}"),
        Err(refused) => return Err(refuse(&refused, refused.can_be_forced())),
        Ok(()) => {}
    }
    if args.plan {
        return Ok(());
    }
    let at = upgrade(&log, args.format, env.now() + args.connection.limit()).await?;
    println!("format {} is in force after version {at}", args.format);
    Ok(())
}
