//! `beam topology add` and `remove`: change the datacenters of a topology file. Running nodes
//! follow their copies of it.

use super::init::machine;
use super::report_written;
use crate::client::connection::topology_at;
use crate::options::report::Report;
use anyhow::{Context, Result, ensure};
use beam_server::local::edit;
use beam_server::local::template::{self, Kind, Machine};
use beam_wire::Name;
use beam_wire::env::text::read_text;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
#[command(after_help = "The machine gets a log node and two views, one of which is an api node, \
                        too, on UDP ports 7100 to 7102, or on PORT and the next two. See \
                        docs/operate/datacenters.md.")]
pub struct Add {
    /// The machine, as DATACENTER=HOST[:PORT], with a host name or an IP address
    #[arg(value_name = "MACHINE", value_parser = named_machine)]
    machine: Machine,
    /// Give it only a log node, which votes and hands leadership on
    #[arg(long)]
    witness: bool,
    /// Give it no vote
    #[arg(long, conflicts_with = "witness")]
    read_region: bool,
    /// The topology file
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    #[command(flatten)]
    report: Report,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "This changes only the file: its log nodes stay members until `beam log \
                        remove`. See docs/operate/datacenters.md.")]
pub struct Remove {
    /// The datacenter
    #[arg(value_name = "DATACENTER")]
    datacenter: Name,
    /// The topology file
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    #[command(flatten)]
    report: Report,
}

pub fn add(args: &Add) -> Result<()> {
    let before = topology_at(&args.topology)?;
    ensure!(
        before
            .single_node()
            .is_none_or(|node| !node.address().is_loopback() || args.machine.address.is_loopback()),
        "{} has a single node that other machines cannot reach: name all machines with `beam \
         topology init` (docs/deploy/growing.md)",
        args.topology.display()
    );
    let kind = match args {
        Add { witness: true, .. } => Kind::Witness,
        Add { read_region: true, .. } => Kind::ReadRegion,
        _ => Kind::Full,
    };
    rewrite(&args.topology, args.report, |text| {
        edit::with_machine(text, &before, &args.machine, kind)
    })?;
    eprintln!(
        "Next, make the certificates of its nodes, and copy the file to all machines. See \
         docs/operate/datacenters.md"
    );
    Ok(())
}

pub fn remove(args: &Remove) -> Result<()> {
    let before = topology_at(&args.topology)?;
    rewrite(&args.topology, args.report, |text| {
        edit::without_datacenter(text, &before, &args.datacenter)
    })?;
    eprintln!(
        "Next, copy the file to all machines. Its log nodes stay members until `beam log remove`"
    );
    Ok(())
}

/// Replaces the text of a file, and keeps a copy of it as it was.
fn rewrite(file: &Path, report: Report, change: impl FnOnce(&str) -> Result<String>) -> Result<()> {
    let name = file.display();
    let text = read_text(file).with_context(|| format!("cannot read {name}"))?;
    let changed = change(&text).with_context(|| format!("{name} was not changed"))?;
    let copy = file.with_extension("toml.old");
    fs::copy(file, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
    let topology = template::write(file, &changed)?;
    for warning in topology.warnings() {
        eprintln!("warning: {warning}");
    }
    report_written(report, file, &topology);
    Ok(())
}

fn named_machine(text: &str) -> Result<Machine> {
    let (name, address) = machine(text)?;
    Ok(Machine { datacenter: name.context("name the datacenter, as in fr=192.0.2.4")?, address })
}
