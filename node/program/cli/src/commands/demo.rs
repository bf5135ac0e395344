//! `beam demo`: a scripted tour of a cluster that loses a datacenter.

use crate::demo::disasters::{self, DisasterReport};
use crate::demo::reads::ReadsReport;
use crate::demo::{self, Data, Report};
use crate::exit::ExitCode;
use crate::output::logging::note;
use crate::process::local::{LocalGateway, serve, suggest_commands};
use crate::process::signals::StopSignals;
use crate::process::threads::Process;
use anyhow::{Context, Result};
use beam_server::local::wan::Lab;
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Args {
    /// RDF file to load instead of the built-in sample: .nt .nq .ttl .trig .rdf .jsonld, also
    /// compressed
    file: Option<PathBuf>,
    /// The emulated network between the datacenters
    #[arg(long, value_enum, default_value_t = Lab::UsEu)]
    wan: Lab,
    /// Show three disasters: a datacenter is lost, DROP ALL is undone, and all datacenters are lost
    /// and restored
    #[arg(long)]
    disasters: bool,
    /// Show how a spare replaces the dead machine of a voter, without an operator
    #[arg(long, conflicts_with = "disasters")]
    spare: bool,
    /// Show what a page of queries costs at each position, and with local reads
    #[arg(long, conflicts_with_all = ["disasters", "spare"])]
    reads: bool,
    /// Print the result as one JSON document; the tour goes to stderr
    #[arg(long)]
    json: bool,
    /// Keep the cluster running afterwards, for its web page, its SPARQL endpoint and other
    /// commands, until Ctrl-C
    #[arg(long)]
    keep: bool,
    #[command(flatten, next_help_heading = "With --keep")]
    gateway: LocalGateway,
}

pub fn run(args: Args) -> Result<()> {
    let options =
        demo::Options { data: Data::open(args.file.as_deref())?, lab: args.wan, json: args.json };
    let home = tempfile::Builder::new()
        .prefix("beam-demo-")
        .tempdir()
        .context("cannot make a temporary directory")?;
    Process::Command.serve(async {
        // A signal must not end the process before the directory is deleted.
        let mut signals = StopSignals::listen()?;
        let tour = async {
            if args.reads {
                let (report, cluster) = Box::pin(demo::reads::run(options, home.path())).await?;
                print_reads(&report, &args)?;
                return Ok((0, cluster));
            }
            if args.disasters || args.spare {
                let (report, cluster) = match args.spare {
                    true => Box::pin(demo::spare::run(options, home.path())).await?,
                    false => Box::pin(disasters::run(options, home.path())).await?,
                };
                print_disasters(&report, &args)?;
                return Ok((
                    report.disasters.iter().map(|disaster| disaster.facts_lost).sum(),
                    cluster,
                ));
            }
            let (report, cluster) = Box::pin(demo::run(options, home.path())).await?;
            print(&report, &args)?;
            anyhow::Ok((report.writes_lost, cluster))
        };
        let (writes_lost, cluster) = tokio::select! { biased;
            () = signals.next() => {
                return Err(ExitCode::Interrupted.because("the demo was interrupted"))
            }
            ended = tour => ended?,
        };
        if args.keep {
            note(
                "\nThe cluster keeps running. On its web page, you can stop datacenters yourself.",
            );
            suggest_commands(&demo::topology_file(home.path()), &cluster.certs());
            serve(cluster, &args.gateway, signals, "Ctrl-C stops it, and deletes the data.")
                .await?;
        } else {
            cluster.stop().await;
        }
        match writes_lost {
            0 => Ok(()),
            lost => Err(ExitCode::Failure.because(format!("{lost} acknowledged writes were lost"))),
        }
    })
}

fn print(report: &Report, args: &Args) -> Result<()> {
    if args.json {
        println!("{}", serde_json::to_string_pretty(report)?);
        return Ok(());
    }
    println!("\n{}", report.table());
    if report.writes_lost == 0 {
        println!("\nThe database has survived the loss of a datacenter without losing a write.");
        if !args.keep {
            println!(
                "\nWhat to try next:\n  beam demo --keep      the same, and then explore the \
                 cluster in your browser\n  beam demo --disasters undo DROP ALL, and restore \
                 after losing all datacenters\n  beam demo --spare     a spare replaces a dead \
                 voter\n  beam demo --reads     fresh reads at local latency, in every \
                 datacenter\n  beam serve FILE.ttl   in an empty directory: a database for your \
                 own data"
            );
        }
    }
    Ok(())
}

fn print_disasters(report: &DisasterReport, args: &Args) -> Result<()> {
    match args.json {
        true => println!("{}", serde_json::to_string_pretty(report)?),
        false => println!(
            "\n{}\n\ndocs/recover/disasters.md has these disasters and all others.",
            report.table()
        ),
    }
    Ok(())
}

fn print_reads(report: &ReadsReport, args: &Args) -> Result<()> {
    match args.json {
        true => println!("{}", serde_json::to_string_pretty(report)?),
        false => println!(
            "\n{}\n\ndocs/applications/consistency.md says what each choice costs.",
            report.table()
        ),
    }
    Ok(())
}
