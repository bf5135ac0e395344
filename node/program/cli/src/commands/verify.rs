//! `beam verify`: whether all views hold the same data, at one version.

use super::export::{catalog_at, views_of};
use crate::client::connection::{Connection, topology_at};
use crate::exit::ExitCode;
use crate::options::database::DatabaseArg;
use crate::options::report::Output;
use crate::process::threads::runtime;
use anyhow::Result;
use beam_control::verify::{Report, verify};
use beam_fanout::snapshot::content_checksum;
use beam_load::plural::count;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::time::When;
use beam_wire::{CallError, Code, Name};
use serde_json::json;
use std::time::Duration;

/// A scan takes as long as the largest disk needs: Ctrl-C ends it.
const SCAN_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

#[derive(clap::Args)]
#[command(after_help = "Exit code 3: views differ, or one is damaged. Exit code 4: not all views \
                        were compared.")]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    /// Also read all data of every view from disk: finds flipped bits. Takes hours for large
    /// databases; --timeout does not apply
    #[arg(long)]
    scan: bool,
    /// Print a checksum of the facts of one database instead, which is the same for the same facts
    /// in any database. It reads all of them
    #[arg(long, conflicts_with = "scan")]
    checksum: bool,
    /// The version or time of that checksum
    #[arg(long, value_name = "WHEN", requires = "checksum", allow_hyphen_values = true)]
    at: Option<When>,
    #[command(flatten)]
    database: DatabaseArg,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

pub fn run(args: Args) -> Result<()> {
    if args.checksum {
        return runtime()?.block_on(print_checksum(&args));
    }
    if args.database.given().is_some() {
        eprintln!(
            "note: views are compared in all databases together; only --checksum reads a single \
             database"
        );
    }
    let report = runtime()?.block_on(async {
        let (env, views) = open_views(&args.connection).await?;
        let limit = if args.scan { SCAN_TIMEOUT } else { args.connection.limit() };
        let mut report = verify(&env, &views, args.scan, env.now() + limit).await;
        if !report.missing.is_empty() {
            let (_, _, log, _) = args.connection.open_nodes().await?;
            report.leave_out_replaced(&log.repairs().await);
        }
        anyhow::Ok(report)
    })?;
    match args.output {
        Output::Json => println!("{}", serde_json::to_string_pretty(&document(&report))?),
        Output::Table => print(&report),
    }
    if !report.all_agree() {
        let hint = if args.scan {
            "damaged views rebuild themselves"
        } else {
            "find damaged disks with beam verify --scan"
        };
        return Err(
            ExitCode::Unhealthy.because(format!("the views do not hold the same data: {hint}"))
        );
    }
    if report.compared.is_empty() && report.missing.is_empty() {
        return Err(CallError::elsewhere(
            Code::Unavailable,
            "nothing was compared: DNS names no view",
        )
        .into());
    }
    if let Some((node, error)) = report.missing.first() {
        let message = format!("not all views were compared: {node}: {error}");
        return Err(CallError::elsewhere(Code::Unavailable, message).into());
    }
    Ok(())
}

pub async fn open_views(connection: &Connection) -> Result<(Env, RemoteViews)> {
    let (peers, directory, _, env) = connection.open_nodes().await?;
    let views = RemoteViews::start(
        &env,
        peers,
        directory,
        connection.near(&topology_at(&connection.topology)?)?,
    );
    Ok((env, views))
}

async fn print_checksum(args: &Args) -> Result<()> {
    let (client, _) = args.connection.open().await?;
    let name = args.database.name();
    let asking = async {
        let at =
            client.database(name.as_str()).named_version(args.at.unwrap_or(When::Latest)).await?;
        anyhow::Ok((at, catalog_at(&client, at).await?))
    };
    let asked = asking.await;
    client.close().await;
    let (at, catalog) = asked?;

    let (env, views) = open_views(&args.connection).await?;
    let views = views_of(&env, views, &catalog, &name, at)?;
    let (facts, hash) = content_checksum(&env, views, at, args.connection.limit()).await?;
    let checksum = data_encoding::HEXLOWER.encode(&<[u8; 32]>::from(hash));
    match args.output {
        Output::Json => {
            let at = json!({ "epoch": at.epoch.0, "index": at.index.0 });
            println!(
                "{:#}",
                json!({ "version": 1, "at": at, "facts": facts, "checksum": checksum })
            );
        }
        Output::Table => println!("{checksum}  {} at version {at}", count(facts, "fact")),
    }
    Ok(())
}

fn print(report: &Report) {
    match report.at {
        Some(at) => {
            println!("compared {} at version {at}", count(report.compared.len() as u64, "view"))
        }
        None => println!("nothing to compare: no view has applied any entry"),
    }
    if report.records > 0 {
        println!("read {} from their disks", count(report.records, "record"));
    }
    for finding in &report.findings {
        println!("DIFFERENT     {finding}");
    }
    for unverified in &report.unverified {
        println!("NOT COMPARED  {unverified}");
    }
    for (node, error) in &report.missing {
        println!("NOT COMPARED  {node}: {error}");
    }
    if report.all_agree() && report.missing.is_empty() && report.at.is_some() {
        match report.facts {
            Some(facts) => println!("all replicas are identical: {}", count(facts, "fact")),
            None => println!("all ranges with several replicas are identical"),
        }
    }
}

fn document(report: &Report) -> serde_json::Value {
    let named = |(node, datacenter): &(Name, Name)| {
        json!({
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
        })
    };
    let place = |served: &Option<Served>| {
        served.map(|s| json!({ "space": s.space.as_str(), "range": s.range.to_string() }))
    };
    let findings = report.findings.iter().map(|finding| {
        json!({
            "what": format!("{:?}", finding.what).to_lowercase(),
            "where": place(&finding.served),
            "wrong": finding.wrong.iter().map(Name::as_str).collect::<Vec<_>>(),
            "why": finding.to_string(),
        })
    });
    let missing = report
        .missing
        .iter()
        .map(|(node, error)| json!({ "node": node.as_str(), "why": error.to_string() }));
    let unverified = report.unverified.iter().map(ToString::to_string).collect::<Vec<_>>();
    json!({
        "version": 1,
        "at": report.at.map(|v| json!({ "epoch": v.epoch.0, "index": v.index.0 })),
        "agree": report.all_agree(),
        "facts": report.facts,
        "records_read": report.records,
        "compared": report.compared.iter().map(named).collect::<Vec<_>>(),
        "differs": findings.collect::<Vec<_>>(),
        "unverified": unverified,
        "missing": missing.collect::<Vec<_>>(),
    })
}
