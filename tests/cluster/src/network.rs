//! The addresses of a cluster, its links, and its DNS.

use crate::SimCluster;
use crate::cluster::name_of;
use beam_wire::Role;
use beam_wire::env::sim::Link;
use beam_wire::env::{SrvAnswer, SrvTarget};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;

/// Addresses for clients in each datacenter. Further clients share them.
pub(crate) const CLIENTS_MAX: u8 = 12;

/// The kind of a host, which is the third byte of its address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Host {
    InitialNode = 0,
    Client = 1,
    JoinedNode = 2,
}

pub(crate) fn address(datacenter: u8, host: Host, number: u8) -> SocketAddr {
    let port = if host == Host::Client { 5000 } else { 4433 };
    SocketAddr::from(([10, datacenter, host as u8, number], port))
}

impl SimCluster {
    /// The address of a node.
    pub fn address(&self, node: impl Display) -> SocketAddr {
        self.node(node).bind()
    }

    /// All addresses that nodes and clients of a datacenter can have.
    pub fn addresses(&self, datacenter: impl Display) -> Vec<SocketAddr> {
        let datacenter = &name_of(datacenter);
        let clients =
            (1..=CLIENTS_MAX).map(|n| address(self.number_of(datacenter), Host::Client, n));
        self.topology.nodes_in(datacenter).map(|node| node.bind()).chain(clients).collect()
    }

    /// Replaces the link between two nodes.
    pub fn set_link(&self, one: impl Display, other: impl Display, link: Link) {
        self.world.net().set_link(self.address(one), self.address(other), link);
    }

    /// Partitions two groups of nodes from each other.
    pub fn part(&self, these: &[impl Display], those: &[impl Display]) {
        let these = Vec::from_iter(these.iter().map(|node| self.address(node)));
        let those = Vec::from_iter(those.iter().map(|node| self.address(node)));
        self.world.net().part(&these, &those);
    }

    /// Partitions the nodes with one role from those with another.
    pub fn part_roles(&self, one: Role, other: Role) {
        self.part(&self.names(one), &self.names(other));
    }

    /// Partitions a datacenter from all others. Its nodes keep running.
    pub fn cut_off(&self, datacenter: impl Display) {
        let datacenter = &name_of(datacenter);
        let here = self.addresses(datacenter);
        for other in self.topology.datacenters.iter().filter(|d| *d != datacenter) {
            self.world.net().part(&here, &self.addresses(other));
        }
    }

    /// Ends the partition between two groups of nodes, and no other.
    pub fn join(&self, these: &[impl Display], those: &[impl Display]) {
        for one in these.iter().map(|node| self.address(node)) {
            for other in those.iter().map(|node| self.address(node)) {
                self.world.net().mend(one, other);
                self.world.net().mend(other, one);
            }
        }
    }

    /// Ends all partitions.
    pub fn heal(&self) {
        self.world.net().heal();
    }

    /// Lets the links between datacenters lose this share of packets.
    pub fn set_loss(&mut self, loss: f64) {
        self.loss = loss;
        self.set_links();
    }

    /// Gives the links between datacenters the round trips of the topology.
    pub(crate) fn set_links(&self) {
        for link in &self.topology.links {
            let latency = link.round_trip / 2;
            let link_is = Link { jitter: latency / 30, loss: self.loss, ..Link::of(latency) };
            for a in self.addresses(&link.between.0) {
                for b in self.addresses(&link.between.1) {
                    self.world.net().set_link(a, b, link_is);
                }
            }
        }
    }

    /// Makes DNS name the nodes of the topology.
    pub fn publish_dns(&self) {
        let mut answers: BTreeMap<String, Vec<SrvTarget>> = BTreeMap::new();
        for record in self.topology.srv_records() {
            let node = self
                .topology
                .nodes
                .iter()
                .find(|n| record.target.starts_with(&format!("{}.", n.name)));
            let node = node.expect("records come from nodes");
            answers.entry(record.service.clone()).or_default().push(SrvTarget {
                priority: record.priority,
                weight: record.weight,
                port: record.port,
                target: record.target.clone(),
                addresses: vec![node.bind().ip()],
                alias: None,
            });
        }
        for (name, targets) in answers {
            self.world.dns().set(&name, Ok(SrvAnswer { targets, ttl: self.dns_ttl }));
        }
    }
}
