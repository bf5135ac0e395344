//! `beam dev`: every node of topology.toml as tasks of one process, until Ctrl-C.

use crate::client::connection::topology_at;
use crate::exit::with_port_hint;
use crate::output::logging::note;
use crate::process::local::{LocalGateway, serve, suggest_commands};
use crate::process::signals::StopSignals;
use crate::process::threads::Process;
use anyhow::{Result, ensure};
use beam_load::plural::count;
use beam_server::local::lock::Lock;
use beam_server::local::wan::{Lab, Wan};
use beam_server::local::{DATA, Local, template};
use beam_wire::topology::Topology;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Args {
    /// The topology file of the cluster. A missing topology.toml is written, with three datacenters
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The directory for certificates and data; kept between runs
    #[arg(long, default_value = DATA, value_name = "DIR")]
    data: PathBuf,
    /// The emulated network between the datacenters va, or and ie
    #[arg(long, value_enum, default_value_t = Lab::None)]
    wan: Lab,
    #[command(flatten)]
    gateway: LocalGateway,
}

pub fn run(args: Args) -> Result<()> {
    Process::Command.serve(async {
        let topology = args.read_or_write_topology()?;
        let _lock = Lock::take(&args.data)?;
        let dns = topology.dns.servers.first().copied();
        let wan = Wan::new(args.wan, &topology)?;
        let signals = StopSignals::listen()?;
        let started = Local::start(topology, &args.data, dns, wan).await;
        let mut cluster = started.map_err(|error| {
            let file = args.topology.display();
            with_port_hint(
                error,
                format_args!(
                    "Does `beam dev` run already? All commands use that cluster. A second one \
                     needs other ports in {file}"
                ),
            )
        })?;
        cluster.follow(&args.topology);
        let Topology { zone, nodes, .. } = cluster.topology();
        let nodes = count(nodes.len() as u64, "node");
        let dns = dns.map_or_else(String::new, |dns| format!(" DNS for {zone}: {dns}."));
        note(format_args!("This process runs {nodes}.{dns} Data: {}", args.data.display()));
        suggest_commands(&args.topology, &cluster.certs());
        serve(cluster, &args.gateway, signals, "Ctrl-C stops it; the data stays.").await
    })
}

impl Args {
    /// Only the default file is written: another one that is missing is more likely a typing error.
    fn read_or_write_topology(&self) -> Result<Topology> {
        if self.topology != Path::new("topology.toml") || self.topology.exists() {
            return topology_at(&self.topology);
        }
        ensure!(
            !self.data.join("nodes").exists(),
            "{} has data, but there is no topology.toml: name the topology of that data with \
             --topology, or another directory with --data",
            self.data.display()
        );
        let topology = template::write_example(&self.topology)?;
        note("Wrote topology.toml, with three datacenters on this machine.");
        Ok(topology)
    }
}
