//! The topology of a running cluster, and its changes.

use crate::SimCluster;
use crate::cluster::name_of;
use crate::network::{Host, address};
use anyhow::{Context, Result};
use beam_wire::env::DnsError;
use beam_wire::message::view::Served;
use beam_wire::topology::{LiveTopology, Node, Topology, TopologyFile, service_name};
use beam_wire::{Name, Role};
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

impl SimCluster {
    /// A node of the topology. Panics if there is none of this name.
    pub fn node(&self, name: impl Display) -> Node {
        let name = name_of(name);
        self.topology.node(&name).unwrap_or_else(|| panic!("no node {name}")).clone()
    }

    /// The names of the nodes with a role.
    pub fn names(&self, role: Role) -> Vec<Name> {
        self.topology.nodes_with(role).map(|node| node.name.clone()).collect()
    }

    /// The names of the nodes of a datacenter.
    pub fn names_in(&self, datacenter: impl Display) -> Vec<Name> {
        self.topology.nodes_in(&name_of(datacenter)).map(|node| node.name.clone()).collect()
    }

    /// The names of the nodes of a datacenter that have a role.
    pub fn names_with(&self, role: Role, datacenter: impl Display) -> Vec<Name> {
        let mut names = self.names_in(datacenter);
        names.retain(|name| self.node(name).has_role(role));
        names
    }

    /// Changes `topology.toml`. Running nodes keep the topology that they have, until
    /// [`SimCluster::reload_topology`].
    pub fn edit_topology(&mut self, change: impl FnOnce(&mut Topology)) {
        change(Arc::make_mut(&mut self.topology));
    }

    /// Changes what a view serves by `topology.toml`. A view that serves nothing is a spare.
    pub fn set_serves(&mut self, view: impl Display, serves: Vec<Served>) {
        let view = name_of(view);
        let mut nodes = Arc::make_mut(&mut self.topology).nodes.iter_mut();
        nodes.find(|node| node.name == view).expect("a node of the topology").serves = serves;
    }

    /// Gives the topology to all running nodes and their direct callers, as if it were copied to
    /// their files.
    pub fn reload_topology(&self) -> Result<()> {
        self.of_clients.iter().for_each(|topology| topology.set(Topology::clone(&self.topology)));
        for (name, node) in &self.running {
            let reloaded =
                node.topology().get().reload(&self.topology, std::slice::from_ref(name))?;
            node.topology().set(reloaded.topology);
        }
        Ok(())
    }

    /// Lets a running node follow a topology file, as `beam node` does.
    pub fn follow_file(&self, name: &Name, path: PathBuf) -> Result<()> {
        let node = self.running.get(name).with_context(|| format!("{name} does not run"))?;
        let file =
            TopologyFile { path, topology: node.topology().clone(), own: vec![name.clone()] };
        let env = self.env();
        env.tasks()
            .serve("topology.follow", file.follow(env.clone(), futures::stream::empty()))
            .detach();
        Ok(())
    }

    /// The topology for a client, which [`SimCluster::reload_topology`] changes.
    pub fn live_topology(&mut self) -> LiveTopology {
        let topology = LiveTopology::new(self.topology.clone());
        self.of_clients.push(topology.clone());
        topology
    }

    /// Starts a node that is in DNS, but not in the topology of running nodes. Its address is
    /// assigned here.
    pub async fn join_node(&mut self, node: Node) -> Result<()> {
        let name = node.name.clone();
        self.add_node(node);
        self.start_node(&name).await
    }

    /// Adds a node like [`SimCluster::join_node`], but does not start it.
    pub fn add_node(&mut self, node: Node) {
        self.joined += 1;
        let address = address(self.number_of(&node.datacenter), Host::JoinedNode, self.joined);
        if node.has_role(Role::Log) {
            self.add_log_disk(&node.name);
        }
        let node = Node { address: address.into(), bind: None, ..node };
        self.edit_topology(|topology| topology.nodes.push(node));
        self.set_links();
        self.publish_dns();
    }

    /// Removes a node from DNS and the topology, and shuts it down.
    pub async fn retire_node(&mut self, name: impl Display) {
        let name = name_of(name);
        self.edit_topology(|topology| topology.nodes.retain(|node| node.name != name));
        self.publish_dns();
        self.stop_node(&name).await;
    }

    /// Removes a datacenter from the topology and from DNS. It stops no node.
    pub fn remove_datacenter(&mut self, datacenter: &Name) {
        self.numbered = self.all_datacenters().cloned().collect();
        Arc::make_mut(&mut self.topology).remove_datacenter(datacenter);
        for role in Role::ALL {
            let service = service_name(role, datacenter, &self.topology.zone);
            self.world.dns().set(&service, Err(DnsError::NoSuchName(service.clone())));
        }
    }

    /// The number of a datacenter in its addresses, from 1.
    pub(crate) fn number_of(&self, datacenter: &Name) -> u8 {
        let position = self.all_datacenters().position(|other| other == datacenter);
        position.expect("a datacenter of the topology") as u8 + 1
    }

    /// Returns the datacenters of the topology, and those that were removed from it.
    fn all_datacenters(&self) -> impl Iterator<Item = &Name> {
        self.numbered
            .iter()
            .chain(self.topology.datacenters.iter().filter(|name| !self.numbered.contains(name)))
    }
}
