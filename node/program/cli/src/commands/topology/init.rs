//! `beam topology init`: writes the topology of a new cluster, or lets that of a single node grow.

use super::{report_written, summary};
use crate::client::connection::topology_at;
use crate::options::report::Report;
use anyhow::{Context, Result, ensure};
use beam_server::local::template::{self, FIRST_DATACENTER, FIRST_PORT, Machine};
use beam_wire::Name;
use beam_wire::env::text::read_text;
use beam_wire::topology::{Address, Topology};
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
#[command(after_help = "Each machine is a datacenter with three nodes, on UDP ports 7100 to \
                        7102, or on PORT and the next two. Datacenters are named dc1, dc2, dc3 \
                        unless you name them.\n\nIf the file has the single node of `beam \
                        serve`, that node stays, and the first machine is its own. Without \
                        machines, the file gets a single node.")]
pub struct Args {
    /// The machines, each as [DATACENTER=]HOST[:PORT], with a host name or an IP address. Three
    /// survive the loss of one
    #[arg(value_name = "MACHINE", value_parser = machine)]
    machines: Vec<(Option<Name>, Address)>,
    /// The topology file
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    #[command(flatten)]
    report: Report,
}

pub fn run(args: &Args) -> Result<()> {
    let file = &args.topology;
    let (topology, next) = if file.exists() {
        let next = "Next, restart `beam serve`: other commands look for its node at the new \
                    address. See docs/deploy/growing.md";
        (grow(file, args)?, next)
    } else if args.machines.is_empty() {
        let text = template::single_node(&FIRST_DATACENTER.parse()?)?;
        (
            template::write(file, &text)?,
            "Next, run `beam serve`. For a cluster, name its machines: beam topology init HOST \
             HOST HOST",
        )
    } else {
        let text = template::machines(&args.machines(None)?);
        (
            template::write(file, &text)?,
            "Next, make certificates with `beam cert ca` and `beam cert node`. See \
             docs/deploy/deploy.md",
        )
    };
    if (1..3).contains(&args.machines.len()) {
        eprintln!(
            "warning: with fewer than three machines, the cluster does not survive the loss of one"
        );
    }
    report_written(args.report, file, &topology);
    eprintln!("{next}");
    Ok(())
}

/// Adds the machines to the single node of a file, and keeps a copy of the file as it was.
fn grow(file: &Path, args: &Args) -> Result<Topology> {
    let before = topology_at(file)?;
    let name = file.display();
    let node = before.single_node().with_context(|| {
        format!(
            "{name} describes a cluster already ({}), and was not changed: run `beam topology \
             add` for another machine, or edit it",
            summary(&before)
        )
    })?;
    ensure!(
        !args.machines.is_empty(),
        "{name} has the single node {}: to add datacenters, name the addresses of this machine \
         and the others, as in `beam topology init 192.0.2.1 192.0.2.2 192.0.2.3`",
        node.name
    );
    let text = read_text(file).with_context(|| format!("cannot read {name}"))?;
    let grown = template::grown(&text, node, &args.machines(Some(&node.datacenter))?)?;
    let copy = file.with_extension("toml.old");
    fs::copy(file, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
    template::write(file, &grown)
}

impl Args {
    /// The machines, each with a name. `first` is the datacenter that exists already.
    fn machines(&self, first: Option<&Name>) -> Result<Vec<Machine>> {
        let mut machines: Vec<Machine> = Vec::new();
        for (number, (name, address)) in (1..).zip(&self.machines) {
            let datacenter = match name.as_ref().or(first.filter(|_| number == 1)) {
                Some(name) => name.clone(),
                None => format!("dc{number}").parse()?,
            };
            let machine = Machine { datacenter, address: address.clone() };
            machines.iter().try_for_each(|other| check_pair(other, &machine))?;
            machines.push(machine);
        }
        Ok(machines)
    }
}

fn check_pair(one: &Machine, other: &Machine) -> Result<()> {
    ensure!(
        one.datacenter != other.datacenter,
        "two machines are named `{}`: name each once",
        one.datacenter
    );
    let (a, b) = (&one.address, &other.address);
    ensure!(
        !a.is_on_host_of(b) || a.port().abs_diff(b.port()) >= 3,
        "{a} and {b} would share ports: each machine takes three, so write for example {} and {}",
        a.with_port(FIRST_PORT),
        a.with_port(FIRST_PORT + 100)
    );
    let mixes_ip_versions =
        matches!((a, b), (Address::Ip(a), Address::Ip(b)) if a.is_ipv4() != b.is_ipv4());
    let are_alike = a.is_loopback() == b.is_loopback() && !mixes_ip_versions;
    ensure!(are_alike, "{a} and {b} cannot reach one another: name addresses of one network");
    Ok(())
}

pub(super) fn machine(text: &str) -> Result<(Option<Name>, Address)> {
    let (name, address) = match text.split_once('=') {
        Some((name, address)) => (Some(name.parse()?), address),
        None => (None, text),
    };
    let with_port = match address.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, FIRST_PORT).to_string(),
        Err(_) if address.contains(':') => address.to_owned(),
        Err(_) => format!("{address}:{FIRST_PORT}"),
    };
    let is_unspecified =
        with_port.parse().is_ok_and(|address: SocketAddr| address.ip().is_unspecified());
    ensure!(!is_unspecified, "write the address at which the other machines reach this one");
    let address: Address = with_port.parse()?;
    ensure!(
        (1..=u16::MAX - 2).contains(&address.port()),
        "write a port from 1 to 65533: the next two are used, too"
    );
    Ok((name, address))
}
