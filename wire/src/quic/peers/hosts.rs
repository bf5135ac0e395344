//! Turns the host names of a target into IP addresses, for each connection attempt.
//!
//! A node may come back at another IP address at any time, so answers are not kept for their TTL,
//! whether they have addresses or not. The last addresses of a name are still tried while its
//! lookup fails or is slow: an outage of DNS must not cut off nodes that have not moved.

use crate::env::{Env, HostError};
use crate::topology::Address;
use futures::future::{BoxFuture, FutureExt, Shared, join_all};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// For how long the result of a lookup is used. Attempts to connect to a node that is down follow
/// each other more closely.
const REUSE_FOR: Duration = Duration::from_millis(500);

/// The timeout of a lookup, with all search domains. It allows for two lost packets.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection attempt waits for a lookup if the name has had addresses. The lookup goes
/// on for the next attempt.
const KNOWN_WAIT: Duration = Duration::from_millis(300);

type Lookup = Shared<BoxFuture<'static, Result<Vec<IpAddr>, HostError>>>;

/// The host names that an endpoint has looked up. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Hosts(Arc<Mutex<BTreeMap<String, Host>>>);

#[derive(Default)]
struct Host {
    /// The result of the last lookup that has succeeded.
    known: Vec<IpAddr>,
    /// The newest lookup. Concurrent callers share it.
    lookup: Option<Lookup>,
    /// When the result of that lookup is outdated; none while it is under way.
    expires: Option<Instant>,
}

/// What to use for a name whose lookup fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fallback {
    /// The addresses that it had before.
    LastKnown,
    /// Nothing, as in a process that has just started.
    None,
}

/// The addresses of a target, without host names.
#[derive(Default)]
pub(super) struct Resolved {
    /// In the order of the target.
    pub addresses: Vec<SocketAddr>,
    /// Why lookups have failed, each with its name.
    pub failures: Vec<String>,
    names: BTreeMap<SocketAddr, String>,
}

impl Resolved {
    /// One of the addresses for a message, with the name that has led to it.
    pub fn describe(&self, address: SocketAddr) -> String {
        match self.names.get(&address) {
            Some(name) => format!("{name} at {address}"),
            None => address.to_string(),
        }
    }
}

impl Hosts {
    /// Replaces each host name by the addresses of that host. IP addresses take no time.
    pub async fn resolve(&self, env: &Env, addresses: &[Address], fallback: Fallback) -> Resolved {
        let mut resolved = Resolved::default();
        let each =
            join_all(addresses.iter().map(|address| self.resolve_one(env, address, fallback)))
                .await;
        for one in each {
            resolved.addresses.extend(one.addresses);
            resolved.failures.extend(one.failures);
            resolved.names.extend(one.names);
        }
        resolved
    }

    async fn resolve_one(&self, env: &Env, address: &Address, fallback: Fallback) -> Resolved {
        let (name, port) = match address {
            Address::Ip(ip) => return Resolved { addresses: vec![*ip], ..Resolved::default() },
            Address::Host { name, port } => (name, *port),
        };
        let known = if fallback == Fallback::LastKnown { self.known(name) } else { Vec::new() };
        let lookup = self.lookup(env, name);
        let found = match known.is_empty() {
            true => lookup.await,
            false => env.timeout(KNOWN_WAIT, lookup).await.unwrap_or_else(|_| Err(no_answer())),
        };

        let failures =
            found.as_ref().err().map(|error| format!("{name}: {error}")).into_iter().collect();
        let addresses: Vec<_> =
            found.unwrap_or(known).into_iter().map(|ip| SocketAddr::new(ip, port)).collect();
        let names = addresses.iter().map(|address| (*address, name.clone())).collect();
        Resolved { addresses, failures, names }
    }

    /// Whether `address` is `remote`, or is a host name that has led there.
    pub fn leads_to(&self, address: &Address, remote: SocketAddr) -> bool {
        match address {
            Address::Ip(address) => *address == remote,
            Address::Host { name, port } => {
                *port == remote.port() && self.known(name).contains(&remote.ip())
            }
        }
    }

    fn known(&self, name: &str) -> Vec<IpAddr> {
        self.table().get(name).map(|host| host.known.clone()).unwrap_or_default()
    }

    /// The lookup that is under way or has just ended, or else a new one.
    fn lookup(&self, env: &Env, name: &str) -> Lookup {
        let mut table = self.table();
        let host = table.entry(name.to_owned()).or_default();
        if host.expires.take_if(|expires| *expires <= env.now()).is_some() {
            host.lookup = None;
        }
        host.lookup.get_or_insert_with(|| self.start_lookup(env, name.to_owned())).clone()
    }

    /// Looks a name up in a separate task, so that the answer is remembered even if no caller waits
    /// for it.
    fn start_lookup(&self, env: &Env, name: String) -> Lookup {
        let (done, outcome) = oneshot::channel();
        let (hosts, asking) = (self.clone(), env.clone());
        let task = async move {
            let found = asking.timeout(LOOKUP_TIMEOUT, asking.dns().host(&name)).await;
            let found = found.unwrap_or_else(|_| Err(no_answer()));
            let mut table = hosts.table();
            let host = table.entry(name).or_default();
            host.expires = Some(asking.now() + REUSE_FOR);
            if let Ok(addresses) = &found {
                host.known.clone_from(addresses);
            }
            drop(table);
            // The endpoint may be gone.
            let _ = done.send(found);
        };
        env.tasks().serve("quic.resolve", task).detach();
        let stopped = || HostError::Failed("the node is shutting down".into());
        outcome.map(move |outcome| outcome.unwrap_or_else(|_| Err(stopped()))).boxed().shared()
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<String, Host>> {
        self.0.lock().expect("no panic while the table is locked")
    }
}

fn no_answer() -> HostError {
    HostError::Failed("timed out".into())
}
