//! The one builder of topologies, and their text for processes.

use anyhow::{Context, Result, ensure};
use beam_control::partitions::topology_lines;
use beam_server::local::ports::free_address;
use beam_wire::Partitioning;
use beam_wire::message::view::Served;
use beam_wire::topology::{Link, Node, Topology};
use beam_wire::{Name, Range, Role, Space};
use std::fmt::{Display, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Makes a topology. Its methods panic on invalid names.
#[must_use]
pub struct TopologyBuilder(Topology);

impl TopologyBuilder {
    /// The `topology.toml` at the root of the repository: in each of `va`, `or` and `ie` a log
    /// node, two replicas of two partitions, and an api node.
    pub fn standard() -> Self {
        Self(
            Topology::parse(include_str!("../../../../topology.toml"), "topology.toml")
                .expect("it is valid"),
        )
    }

    /// These datacenters, without nodes and links, and with default settings.
    pub fn new(datacenters: &[&str]) -> Self {
        Self(Topology {
            federation: Default::default(),
            datacenters: datacenters.iter().copied().map(name).collect(),
            log: Default::default(),
            verdicts: Default::default(),
            links: Vec::new(),
            nodes: Vec::new(),
            ..Self::standard().0
        })
    }

    /// Adds a node. As a view, it holds all data.
    pub fn node(mut self, node: &str, datacenter: &str, roles: &[Role]) -> Self {
        let mut roles = roles.to_vec();
        roles.sort_unstable();
        let serves = if roles.contains(&Role::View) { partition(1, 1) } else { Vec::new() };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        self.0.nodes.push(Node {
            name: name(node),
            datacenter: name(datacenter),
            roles,
            serves,
            address: address.into(),
            bind: None,
        });
        self
    }

    /// Limits the view that was added last to partition `i` of `n`, counted from 1.
    pub fn partition(mut self, i: u32, n: u32) -> Self {
        self.0.nodes.last_mut().expect("a view was added").serves = partition(i, n);
        self
    }

    /// Gives the last node a partition, counted from 1, of any partitioning.
    pub fn partition_of(mut self, number: u32, partitioning: Partitioning) -> Self {
        self.0.nodes.last_mut().expect("a view was added").serves = serves_of(number, partitioning);
        self
    }

    /// Adds a spare view node.
    pub fn spare(self, node: &str, datacenter: &str) -> Self {
        let mut builder = self.node(node, datacenter, &[Role::View]);
        builder.0.nodes.last_mut().expect("it was just added").serves.clear();
        builder
    }

    /// Adds a node named `PREFIX-DATACENTER` to each datacenter.
    pub fn everywhere(self, prefix: &str, roles: &[Role]) -> Self {
        let add =
            |builder: Self, at: Name| builder.node(&format!("{prefix}-{at}"), at.as_str(), roles);
        self.0.datacenters.clone().into_iter().fold(self, add)
    }

    /// Adds the network between two datacenters.
    pub fn link(mut self, a: &str, b: &str, round_trip_ms: u64) -> Self {
        let round_trip = Duration::from_millis(round_trip_ms);
        self.0.links.push(Link { between: (name(a), name(b)), round_trip, reserved_mbit: None });
        self
    }

    /// Changes settings, or anything else.
    pub fn with(mut self, change: impl FnOnce(&mut Topology)) -> Self {
        change(&mut self.0);
        self
    }

    /// The topology for a simulation, which assigns addresses itself.
    pub fn build(self) -> Topology {
        self.0
    }

    /// The topology with free ports of loopback for its nodes and its DNS server.
    pub fn build_on_loopback(mut self) -> Result<Topology> {
        self.0.dns.servers = vec![free_address()?];
        for node in &mut self.0.nodes {
            node.address = free_address()?.into();
        }
        Ok(self.0)
    }
}

impl From<Topology> for TopologyBuilder {
    fn from(topology: Topology) -> Self {
        Self(topology)
    }
}

/// The name of a node or a datacenter. Panics if it is invalid.
pub fn name(text: &str) -> Name {
    Name::new(text).expect("tests use valid names")
}

/// Partition `i` of `n`, counted from 1, in all spaces.
pub fn partition(i: u32, n: u32) -> Vec<Served> {
    Space::ALL.map(|space| Served { space, range: Range::partition(i - 1, n) }).into()
}

/// All spaces of a partition, counted from 1, of any partitioning.
pub fn serves_of(number: u32, partitioning: Partitioning) -> Vec<Served> {
    let ranges = partitioning.ranges().swap_remove(number as usize - 1);
    Space::ALL
        .iter()
        .flat_map(|space| ranges.iter().map(|range| Served { space: *space, range: *range }))
        .collect()
}

/// The content of a `topology.toml`.
///
/// # Errors
/// If the topology is invalid, or has a setting that this function does not write yet.
pub fn to_toml(topology: &Topology) -> Result<String> {
    let Topology {
        cluster,
        zone,
        dns,
        log,
        verdicts,
        view,
        query,
        links,
        datacenters,
        witnesses,
        read_regions,
        nodes,
        ..
    } = topology;
    let mut text = format!(
        "cluster = \"{cluster}\"\nzone = \"{zone}\"\n[dns]\nservers = {}\n",
        list(&dns.servers)
    );
    writeln!(
        text,
        "[verdicts]\nslots_log2 = {}\nwindow = {}",
        verdicts.slots_log2, verdicts.window
    )?;
    text += "[log]\n";
    text += &optional("preferred", log.preferred.as_ref().map(quoted));
    text += "[view]\n";
    text += &optional("copy_mib_per_second", view.copy_mib_per_second);
    text += &optional("checkpoint", view.checkpoint);
    text += &optional("cache_mib", view.cache_mib);
    text += &optional("scan_hours", view.scan_hours);
    text += &optional(
        "spare_after",
        view.spare_after.map(|after| quoted(format!("{}s", after.as_secs()))),
    );
    text += "[query]\n";
    text += &optional("memory_mib", query.memory_mib);
    text += &optional("hedge", query.hedge);
    text += &optional("waiting", query.waiting);
    for datacenter in datacenters {
        writeln!(text, "[[datacenter]]\nname = \"{datacenter}\"")?;
        text += &optional("witness", witnesses.contains(datacenter).then_some(true));
        text += &optional("read_region", read_regions.contains(datacenter).then_some(true));
    }
    for Link { between: (a, b), round_trip, .. } in links {
        writeln!(
            text,
            "[[link]]\nbetween = {}\nround_trip_ms = {}",
            list(&[a, b]),
            round_trip.as_millis()
        )?;
    }
    for node @ Node { name, datacenter, roles, serves, address, bind } in nodes {
        writeln!(text, "[[node]]\nname = \"{name}\"\ndatacenter = \"{datacenter}\"")?;
        writeln!(text, "roles = {}\naddress = \"{address}\"", list(roles))?;
        text += &optional("bind", bind.map(quoted));
        text += &optional("spare", node.is_spare().then_some(true));
        if !serves.is_empty() {
            writeln!(text, "{}", topology_lines(serves).context("a view holds partitions")?)?;
        }
    }
    ensure!(
        Topology::parse(&text, "topology.toml")? == *topology,
        "this text lacks a setting of {topology:?}:\n{text}"
    );
    Ok(text)
}

fn optional(key: &str, value: Option<impl Display>) -> String {
    value.map_or(String::new(), |value| format!("{key} = {value}\n"))
}

fn list(values: &[impl Display]) -> String {
    format!("[{}]", values.iter().map(quoted).collect::<Vec<_>>().join(", "))
}

fn quoted(value: impl Display) -> String {
    format!("\"{value}\"")
}
