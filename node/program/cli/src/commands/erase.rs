//! `beam erase`: removes deleted data from all disks now.

use super::suspects::Nodes;
use crate::client::connection::{Connection, topology_at};
use crate::options::confirm::{confirm, refuse};
use crate::options::database::DatabaseArg;
use crate::options::report::Output;
use crate::process::threads::runtime;
use anyhow::{Context, Result};
use beam_control::erase::{Erasure, erase, erase_database};
use beam_load::plural::count;
use beam_quarantine::suspects::has_void_text;
use beam_remote::view::RemoteViews;
use beam_wire::database::DatabaseName;
use serde_json::json;
use std::time::Duration;

/// Views may rewrite all their files: Ctrl-C ends the wait.
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

#[derive(clap::Args)]
#[command(mut_arg("database", |option| {
    option.help("Erase only in this database, and in dropped ones of its name, instead of in all")
}))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    database: DatabaseArg,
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
    let database = args.database.given();
    let consequence = consequence(database.as_ref());
    if args.plan {
        match args.output {
            Output::Json => println!("{:#}", json!({ "version": 1, "consequence": consequence })),
            Output::Table => println!("{consequence}."),
        }
        return Ok(());
    }
    if !args.yes && !confirm(&consequence)? {
        return Err(refuse("it was not confirmed", false));
    }
    let (erasure, texts_left) = runtime()?.block_on(async {
        let (peers, directory, log, env) = args.connection.open_nodes().await?;
        let near = args.connection.near(&topology_at(&args.connection.topology)?)?;
        let views = RemoteViews::start(&env, peers.clone(), directory.clone(), near);
        let erasure = match &database {
            Some(name) => erase_database(&env, &log, &views, name, env.now() + TIMEOUT).await?,
            None => erase(&env, &log, &views, env.now() + TIMEOUT).await?,
        };
        let texts_left = erase_texts(Nodes::new(&env, &peers, &directory), env.unix_time()).await;
        anyhow::Ok((
            erasure,
            texts_left.context("the facts are erased, but the texts of requests are not")?,
        ))
    })?;
    let standbys = erasure.backups_behind.iter().map(|url| {
        format!(
            "standbys and restores of {url}, which lacks the erasure: start its writer, which \
             adds a base"
        )
    });
    let copies = database
        .as_ref()
        .map(|name| format!("other databases, such as copies of `{name}`, and their histories"));
    let usual = remains(&erasure).into_iter().map(str::to_owned);
    let remains = Vec::from_iter(copies.into_iter().chain(usual).chain(standbys).chain(texts_left));
    let Erasure { oldest, log_begins, views, logs, .. } = &erasure;
    match args.output {
        Output::Json => {
            let oldest = oldest.to_string();
            let document = json!({
                "version": 1,
                "oldest": oldest,
                "log_begins": log_begins.0,
                "views": views,
                "logs": logs,
                "remains": remains,
                "database": database,
            });
            println!("{document:#}");
        }
        Output::Table => {
            let (views, logs) =
                (count(views.len() as u64, "view node"), count(logs.len() as u64, "log node"));
            let place = database
                .as_ref()
                .map(|name| format!(" in the database `{name}`"))
                .unwrap_or_default();
            println!(
                "erased what was deleted{place} up to version {oldest} from {views} and {logs}"
            );
            println!("it may remain in:");
            remains.iter().for_each(|place| println!("  {place}"));
        }
    }
    Ok(())
}

fn consequence(database: Option<&DatabaseName>) -> String {
    let of = database
        .map(|name| format!(" of the database `{name}`, and of dropped ones of that name"))
        .unwrap_or_default();
    let feeds = if database.is_some() { "Change feeds of any database" } else { "Change feeds" };
    let writers = if database.is_some() {
        ". The histories of other databases lose the names of their writers"
    } else {
        ""
    };
    format!(
        "Erasing gives up all earlier versions{of}, and truncates the whole log. {feeds} that are \
         behind cannot continue, and the next backup needs an empty directory{writers}"
    )
}

/// Makes all nodes forget the texts of queries and updates. Returns the places where some may
/// remain.
async fn erase_texts(mut nodes: Nodes<'_>, now: Duration) -> Result<Vec<String>> {
    let erasure = nodes.read().await?.erasure(now);
    let erased_at = erasure.allowed_at;
    let mut places = Vec::new();
    for (node, list) in nodes.send(vec![erasure]).await? {
        if list.iter().any(|suspect| has_void_text(suspect, erased_at)) {
            places.push(format!(
                "the texts of requests on {node}: upgrade that node, and erase again"
            ));
        }
    }
    for (node, error) in nodes.failed {
        places.push(format!(
            "the texts of requests on {node} ({error}): erase again when that node is healthy"
        ));
    }
    Ok(places)
}

/// Where deleted data may still be.
fn remains(erasure: &Erasure) -> Vec<&'static str> {
    let always = [
        "backups and exports: make a new backup, and delete the old ones",
        "the log of a restore from an earlier base, until a running writer or `beam backup URL \
         --base-every 0s` adds one",
        "standbys, until they reach this version",
        "the disks of removed nodes, and files that a recovery has set aside",
        "audit files that were written with --audit-text",
        "log lines, and the histories of shells and browsers, that quote it",
        "the receipts of writes with an Idempotency-Key, as a hash of the whole request, for up \
         to two days",
        "free blocks of the file systems, and their snapshots",
    ];
    let pins = "views of several partitions, if it is the name of a predicate or a graph, or an \
                IRI that a view has copied";
    let parts = "the parts of large transactions that are not committed: an abandoned one is \
                 released within five minutes, so erase again then";
    always
        .into_iter()
        .chain(erasure.has_pins.then_some(pins))
        .chain(erasure.has_parts.then_some(parts))
        .collect()
}
