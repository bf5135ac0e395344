//! Deterministic simulation: virtual time, seeded random numbers, an in-memory network with delay,
//! loss and duplication, DNS from a table, and hosts that can be killed, restarted and paused.
//!
//! Everything runs in one thread on tokio's paused clock: when all tasks wait, time jumps to the
//! next timer. So minutes of virtual time take milliseconds, and the same seed gives the same
//! packets at the same times, which [`SimNet::trace`] verifies.
//!
//! Links have no limit of bandwidth, and computing takes no time, unless [`SimNet::limit`] and
//! [`SimHost::set_work`] say otherwise.

pub(crate) mod crypto;
mod host;
mod net;
mod seeds;

pub use host::{Pause, SimHost, Work};
pub use net::{Bottleneck, Link, SimNet, Trace};
pub use seeds::{Seeds, amount, seeds};

use super::Sizes;
use super::random::RandomSource;
use super::{Clock, Dns, DnsError, Env, HostError, SrvAnswer, Task, now};
use crypto::seeded_crypto;
use futures::future::BoxFuture;
use net::HostSockets;
use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The wall clock time at the start of each simulation: 2026-01-01.
pub const BEGINNING: Duration = Duration::from_secs(1_767_225_600);

/// A simulation. Clones share it.
#[derive(Clone)]
pub struct SimWorld {
    inner: Arc<World>,
}

struct World {
    seed: u64,
    start: Instant,
    rate: u32,
    net: SimNet,
    dns: Arc<SimDns>,
    processes: Mutex<BTreeMap<String, Process>>,
    hosts: Mutex<BTreeMap<String, SimHost>>,
    sizes: Mutex<Sizes>,
    _driver: Task,
}

/// The newest process of a host. `starts` is the number of restarts.
struct Process {
    env: Env,
    starts: u64,
}

impl SimWorld {
    /// Runs a test in a new simulation with its own tokio runtime.
    pub fn run<F: Future>(seed: u64, story: impl FnOnce(SimWorld) -> F) -> F::Output {
        SimWorld::run_with_clock(seed, 1, story)
    }

    /// As [`SimWorld::run`], with wall clocks that run `rate` times as fast as everything else. So
    /// certificates expire in a short test.
    pub fn run_with_clock<F: Future>(
        seed: u64,
        rate: u32,
        story: impl FnOnce(SimWorld) -> F,
    ) -> F::Output {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a single-threaded runtime always starts");
        runtime.block_on(async {
            let world = SimWorld::with_clock(seed, rate);
            let story = story(world.clone());
            world.env("story").scope(story).await
        })
    }

    /// A new simulation in the tokio runtime of the caller, which must be single-threaded with a
    /// paused clock.
    pub fn new(seed: u64) -> SimWorld {
        SimWorld::with_clock(seed, 1)
    }

    fn with_clock(seed: u64, rate: u32) -> SimWorld {
        let start = now();
        let dns = Arc::new(SimDns::default());
        let net = SimNet::new(seed, start);
        let clock = Clock::Virtual { start, unix: BEGINNING, rate, host: SimHost::new([0; 32]) };
        let network = host_env(seed, clock, "network", 0, &net, &dns, Sizes::default());
        let driver = network.tasks().serve("sim.net", net.clone().drive());
        let inner = World {
            seed,
            start,
            rate,
            net,
            dns,
            processes: Mutex::default(),
            hosts: Mutex::default(),
            sizes: Mutex::default(),
            _driver: driver,
        };
        SimWorld { inner: Arc::new(inner) }
    }

    /// The seed, for the message of a failed test.
    pub fn seed(&self) -> u64 {
        self.inner.seed
    }

    /// The sizes of hosts that start now.
    pub fn sizes(&self) -> Sizes {
        self.inner.sizes.lock().expect("no panic while it is locked").clone()
    }

    /// Hosts that start from now on have these sizes.
    pub fn with_sizes(self, sizes: Sizes) -> SimWorld {
        *self.inner.sizes.lock().expect("no panic while it is locked") = sizes;
        self
    }

    /// The environment of a host, which is started if it does not run. After each restart, it has
    /// other random numbers.
    pub fn env(&self, host: &str) -> Env {
        let i = &self.inner;
        let mut processes = i.processes();
        let starts = match processes.get(host) {
            Some(found) if found.env.tasks().is_killed() => found.starts + 1,
            Some(found) => return found.env.clone(),
            None => 0,
        };
        let clock =
            Clock::Virtual { start: i.start, unix: BEGINNING, rate: i.rate, host: self.host(host) };
        let env = host_env(i.seed, clock, host, starts, &i.net, &i.dns, self.sizes());
        processes.insert(host.to_owned(), Process { env: env.clone(), starts });
        env
    }

    /// The machine of a host, whether or not a process runs on it.
    pub fn host(&self, host: &str) -> SimHost {
        let new = || {
            SimHost::new(*blake3::hash(format!("{} {host}", self.inner.seed).as_bytes()).as_bytes())
        };
        let mut hosts = self.inner.hosts.lock().expect("no panic while it is locked");
        hosts.entry(host.to_owned()).or_insert_with(new).clone()
    }

    /// Kills a host immediately: all its tasks are aborted and its sockets closed, without notice
    /// to its peers. No effect if it does not run.
    pub fn kill(&self, host: &str) {
        if let Some(found) = self.inner.processes().get(host) {
            self.inner.net.unplug(host);
            found.env.tasks().kill();
        }
    }

    /// The network.
    pub fn net(&self) -> &SimNet {
        &self.inner.net
    }

    /// The DNS of all hosts.
    pub fn dns(&self) -> &SimDns {
        &self.inner.dns
    }

    /// The virtual time since the start.
    pub fn elapsed(&self) -> Duration {
        now() - self.inner.start
    }
}

impl World {
    fn processes(&self) -> MutexGuard<'_, BTreeMap<String, Process>> {
        self.processes.lock().expect("no panic while it is locked")
    }
}

fn host_env(
    seed: u64,
    clock: Clock,
    host: &str,
    starts: u64,
    net: &SimNet,
    dns: &Arc<SimDns>,
    sizes: Sizes,
) -> Env {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&seed.to_le_bytes()).update(&starts.to_le_bytes()).update(host.as_bytes());
    let random = RandomSource::seeded(*hasher.finalize().as_bytes());
    let crypto = seeded_crypto(&random);
    let sockets = Arc::new(HostSockets::new(net, host));
    Env::build(host, clock, random, sockets, dns.clone(), crypto, sizes)
}

/// DNS with answers from a table, without delay.
#[derive(Default)]
pub struct SimDns {
    table: Mutex<BTreeMap<String, Result<SrvAnswer, DnsError>>>,
    hosts: Mutex<BTreeMap<String, Result<Vec<IpAddr>, HostError>>>,
}

impl SimDns {
    /// Sets the answer, or the error, for a name.
    pub fn set(&self, name: &str, answer: Result<SrvAnswer, DnsError>) {
        self.table().insert(name.to_owned(), answer);
    }

    /// Sets the addresses, or the error, for a host name.
    pub fn set_host(&self, name: &str, answer: Result<Vec<IpAddr>, HostError>) {
        self.hosts.lock().expect("no panic while it is locked").insert(name.to_owned(), answer);
    }

    /// Removes the SRV records of a name.
    pub fn remove(&self, name: &str) {
        self.table().remove(name);
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<String, Result<SrvAnswer, DnsError>>> {
        self.table.lock().expect("no panic while it is locked")
    }
}

impl Dns for SimDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        let answer = self.table().get(name).cloned();
        Box::pin(
            async move { answer.unwrap_or_else(|| Err(DnsError::NoSuchName(name.to_owned()))) },
        )
    }

    fn host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<IpAddr>, HostError>> {
        let answer = self.hosts.lock().expect("no panic while it is locked").get(name).cloned();
        Box::pin(std::future::ready(answer.unwrap_or(Err(HostError::NotFound))))
    }
}
