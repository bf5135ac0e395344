//! `beam erase`: removes deleted data from all disks now.

use super::confirm::{confirm, refuse};
use super::connect::{Connection, topology_at};
use super::plural::count;
use super::{Output, runtime};
use anyhow::Result;
use beam_control::erase::{Erasure, erase};
use beam_remote::view::RemoteViews;
use serde_json::json;
use std::time::Duration;

/// Views may rewrite all their files: Ctrl-C ends the wait.
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

const CONSEQUENCE: &str = "Erasing gives up all earlier versions, and truncates the whole log. Change feeds that are behind cannot \
                           continue, and the next backup needs an empty directory";

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    /// Only say what erasing would do
    #[arg(long, conflicts_with = "yes")]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

pub fn run(args: Args) -> Result<()> {
    if args.plan {
        match args.output {
            Output::Json => println!("{:#}", json!({ "version": 1, "consequence": CONSEQUENCE })),
            Output::Table => println!("{CONSEQUENCE}."),
        }
        return Ok(());
    }
    if !args.yes && !confirm(CONSEQUENCE)? {
        return Err(refuse("it was not confirmed", false));
    }
    let erasure = runtime()?.block_on(async {
        let (peers, directory, log, env) = args.connection.open_nodes().await?;
        let near = args.connection.near(&topology_at(&args.connection.topology)?)?;
        let views = RemoteViews::start(&env, peers, directory, near);
        anyhow::Ok(erase(&env, &log, &views, env.now() + TIMEOUT).await?)
    })?;
    let Erasure { oldest, log_begins, views, logs, .. } = &erasure;
    match args.output {
        Output::Json => {
            let (oldest, remains) = (oldest.to_string(), remains(&erasure));
            let document = json!({
                "version": 1, "oldest": oldest, "log_begins": log_begins.0, "views": views, "logs": logs, "remains": remains,
            });
            println!("{document:#}");
        }
        Output::Table => {
            let (views, logs) = (count(views.len() as u64, "view node"), count(logs.len() as u64, "log node"));
            println!("erased what was deleted up to version {oldest} from {views} and {logs}");
            println!("it may remain in:");
            remains(&erasure).iter().for_each(|place| println!("  {place}"));
        }
    }
    Ok(())
}

/// Where deleted data may still be.
fn remains(erasure: &Erasure) -> Vec<&'static str> {
    let always = [
        "backups and exports: make a new backup, and delete the old ones",
        "the disks of removed nodes, and files that a recovery has set aside",
        "log lines and quarantined queries that quote it",
        "free blocks of the file systems, and their snapshots",
    ];
    let pins =
        "views of several partitions, if it is the name of a predicate or a graph, or an IRI that a view has copied";
    let parts = "the parts of large transactions that are neither committed nor expired";
    always.into_iter().chain(erasure.has_pins.then_some(pins)).chain(erasure.has_parts.then_some(parts)).collect()
}
