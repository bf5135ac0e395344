//! The nodes of one process: a whole cluster for `demo` and `dev`, or the one node of `serve`.
//!
//! Every node has its own tasks, its own endpoint on a real UDP socket and its own certificate; the
//! nodes share only the process. Killing a node aborts all its tasks at one instant and closes its
//! socket without a message, as the loss of a machine would. Unsynced writes survive, though; the
//! simulation covers their loss.

pub mod checks;
mod dns;
pub mod edit;
pub mod lock;
pub mod ports;
pub mod template;
pub mod traffic;
pub mod wan;

use crate::discovery::DnsServer;
use crate::node::{Ending, FromBackup, Node, NodeOptions};
use anyhow::{Context, Result};
use beam_certs::Credentials;
use beam_client::{Client, ClientOptions, config};
use beam_control::telemetry::audit::Audit;
use beam_cores::Cores;
use beam_wire::env::dns::Resolver;
use beam_wire::env::{Dns, Env, Sizes, Task};
use beam_wire::quic::OwnNode;
use beam_wire::topology::{LiveTopology, Topology, TopologyFile};
use beam_wire::{ClientRole, Identity, Name, Role};
use dns::LocalDns;
use futures::future::{FutureExt, join_all, pending, select_all};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use wan::{Lab, Wan};

/// The clients that a local cluster has certificates for.
pub const CLIENTS: [(&str, ClientRole); 3] =
    [("reader", ClientRole::Reader), ("writer", ClientRole::Writer), ("admin", ClientRole::Admin)];

/// The directory of certificates and data, beside the topology.
pub const DATA: &str = "beam-data";

/// How often certificates are checked. An authority is replaced in its last two hours, so this must
/// be shorter.
const CERTIFY_EVERY: Duration = Duration::from_secs(3600);

/// A running cluster, or its part in this process.
pub struct Local {
    /// The backup that nodes are started from.
    pub backup: Option<FromBackup>,
    audit: Option<Audit>,
    /// The topology at the start.
    topology: Arc<Topology>,
    /// The topology as the nodes have it now.
    live: LiveTopology,
    /// The nodes of this process, whether they run or not.
    own: Vec<Name>,
    /// A gateway runs in this process, and needs a part of its memory.
    has_gateway: bool,
    directory: PathBuf,
    wan: Wan,
    resolver: Arc<dyn Dns>,
    sizes: Sizes,
    cores: Option<Cores>,
    running: BTreeMap<Name, Node>,
    /// The node of a process that has only one. Its clients call it in memory.
    only_node: OwnNode,
    dns: Option<Arc<DnsServer>>,
    following: Vec<Task>,
    _certifying: Option<Task>,
}

/// What the nodes of a [`Local`] start with, beside their topology.
#[derive(Default)]
pub struct LocalOptions {
    /// The sizes in all nodes.
    pub sizes: Sizes,
    /// The cores that all views share, if not those of the process.
    pub cores: Option<Cores>,
}

impl Local {
    /// Starts a DNS server at `dns` (any free port for 0) unless that is `None`, then every node of
    /// the topology. `directory` keeps certificates and data between runs.
    pub async fn start(
        topology: Topology,
        directory: &Path,
        dns: impl Into<Option<SocketAddr>>,
        wan: Wan,
    ) -> Result<Local> {
        Local::start_with(topology, directory, dns, wan, LocalOptions::default()).await
    }

    /// As [`Local::start`], with further options.
    pub async fn start_with(
        topology: Topology,
        directory: &Path,
        dns: impl Into<Option<SocketAddr>>,
        wan: Wan,
        LocalOptions { sizes, cores }: LocalOptions,
    ) -> Result<Local> {
        let mut local = Local { sizes, cores, ..Local::new(topology, directory, wan) };
        let env = Env::real(local.resolver.clone());
        if let Some(address) = dns.into() {
            let server = DnsServer::start(&env, &local.topology, address).await;
            let server = server.context("cannot start the DNS server")?;
            let resolver = Arc::new(Resolver::new(&[server.address()])?);
            local.resolver = Arc::new(LocalDns::asking(&local.live, resolver));
            local.dns = Some(Arc::new(server));
        }
        local.run(&env).await
    }

    /// Starts one node beside a gateway. The others of the topology, if there are any, run
    /// elsewhere.
    pub async fn start_one(
        topology: Topology,
        directory: &Path,
        node: Name,
        backup: Option<FromBackup>,
        audit: Option<Audit>,
    ) -> Result<Local> {
        let resolver = config::resolver(&topology)?;
        let wan = Wan::new(Lab::None, &topology)?;
        let env = Env::real(resolver.clone());
        let local = Local::new(topology, directory, wan);
        Local { own: vec![node], has_gateway: true, resolver, backup, audit, ..local }
            .run(&env)
            .await
    }

    fn new(topology: Topology, directory: &Path, wan: Wan) -> Local {
        let live = LiveTopology::new(topology.clone());
        Local {
            backup: None,
            audit: None,
            own: topology.nodes.iter().map(|node| node.name.clone()).collect(),
            has_gateway: false,
            resolver: Arc::new(LocalDns::without_server(&live)),
            live,
            topology: Arc::new(topology),
            directory: directory.to_owned(),
            wan,
            sizes: Sizes::default(),
            cores: None,
            running: BTreeMap::new(),
            only_node: OwnNode::default(),
            dns: None,
            following: Vec::new(),
            _certifying: None,
        }
    }

    async fn run(mut self, env: &Env) -> Result<Local> {
        let mut own = Topology::clone(&self.topology);
        own.nodes.retain(|node| self.own.contains(&node.name));
        certify(env, &own, &self.certs())?;
        let certifying = certify_regularly(env.clone(), Arc::new(own), self.certs());
        self._certifying = Some(env.tasks().serve("local.certify", certifying));
        self.start_missing().await?;
        Ok(self)
    }

    /// Lets the nodes and the clients of this process follow the changes of their topology file. It
    /// starts no further nodes.
    pub fn follow(&mut self, file: &Path) {
        let env = Env::real(self.resolver.clone());
        let file = TopologyFile {
            path: file.to_owned(),
            topology: self.live.clone(),
            own: self.own.clone(),
        };
        // SIGHUP is left alone: it ends the process when its terminal closes.
        let following = env
            .tasks()
            .serve("topology.follow", file.follow(env.clone(), futures::stream::empty()));
        let publishing = self.dns.clone().map(|dns| publish(env.clone(), dns, self.live.clone()));
        self.following =
            publishing.map(|task| env.tasks().serve("dns.publish", task)).into_iter().collect();
        self.following.push(following);
    }

    /// Takes over a file with other settings. Nodes use those that need a restart when they next
    /// start.
    pub fn read_topology(&self, file: &Path) -> Result<()> {
        self.live.set(Topology::load(file)?);
        Ok(())
    }

    /// The cluster's topology at the start.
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
        Env::with_sizes(
            self.resolver.clone(),
            self.wan.sockets(datacenter, roles),
            self.sizes.clone(),
        )
    }

    /// The certificate of one of [`CLIENTS`], or of a node.
    pub fn credentials(&self, name: &str) -> Result<Credentials> {
        Ok(Credentials::load(&self.certs(), name)?)
    }

    /// Starts the nodes that don't run, each from its own disk.
    pub async fn start_missing(&mut self) -> Result<()> {
        self.start_nodes(self.own.clone()).await
    }

    /// Starts those of these nodes that don't run, all at once: a log node waits for the others
    /// while it starts.
    async fn start_nodes(&mut self, mut names: Vec<Name>) -> Result<()> {
        names.retain(|name| !self.running.contains_key(name));
        let started = join_all(names.iter().map(|name| self.start_node(name))).await;
        let mut first_error = None;
        for (name, node) in names.into_iter().zip(started) {
            match node {
                Ok(node) => drop(self.running.insert(name, node)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    async fn start_node(&self, name: &Name) -> Result<Node> {
        let node =
            self.topology.node(name).with_context(|| format!("the topology has no node {name}"))?;
        let env = self.env_of(&node.datacenter, &node.roles).child(name.as_str());
        let directory = node_directory(&self.directory, name);
        let options = NodeOptions::in_directory(
            &env,
            self.live.get(),
            name.clone(),
            &self.certs(),
            &directory,
        )?;
        let mut options =
            NodeOptions { backup: self.backup.clone(), audit: self.audit.clone(), ..options };
        if let Some(cores) = &self.cores {
            options.view_store.cores = cores.clone();
        }
        let options = if self.has_gateway { options.beside_gateway() } else { options };
        let starting = Node::start_following(env, options, self.live.clone());
        let node = starting.await.with_context(|| format!("cannot start node {name}"))?;
        if self.own.len() == 1 {
            node.announce_as(&self.only_node);
        }
        Ok(node)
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

    /// Kills all nodes of this process at one instant, and deletes their data.
    pub async fn destroy(&mut self) -> Result<()> {
        self.kill(&self.own.clone()).await;
        for directory in self.own.iter().map(|node| node_directory(&self.directory, node)) {
            std::fs::remove_dir_all(&directory)
                .with_context(|| format!("cannot delete {}", directory.display()))?;
        }
        Ok(())
    }

    /// Restarts the nodes of a datacenter, each from its own disk.
    pub async fn return_datacenter(&mut self, datacenter: &Name) -> Result<()> {
        self.start_nodes(self.nodes_of(datacenter)).await
    }

    /// A client with the role admin in a datacenter, which uses the api nodes of the `allowed`
    /// ones. If these are all, it also uses those of datacenters that are added later.
    pub async fn connect(&self, datacenter: &Name, allowed: &[Name]) -> Result<Client> {
        let env = self.env(datacenter).child("client");
        let options = ClientOptions::new(
            &self.topology.zone,
            allowed.to_vec(),
            self.credentials("admin")?.tls(&env)?,
        );
        let client = Client::connect(env, options.prefer(datacenter)).await?;
        client.share_process_with(self.only_node.clone());
        client.watch_certificate(self.certs(), "admin")?;
        if allowed.len() == self.topology.datacenters.len() {
            client.follow_topology(&self.live);
        }
        Ok(client)
    }

    /// Whether a log node of this process knows a leader.
    pub async fn knows_leader(&self, name: &Name) -> bool {
        let Some(node) = self.running.get(name) else { return false };
        node.metrics()()
            .await
            .is_ok_and(|metrics| metrics.log.is_some_and(|log| log.info.leader.is_some()))
    }

    /// Waits until a node must stop or restart. Safe to cancel.
    pub async fn ended(&self) -> (Name, Ending) {
        let ends = self
            .running
            .iter()
            .map(|(name, node)| async { (name.clone(), node.ended().await) }.boxed_local());
        // All datacenters may be stopped.
        select_all(ends.chain([pending().boxed_local()])).await.0
    }

    /// Stops a node gracefully, and starts it again.
    pub async fn restart(&mut self, name: &Name) -> Result<()> {
        if let Some(node) = self.running.remove(name) {
            node.stop().await;
        }
        self.start_nodes(vec![name.clone()]).await
    }

    /// The nodes that run.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.running.values()
    }

    /// Stops every node gracefully.
    pub async fn stop(self) {
        join_all(self.running.into_values().map(Node::stop)).await;
    }
}

/// Where a node has its data, below the directory of a [`Local`].
pub fn node_directory(directory: &Path, node: &Name) -> PathBuf {
    directory.join("nodes").join(node.as_str())
}

/// Keeps the records of the DNS server those of the topology.
async fn publish(env: Env, dns: Arc<DnsServer>, topology: LiveTopology) {
    loop {
        let version = topology.version();
        if let Err(error) = dns.set(&env, &topology.get()).await {
            tracing::warn!("the DNS server keeps its records: {error}");
        }
        topology.changed_since(version).await;
    }
}

/// Nodes renew their own certificates, but those of clients would expire while the process runs.
async fn certify_regularly(env: Env, topology: Arc<Topology>, certs: PathBuf) {
    loop {
        env.sleep(CERTIFY_EVERY).await;
        let (clock, topology, certs) = (env.clone(), topology.clone(), certs.clone());
        if let Err(error) = env.blocking(move || certify(&clock, &topology, &certs)).await {
            tracing::warn!("certificates cannot be renewed: {error:#}");
        }
    }
}

/// Issues the certificates of all nodes and of [`CLIENTS`] that are missing in `certs` or about to
/// expire. If the key of the authority was moved elsewhere, that is left to its holder.
pub fn certify(env: &Env, topology: &Topology, certs: &Path) -> Result<()> {
    if certs.join("ca.pem").exists() && !certs.join("ca.key").exists() {
        return Ok(());
    }
    let cluster = &topology.cluster;
    let nodes = topology.nodes.iter().map(|n| topology.identity(n));
    let clients = CLIENTS.iter().map(|(name, role)| {
        Identity::client(cluster.clone(), Name::new(*name).expect("these are names"), *role)
    });
    let identities: Vec<Identity> = nodes.chain(clients).collect();
    beam_certs::ensure(env, certs, cluster, &identities)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On a busy machine, `beam dev` gave up with "DNS timed out" when it connected its gateway.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_client_connects_while_the_dns_server_does_not_answer() {
        let home = tempfile::tempdir().unwrap();
        let datacenter = Name::new("va").unwrap();
        let topology =
            Topology::parse(&template::single_node(&datacenter).unwrap(), "topology.toml").unwrap();
        let wan = Wan::new(Lab::None, &topology).unwrap();
        let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
        let mut cluster =
            Box::pin(Local::start(topology, home.path(), any_port, wan)).await.unwrap();

        // The server stops when it is dropped.
        cluster.dns = None;
        let client = cluster.connect(&datacenter, std::slice::from_ref(&datacenter)).await.unwrap();
        client.api_load().await.unwrap();

        client.close().await;
        cluster.stop().await;
    }
}
