//! Local clusters with one process per node, as in production.

use crate::cores::Cores;
use anyhow::{Context, Result};
use beam_certs::Credentials;
use beam_client::Client;
use beam_control::repartition::Nodes;
use beam_node::discovery::DnsServer;
use beam_node::local::ports::{free_address, free_addresses};
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::message::hello::Hello;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Incoming, Peers, Service, Tls};
use beam_wire::topology::Topology;
use beam_wire::{CallError, ClientRole, Code, Identity, LogIndex, Name, Role};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{BoxFuture, FutureExt};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

/// Three datacenters, one log node in each; `a` leads.
const DATACENTERS: [&str; 3] = ["a", "b", "c"];
/// The view, in the first datacenter.
const VIEW: &str = "view-a";
/// Limit for the initialization of a cluster.
const INITIALIZED_WITHIN: Duration = Duration::from_secs(60);
/// Timeout of one append while a log is filled.
const FILLED_WITHIN: Duration = Duration::from_secs(60);
/// Bytes in flight while a log is filled.
const FILL_BYTES_IN_FLIGHT: usize = 4 << 20;

/// Nodes on loopback.
pub struct Processes {
    pub env: Env,
    pub topology: Topology,
    /// The cores of the nodes, if limited.
    pub cores: Option<Cores>,
    home: TempDir,
    running: BTreeMap<Name, Child>,
    _dns: DnsServer,
}

/// The highest rate that a topology allows: faster than any machine.
pub const UNLIMITED_MIB: u32 = 1 << 20;

impl Processes {
    /// Starts three log nodes, and waits until they accept appends.
    pub async fn start() -> Result<Processes> {
        Processes::start_with("").await
    }

    /// As [`Processes::start`], with a view of all data. It serves replicas that bootstrap from it at this rate at most, or without a limit.
    pub async fn start_with_view(copy_mib_per_second: Option<u32>) -> Result<Processes> {
        let address = free_address()?;
        let rate = format!("[view]\ncopy_mib_per_second = {}\n", copy_mib_per_second.unwrap_or(UNLIMITED_MIB));
        let view =
            format!("[[node]]\nname = \"{VIEW}\"\ndatacenter = \"a\"\nroles = [\"view\"]\naddress = \"{address}\"\n");
        Processes::start_with(&(rate + &view)).await
    }

    async fn start_with(more: &str) -> Result<Processes> {
        let mut processes = Processes::prepare(&topology_text(more)?).await?;
        for name in processes.topology.nodes.iter().map(|n| n.name.clone()).collect::<Vec<_>>() {
            processes.run(&name)?;
        }
        processes.wait_for_leader().await?;
        Ok(processes)
    }

    /// Creates certificates and DNS for a topology, without starting nodes.
    pub async fn prepare(text: &str) -> Result<Processes> {
        let home = tempfile::tempdir()?;
        let topology = Topology::parse(text, "topology.toml")?;
        std::fs::write(home.path().join("topology.toml"), text)?;
        let bare = Env::real(Arc::new(Resolver::new(&[])?));
        let dns = DnsServer::start(&bare, &topology, topology.dns.servers[0]).await?;
        let admin = Identity::client(topology.cluster.clone(), Name::new("admin")?, ClientRole::Admin);
        let identities: Vec<Identity> = topology.nodes.iter().map(|n| topology.identity(n)).chain([admin]).collect();
        beam_certs::ensure(&bare, &home.path().join("certs"), &topology.cluster, &identities)?;
        let env = Env::real(Arc::new(Resolver::new(&[dns.address()])?)).child("bench");
        Ok(Processes { env, topology, cores: None, home, running: BTreeMap::new(), _dns: dns })
    }

    /// Waits until a view has folded and merged all that it will: it has hardly used the CPU for five seconds.
    pub async fn wait_for_rest(&self, view: &Name) -> Result<()> {
        let mut used = vec![];
        while !matches!(used[..], [.., before, _, _, _, _, now] if now - before < 0.2) {
            self.env.sleep(Duration::from_secs(1)).await;
            used.push(self.cpu_seconds(view)?);
        }
        Ok(())
    }

    /// Waits until the log accepts appends.
    pub async fn wait_for_leader(&self) -> Result<()> {
        let leader = wait_for_first_leader(&self.env, &self.log(0)?, &self.topology).await;
        leader.map(drop).with_context(|| self.describe_nodes())
    }

    /// Whether each node still runs, and what it has printed. The files go with the cluster.
    fn describe_nodes(&self) -> String {
        let describe = |(name, child): (&Name, &Child)| {
            // A child that has ended stays a zombie until it is waited for.
            let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
            let state = status.lines().find_map(|line| line.strip_prefix("State:")).unwrap_or("unknown").trim();
            let state = if state.starts_with('Z') { "has ended" } else { state };
            let output = std::fs::read_to_string(self.home.path().join(format!("{name}.stderr")));
            format!("{name}: {state}; its output:\n{}", output.unwrap_or_else(|e| e.to_string()))
        };
        self.running.iter().map(describe).collect::<Vec<_>>().join("\n")
    }

    /// The log nodes.
    pub fn names(&self) -> Vec<Name> {
        self.topology.nodes_with(Role::Log).map(|n| n.name.clone()).collect()
    }

    /// The log directory of a node.
    pub fn log_directory(&self, node: &Name) -> PathBuf {
        self.home.path().join(node.as_str()).join("log")
    }

    /// The view directory of a node.
    pub fn view_directory(&self, node: &Name) -> PathBuf {
        self.home.path().join(node.as_str()).join("view")
    }

    /// The directory with the certificates.
    pub fn certs(&self) -> PathBuf {
        self.home.path().join("certs")
    }

    /// Starts one node.
    pub fn run(&mut self, name: &Name) -> Result<()> {
        self.run_as(name, "")
    }

    /// Starts one node, with additional lines in its topology.
    pub fn run_as(&mut self, name: &Name, more: &str) -> Result<()> {
        let home = self.home.path();
        let mut topology = home.join("topology.toml");
        if !more.is_empty() {
            let text = std::fs::read_to_string(&topology)? + more;
            topology = home.join(format!("{name}.toml"));
            std::fs::write(&topology, text)?;
        }
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("node")
            .arg("--topology")
            .arg(topology)
            .args(["--name", name.as_str()])
            .arg("--data")
            .arg(home.join(name.as_str()))
            .arg("--certs")
            .arg(self.certs())
            .stdout(Stdio::null())
            .stderr(File::options().create(true).append(true).open(home.join(format!("{name}.stderr")))?);
        let child = match &self.cores {
            Some(cores) => cores.start_node(|| command.spawn())?,
            None => command.spawn(),
        };
        self.running.insert(name.clone(), child.with_context(|| format!("cannot start {name}"))?);
        Ok(())
    }

    /// Kills one node (SIGKILL).
    pub fn kill(&mut self, name: &Name) -> Result<()> {
        if let Some(mut child) = self.running.remove(name) {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// The CPU time of one node.
    pub fn cpu_seconds(&self, name: &Name) -> Result<f64> {
        crate::usage::cpu_seconds(self.running.get(name).with_context(|| format!("{name} is not running"))?.id())
    }

    /// An SDK client of an operator.
    pub async fn client(&self, timeout: Duration) -> Result<Client> {
        let builder = Client::builder().topology(self.home.path().join("topology.toml")).certs(self.certs());
        Ok(builder.client("admin").timeout(timeout).open().await?)
    }

    /// The peak memory of one node.
    pub fn peak_mib(&self, name: &Name) -> Result<f64> {
        let child = self.running.get(name).with_context(|| format!("{name} is not running"))?;
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()))?;
        let line =
            status.lines().find(|l| l.starts_with("VmHWM:")).context("the kernel does not report peak memory")?;
        let kib: f64 = line.split_whitespace().nth(1).context("VmHWM has no value")?.parse()?;
        Ok(kib / 1024.0)
    }

    /// Connections of an operator in the first datacenter to all views.
    pub fn views(&self) -> Result<RemoteViews> {
        let datacenter = &self.topology.datacenters[0];
        let (peers, directory) = caller(&self.env, &self.certs(), &self.topology, Role::View)?;
        Ok(RemoteViews::start(&self.env, peers, directory, datacenter.clone()))
    }

    /// Connections of an operator to view nodes, for repartitioning.
    pub async fn view_nodes(&self) -> Result<Nodes> {
        let (peers, directory) = caller(&self.env, &self.certs(), &self.topology, Role::View)?;
        directory.ready(&self.env, INITIALIZED_WITHIN).await?;
        Ok(Nodes { env: self.env.clone(), peers, directory })
    }

    /// Pauses (SIGSTOP) or resumes (SIGCONT) one node.
    pub fn pause(&self, name: &Name, pause: bool) -> Result<()> {
        let child = self.running.get(name).with_context(|| format!("{name} is not running"))?;
        let signal = if pause { Signal::STOP } else { Signal::CONT };
        Ok(kill_process(Pid::from_child(child), signal)?)
    }

    /// Connection of an operator to the log, from the datacenter with this number.
    pub fn log(&self, datacenter: usize) -> Result<RemoteLog> {
        log(&self.env, &self.certs(), &self.topology, &self.topology.datacenters[datacenter])
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for name in self.running.keys().cloned().collect::<Vec<_>>() {
            if let Err(e) = self.kill(&name) {
                eprintln!("{name} may still run: {e}");
            }
        }
    }
}

/// Three datacenters on free ports of loopback, with more lines at the end.
pub fn topology(more: &str) -> Result<Topology> {
    Ok(Topology::parse(&topology_text(more)?, "topology.toml")?)
}

/// Three datacenters with one log node each, and more lines at the end.
pub fn topology_text(more: &str) -> Result<String> {
    let addresses = free_addresses(4)?;
    let mut text = format!(
        "cluster = \"bench\"\nzone = \"bench.test\"\n[dns]\nservers = [\"{}\"]\n[log]\npreferred = \"a\"\n",
        addresses[3]
    );
    for name in DATACENTERS {
        text += &format!("[[datacenter]]\nname = \"{name}\"\n");
    }
    for (name, address) in DATACENTERS.iter().zip(addresses) {
        text += &format!(
            "[[node]]\nname = \"log-{name}\"\ndatacenter = \"{name}\"\nroles = [\"log\"]\naddress = \"{address}\"\n"
        );
    }
    Ok(text + more)
}

/// Connection of an operator to the log, from a datacenter.
pub fn log(env: &Env, certs: &Path, topology: &Topology, datacenter: &Name) -> Result<RemoteLog> {
    let (peers, directory) = caller(env, certs, topology, Role::Log)?;
    Ok(RemoteLog::new(env, peers, directory, datacenter.clone()))
}

/// An operator's connections to all nodes of a role.
fn caller(env: &Env, certs: &Path, topology: &Topology, role: Role) -> Result<(Peers, Directory)> {
    let (datacenters, options) = (topology.datacenters.clone(), DirectoryOptions::default());
    Ok((peers(env, certs)?, Directory::start(env, &topology.zone, datacenters, &[role], options)))
}

/// An operator's connections.
pub fn peers(env: &Env, certs: &Path) -> Result<Peers> {
    peers_from(env, Credentials::load(certs, "admin")?.tls(env)?, "127.0.0.1:0".parse()?)
}

/// The connections of a client with this certificate and local address.
pub fn peers_from(env: &Env, tls: Tls, here: SocketAddr) -> Result<Peers> {
    let mine = tls.identity.clone();
    let endpoint = Endpoint::open(env, here, tls, EndpointOptions::wan(env.random()).at(here))?;
    Ok(Peers::start(env.clone(), endpoint, Arc::new(Caller(Hello::of(&mine, env.random_u64())))))
}

/// Waits until the first log node leads, and returns its name.
pub async fn wait_for_first_leader(env: &Env, log: &RemoteLog, topology: &Topology) -> Result<Name> {
    let first = topology.nodes_with(Role::Log).next().context("there are log nodes")?.name.clone();
    let deadline = env.now() + INITIALIZED_WITHIN;
    loop {
        let info = log.info(&first, env.now() + Duration::from_secs(1)).await;
        if info.as_ref().is_ok_and(|info| info.leader.as_ref() == Some(&first)) {
            return Ok(first);
        }
        anyhow::ensure!(env.now() < deadline, "{first} does not become leader: {info:?}");
        env.sleep(Duration::from_millis(100)).await;
    }
}

/// Appends this many bytes in entries of one size. Returns the last index.
pub async fn fill(env: &Env, log: &RemoteLog, bytes: u64, size: usize) -> Result<LogIndex> {
    let body = body(env, size);
    let appender = log.appender();
    let appends = (0..bytes / size as u64).map(|_| appender.append(body.clone(), env.now() + FILLED_WITHIN));
    let mut appends = futures::stream::iter(appends).buffer_unordered(FILL_BYTES_IN_FLIGHT.div_ceil(size));
    let mut last = LogIndex(0);
    while let Some(version) = appends.next().await {
        last = last.max(version?.index);
    }
    Ok(last)
}

/// Incompressible bytes.
pub fn body(env: &Env, size: usize) -> Bytes {
    let bytes: Vec<u8> = (0..size.div_ceil(8)).flat_map(|_| env.random_u64().to_le_bytes()).collect();
    Bytes::from(bytes).slice(..size)
}

/// Refuses all calls: a benchmark is only a client.
struct Caller(Hello);

impl Service for Caller {
    fn hello(&self) -> Hello {
        self.0.clone()
    }

    fn serve(&self, _: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        futures::future::ready(Err(CallError::never(Code::UnknownKind, "a benchmark serves no calls"))).boxed()
    }
}
