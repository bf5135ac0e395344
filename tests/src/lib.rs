//! Whole clusters for tests: every node real, the world around them simulated.
//!
//! [`SimCluster`] runs the nodes of a topology in one thread on virtual time. Its network is in
//! memory, with latency and packet loss; its logs, and the tiny segments of its views, lose
//! unsynced writes when they crash.

pub mod backups;
pub mod checked;
pub mod recover;
pub mod view_disks;

use anyhow::{Context, Result};
use beam_certs::{Authority, days};
use beam_client::{Client, ClientOptions};
use beam_disk::budget::Budget;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_remote::log::RemoteLog;
use beam_server::local::checks;
use beam_server::node::{Ending, FromBackup, Node, NodeOptions, NotReady, log_options};
use beam_store::StoreOptions;
use beam_testbed::{TopologyBuilder, eventually};
use beam_wire::command::FORMAT;
use beam_wire::database::{Grant, Principal};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::env::{DnsError, Env, Size, Sizes, SrvAnswer, SrvTarget, Task};
use beam_wire::quic::{
    Directory, DirectoryOptions, Endpoint, EndpointOptions, NodeAddress, Peers, Target,
};
use beam_wire::topology::{self, LiveTopology, Topology, service_name};
use beam_wire::{ClientRole, Identity, LogIndex, Name, Role};
use futures::FutureExt;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use view_disks::ViewDisks;

pub use beam_wire::env::sim::seeds;

/// Longer than any test takes, in virtual time.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(3600);

/// Addresses for clients in each datacenter. Further clients share them.
const CLIENTS_MAX: u8 = 12;

/// A simulated cluster.
pub struct SimCluster {
    /// Clock, chance, network and DNS.
    pub world: SimWorld,
    /// The topology of the cluster, with simulated addresses.
    pub topology: Arc<Topology>,
    authority: Authority,
    disks: BTreeMap<Name, Arc<SimDisk>>,
    views: tempfile::TempDir,
    /// Replaces `views`.
    views_at: Option<PathBuf>,
    segments: Arc<ViewDisks>,
    running: BTreeMap<Name, Node>,
    /// How long new certificates are valid.
    pub lifetime: Duration,
    /// The databases that the certificates of new clients name; none for those of their role.
    pub grant: Option<Grant>,
    /// Where each node has a directory with its certificate, which it watches; none if certificates
    /// don't change.
    pub certs: Option<PathBuf>,
    /// The newest command format that a node reads, where it differs from [`FORMAT`].
    pub formats: BTreeMap<Name, u16>,
    /// Replaces the measurement of the room on the disks of views, from which their budget follows.
    pub room: Option<fn(&Path) -> u64>,
    /// Changes the options that nodes start with.
    pub adjust: fn(&mut NodeOptions),
    /// The backup that nodes start from.
    pub backup: Option<FromBackup>,
    /// The topologies that the directories of clients follow.
    of_clients: Vec<LiveTopology>,
    /// All datacenters as of the last removal of one, so that each keeps its addresses.
    numbered: Vec<Name>,
    clients: u8,
    joined: u8,
}

impl SimCluster {
    /// Starts every node of [`TopologyBuilder::standard`], after `change` was applied to it. Links
    /// have the topology's round trips and lose this share of packets.
    pub async fn start(
        world: SimWorld,
        loss: f64,
        change: impl FnOnce(&mut Topology),
    ) -> Result<SimCluster> {
        let mut cluster = SimCluster::prepare(world, loss, change)?;
        for node in cluster.topology.clone().nodes.iter() {
            cluster.start_node(&node.name).await?;
        }
        Ok(cluster)
    }

    /// As [`SimCluster::start`], without starting any node.
    pub fn prepare(
        world: SimWorld,
        loss: f64,
        change: impl FnOnce(&mut Topology),
    ) -> Result<SimCluster> {
        let mut topology = TopologyBuilder::standard().with(change).build();
        let datacenters = topology.datacenters.clone();
        let place = |dc: &Name| {
            datacenters.iter().position(|d| d == dc).expect("checked by the topology") as u8 + 1
        };
        for (number, node) in topology.nodes.iter_mut().enumerate() {
            node.address = address(place(&node.datacenter), 0, number as u8 + 1).into();
            node.bind = None;
        }
        // Stories have few facts, and should write segments all the same.
        let (sizes, direct_rows) = (world.sizes(), Sizes::tiny().get(Size::DirectRows));
        let world = match sizes.get(Size::DirectRows) > direct_rows {
            true => world.with_sizes(sizes.with(Size::DirectRows, direct_rows)),
            false => world,
        };
        let env = world.env("authority");
        let authority = Authority::create(&env, &topology.cluster, days(3650))?;
        let mut cluster = SimCluster {
            topology: Arc::new(topology),
            disks: BTreeMap::new(),
            views: tempfile::tempdir()?,
            views_at: None,
            segments: Arc::new(ViewDisks::new(world.env("segments"))),
            running: BTreeMap::new(),
            formats: BTreeMap::new(),
            lifetime: CERTIFICATE_LIFETIME,
            grant: None,
            certs: None,
            room: None,
            adjust: |_| {},
            backup: None,
            of_clients: Vec::new(),
            numbered: Vec::new(),
            clients: 0,
            joined: 0,
            authority,
            world,
        };
        cluster.set_links(loss);
        cluster.publish_dns();
        for node in cluster.topology.clone().nodes.iter() {
            if node.has_role(Role::Log) {
                let nature = cluster.world.env(&format!("disk-{}", node.name));
                cluster.disks.insert(
                    node.name.clone(),
                    Arc::new(SimDisk::new(&nature, SimDiskOptions::default())),
                );
            }
        }
        Ok(cluster)
    }

    fn place(&self, datacenter: &Name) -> u8 {
        self.all_datacenters().position(|d| d == datacenter).expect("a datacenter of the topology")
            as u8
            + 1
    }

    /// Returns the datacenters of the topology, and those that were removed from it.
    fn all_datacenters(&self) -> impl Iterator<Item = &Name> {
        self.numbered
            .iter()
            .chain(self.topology.datacenters.iter().filter(|name| !self.numbered.contains(name)))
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

    /// All addresses that nodes and clients of a datacenter can have.
    pub fn addresses(&self, datacenter: &Name) -> Vec<SocketAddr> {
        let clients = (1..=CLIENTS_MAX).map(|n| address(self.place(datacenter), 1, n));
        self.topology.nodes_in(datacenter).map(|n| n.bind()).chain(clients).collect()
    }

    fn set_links(&self, loss: f64) {
        for link in &self.topology.links {
            let latency = link.round_trip / 2;
            let link_is = Link { jitter: latency / 30, loss, ..Link::of(latency) };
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
            self.world.dns().set(&name, Ok(SrvAnswer { targets, ttl: Duration::from_secs(30) }));
        }
    }

    /// Starts a node with the data on its disks.
    pub async fn start_node(&mut self, name: &Name) -> Result<()> {
        let env = self.world.env(name.as_str());
        let options = self.node_options(name, &env)?;
        let live = LiveTopology::new(options.topology.clone());
        let started = env.scope(Node::start_following(env.clone(), options, live)).await?;
        self.running.insert(name.clone(), started);
        Ok(())
    }

    /// What a node starts with. Its certificate is new, by the clock of `issuer`.
    pub fn node_options(&self, name: &Name, issuer: &Env) -> Result<NodeOptions> {
        let node = self.topology.node(name).with_context(|| format!("no node {name}"))?;
        // Derived from the name, because it must survive restarts.
        let mut reset_key = [0; 64];
        for (byte, letter) in reset_key.iter_mut().zip(name.as_str().bytes().cycle()) {
            *byte = letter;
        }
        let credentials =
            self.authority.issue(issuer, &self.topology.identity(node), self.lifetime)?;
        let certs = self.certs.as_ref().map(|certs| certs.join(name.as_str()));
        if let Some(certs) = &certs {
            credentials.save(certs)?;
        }
        let mut options = NodeOptions {
            topology: self.topology.clone(),
            name: name.clone(),
            credentials,
            certs,
            data: None,
            watch: None,
            memory: None,
            format: self.formats.get(name).copied().unwrap_or(FORMAT),
            listen: node.bind(),
            log_disk: self.disks.get(name).map(|disk| disk.clone() as Arc<dyn beam_disk::Disk>),
            log_store: log_options(&self.topology, node).store,
            view_directory: self.view_directory(name),
            view_store: self.store_options(),
            view_copy_entries: None,
            reset_key,
            audit: None,
            backup: self.backup.clone(),
        };
        (self.adjust)(&mut options);
        Ok(options)
    }

    /// The certificate authority.
    pub fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Issues all further certificates with a new authority of this lifetime, which running nodes
    /// do not trust.
    pub fn replace_authority(&mut self, lifetime: Duration) -> Result<()> {
        self.authority = Authority::create(&self.env(), &self.topology.cluster, lifetime)?;
        Ok(())
    }

    /// The disk of a log node.
    pub fn disk(&self, name: &Name) -> Option<Arc<SimDisk>> {
        self.disks.get(name).cloned()
    }

    /// Gives a log node another disk, from its next start on.
    pub fn set_disk(&mut self, name: &Name, disk: SimDisk) {
        self.disks.insert(name.clone(), Arc::new(disk));
    }

    /// The data directory of a view.
    pub fn view_directory(&self, name: &Name) -> PathBuf {
        self.views_at.as_deref().unwrap_or(self.views.path()).join(name.as_str())
    }

    /// The options with which its views are opened.
    pub fn store_options(&self) -> StoreOptions {
        let tiny = StoreOptions::tiny();
        let budget = self.room.map_or(tiny.budget.clone(), Budget::new);
        // With tiny blocks, some megabytes would take minutes between datacenters.
        StoreOptions {
            disks: self.segments.clone(),
            block_bytes: 16 << 10,
            budget,
            sizes: self.world.sizes(),
            ..tiny
        }
    }

    /// The disks with the segments of a node's views.
    pub fn segment_disks(&self, name: &Name) -> Vec<SimDisk> {
        // A view deletes the real directory of the files that it has set aside, which leaves their
        // simulated disk.
        let aside = self.view_directory(name).join("aside");
        if !aside.exists() {
            self.segments.remove_below(&aside);
        }
        self.segments.below(&self.view_directory(name))
    }

    /// Kills a node. Its simulated disks lose unsynced writes as `loss` says.
    pub async fn kill_node(&mut self, name: &Name, loss: Loss) {
        let Some(node) = self.running.remove(name) else { return };
        self.world.kill(name.as_str());
        if let Some(disk) = self.disks.get(name) {
            disk.crash(loss);
        }
        self.segment_disks(name).iter().for_each(|disk| disk.crash(loss));
        node.gone().await;
    }

    /// Shuts a node down cleanly.
    pub async fn stop_node(&mut self, name: &Name) {
        if let Some(node) = self.running.remove(name) {
            node.stop().await;
            self.world.kill(name.as_str());
        }
    }

    /// Removes a node from DNS and the topology, and shuts it down.
    pub async fn retire_node(&mut self, name: &Name) {
        let mut topology = Topology::clone(&self.topology);
        topology.nodes.retain(|node| node.name != *name);
        self.topology = Arc::new(topology);
        self.publish_dns();
        self.stop_node(name).await;
    }

    /// Adds a node that is in DNS but not in the topology of running nodes. Its address is assigned
    /// here.
    pub async fn join_node(&mut self, node: topology::Node, loss: f64) -> Result<()> {
        let name = node.name.clone();
        self.add_node(node, loss);
        self.start_node(&name).await
    }

    /// As [`SimCluster::join_node`], without starting it.
    pub fn add_node(&mut self, node: topology::Node, loss: f64) {
        let name = node.name.clone();
        let mut topology = Topology::clone(&self.topology);
        self.joined += 1;
        let address = address(self.place(&node.datacenter), 2, self.joined);
        if node.has_role(Role::Log) {
            self.set_disk(
                &name,
                SimDisk::new(&self.world.env(&format!("disk-{name}")), SimDiskOptions::default()),
            );
        }
        topology.nodes.push(topology::Node { address: address.into(), bind: None, ..node });
        self.topology = Arc::new(topology);
        self.set_links(loss);
        self.publish_dns();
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
        let file = topology::TopologyFile {
            path,
            topology: node.topology().clone(),
            own: vec![name.clone()],
        };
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

    /// Whether a node is running.
    pub fn is_running(&self, name: &Name) -> bool {
        self.running.contains_key(name)
    }

    /// The check that a running node serves at `/health`.
    pub fn readiness(&self, name: &Name) -> Result<impl Fn() -> Result<(), NotReady> + use<>> {
        Ok(self.running.get(name).with_context(|| format!("{name} does not run"))?.readiness())
    }

    /// Restarts the nodes that have requested it. Fails if a node has failed.
    pub async fn restart_requested(&mut self) -> Result<()> {
        let ended = self
            .running
            .iter()
            .filter_map(|(name, node)| Some((name.clone(), node.ended().now_or_never()?)));
        for (name, ending) in ended.collect::<Vec<_>>() {
            match ending {
                Ending::Restart(_) => {
                    self.kill_node(&name, Loss::Unsynced).await;
                    self.start_node(&name).await?;
                }
                Ending::Failed(why) => anyhow::bail!("{name} failed: {why}"),
            }
        }
        Ok(())
    }

    /// Why a node has stopped by itself, if it has.
    pub fn ended(&self, name: &Name) -> Option<Ending> {
        self.running.get(name)?.ended().now_or_never()
    }

    /// Kills all nodes of a datacenter at once.
    pub async fn lose_datacenter(&mut self, datacenter: &Name, loss: Loss) {
        let names: Vec<Name> = self.topology.nodes_in(datacenter).map(|n| n.name.clone()).collect();
        for name in &names {
            self.world.kill(name.as_str());
        }
        for name in &names {
            self.kill_node(name, loss).await;
        }
    }

    /// Starts the nodes of a datacenter that are not running.
    pub async fn return_datacenter(&mut self, datacenter: &Name) -> Result<()> {
        let names: Vec<Name> = self.topology.nodes_in(datacenter).map(|n| n.name.clone()).collect();
        for name in names {
            if !self.running.contains_key(&name) {
                self.start_node(&name).await?;
            }
        }
        Ok(())
    }

    /// Partitions a datacenter from all others. Its nodes keep running.
    pub fn cut_off(&self, datacenter: &Name) {
        let here = self.addresses(datacenter);
        for other in self.topology.datacenters.iter().filter(|d| *d != datacenter) {
            self.world.net().part(&here, &self.addresses(other));
        }
    }

    /// A connection to the log for an administrator in a datacenter.
    pub fn log(&mut self, datacenter: &Name) -> Result<RemoteLog> {
        Ok(self.nodes(datacenter)?.2)
    }

    /// Connections to all nodes for an administrator in a datacenter.
    pub fn nodes(&mut self, datacenter: &Name) -> Result<(Peers, Directory, RemoteLog)> {
        self.clients += 1;
        let name = Name::new(format!("admin-{}", self.clients))?;
        let env = self.world.env(name.as_str());
        let identity = Identity::client(self.topology.cluster.clone(), name, ClientRole::Admin);
        let tls = self.authority.issue(&env, &identity, self.lifetime)?.tls(&env)?;
        let number = (self.clients - 1) % CLIENTS_MAX + 1;
        let at = address(self.place(datacenter), 1, number);
        let endpoint = Endpoint::open(&env, at, tls, EndpointOptions::wan([7; 64]))?;
        let peers = beam_server::caller::peers(&env, endpoint);
        let datacenters = self.topology.datacenters.clone();
        let options = DirectoryOptions::default();
        let roles = [Role::Log, Role::View, Role::Api];
        let directory = Directory::start(&env, &self.topology.zone, datacenters, &roles, options);
        directory.follow(&self.live_topology());
        peers.report_failures_to(&directory);
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), datacenter.clone());
        Ok((peers, directory, log))
    }

    /// Deletes the data of a view, which must not be running.
    pub fn wipe_view(&self, name: &Name) -> Result<()> {
        anyhow::ensure!(!self.running.contains_key(name), "{name} is running");
        self.segments.remove_below(&self.view_directory(name));
        Ok(std::fs::remove_dir_all(self.view_directory(name))?)
    }

    /// Fills the disk of a node's views, or frees it.
    pub fn set_view_disk_full(&self, name: &Name, is_full: bool) {
        self.segments.set_full(&self.view_directory(name), is_full);
    }

    /// Gives the disk of a node's view a size, or takes that away.
    pub fn set_view_disk_size(&self, name: &Name, bytes: Option<u64>) {
        self.segments.set_size(&self.view_directory(name), bytes);
    }

    /// A client in a datacenter. It uses api nodes of the `allowed` datacenters only, in this
    /// order, and allows each call 30 s.
    pub async fn client(
        &mut self,
        datacenter: &Name,
        allowed: &[Name],
        role: ClientRole,
    ) -> Result<Client> {
        self.client_within(datacenter, allowed, role, Duration::from_secs(30)).await
    }

    /// As [`SimCluster::client`], with another limit for each call.
    pub async fn client_within(
        &mut self,
        datacenter: &Name,
        allowed: &[Name],
        role: ClientRole,
        limit: Duration,
    ) -> Result<Client> {
        self.clients += 1;
        let env = self.world.env(&format!("client-{}", self.clients));
        let name = Name::new(format!("client-{}", self.clients))?;
        let identity = Identity::client(self.topology.cluster.clone(), name, role);
        let principal =
            Principal { identity, grant: self.grant.clone().unwrap_or(Grant::of_role(role)) };
        let credentials = self.authority.issue_to(&env, &principal, self.lifetime)?;
        let options =
            ClientOptions::new(&self.topology.zone, allowed.to_vec(), credentials.tls(&env)?);
        // An address of its own, on the links of its datacenter.
        let number = (self.clients - 1) % CLIENTS_MAX + 1;
        let options = options
            .timeout(limit)
            .bind(SocketAddr::new(address(self.place(datacenter), 1, number).ip(), CLIENT_PORT));
        Ok(env.scope(Client::connect(env.clone(), options)).await?)
    }

    /// A writer in each datacenter that uses the api nodes there only. Returns once all ranges are
    /// served.
    pub async fn clients(&mut self, patience: Duration) -> Result<BTreeMap<Name, Client>> {
        self.clients_asking(patience, |_, home| vec![home.clone()]).await
    }

    /// As [`SimCluster::clients`], with failover to other datacenters.
    pub async fn clients_everywhere(
        &mut self,
        patience: Duration,
    ) -> Result<BTreeMap<Name, Client>> {
        let order = |all: &[Name], home: &Name| {
            let mut order = all.to_vec();
            order.sort_by_key(|datacenter| datacenter != home);
            order
        };
        self.clients_asking(patience, order).await
    }

    async fn clients_asking(
        &mut self,
        patience: Duration,
        order: impl Fn(&[Name], &Name) -> Vec<Name>,
    ) -> Result<BTreeMap<Name, Client>> {
        let mut clients = BTreeMap::new();
        for datacenter in self.topology.datacenters.clone() {
            let order = order(&self.topology.datacenters, &datacenter);
            let client = self.client(&datacenter, &order, ClientRole::Writer).await?;
            clients.insert(datacenter, client);
        }
        checks::until_serving(&self.env(), &clients, patience).await.context("at the start")?;
        Ok(clients)
    }

    /// Truncates the log up to the oldest verdict checkpoint, once all views have one at or after
    /// `least`. A view without data must then bootstrap from a replica. Returns the first entry
    /// that all log nodes still have.
    pub async fn truncate_log(
        &mut self,
        client: &Client,
        least: u64,
        patience: Duration,
    ) -> Result<LogIndex> {
        let env = self.env();
        let log = self.log(&self.topology.datacenters[0].clone())?;
        let deadline = env.now() + patience;
        let epoch = log.tail(false, deadline).await?.epoch;
        let before = log.info(&log.nodes()[0].node, deadline).await?.first;
        let oldest = async || {
            let status = client.status().await?;
            let checkpoints = status
                .views
                .iter()
                .map(|v| v.status.as_ref().map_or(LogIndex(0), |s| s.checkpoint));
            Ok(checkpoints.min().unwrap_or(LogIndex(0)))
        };
        let checkpointed =
            eventually(format!("all views have a checkpoint at or after {least}")).within(patience);
        let oldest =
            checkpointed.sees(oldest, |oldest| oldest.0 >= least && *oldest > before).await?;
        log.discard(epoch, oldest, deadline).await?;
        for node in log.nodes() {
            let first = async || Ok(log.info(&node.node, deadline).await?.first);
            eventually("the log is truncated")
                .within(patience)
                .sees(first, |first| *first >= oldest)
                .await?;
        }
        Ok(oldest)
    }

    /// The environment of the test itself.
    pub fn env(&self) -> Env {
        self.world.env("test")
    }
}

/// The roles of a node and its connections refer to each other until it is gone. A test program
/// would keep every cluster's disks.
impl Drop for SimCluster {
    fn drop(&mut self) {
        for node in std::mem::take(&mut self.running).into_values() {
            node.kill();
            // It drops its roles before it waits for its tasks, which end with the runtime at the
            // latest.
            node.gone().now_or_never();
        }
    }
}

/// Waits until a directory knows a node of this role that `is_it` accepts.
pub async fn discover(
    directory: &Directory,
    role: Role,
    is_it: impl Fn(&NodeAddress) -> bool,
) -> Result<Target> {
    let nodes = async || Ok(directory.nodes_everywhere(role));
    let nodes = eventually("DNS names the node")
        .every_ms(10)
        .sees(nodes, |nodes| nodes.iter().any(&is_it))
        .await?;
    Ok(nodes.into_iter().find(is_it).context("it was seen")?.target())
}

/// Waits until all tasks have ended, for ten minutes at most.
pub async fn all_finished(tasks: &[Task]) -> Result<()> {
    let running = async || Ok(tasks.iter().filter(|task| !task.is_finished()).count());
    eventually("no task runs")
        .within(Duration::from_secs(600))
        .sees(running, |count| *count == 0)
        .await
        .map(drop)
}

/// A text of random letters and digits, which hardly compresses. The same seed gives the same text.
pub fn noise(seed: u64, bytes: usize) -> String {
    const LETTERS: &[u8; 62] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    // Knuth's linear congruential generator, whose upper bits are good enough.
    let next = |state: &u64| {
        Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407))
    };
    let states = std::iter::successors(Some(seed), next).skip(2).take(bytes);
    states.map(|state| char::from(LETTERS[(state >> 40) as usize % LETTERS.len()])).collect()
}

/// This many milliseconds.
pub fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// This many seconds.
pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Runs a test on a thread with a larger stack: without optimisation, the future of a whole cluster
/// overflows that of a test.
pub fn with_large_stack(test: impl FnOnce() -> Result<()> + Send + 'static) {
    // A failed seed names its test by the thread.
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let thread =
        std::thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn(|| test().unwrap());
    thread.expect("a thread starts").join().expect("the test passes");
}

const STACK_BYTES: usize = 64 << 20;

const CLIENT_PORT: u16 = 5000;

/// Kind 0: nodes of the initial topology. 1: clients. 2: nodes that joined.
fn address(datacenter: u8, kind: u8, number: u8) -> SocketAddr {
    let port = if kind == 1 { CLIENT_PORT } else { 4433 };
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, datacenter, kind, number)), port)
}
