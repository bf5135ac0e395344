//! The log role alone on simulated hosts, for tests that set its options and look into it. Disks
//! survive restarts.

use beam_certs::{Authority, Credentials, days};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_log::storage::rejoin_marker;
use beam_log::types::LogNode;
use beam_log::{LogOptions, LogRole};
use beam_remote::log::{Reader, RemoteLog};
use beam_testbed::TopologyBuilder;
use beam_tests::{eventually, ms, name, seconds};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::env::{Env, SrvAnswer, SrvTarget};
use beam_wire::message::hello::Hello;
use beam_wire::message::log::{Entries, Entry, LogInfoReply};
use beam_wire::quic::directory::{Directory, DirectoryOptions};
use beam_wire::quic::{Endpoint, EndpointOptions, Incoming, Peers, Service};
use beam_wire::topology::{Topology, service_name};
use beam_wire::{CallError, ClientRole, Code, Identity, LogIndex, Role, Version};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const ZONE: &str = "beam.test";
pub const FIRST_ENTRY: &[u8] = b"genesis";

/// A running log node; none before its start and after its end.
type RunningRole = Arc<Mutex<Option<Arc<LogRole>>>>;

/// Serves the calls to a log node.
struct LogService {
    identity: Identity,
    boot: u64,
    role: RunningRole,
}

impl Service for LogService {
    fn hello(&self) -> Hello {
        Hello::of(&self.identity, self.boot)
    }

    fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        match &*self.role.lock().unwrap() {
            Some(role) => role.serve(call),
            None => Box::pin(async {
                Err(CallError::later(Code::Unavailable, 100, "the node is starting"))
            }),
        }
    }
}

/// A host with a log node.
pub struct Machine {
    pub node: LogNode,
    pub address: SocketAddr,
    pub disk: SimDisk,
    credentials: Credentials,
    role: RunningRole,
}

impl Machine {
    /// Whether the node has still to rejoin after its log was rebuilt.
    pub fn has_rejoin_marker(&self) -> bool {
        rejoin_marker::read(&self.disk).unwrap().is_some()
    }
}

/// The role holds its connections, which hold the role as their service.
impl Drop for Machine {
    fn drop(&mut self) {
        if let Ok(mut role) = self.role.lock() {
            *role = None;
        }
    }
}

pub const DATACENTERS: [&str; 3] = ["va", "or", "ie"];

/// The usual log nodes, one in each datacenter.
pub const HOSTS: [&str; 3] = ["log-va", "log-or", "log-ie"];

/// The first of the usual log nodes that does not lead.
pub fn follower_of(leader: &str) -> &'static str {
    HOSTS.into_iter().find(|host| *host != leader).unwrap()
}

/// Log nodes without the other roles of a node.
pub struct LogNodes {
    pub world: SimWorld,
    /// The environment of the test itself.
    pub env: Env,
    pub machines: BTreeMap<String, Machine>,
    pub options: LogOptions,
    authority: Authority,
    /// The topology, which has the round trips between datacenters.
    topology: Topology,
    /// Datacenter and address of every host, clients included.
    hosts: Vec<(String, SocketAddr)>,
    /// Jitter, loss etc. of all links between datacenters.
    link: Link,
}

impl LogNodes {
    /// Hosts named `log-va`, `log-or` and `log-ie`; none is started.
    pub fn new(world: &SimWorld, disk: SimDiskOptions, link: Link) -> Self {
        Self::of(world, &Vec::from_iter(HOSTS.into_iter().zip(DATACENTERS)), disk, link)
    }

    /// Hosts with these names in these datacenters; none is started.
    pub fn of(world: &SimWorld, hosts: &[(&str, &str)], disk: SimDiskOptions, link: Link) -> Self {
        let env = world.env("story");
        let cluster = name("beam");
        let authority = Authority::create(&env, &cluster, days(3650)).unwrap();
        let members =
            hosts.iter().map(|(host, dc)| LogNode { node: name(host), datacenter: name(dc) });
        let members: Vec<LogNode> = members.collect();
        let options =
            LogOptions::new(cluster.clone(), name("unnamed"), name("unnamed"), members.clone());
        let (world, machines, hosts) = (world.clone(), BTreeMap::new(), Vec::new());
        let topology = TopologyBuilder::standard().build();
        let mut this = Self { world, env, machines, options, authority, topology, hosts, link };
        for node in members {
            this.add_machine(node, disk);
        }
        for datacenter in DATACENTERS {
            this.publish_dns(datacenter, &[]);
        }
        this
    }

    fn add_machine(&mut self, node: LogNode, disk: SimDiskOptions) {
        let (host, datacenter) = (node.node.to_string(), node.datacenter.clone());
        let identity = Identity::node(name("beam"), datacenter, node.node.clone(), vec![Role::Log]);
        let credentials = self.authority.issue(&self.env, &identity, days(30)).unwrap();
        let address = self.place(node.datacenter.as_str());
        let disk = SimDisk::new(&self.env.child(&format!("disk of {host}")), disk);
        self.machines.insert(
            host,
            Machine { node, address, disk, credentials, role: RunningRole::default() },
        );
    }

    /// Adds a host without starting it. It is in DNS and in its own topology, but not in that of
    /// the others.
    pub fn add(&mut self, host: &str, datacenter: &str) {
        let node = LogNode { node: name(host), datacenter: name(datacenter) };
        self.add_machine(node, SimDiskOptions { sync: ms(1), ..SimDiskOptions::default() });
        self.publish_dns(datacenter, &[]);
    }

    /// Assigns an address in a datacenter, and sets its links to all others.
    fn place(&mut self, datacenter: &str) -> SocketAddr {
        let dc = DATACENTERS.iter().position(|d| *d == datacenter).unwrap();
        let address = SocketAddr::from(([10, dc as u8, 0, self.hosts.len() as u8 + 1], 7100));
        for (other, at) in &self.hosts {
            let link = match self.topology.round_trip(&name(datacenter), &name(other)) {
                Some(round_trip) => Link { latency: round_trip / 2, ..self.link },
                None => Link::default(),
            };
            self.world.net().set_link(address, *at, link);
        }
        self.hosts.push((datacenter.to_owned(), address));
        address
    }

    /// Publishes the log nodes of a datacenter in DNS. Those in `lies` get the address of another
    /// node.
    pub fn publish_dns(&self, datacenter: &str, lies: &[(&str, &str)]) {
        let of =
            self.machines.iter().filter(|(_, machine)| machine.node.datacenter == name(datacenter));
        let targets = of.map(|(host, machine)| {
            let lie = lies.iter().find(|(of, _)| of == host);
            let address = lie.map_or(machine.address, |(_, at)| self.machines[*at].address);
            let (target, addresses) = (format!("{host}.{datacenter}.{ZONE}"), vec![address.ip()]);
            SrvTarget {
                priority: 0,
                weight: 1,
                port: address.port(),
                target,
                addresses,
                alias: None,
            }
        });
        let answer = SrvAnswer { targets: targets.collect(), ttl: seconds(5) };
        self.world.dns().set(&service_name(Role::Log, &name(datacenter), ZONE), Ok(answer));
    }

    fn directory(&self, env: &Env) -> Directory {
        Directory::start(
            env,
            ZONE,
            DATACENTERS.map(name).to_vec(),
            &[Role::Log],
            DirectoryOptions::default(),
        )
    }

    pub async fn start_all(&mut self) {
        for host in self.machines.keys().cloned().collect::<Vec<_>>() {
            self.start(&host).await;
        }
    }

    /// Starts all nodes, and waits until `log-va` leads because its datacenter is preferred.
    pub async fn start_led_by_va(&mut self) {
        self.options.preferred = Some(name("va"));
        self.start_all().await;
        self.wait_until_led_by("log-va").await;
    }

    pub async fn start(&mut self, host: &str) {
        let env = self.world.env(host);
        let directory = self.directory(&env);
        let machine = self.machines.get_mut(host).unwrap();
        assert!(machine.role.lock().unwrap().is_none(), "{host} runs already");
        let tls = machine.credentials.tls(&env).unwrap();
        let identity = tls.identity.clone();
        let endpoint =
            Endpoint::open(&env, machine.address, tls, EndpointOptions::wan([7; 64])).unwrap();
        let service = LogService { identity, boot: env.random_u64(), role: machine.role.clone() };
        let peers = Peers::start(env.clone(), endpoint, Arc::new(service));
        let node = machine.node.clone();
        let mut members = self.options.members.clone();
        if !members.contains(&node) {
            members.push(node.clone());
        }
        let options = LogOptions {
            node: node.node,
            datacenter: node.datacenter,
            members,
            ..self.options.clone()
        };
        let disk = Arc::new(machine.disk.clone());
        let started =
            LogRole::start(&env, options, peers, directory, disk, Bytes::from_static(FIRST_ENTRY));
        *machine.role.lock().unwrap() = Some(started.await.unwrap());
    }

    /// Kills a node. Its disk loses unsynced writes as `loss` says.
    pub fn kill(&mut self, host: &str, loss: Loss) {
        let machine = self.machines.get_mut(host).unwrap();
        // Drops the role, which would otherwise keep running.
        assert!(machine.role.lock().unwrap().take().is_some(), "{host} does not run");
        machine.disk.crash(loss);
        self.world.kill(host);
    }

    /// Shuts a node down gracefully.
    pub async fn stop(&mut self, host: &str) {
        self.stop_role(host).await;
        self.kill(host, Loss::Nothing);
    }

    /// Stops the log role, while its process goes on.
    pub async fn stop_role(&self, host: &str) {
        let role = self.machines[host].role.lock().unwrap().clone().expect("it runs");
        self.world.env(host).scope(role.stop()).await;
    }

    /// Restarts the log nodes that have requested it, with a power failure in between.
    pub async fn restart_requested(&mut self) {
        let role = |machine: &Machine| machine.role.lock().unwrap().clone();
        let running =
            self.machines.iter().filter_map(|(host, machine)| Some((host.clone(), role(machine)?)));
        let requested: Vec<String> = running
            .filter(|(_, role)| role.restart().now_or_never().is_some())
            .map(|(host, _)| host)
            .collect();
        for host in requested {
            self.kill(&host, Loss::Torn);
            self.start(&host).await;
        }
    }

    /// Replaces the disk of a stopped node with an empty one.
    pub fn wipe(&mut self, host: &str) {
        let machine = self.machines.get_mut(host).unwrap();
        assert!(machine.role.lock().unwrap().is_none(), "{host} runs");
        machine.disk = SimDisk::new(&self.env.child("a new disk"), SimDiskOptions::default());
    }

    pub fn runs(&self, host: &str) -> bool {
        self.machines[host].role.lock().unwrap().is_some()
    }

    pub fn info(&self, host: &str) -> Option<LogInfoReply> {
        Some(self.machines[host].role.lock().unwrap().as_ref()?.info())
    }

    /// Why a node has no log to append to yet.
    pub fn blocker(&self, host: &str) -> Option<String> {
        self.machines[host].role.lock().unwrap().as_ref()?.blocker()
    }

    /// The running leader that a majority of nodes reports.
    pub fn leader(&self) -> Option<String> {
        let mut votes: BTreeMap<String, usize> = BTreeMap::new();
        for info in self.machines.keys().filter_map(|host| self.info(host)) {
            if let Some(leader) = info.leader.filter(|leader| self.runs(leader.as_str())) {
                *votes.entry(leader.to_string()).or_default() += 1;
            }
        }
        votes
            .into_iter()
            .find(|(_, count)| *count > self.machines.len() / 2)
            .map(|(leader, _)| leader)
    }

    pub async fn wait_for_leader(&self) -> String {
        self.wait(|this| this.leader()).await
    }

    pub async fn wait_until_led_by(&self, host: &str) {
        self.wait(|this| this.leader().filter(|leader| leader == host)).await;
    }

    pub async fn wait_until_committed(&self, host: &str, index: LogIndex) {
        self.wait(|this| this.info(host).filter(|info| info.committed >= Some(index))).await;
    }

    /// Waits until `look` returns a value. Fails after one virtual minute, with the state of all
    /// nodes.
    pub async fn wait<T: std::fmt::Debug>(&self, look: impl Fn(&Self) -> Option<T>) -> T {
        let wait = eventually("the condition holds").within(seconds(60)).every_ms(5);
        let found = wait.sees(async || Ok(look(self)), Option::is_some).await;
        found
            .ok()
            .flatten()
            .unwrap_or_else(|| panic!("seed {}: timed out: {}", self.world.seed(), self.describe()))
    }

    fn describe(&self) -> String {
        format!(
            "{:#?}",
            self.machines
                .keys()
                .map(|host| (self.info(host), self.blocker(host)))
                .collect::<Vec<_>>()
        )
    }

    pub fn deadline_in(&self, seconds: u64) -> tokio::time::Instant {
        self.env.now() + Duration::from_secs(seconds)
    }

    /// Partitions a datacenter from all others, clients included.
    pub fn cut_off(&self, datacenter: &str) {
        let inside = |yes: bool| -> Vec<SocketAddr> {
            self.hosts
                .iter()
                .filter(|(dc, _)| (dc == datacenter) == yes)
                .map(|(_, at)| *at)
                .collect()
        };
        self.world.net().part(&inside(true), &inside(false));
    }

    /// Partitions one host from all others.
    pub fn cut_off_host(&self, host: &str) {
        let address = self.machines[host].address;
        let others: Vec<SocketAddr> =
            self.hosts.iter().map(|(_, at)| *at).filter(|at| *at != address).collect();
        self.world.net().part(&[address], &others);
    }

    /// Partitions the client that was created last from all other datacenters.
    pub fn restrict_to_own_datacenter(&self) {
        let (home, address) = self.hosts.last().expect("a client");
        let away: Vec<SocketAddr> =
            self.hosts.iter().filter(|(dc, _)| dc != home).map(|(_, at)| *at).collect();
        self.world.net().part(&[*address], &away);
    }

    /// The log as seen by an api node of a datacenter.
    pub fn client(&mut self, datacenter: &str) -> RemoteLog {
        let host = format!("api-{datacenter}-{}", self.hosts.len());
        let identity = Identity::node(name("beam"), name(datacenter), name(&host), vec![Role::Api]);
        self.caller(datacenter, &host, identity)
    }

    /// A client in each of the [`DATACENTERS`].
    pub fn clients(&mut self) -> [RemoteLog; 3] {
        DATACENTERS.map(|datacenter| self.client(datacenter))
    }

    /// A client in the datacenter of a node.
    pub fn client_beside(&mut self, host: &str) -> RemoteLog {
        let datacenter = self.machines[host].node.datacenter.clone();
        self.client(datacenter.as_str())
    }

    /// Appends one entry, which must succeed within ten seconds.
    pub async fn append(&self, client: &RemoteLog, body: &str) -> Version {
        client.append(vec![body.to_owned().into()], self.deadline_in(10)).await.unwrap()[0]
    }

    /// The newest term of any node. All nodes must run.
    pub fn term(&self) -> u64 {
        self.machines.keys().map(|host| self.info(host).unwrap().term).max().unwrap()
    }

    /// The log as seen by an operator in a datacenter.
    pub fn operator(&mut self, datacenter: &str) -> RemoteLog {
        let host = format!("operator-{datacenter}-{}", self.hosts.len());
        let identity = Identity::client(name("beam"), name(&host), ClientRole::Admin);
        self.caller(datacenter, &host, identity)
    }

    fn caller(&mut self, datacenter: &str, host: &str, identity: Identity) -> RemoteLog {
        let env = self.world.env(host);
        let tls = self.authority.issue(&env, &identity, days(30)).unwrap().tls(&env).unwrap();
        let address = self.place(datacenter);
        let endpoint = Endpoint::open(&env, address, tls, EndpointOptions::wan([7; 64])).unwrap();
        let service = LogService { identity, boot: env.random_u64(), role: Arc::default() };
        let peers = Peers::start(env.clone(), endpoint, Arc::new(service));
        RemoteLog::new(&env, peers, self.directory(&env), name(datacenter))
    }

    /// All data that the local log node knows to be committed.
    pub async fn read_prefix(&self, client: &RemoteLog) -> BTreeMap<LogIndex, Bytes> {
        let (mut reader, mut data) = (client.read(None, LogIndex(0), false), BTreeMap::new());
        while let Some(entries) = self
            .env
            .timeout_at(self.deadline_in(60), reader.next())
            .await
            .expect("it ends")
            .unwrap()
        {
            add(&mut data, entries);
        }
        data
    }

    /// All data below an index, read by a client that prefers its local node.
    pub async fn read_all(&self, client: &RemoteLog, below: LogIndex) -> BTreeMap<LogIndex, Bytes> {
        self.read(client.read(None, LogIndex(0), true), below).await
    }

    /// All data below an index, read from this node only.
    pub async fn read_at(
        &self,
        client: &RemoteLog,
        host: &str,
        below: LogIndex,
    ) -> BTreeMap<LogIndex, Bytes> {
        self.read_from(client, host, LogIndex(0), below).await
    }

    /// As [`LogNodes::read_at`], starting from an index.
    pub async fn read_from(
        &self,
        client: &RemoteLog,
        host: &str,
        from: LogIndex,
        below: LogIndex,
    ) -> BTreeMap<LogIndex, Bytes> {
        self.read(client.at(name(host)).read(None, from, true), below).await
    }

    async fn read(&self, mut reader: Reader, below: LogIndex) -> BTreeMap<LogIndex, Bytes> {
        let mut data = BTreeMap::new();
        while reader.position() < below {
            let entries = self.env.timeout_at(self.deadline_in(60), reader.next()).await;
            let Ok(entries) = entries else {
                panic!(
                    "no entry from {} up to {below}: {:?}; {}",
                    reader.position(),
                    reader.last_error(),
                    self.describe()
                );
            };
            let entries = entries.unwrap().unwrap();
            add(&mut data, entries);
        }
        data.retain(|index, _| *index < below);
        data
    }
}

fn add(data: &mut BTreeMap<LogIndex, Bytes>, entries: Entries) {
    for (index, entry) in (entries.first.0..).zip(entries.entries) {
        if let Entry::Data { body, .. } = entry {
            data.insert(LogIndex(index), body);
        }
    }
}
