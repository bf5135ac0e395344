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
use beam_wire::env::Sizes;
use beam_wire::env::dns::Resolver;
use beam_wire::env::wan::EmulatedWan;
use beam_wire::env::{Env, UdpSockets};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name};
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
    /// None if datacenters have no distance.
    wan: Option<EmulatedWan<Name>>,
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
            wan: wan.start().context("cannot emulate a WAN")?,
            resolver,
            sizes,
            running: BTreeMap::new(),
            _dns: dns,
        };
        local.certify(&bare)?;
        for name in topology.nodes.iter().map(|n| n.name.clone()) {
            local.start_node(&name).await?;
        }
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

    /// Issues certificates that are missing or about to expire.
    fn certify(&self, env: &Env) -> Result<()> {
        let cluster = &self.topology.cluster;
        let nodes = self.topology.nodes.iter().map(|n| self.topology.identity(n));
        let clients = CLIENTS
            .iter()
            .map(|(name, role)| Identity::client(cluster.clone(), Name::new(*name).expect("these are names"), *role));
        let identities: Vec<Identity> = nodes.chain(clients).collect();
        beam_certs::ensure(env, &self.certs(), cluster, &identities)?;
        Ok(())
    }

    /// An environment in a datacenter, at the distances of the emulated WAN.
    pub fn env(&self, datacenter: &Name) -> Env {
        let sockets = self.wan.as_ref().map(|wan| wan.sockets(datacenter.clone()));
        Env::with_sizes(self.resolver.clone(), sockets.unwrap_or_else(|| Arc::new(UdpSockets)), self.sizes.clone())
    }

    /// The certificate of one of [`CLIENTS`], or of a node.
    pub fn credentials(&self, name: &str) -> Result<Credentials> {
        Ok(Credentials::load(&self.certs(), name)?)
    }

    async fn start_node(&mut self, name: &Name) -> Result<()> {
        let node = self.topology.node(name).with_context(|| format!("the topology has no node {name}"))?;
        let env = self.env(&node.datacenter).child(name.as_str());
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
        let lost: Vec<_> = self.nodes_of(datacenter).iter().filter_map(|n| self.running.remove(n)).collect();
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
            if !self.running.contains_key(&name) {
                self.start_node(&name).await?;
            }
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
