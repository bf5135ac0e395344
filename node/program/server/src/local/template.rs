//! The topology files that Beam writes itself: a single node, the example of three datacenters, and
//! clusters of machines.
//!
//! None of them has a zone, so their nodes are found without DNS.

use super::ports::lasting_ports;
use anyhow::{Context, Result, ensure};
use beam_wire::env::files::{self, Writers};
use beam_wire::topology::{Address, Node, Topology};
use beam_wire::{Name, Role};
use std::fs::{self};
use std::io::{self};
use std::path::Path;

/// The datacenter of a single node, unless the user names it.
pub const FIRST_DATACENTER: &str = "dc1";

/// The nodes of a machine have this port and the next two, unless the user chooses others.
pub const FIRST_PORT: u16 = 7100;

const CLUSTER: &str = "cluster = \"beam\"\n";

const SINGLE_NODE_HEADER: &str = "\
# A database of a single node, which `beam serve` runs. Other commands find the database by this file.
# `beam serve` changes the port if another program has taken it, and `beam topology init` adds datacenters.

";

const MACHINES_HEADER: &str = "\
# A cluster with one machine in each datacenter. Every node and every command reads a copy of this file.

";

const EXAMPLE_HEADER: &str = "\
# Three datacenters on this machine, each with one log node, four views (two partitions, two replicas of each) and
# one api node. `beam dev` runs them all.

";

/// A machine that is a datacenter of its own.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The name of its datacenter.
    pub datacenter: Name,
    /// The address of the machine, with the first of three ports.
    pub address: Address,
}

/// What a datacenter is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The datacenter votes, and answers queries.
    Full,
    /// The datacenter only votes.
    Witness,
    /// The datacenter only answers queries.
    ReadRegion,
}

/// A single node with all roles, on a free port of loopback. It is named as the first view of a
/// machine, which it becomes when the cluster grows.
pub fn single_node(datacenter: &Name) -> Result<String> {
    let node = node_table(datacenter, "1", &Role::ALL, Address::Ip(lasting_ports(1)?));
    Ok(format!("{SINGLE_NODE_HEADER}{CLUSTER}{}{node}", datacenter_table(datacenter)))
}

/// The text of [`single_node`] with another name of the cluster.
pub fn with_cluster(text: &str, cluster: &Name) -> String {
    text.replacen(CLUSTER, &format!("cluster = \"{cluster}\"\n"), 1)
}

/// The text of [`single_node`] with another free port. None if the user wrote the file, and so
/// chose the port.
pub fn with_other_port(text: &str, node: &Node) -> Result<Option<String>> {
    let is_loopback_ip =
        matches!(node.address(), Address::Ip(address) if address.ip().is_loopback());
    if !text.starts_with(SINGLE_NODE_HEADER) || !is_loopback_ip || node.bind.is_some() {
        return Ok(None);
    }
    with_address(text, node, Address::Ip(lasting_ports(1)?)).map(Some)
}

/// A new cluster: a log node and two views on each machine, one of which is an api node, too.
pub fn machines(machines: &[Machine]) -> String {
    format!(
        "{MACHINES_HEADER}{CLUSTER}{}",
        machines.iter().map(Machine::tables).collect::<String>()
    )
}

/// Adds machines to the text of a single node, whose settings and comments stay. The node keeps its
/// name, datacenter and roles, because its log and its certificate have them. It moves to the
/// address of the first machine, and gets a second view beside it.
pub fn grown(text: &str, node: &Node, machines: &[Machine]) -> Result<String> {
    let (first, others) = machines.split_first().context("name at least one machine")?;
    ensure!(
        first.datacenter == node.datacenter,
        "the first machine is that of node {}, whose datacenter is `{}` and cannot be renamed to \
         `{}`",
        node.name,
        node.datacenter,
        first.datacenter
    );
    let text =
        with_address(&text.replacen(SINGLE_NODE_HEADER, MACHINES_HEADER, 1), node, first.port(1))?;
    let second_view = node_table(&first.datacenter, "2", &[Role::View], first.port(2));
    Ok(format!(
        "{}\n{second_view}{}",
        text.trim_end(),
        others.iter().map(Machine::tables).collect::<String>()
    ))
}

/// Writes the `topology.toml` of the repository, on free ports and without DNS.
pub fn write_example(file: &Path) -> Result<Topology> {
    const EXAMPLE: &str = include_str!("../../../../../topology.toml");
    let example = Topology::parse(EXAMPLE, "the built-in topology")?;
    let tables =
        &EXAMPLE[EXAMPLE.find("\n[log]").context("the built-in topology has no [log]")?..];
    let mut text = format!("{EXAMPLE_HEADER}{CLUSTER}{tables}");
    let first = Address::Ip(lasting_ports(example.nodes.len() as u16)?);
    for (port, node) in (first.port()..).zip(&example.nodes) {
        text = with_address(&text, node, first.with_port(port))?;
    }
    write(file, &text)
}

/// Checks a text, and replaces the file by it. Readers see all of the old or all of the new file,
/// also after a crash.
pub fn write(file: &Path, text: &str) -> Result<Topology> {
    let topology = Topology::parse(text, "the new topology")?;
    let replace = || -> io::Result<()> {
        fs::create_dir_all(files::directory_of(file))?;
        files::replace(file, text.as_bytes(), files::ORDINARY, Writers::One)
    };
    replace().with_context(|| format!("cannot write {}", file.display()))?;
    Ok(topology)
}

impl Machine {
    fn port(&self, offset: u16) -> Address {
        self.address.with_port(self.address.port().saturating_add(offset))
    }

    fn tables(&self) -> String {
        self.tables_of(Kind::Full)
    }

    /// The tables of its datacenter and of its nodes.
    pub(super) fn tables_of(&self, kind: Kind) -> String {
        let datacenter = &self.datacenter;
        let (table, log) = (
            datacenter_table(datacenter),
            node_table(datacenter, "log", &[Role::Log], self.port(0)),
        );
        let views = node_table(datacenter, "1", &[Role::View, Role::Api], self.port(1))
            + &node_table(datacenter, "2", &[Role::View], self.port(2));
        match kind {
            Kind::Full => format!("{table}{log}{views}"),
            Kind::Witness => format!("{table}witness = true\n{log}"),
            Kind::ReadRegion => format!("{table}read_region = true\n{log}{views}"),
        }
    }
}

fn datacenter_table(datacenter: &Name) -> String {
    format!("\n[[datacenter]]\nname = \"{datacenter}\"\n")
}

fn node_table(datacenter: &Name, suffix: &str, roles: &[Role], address: Address) -> String {
    let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
    format!(
        "\n[[node]]\nname = \"{datacenter}-{suffix}\"\ndatacenter = \"{datacenter}\"\nroles = \
         {roles:?}\naddress = \"{address}\"\n"
    )
}

fn with_address(text: &str, node: &Node, address: Address) -> Result<String> {
    let old = format!("\"{}\"", node.address());
    ensure!(
        text.contains(&old),
        "the address of {} cannot be changed: write it as address = {old}",
        node.name
    );
    Ok(text.replace(&old, &format!("\"{address}\"")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Topology {
        Topology::parse(text, "topology.toml").unwrap()
    }

    fn three_machines() -> Vec<Machine> {
        let machine = |n: u8| Machine {
            datacenter: format!("dc{n}").parse().unwrap(),
            address: Address::Ip(([192, 0, 2, n], FIRST_PORT).into()),
        };
        [1, 2, 3].map(machine).into()
    }

    #[test]
    fn a_single_node_keeps_its_identity_and_its_settings_when_it_grows() {
        let text = single_node(&FIRST_DATACENTER.parse().unwrap()).unwrap()
            + "\n[query]\nmemory_mib = 7 # small";
        let before = parse(&text);
        let node = before.single_node().unwrap();
        let after = parse(&grown(&text, node, &three_machines()).unwrap());
        assert_eq!(after.identity(&after.nodes[0]), before.identity(node));
        assert_eq!(after.nodes[0].address.to_string(), "192.0.2.1:7101");
        assert_eq!(
            (after.query.memory_mib, after.datacenters.len(), after.nodes.len()),
            (Some(7), 3, 8)
        );
        let renamed = grown(&text, node, &three_machines()[1..]).unwrap_err().to_string();
        assert!(renamed.contains("`dc1` and cannot be renamed to `dc2`"), "{renamed}");
    }

    #[test]
    fn new_clusters_have_no_warnings() {
        assert_eq!(parse(&machines(&three_machines())).warnings(), [""; 0]);
        let folder = tempfile::tempdir().unwrap();
        let example = write_example(&folder.path().join("new/topology.toml")).unwrap();
        assert_eq!(
            (example.nodes.len(), example.has_zone(), example.warnings().len()),
            (18, false, 0)
        );
    }
}
