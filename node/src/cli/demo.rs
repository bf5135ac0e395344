//! `beam demo`: a scripted tour of a cluster that loses a datacenter.

use super::local::{LocalGateway, serve};
use super::signals::StopSignals;
use super::{Exit, runtime};
use crate::demo;
use crate::local::wan::Lab;
use anyhow::{Context, Result};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Args {
    /// RDF file to load instead of the built-in sample: .nt .nq .ttl .trig .rdf, also .gz and .zst
    file: Option<PathBuf>,
    /// The emulated network between the datacenters
    #[arg(long, value_enum, default_value_t = Lab::UsEu)]
    wan: Lab,
    /// Print the result as one JSON document; the tour goes to stderr
    #[arg(long)]
    json: bool,
    /// Keep the cluster running afterwards, with its web page and SPARQL endpoint, until Ctrl-C
    #[arg(long)]
    keep: bool,
    #[command(flatten, next_help_heading = "With --keep")]
    gateway: LocalGateway,
}

pub fn run(args: Args) -> Result<()> {
    let (home, runtime) = (tempfile::tempdir().context("cannot make a temporary directory")?, runtime()?);
    let options = demo::Options { file: args.file, lab: args.wan, json: args.json };
    let (report, cluster) = runtime.block_on(demo::run(options, home.path()))?;
    if args.json {
        println!("{}", serde_json::to_string_pretty(&report)?);
    } else {
        println!("\n{}", report.table());
    }
    if args.keep {
        let last_line = "Ctrl-C stops it, and deletes the data.";
        runtime.block_on(async { serve(cluster, &args.gateway, StopSignals::listen()?, last_line).await })?;
    } else {
        runtime.block_on(cluster.stop());
    }
    if report.writes_lost > 0 {
        return Err(Exit { code: 1, why: format!("{} acknowledged writes were lost", report.writes_lost) }.into());
    }
    Ok(())
}
