//! DNS: resolving SRV records and host names.

mod addresses;
mod host;

use super::HostError;
use crate::topology::{Topology, TopologyDns};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError as NetDnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData};
use hickory_resolver::system_conf::read_system_conf;
use hickory_resolver::{ResolverBuilder, TokioResolver};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

pub use beam_env::{Dns, DnsError, SrvAnswer, SrvTarget};

/// A resolver that queries DNS servers.
///
/// It has no cache, because a [`crate::quic::Directory`] needs the original TTL, and decides when
/// to query again. For the targets of SRV records it ignores `/etc/hosts`, where a machine often
/// gives its own name a loopback address that others cannot reach. For the host names of a
/// topology, it uses that file and the search domains of the system.
pub struct Resolver {
    servers: Servers,
    current: Mutex<Option<Current>>,
    lookups: Semaphore,
    topology: Option<TopologyDns>,
    /// The servers have answered once, or it was logged that they do not.
    is_settled: AtomicBool,
}

/// Queries that are under way at once. Each opens a socket or two for each server that it asks, and
/// processes often may have no more than 1,024 open files.
const LOOKUPS_MAX: usize = 32;

/// The UDP and TCP port of DNS.
const PORT: u16 = 53;

enum Servers {
    These(Vec<SocketAddr>),
    /// Read for each query, because they change while a program runs.
    OfSystem(fn() -> Result<Vec<SocketAddr>, ResolverError>),
}

impl Servers {
    fn read(&self) -> Result<Vec<SocketAddr>, ResolverError> {
        match self {
            Servers::These(servers) => Ok(servers.clone()),
            Servers::OfSystem(read) => read(),
        }
    }
}

/// The DNS servers that were used last.
struct Current {
    servers: Vec<SocketAddr>,
    resolver: Arc<TokioResolver>,
}

/// The DNS resolver cannot be configured.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "cannot read the DNS configuration of the system: {0}; set `servers` in [dns] of topology.toml"
)]
pub struct ResolverError(String);

impl Resolver {
    /// Queries these servers only. Each must serve UDP and TCP.
    ///
    /// # Errors
    /// If the resolver cannot be configured.
    pub fn new(servers: &[SocketAddr]) -> Result<Resolver, ResolverError> {
        let resolver = Resolver::of(Servers::These(servers.to_vec()));
        resolver.current()?;
        Ok(resolver)
    }

    /// Queries the servers of the operating system, also when they change later.
    ///
    /// # Errors
    /// None: if the configuration of the system cannot be read, each query fails.
    pub fn system() -> Result<Resolver, ResolverError> {
        Ok(Resolver::of(Servers::OfSystem(system_servers)))
    }

    /// Uses the nodes of this topology until a DNS server names others: see [`Dns::preset`].
    pub fn with_topology(self, topology: &Topology) -> Resolver {
        Resolver { topology: Some(TopologyDns::new(topology)), ..self }
    }

    fn of(servers: Servers) -> Resolver {
        let (current, lookups) = (Mutex::default(), Semaphore::new(LOOKUPS_MAX));
        Resolver { servers, current, lookups, topology: None, is_settled: AtomicBool::new(false) }
    }

    /// The servers, and a resolver that asks them.
    fn current(&self) -> Result<(Vec<SocketAddr>, Arc<TokioResolver>), ResolverError> {
        let servers = self.servers.read()?;
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(current) = current.as_ref().filter(|current| current.servers == servers) {
            return Ok((servers, current.resolver.clone()));
        }
        let resolver = Arc::new(
            builder(&servers, Vec::new()).build().map_err(|e| ResolverError(e.to_string()))?,
        );
        *current = Some(Current { servers: servers.clone(), resolver: resolver.clone() });
        Ok((servers, resolver))
    }

    async fn resolve(&self, name: &str) -> Result<SrvAnswer, DnsError> {
        let (servers, resolver) = self.current().map_err(|e| DnsError::Failed(e.to_string()))?;
        let answer = self.resolve_with(&resolver, name).await;
        let is_settled = self.is_settled.swap(true, Relaxed);
        // A system without DNS is nothing to warn of. Later failures are for the directory to log.
        if let (Err(why @ DnsError::Failed(_)), false, Servers::These(_)) =
            (&answer, is_settled, &self.servers)
            && self.topology.is_some()
        {
            let servers: Vec<String> = servers.iter().map(SocketAddr::to_string).collect();
            tracing::warn!(
                "no answer from {}, in [dns] servers of topology.toml, so the addresses in that \
                 file are used. Start a DNS server there (`beam dev` does), or remove the \
                 setting. {why}",
                servers.join(", ")
            );
        }
        answer
    }

    async fn resolve_with(
        &self,
        resolver: &TokioResolver,
        name: &str,
    ) -> Result<SrvAnswer, DnsError> {
        let found = match self.limited(resolver.srv_lookup(absolute(name))).await {
            Ok(found) => found,
            Err(e) if e.is_no_records_found() && !refused(&e) => {
                return Err(DnsError::NoSuchName(name.into()));
            }
            Err(e) => return Err(DnsError::Failed(e.to_string())),
        };
        let mut ttl = Duration::MAX;
        let mut targets = Vec::new();
        for record in found.answers() {
            ttl = ttl.min(Duration::from_secs(record.ttl.into()));
            let RData::SRV(srv) = &record.data else { continue };
            // RFC 2782: a target of "." means that the service is not available.
            if !srv.target.is_root() {
                let target = srv.target.to_ascii().trim_end_matches('.').to_owned();
                let (priority, weight, port) = (srv.priority, srv.weight, srv.port);
                targets.push(SrvTarget {
                    priority,
                    weight,
                    port,
                    target,
                    addresses: Vec::new(),
                    alias: None,
                });
            }
        }
        // The answer has at most the address of the first target, so all are resolved separately.
        let asked = join_all(
            targets.iter().map(|target| self.addresses(resolver, absolute(&target.target))),
        )
        .await;
        let mut failed = Vec::new();
        for (target, addresses) in targets.iter_mut().zip(asked) {
            match addresses {
                Ok((addresses, least)) => {
                    target.addresses = addresses;
                    ttl = ttl.min(least);
                }
                Err(e) => failed.push(format!("{}: {e}", target.target)),
            }
        }
        if !failed.is_empty() && failed.len() == targets.len() {
            return Err(DnsError::Failed(failed.join("; ")));
        }
        if !failed.is_empty() {
            tracing::debug!(
                name,
                failed = failed.join("; "),
                "some hosts of an SRV record have no address"
            );
            // They are missing until the next query.
            ttl = Duration::ZERO;
        }
        Ok(SrvAnswer { targets, ttl })
    }

    /// Waits until fewer than [`LOOKUPS_MAX`] queries are under way.
    async fn limited<T>(&self, query: impl Future<Output = T>) -> T {
        let _permit = self.lookups.acquire().await.expect("the semaphore is never closed");
        query.await
    }
}

/// A resolver for these servers and search domains.
fn builder(servers: &[SocketAddr], search: Vec<Name>) -> ResolverBuilder<TokioRuntimeProvider> {
    let connection = |server: &SocketAddr, mut connection: ConnectionConfig| {
        connection.port = server.port();
        connection
    };
    let server = |server: &SocketAddr| {
        let ways = [ConnectionConfig::udp(), ConnectionConfig::tcp()];
        NameServerConfig::new(server.ip(), true, ways.map(|way| connection(server, way)).into())
    };
    let config = ResolverConfig::from_parts(None, search, servers.iter().map(server).collect());
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.use_hosts_file = ResolveHosts::Never;
    options.cache_size = 0;
    // Two attempts of 2 s each tolerate a lost packet, and do not delay a starting node long if a
    // server is down.
    options.timeout = Duration::from_secs(2);
    options.attempts = 2;
    // Otherwise a query draws any port above 1023, and may hold that of a node which is just
    // starting.
    options.os_port_selection = true;
    builder
}

fn system_servers() -> Result<Vec<SocketAddr>, ResolverError> {
    let (config, _) = read_system_conf().map_err(|e| ResolverError(e.to_string()))?;
    Ok(config.name_servers().iter().map(|server| SocketAddr::new(server.ip, PORT)).collect())
}

impl Dns for Resolver {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        self.resolve(name).boxed()
    }

    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        self.topology.as_ref()?.find(name)
    }

    fn host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<IpAddr>, HostError>> {
        self.resolve_host(name).boxed()
    }
}

/// Adds a trailing dot, so that the search list is not used.
fn absolute(name: &str) -> String {
    format!("{}.", name.trim_end_matches('.'))
}

/// Whether the server rejected the query or failed, so that the name may still exist. The library
/// reports both as an answer without records.
fn refused(e: &NetError) -> bool {
    match e {
        NetError::Dns(NetDnsError::NoRecordsFound(none)) => {
            !matches!(none.response_code, ResponseCode::NXDomain | ResponseCode::NoError)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    #[test]
    fn servers_of_the_system_are_read_again() {
        static PORT: std::sync::atomic::AtomicU16 = std::sync::atomic::AtomicU16::new(1);
        let resolver = Resolver::of(Servers::OfSystem(|| match PORT.load(Relaxed) {
            0 => Err(ResolverError("no such file".into())),
            port => Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))]),
        }));
        let (first, same) = (resolver.current().unwrap(), resolver.current().unwrap());
        assert!(Arc::ptr_eq(&first.1, &same.1), "nothing has changed");
        PORT.store(2, Relaxed);
        let (servers, _) = resolver.current().unwrap();
        assert_eq!(servers[0].port(), 2);
        PORT.store(0, Relaxed);
        assert!(resolver.current().is_err());
    }

    /// A thousand names at once used up the files that a process may open.
    #[tokio::test]
    async fn few_queries_are_under_way_at_once() {
        let resolver = Resolver::new(&[]).unwrap();
        let (running, most) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let query = || async {
            most.fetch_max(running.fetch_add(1, Relaxed) + 1, Relaxed);
            tokio::task::yield_now().await;
            running.fetch_sub(1, Relaxed);
        };
        join_all((0..1000).map(|_| resolver.limited(query()))).await;
        assert_eq!(most.into_inner(), LOOKUPS_MAX);
    }
}
