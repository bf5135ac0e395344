//! `beam topology`: writes, changes and checks a topology file, and prints its DNS zone.

mod change;
mod check;
mod init;

use crate::client::connection::topology_at;
use crate::options::report::Output;
use crate::options::report::Report;
use beam_load::plural::count;
use beam_server::discovery::zone;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Write, change or check topology.toml, or print its DNS records.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Write topology.toml for some machines, or add them to the single node of `beam serve`
    Init(init::Args),
    /// Add a machine to topology.toml, as a datacenter of its own
    Add(change::Add),
    /// Remove a datacenter from topology.toml, with its nodes and links
    Remove(change::Remove),
    /// Check a topology file: errors have exit code 1, warnings 0
    Check {
        #[command(flatten)]
        file: File,
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Print the DNS zone of the cluster, as a file for a DNS server
    Zone {
        #[command(flatten)]
        file: File,
        /// Only the records of the nodes, for a zone file that includes them: without SOA and NS
        #[arg(long)]
        records: bool,
    },
}

#[derive(Debug, clap::Args)]
struct File {
    /// The topology file
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The topology file; takes precedence over --topology
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl File {
    fn path(self) -> PathBuf {
        self.file.unwrap_or(self.topology)
    }
}

/// Runs the command.
pub fn run(args: Args) -> anyhow::Result<()> {
    match args.command {
        Command::Init(args) => init::run(&args)?,
        Command::Add(args) => change::add(&args)?,
        Command::Remove(args) => change::remove(&args)?,
        Command::Check { file, output } => check::run(&file.path(), output)?,
        Command::Zone { file, records } => {
            let file = file.path();
            let topology = topology_at(&file)?;
            anyhow::ensure!(
                topology.has_zone(),
                "{} has no zone, so its cluster uses no DNS: add a line such as zone = \
                 \"beam.example.org\" at its top",
                file.display()
            );
            if records {
                print!("{}", zone::records(&topology));
                return Ok(());
            }
            let clock = Env::real(Arc::new(Resolver::new(&[])?));
            // Seconds fit until 2106. Each later zone has a higher serial.
            print!("{}", zone::text(&topology, clock.unix_time().as_secs() as u32));
        }
    }
    Ok(())
}

fn report_written(report: Report, file: &Path, topology: &Topology) {
    report.line(format_args!("wrote {}: {}", file.display(), summary(topology)));
    report.document(serde_json::json!({
        "file": file.display().to_string(),
        "cluster": topology.cluster,
        "datacenters": topology.datacenters,
        "nodes": Vec::from_iter(topology.nodes.iter().map(|node| &node.name)),
    }));
}

fn summary(topology: &Topology) -> String {
    let datacenters = count(topology.datacenters.len() as u64, "datacenter");
    format!(
        "cluster {}, {datacenters}, {}",
        topology.cluster,
        count(topology.nodes.len() as u64, "node")
    )
}
