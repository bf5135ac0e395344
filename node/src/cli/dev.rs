//! `beam dev`: every node of topology.toml as tasks of one process, until Ctrl-C.

use super::connect::topology_at;
use super::local::{LocalGateway, serve};
use super::logging::note;
use super::signals::StopSignals;
use super::threads::Process;
use super::with_port_hint;
use crate::local::Local;
use crate::local::wan::{Lab, Wan};
use anyhow::{Result, bail};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Args {
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The directory for certificates and data; kept between runs
    #[arg(long, default_value = "beam-data", value_name = "DIR")]
    data: PathBuf,
    /// The emulated network between the datacenters va, or and ie
    #[arg(long, value_enum, default_value_t = Lab::None)]
    wan: Lab,
    #[command(flatten)]
    gateway: LocalGateway,
}

pub fn run(args: Args) -> Result<()> {
    Process::Command.serve(async {
        let topology = topology_at(&args.topology)?;
        let Some(dns) = topology.dns.servers.first().copied() else {
            bail!(
                "{} has no DNS server: `beam dev` serves the zone itself, at the first address of [dns] servers. \
                 Add, for example, servers = [\"127.0.0.1:7053\"]",
                args.topology.display()
            );
        };
        let count = topology.nodes.len();
        let wan = Wan::new(args.wan, &topology)?;
        let signals = StopSignals::listen()?;
        let started = Local::start(topology, &args.data, dns, wan).await;
        let cluster = started.map_err(|error| {
            let file = args.topology.display();
            with_port_hint(error, format_args!("Does `beam dev` run already? All commands use that cluster. A second one needs other ports in {file}"))
        })?;
        let (topology, certs) = (args.topology.display(), cluster.certs());
        let zone = &cluster.topology().zone;
        note(format_args!("{count} nodes run in this process. DNS for {zone}: {dns}. Data: {}", args.data.display()));
        note(format_args!("Try, in another terminal:\n"));
        // Other commands look elsewhere if the variable is set.
        let found = certs == std::path::Path::new("beam-data/certs") && std::env::var_os("BEAM_CERTS").is_none();
        let common = match (topology.to_string().as_str(), found) {
            ("topology.toml", true) => String::new(),
            _ => format!(" --topology {topology} --certs {}", certs.display()),
        };
        note(format_args!("  beam status{common}"));
        note(format_args!("  beam load{common} FILE..."));
        note(format_args!("  beam query{common} 'SELECT ?s ?p ?o WHERE {{ ?s ?p ?o }} LIMIT 10'"));
        note(format_args!("  beam update{common} 'INSERT DATA {{ <urn:a> <urn:knows> <urn:b> }}'"));
        note(format_args!("  beam log info{common}\n"));
        serve(cluster, &args.gateway, signals, "Ctrl-C stops it; the data stays.").await
    })
}
