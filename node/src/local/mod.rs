//! A whole cluster in one process: what `demo` and `dev` run.
//!
//! Every node has its own tasks, its own endpoint on a real UDP socket and its own certificate; the nodes share only the process.
//! Killing a node aborts all its tasks at one instant and closes its socket without a message, as the loss of a machine would. Unsynced
//! writes survive, though; the simulation covers their loss.

pub mod ports;
pub mod wan;

use crate::discovery::DnsServer;
use crate::node::{Ending, Node, NodeOptions};
use anyhow::{Context, Result};
use beam_certs::Credentials;
use beam_client::{Client, ClientOptions};
use beam_wire::env::dns::Resolver;
use beam_wire::env::{Env, Sizes};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name, Role};
use futures::future::{FutureExt, pending, select_all};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wan::Wan;

/// The clients that a local cluster has certificates for.
pub const CLIENTS: [(&str, ClientRole); 3] =
    [("reader", ClientRole::Reader), ("writer", ClientRole::Writer), ("admin", ClientRole::Admin)];

/// A running cluster.
pub struct Local {
    topology: Arc<Topology>,
    directory: PathBuf,
    wan: Wan,
    resolver: Arc<Resolver>,
    sizes: Sizes,
    running: BTreeMap<Name, Node>,
    _dns: DnsServer,
}

impl Local {
    /// Starts the DNS server at `dns` (any free port for 0), then every node of the topology.
    /// `directory` keeps certificates and data between runs.
    pub async fn start(topology: Topology, directory: &Path, dns: SocketAddr, wan: Wan) -> Result<Local> {
        Local::start_with_sizes(topology, directory, dns, wan, Sizes::default()).await
    }

    /// As [`Local::start`], with other sizes in all nodes.
    pub async fn start_with_sizes(
        topology: Topology,
        directory: &Path,
        dns: SocketAddr,
        wan: Wan,
        sizes: Sizes,
    ) -> Result<Local> {
        let topology = Arc::new(topology);
        let bare = Env::real(Arc::new(Resolver::new(&[])?));
        let dns = DnsServer::start(&bare, &topology, dns).await.context("cannot start the DNS server")?;
        let resolver = Arc::new(Resolver::new(&[dns.address()])?);
        let mut local = Local {
            topology: topology.clone(),
            directory: directory.to_owned(),
            wan,
            resolver,
            sizes,
            running: BTreeMap::new(),
            _dns: dns,
        };
        certify(&bare, &topology, &local.certs())?;
        local.start_missing().await?;
        Ok(local)
    }

    /// The cluster's topology.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Where the certificates are.
    pub fn certs(&self) -> PathBuf {
        self.directory.join("certs")
    }

    /// The environment of a client in a datacenter, at the distances of the emulated WAN.
    pub fn env(&self, datacenter: &Name) -> Env {
        self.env_of(datacenter, &[])
    }

    fn env_of(&self, datacenter: &Name, roles: &[Role]) -> Env {
        Env::with_sizes(self.resolver.clone(), self.wan.sockets(datacenter, roles), self.sizes.clone())
    }

    /// The certificate of one of [`CLIENTS`], or of a node.
    pub fn credentials(&self, name: &str) -> Result<Credentials> {
        Ok(Credentials::load(&self.certs(), name)?)
    }

    /// Starts the nodes that don't run, each from its own disk.
    pub async fn start_missing(&mut self) -> Result<()> {
        for node in &self.topology.clone().nodes {
            self.start_node(&node.name).await?;
        }
        Ok(())
    }

    /// Starts a node, unless it runs.
    async fn start_node(&mut self, name: &Name) -> Result<()> {
        if self.running.contains_key(name) {
            return Ok(());
        }
        let node = self.topology.node(name).with_context(|| format!("the topology has no node {name}"))?;
        let env = self.env_of(&node.datacenter, &node.roles).child(name.as_str());
        let options = NodeOptions::in_directory(
            &env,
            self.topology.clone(),
            name.clone(),
            &self.certs(),
            &self.directory.join("nodes").join(name.as_str()),
        )?;
        let node = Node::start(env, options).await.with_context(|| format!("cannot start node {name}"))?;
        self.running.insert(name.clone(), node);
        Ok(())
    }

    fn nodes_of(&self, datacenter: &Name) -> Vec<Name> {
        self.topology.nodes_in(datacenter).map(|n| n.name.clone()).collect()
    }

    /// Kills all nodes of the datacenter at one instant.
    pub async fn lose_datacenter(&mut self, datacenter: &Name) {
        self.kill(&self.nodes_of(datacenter)).await;
    }

    /// Kills nodes at one instant.
    pub async fn kill(&mut self, nodes: &[Name]) {
        let lost: Vec<_> = nodes.iter().filter_map(|n| self.running.remove(n)).collect();
        for node in &lost {
            node.kill();
        }
        for node in lost {
            node.gone().await;
        }
    }

    /// Restarts the nodes of a datacenter, each from its own disk.
    pub async fn return_datacenter(&mut self, datacenter: &Name) -> Result<()> {
        for name in self.nodes_of(datacenter) {
            self.start_node(&name).await?;
        }
        Ok(())
    }

    /// A client with the role admin in a datacenter, which uses the api nodes of the `allowed` ones.
    pub async fn connect(&self, datacenter: &Name, allowed: &[Name]) -> Result<Client> {
        let env = self.env(datacenter).child("client");
        let options = ClientOptions::new(&self.topology.zone, allowed.to_vec(), self.credentials("admin")?.tls(&env)?);
        Ok(Client::connect(env, options.prefer(datacenter)).await?)
    }

    /// Waits until a node must stop or restart. Safe to cancel.
    pub async fn ended(&self) -> (Name, Ending) {
        let ends = self.running.iter().map(|(name, node)| async { (name.clone(), node.ended().await) }.boxed_local());
        // All datacenters may be stopped.
        select_all(ends.chain([pending().boxed_local()])).await.0
    }

    /// Stops a node gracefully, and starts it again.
    pub async fn restart(&mut self, name: &Name) -> Result<()> {
        if let Some(node) = self.running.remove(name) {
            node.stop().await;
        }
        self.start_node(name).await
    }

    /// Stops every node gracefully.
    pub async fn stop(self) {
        futures::future::join_all(self.running.into_values().map(Node::stop)).await;
    }
}

/// Issues the certificates of all nodes and of [`CLIENTS`] that are missing in `certs` or about to expire.
pub fn certify(env: &Env, topology: &Topology, certs: &Path) -> Result<()> {
    let cluster = &topology.cluster;
    let nodes = topology.nodes.iter().map(|n| topology.identity(n));
    let clients = CLIENTS
        .iter()
        .map(|(name, role)| Identity::client(cluster.clone(), Name::new(*name).expect("these are names"), *role));
    let identities: Vec<Identity> = nodes.chain(clients).collect();
    beam_certs::ensure(env, certs, cluster, &identities)?;
    Ok(())
}
