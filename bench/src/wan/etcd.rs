//! etcd on the same emulated links, for comparison: a member in each datacenter, led from where the
//! log is led. Clients call the member of their datacenter.

use super::latency;
use super::operation::Operation;
use super::profile::Profile;
use super::relay::Relays;
use super::run::{Latency, Run};
use crate::etcd::{Connection, Etcd, member_addresses};
use anyhow::Result;
use beam_wire::Name;
use beam_wire::env::wan::EmulatedWan;
use beam_wire::env::{Env, Task};
use bytes::Bytes;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Connections of the clients in one datacenter, which share their calls.
const CONNECTIONS: usize = 4;
/// Number of different keys.
const KEYS: u64 = 10_000;
/// About as many bytes as a fact.
const VALUE: &[u8] = &[7; 64];

/// What etcd can be compared in.
pub const OPERATIONS: [Operation; 3] = [Operation::Write, Operation::Latest, Operation::Recent];

/// Three members and their clients.
pub struct Peer {
    pub sites: Vec<EtcdSite>,
    _etcd: Etcd,
    _relays: Relays,
}

/// Clients of the member in one datacenter.
#[derive(Clone)]
pub struct EtcdSite {
    pub datacenter: Name,
    pub env: Env,
    connections: Vec<Connection>,
    _tasks: Arc<Vec<Task>>,
}

impl Peer {
    /// Starts the members.
    pub async fn start(
        env: &Env,
        binary: &Path,
        profile: &Profile,
        wan: &EmulatedWan<usize>,
    ) -> Result<Peer> {
        let members = member_addresses()?;
        let relays = Relays::start(env, wan, &members).await?;
        let etcd = Etcd::start_behind(env, binary, &members, &relays.addresses).await?;
        etcd.lead_from(0).await?;
        let mut sites = Vec::new();
        for (datacenter, member) in profile.datacenters.iter().zip(&etcd.clients) {
            let (mut connections, mut tasks) = (Vec::new(), Vec::new());
            for _ in 0..CONNECTIONS {
                let (connection, task) = Connection::open(env, *member).await?;
                connections.push(connection);
                tasks.push(task);
            }
            let (datacenter, env) = (datacenter.clone(), env.clone());
            sites.push(EtcdSite { datacenter, env, connections, _tasks: Arc::new(tasks) });
        }
        Ok(Peer { sites, _etcd: etcd, _relays: relays })
    }
}

/// Measures all datacenters at the same time.
pub async fn measure(
    run: &Run,
    sites: &[EtcdSite],
    operation: Operation,
    in_flight: usize,
    time: Duration,
) -> Result<Vec<Latency>> {
    let callers = sites.iter().map(|site| {
        let (datacenter, site) = (site.datacenter.clone(), Arc::new(site.clone()));
        let call = move || {
            let site = site.clone();
            async move { site.call(operation).await }
        };
        (datacenter, call)
    });
    latency::measure_calls(run, &sites[0].env, callers.collect(), operation, in_flight, time).await
}

impl EtcdSite {
    /// Makes one call.
    pub async fn call(&self, operation: Operation) -> Result<()> {
        let connection = &self.connections[self.env.random_below(self.connections.len())];
        let key = self.env.random_u64() % KEYS;
        match operation {
            Operation::Latest => connection.range(key, true).await,
            Operation::Recent => connection.range(key, false).await,
            _ => connection.put(key, &Bytes::from_static(VALUE)).await,
        }
    }
}
