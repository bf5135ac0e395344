//! Discovery of nodes by DNS.
//!
//! There is one SRV name per role and datacenter, and each is resolved again when its TTL expires.
//! If DNS fails, or reports that the name does not exist, the last known nodes are kept: a zone
//! that was emptied by mistake must not break a running cluster. Nodes are only removed when an
//! answer lists other nodes.
//!
//! An answer may be wrong or outdated long before its TTL expires. So all names are resolved again
//! early when a connection attempt fails ([`super::Peers::report_failures_to`]), and so are those
//! of a role of which no node is known.
//!
//! At first, the nodes of the topology are known ([`crate::env::Dns::preset`]). So a cluster works
//! without DNS, and starts when its DNS servers do not answer.
//!
//! A directory can [follow](Directory::follow) a topology that changes. It then discovers the
//! datacenters which that has, and takes the nodes from it wherever DNS has named none.
//!
//! A wrong DNS record can only cost availability, because a connection requires a certificate for
//! the name of the node ([`super::Target`]).

mod follow;
mod resolve;
#[cfg(test)]
mod tests;

use super::Target;
use crate::env::{DnsError, Env, SrvAnswer, Task, Watched};
use crate::identity::Role;
use crate::ids::Name;
use crate::topology::Address;
use crate::topology::{LiveTopology, service_name};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// How often names are resolved.
#[derive(Clone, Debug)]
pub struct DirectoryOptions {
    /// The minimum time between an answer and the next query, whatever the TTL: a TTL of 0 must not
    /// flood the DNS server. The default is 5 s.
    pub refresh_min: Duration,
    /// The maximum time between an answer and the next query: a TTL of a day must not hide a node
    /// that has moved. The default is 300 s.
    pub refresh_max: Duration,
    /// The pause after a failure. It doubles with each further failure, up to `refresh_min` or a
    /// minute, whichever is longer. The default is 500 ms.
    pub retry: Duration,
}

impl Default for DirectoryOptions {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self {
            refresh_min: seconds(5),
            refresh_max: seconds(300),
            retry: Duration::from_millis(500),
        }
    }
}

/// A discovered node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeAddress {
    /// The name of the node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// The role of the SRV record.
    pub role: Role,
    /// Nodes with a lower value are tried first (RFC 2782).
    pub priority: u16,
    /// The share of requests among the nodes of one priority (RFC 2782).
    pub weight: u16,
    /// The addresses of the node; not empty, in ascending order.
    pub addresses: Vec<Address>,
}

impl NodeAddress {
    /// The target for a connection to exactly this node, in the role of its SRV record.
    pub fn target(&self) -> Target {
        Target {
            node: Some(self.node.clone()),
            datacenter: Some(self.datacenter.clone()),
            role: Some(self.role),
            addresses: self.addresses.clone(),
        }
    }
}

/// Discovery found no node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("discovery found no node: {}", by_reason(.why))]
pub struct DiscoveryError {
    /// The result of each DNS query.
    pub why: Vec<String>,
}

/// The queries, with each reason once.
fn by_reason(why: &[String]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for query in why {
        let (name, reason) = query.split_once(": ").unwrap_or(("", query));
        match reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(name),
            None => reasons.push((reason, vec![name])),
        }
    }
    let text = |(reason, names): &(&str, Vec<&str>)| match &names[..] {
        [name] => format!("{name}: {reason}"),
        [name, others @ ..] => format!("{name} and {} more: {reason}", others.len()),
        [] => reason.to_string(),
    };
    reasons.iter().map(text).collect::<Vec<_>>().join("; ")
}

/// The discovered nodes, kept up to date in the background. Clones share them; dropping the last
/// one ends the background tasks.
#[derive(Clone)]
pub struct Directory {
    known: Arc<DirectoryState>,
    background: Arc<Background>,
}

/// The tasks of a directory, and what it needs to start them again.
struct Background {
    env: Env,
    roles: Vec<Role>,
    options: DirectoryOptions,
    /// One for each SRV name.
    refreshing: Mutex<Vec<Task>>,
    following: Mutex<Option<(LiveTopology, Task)>>,
}

struct DirectoryState {
    zone: String,
    table: Mutex<Table>,
    changed: Notify,
    /// A watched value whose version counts the connection attempts that have failed.
    failed_dials: Arc<Watched<()>>,
    /// A failure was logged, and no query has succeeded since.
    is_failing: AtomicBool,
}

struct Table {
    /// The number of changes.
    version: u64,
    services: BTreeMap<(Role, Name), Service>,
    /// The log nodes that were known before a change of the topology, by name.
    former: BTreeMap<Name, NodeAddress>,
}

/// The state of one SRV name.
#[derive(Clone, Default)]
struct Service {
    nodes: Vec<NodeAddress>,
    /// The nodes are those of the topology: DNS has never named any.
    is_preset: bool,
    /// DNS has answered for this name at some time.
    was_answered: bool,
    /// The result of the last query; none before the first.
    last: Option<Result<(), DnsError>>,
}

/// How long [`Directory::ready`] waits for DNS if nodes are known without it: a DNS server nearby
/// answers in time.
const PRESET_WAIT: Duration = Duration::from_millis(300);

impl Directory {
    /// Starts the discovery of these roles in these datacenters.
    pub fn start(
        env: &Env,
        zone: &str,
        datacenters: Vec<Name>,
        roles: &[Role],
        options: DirectoryOptions,
    ) -> Directory {
        let each_role =
            |dc: &Name| roles.iter().map(|role| (*role, dc.clone())).collect::<Vec<_>>();
        let keys: Vec<(Role, Name)> = datacenters.iter().flat_map(each_role).collect();
        let zone = zone.trim_end_matches('.').to_ascii_lowercase();
        let preset = |(role, datacenter): &(Role, Name)| {
            let Some(answer) = env.dns().preset(&service_name(*role, datacenter, &zone)) else {
                return Service::default();
            };
            let nodes = resolve::nodes(&zone, *role, datacenter, answer.targets, &[]);
            Service { is_preset: true, nodes, ..Service::default() }
        };
        let services = keys.iter().map(|key| (key.clone(), preset(key))).collect();
        let known = Arc::new(DirectoryState {
            zone,
            table: Mutex::new(Table { version: 0, services, former: BTreeMap::new() }),
            changed: Notify::new(),
            failed_dials: Arc::default(),
            is_failing: AtomicBool::new(false),
        });
        let (refreshing, following) = (Mutex::default(), Mutex::default());
        let background =
            Background { env: env.clone(), roles: roles.to_vec(), options, refreshing, following };
        background.resolve(&known, keys);
        Directory { known, background: Arc::new(background) }
    }

    /// The nodes with a role in a datacenter, by name.
    pub fn nodes(&self, role: Role, datacenter: &Name) -> Vec<NodeAddress> {
        let table = self.known.table();
        table
            .services
            .get(&(role, datacenter.clone()))
            .map(|service| service.nodes.clone())
            .unwrap_or_default()
    }

    /// The nodes with a role in all datacenters, by datacenter and name.
    pub fn nodes_everywhere(&self, role: Role) -> Vec<NodeAddress> {
        let table = self.known.table();
        let services = table.services.iter().filter(|((of, _), _)| *of == role);
        services.flat_map(|(_, service)| service.nodes.iter().cloned()).collect()
    }

    /// The node with this name.
    pub fn find(&self, node: &Name) -> Option<NodeAddress> {
        let table = self.known.table();
        table
            .services
            .values()
            .flat_map(|service| &service.nodes)
            .find(|known| known.node == *node)
            .cloned()
    }

    /// A number that increases with each change of the nodes.
    pub fn version(&self) -> u64 {
        self.known.table().version
    }

    /// Waits until [`Directory::version`] is above `seen`, and returns it.
    pub async fn changed(&self, seen: u64) -> u64 {
        self.known.wait(|table| (table.version > seen).then_some(table.version)).await
    }

    /// A change of this makes all names be resolved again, as soon as
    /// [`DirectoryOptions::refresh_min`] allows.
    pub(super) fn failed_dials(&self) -> Arc<Watched<()>> {
        self.known.failed_dials.clone()
    }

    /// Waits until all names are resolved, for at most `limit`, or 300 ms if nodes are known
    /// without DNS.
    ///
    /// # Errors
    /// If no node is known by then.
    pub async fn ready(&self, env: &Env, limit: Duration) -> Result<(), DiscoveryError> {
        let all_resolved = |table: &Table| {
            let resolved = |service: &Service| match &service.last {
                Some(Ok(()) | Err(DnsError::NoSuchName(_))) => true,
                Some(Err(DnsError::Failed(_))) => service.is_preset,
                None => false,
            };
            table.services.values().all(resolved).then_some(())
        };
        let has_preset = self.known.table().services.values().any(|service| service.is_preset);
        let limit = if has_preset { limit.min(PRESET_WAIT) } else { limit };
        // After a timeout, the nodes that are known so far are enough.
        let _ = env.timeout(limit, self.known.wait(all_resolved)).await;
        let table = self.known.table();
        if table.services.values().any(|service| !service.nodes.is_empty()) {
            return Ok(());
        }
        let why = |((role, datacenter), service): (&(Role, Name), &Service)| {
            let name = service_name(*role, datacenter, &self.known.zone);
            match &service.last {
                None => format!("{name}: DNS timed out"),
                Some(Err(e)) => format!("{name}: {e}"),
                Some(Ok(())) => format!("{name}: the SRV records list no node with an address"),
            }
        };
        Err(DiscoveryError { why: table.services.iter().map(why).collect() })
    }

    /// All nodes, ordered by name. A node with several roles is returned once.
    pub fn all_nodes(&self) -> Vec<NodeAddress> {
        let table = self.known.table();
        let nodes = table.services.values().flat_map(|service| &service.nodes);
        let by_name: BTreeMap<_, _> = nodes.map(|node| (&node.node, node)).collect();
        by_name.into_values().cloned().collect()
    }
}

impl Background {
    /// Resolves these names from now on, and no others.
    fn resolve(&self, known: &Arc<DirectoryState>, names: Vec<(Role, Name)>) {
        let refresh = |(role, datacenter)| {
            let refresh = resolve::refresh(
                self.env.clone(),
                known.clone(),
                role,
                datacenter,
                self.options.clone(),
            );
            self.env.tasks().serve("directory.refresh", refresh)
        };
        let tasks = names.into_iter().map(refresh).collect();
        *self.refreshing.lock().expect("no panic while the tasks are locked") = tasks;
    }
}

impl DirectoryState {
    fn table(&self) -> std::sync::MutexGuard<'_, Table> {
        self.table.lock().expect("no panic while the table is locked")
    }

    /// Whether DNS has named nodes for this role and datacenter.
    fn has_nodes_of_dns(&self, role: Role, datacenter: &Name) -> bool {
        let table = self.table();
        let service = table.services.get(&(role, datacenter.clone()));
        service.is_some_and(|service| !service.is_preset && !service.nodes.is_empty())
    }

    fn has_any(&self, role: Role) -> bool {
        self.table()
            .services
            .iter()
            .any(|((of, _), service)| *of == role && !service.nodes.is_empty())
    }

    async fn wait<T>(&self, until: impl Fn(&Table) -> Option<T>) -> T {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // Registered before the check, so that no change in between is missed.
            changed.as_mut().enable();
            if let Some(found) = until(&self.table()) {
                return found;
            }
            changed.await;
        }
    }

    /// Stores the result of a query. After a failure, the last known nodes are kept.
    fn update(&self, role: Role, datacenter: &Name, answer: Result<SrvAnswer, DnsError>) {
        let mut table = self.table();
        // The datacenter may have left the topology during the query.
        let Some(service) = table.services.get_mut(&(role, datacenter.clone())) else { return };
        let answered = answer.is_ok();
        let (result, nodes) = match answer {
            Ok(answer) => (
                Ok(()),
                resolve::nodes(&self.zone, role, datacenter, answer.targets, &service.nodes),
            ),
            Err(e) => (Err(e), service.nodes.clone()),
        };
        let nodes_changed = nodes != service.nodes;
        let result_changed = service.last.as_ref() != Some(&result);
        service.nodes = nodes;
        service.last = Some(result);
        service.is_preset &= !answered;
        service.was_answered |= answered;
        if nodes_changed {
            table.version += 1;
        }
        drop(table);
        if nodes_changed || result_changed {
            self.changed.notify_waiters();
        }
    }
}
