//! The topology: the configuration that all nodes of a cluster share.
//!
//! `topology.toml` has the name of the cluster, its DNS zone, its datacenters and nodes, and common
//! settings. [`Topology::parse`] rejects unknown keys, duplicate names and invalid partitions, and
//! reports all faults at once, with file, line and column. [`Topology::warnings`] reports what is
//! valid but does not tolerate failures, such as a partition with a single replica.
//!
//! [`Topology::srv_records`] and [`Topology::address_records`] are the DNS records of the nodes.
//! Running nodes discover each other by DNS ([`crate::quic::directory`]), so that a view or api
//! node can join without a change of the file. Until DNS names nodes, those of the file are used
//! ([`TopologyDns`]). The file may give a node a host name in place of an IP address ([`Address`]).
//!
//! A running process follows changes of the file: [`TopologyFile`] reads it again, and
//! [`LiveTopology`] has the result.
//!
//! Not supported: addresses that are only in DNS (each node here has its own), and settings for
//! single nodes.

mod address;
mod check;
mod dns;
mod fault;
mod federation;
mod file;
mod live;
mod read;
mod records;
mod reload;
mod table;
#[cfg(test)]
mod tests;

pub use address::{Address, InvalidAddress};
pub use dns::TopologyDns;
pub use fault::{Fault, TopologyError};
pub use federation::{Credential, Federation};
pub use file::TopologyFile;
pub use live::LiveTopology;
pub use records::{AddressRecord, SrvRecord, TTL, host_name, node_of_host, service_name};
pub use reload::{NotReloaded, Reloaded};

use crate::identity::{Identity, Role};
use crate::ids::Name;
use crate::message::view::Served;
use std::collections::BTreeSet;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// The zone of a topology that names none. Resolvers answer for `.invalid` themselves (RFC 6761,
/// 6.4), so no DNS server is asked.
const NO_ZONE: &str = "beam.invalid";

/// The content of a `topology.toml`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    /// The name of the cluster, which is also in every certificate.
    pub cluster: Name,
    /// The DNS zone of its nodes, in lower case, without a trailing dot. See also
    /// [`Topology::has_zone`].
    pub zone: String,
    /// Settings for DNS.
    pub dns: Dns,
    /// Settings of the log.
    pub log: Log,
    /// Settings of conflict detection. They are written into the first entry of the log; later
    /// changes in the file have no effect.
    pub verdicts: Verdicts,
    /// Settings of views.
    pub view: View,
    /// Settings of queries.
    pub query: Query,
    /// What SERVICE and LOAD may call.
    pub federation: Federation,
    /// The networks between datacenters.
    pub links: Vec<Link>,
    /// The datacenters, in the order of the file.
    pub datacenters: Vec<Name>,
    /// The datacenters that have only log nodes. These vote, and lead only until another voter can.
    pub witnesses: BTreeSet<Name>,
    /// The datacenters whose log nodes never vote. Neither writes nor the truncation of the log
    /// wait for them.
    pub read_regions: BTreeSet<Name>,
    /// The log nodes with `spare = true`. They join the log as learners.
    pub log_spares: BTreeSet<Name>,
    /// The nodes, in the order of the file.
    pub nodes: Vec<Node>,
}

/// `[dns]`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dns {
    /// The DNS servers; empty for those of the operating system. `beam dev` serves its zone at the
    /// first of these addresses.
    pub servers: Vec<SocketAddr>,
}

/// `[log]`. The log has defaults for missing settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The preferred datacenter of the leader.
    pub preferred: Option<Name>,
    /// The interval of the heartbeats of the leader.
    pub heartbeat: Option<Duration>,
    /// The election timeout: its minimum and maximum. A follower that hears no leader for this long
    /// starts an election.
    pub election: Option<(Duration, Duration)>,
    /// Whether log nodes answer reads of the latest version without asking one another. This
    /// depends on their clocks.
    pub local_reads: bool,
    /// How far the wall clock of a log node may be from the true time. Without it, local reads use
    /// no wall clocks.
    pub clock_error: Option<Duration>,
    /// For how long a voter does not respond before a spare replaces it. The default is that of
    /// views.
    pub spare_after: Option<Duration>,
    /// The size of a log segment, in MiB.
    pub segment_mib: Option<u32>,
    /// The reserved disk space of a log node, in MiB. With less free space, it rejects writes.
    pub reserve_mib: Option<u32>,
    /// For how long entries are retained while the log is below `hold_bytes`.
    pub keep: Option<Duration>,
    /// The number of newest entries that are retained while the log is below `hold_bytes`, so that
    /// a view can catch up after a short outage.
    pub keep_entries: Option<u64>,
    /// The maximum size of the log, in bytes, while views that still need its entries lag or are
    /// unreachable. Above it, entries that two views in different datacenters have on disk are
    /// truncated anyway.
    pub hold_bytes: Option<u64>,
}

/// `[verdicts]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdicts {
    /// The base-2 logarithm of the number of write history slots, each of 8 bytes.
    pub slots_log2: u8,
    /// The number of log entries for which transaction ids are known. Retries with older ids are
    /// refused.
    pub window: u64,
}

/// 2²³ slots take 64 MiB, and make false conflicts rare even with a million hot keys. A million
/// entries are some minutes at full load.
impl Default for Verdicts {
    fn default() -> Self {
        Self { slots_log2: 23, window: 1_000_000 }
    }
}

/// The default of [`View::history_time`] and [`Log::keep`]: a mistake that is noticed on the next
/// morning can be undone.
pub const RETAINED: Duration = Duration::from_secs(24 * 3600);

impl Log {
    /// For how long entries are retained; none if only their number is configured.
    pub fn retained_for(&self) -> Option<Duration> {
        self.keep.or(self.keep_entries.is_none().then_some(RETAINED))
    }
}

/// `[view]`. Views have defaults for missing settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The retained history, if it is given as a number: the log entries for which old versions can
    /// still be read.
    pub history: Option<u64>,
    /// The retained history, if it is given as a duration.
    pub history_time: Option<Duration>,
    /// The disk space that deleted facts may take in one view, in bytes. Above it, the history is
    /// shortened.
    pub history_bytes: Option<u64>,
    /// The interval of verdict checkpoints, in log entries. After a restart, a view evaluates at
    /// most this many entries again. The log is retained from the oldest checkpoint on.
    pub checkpoint: Option<u64>,
    /// The maximum rate at which a view sends data to new replicas, for all of them together, in
    /// MiB/s. The default is 32.
    pub copy_mib_per_second: Option<u32>,
    /// The interval at which a view reads all its data to detect corruption, in hours; 0 disables
    /// it.
    pub scan_hours: Option<u32>,
    /// The maximum number of concurrent calls to a view. Further calls are rejected.
    pub calls: Option<u32>,
    /// The memory in which a view keeps parts of its data for reading, in MiB. The default follows
    /// the machine.
    pub cache_mib: Option<u32>,
    /// For how long a replica does not respond before a spare takes over. The default is
    /// [`SPARE_AFTER`].
    pub spare_after: Option<Duration>,
    /// The interval at which a view compares its checksums with those of its replicas. The default
    /// is [`COMPARE_EVERY`].
    pub compare_every: Option<Duration>,
}

/// The default of [`View::compare_every`]. A comparison reads no facts, so it costs a view about as
/// much as a small query.
pub const COMPARE_EVERY: Duration = Duration::from_secs(600);

/// The default of [`View::spare_after`]: a machine that reboots is back sooner.
pub const SPARE_AFTER: Duration = Duration::from_secs(300);

/// `[query]`. Api nodes have defaults for missing settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The memory limit of a query, in MiB.
    pub memory_mib: Option<u32>,
    /// Whether api nodes hedge requests to views, and eject unresponsive or slow ones.
    pub hedge: Option<bool>,
    /// The maximum number of queries and updates that an api node evaluates concurrently.
    pub running: Option<u32>,
    /// The maximum number of queued queries and updates. Further ones are rejected.
    pub waiting: Option<u32>,
    /// The maximum number of transactions in progress on an api node. Further ones are rejected.
    pub writes: Option<u32>,
}

/// `[[link]]`: the network between two datacenters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The two datacenters.
    pub between: (Name, Name),
    /// The round trip. `beam dev --wan topology` delays packets by half of it in each direction.
    pub round_trip: Duration,
    /// The bandwidth reserved for Beam, in Mbit/s: the congestion window does not shrink below it.
    /// None if the network is shared.
    pub reserved_mbit: Option<u32>,
}

/// `[[node]]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The name, unique in the cluster.
    pub name: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// The roles of the node; not empty, in ascending order.
    pub roles: Vec<Role>,
    /// The ranges that it holds, if it is a view. A spare has none.
    pub serves: Vec<Served>,
    /// The address at which clients and other nodes reach it.
    pub address: Address,
    /// The listen address, if it differs from `address`: behind a NAT, or on all interfaces.
    pub bind: Option<SocketAddr>,
}

impl Node {
    /// The IP address or the host name at which clients and other nodes reach it.
    pub fn address(&self) -> Address {
        self.address.clone()
    }

    /// The listen address. A node with a host name listens on all interfaces by default.
    pub fn bind(&self) -> SocketAddr {
        self.bind.unwrap_or_else(|| match self.address {
            Address::Ip(address) => address,
            Address::Host { port, .. } => (Ipv6Addr::UNSPECIFIED, port).into(),
        })
    }

    /// Whether it can send packets to an address of this kind, from where it listens. Only `[::]`
    /// reaches both IPv4 and IPv6. A host name may have addresses of either kind, so it counts as
    /// reachable.
    pub fn reaches(&self, address: &Address) -> bool {
        let Address::Ip(address) = address else { return true };
        let bind = self.bind();
        bind.is_ipv4() == address.is_ipv4() || (bind.is_ipv6() && bind.ip().is_unspecified())
    }

    /// Whether it has this role.
    pub fn has_role(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// Whether it is a view node that holds nothing until it takes over from a dead replica.
    pub fn is_spare(&self) -> bool {
        self.has_role(Role::View) && self.serves.is_empty()
    }
}

impl Topology {
    /// Reads a `topology.toml`, in UTF-8 or UTF-16.
    ///
    /// # Errors
    /// If the file cannot be read or is invalid.
    pub fn load(path: &Path) -> Result<Topology, TopologyError> {
        let file = path.display().to_string();
        match crate::env::text::read_text(path) {
            Ok(text) => Self::parse(&text, &file),
            Err(source) => Err(TopologyError::Unreadable { file, source }),
        }
    }

    /// Parses the content of a `topology.toml`. `file` is its name in errors.
    ///
    /// # Errors
    /// If the content is invalid.
    pub fn parse(text: &str, file: &str) -> Result<Topology, TopologyError> {
        read::parse(text, file)
    }

    /// Warnings about a topology that does not tolerate failures, one sentence each. A spare
    /// counts as no voter.
    pub fn warnings(&self) -> Vec<String> {
        let mut at_first = self.clone();
        for spare in at_first.nodes.iter_mut().filter(|node| self.log_spares.contains(&node.name)) {
            spare.roles.retain(|role| *role != Role::Log);
        }
        at_first.nodes.retain(|node| !node.roles.is_empty());
        check::warnings(&at_first)
    }

    /// Why a node cannot reach all others, if it listens on IPv4 or IPv6 only.
    pub fn unreachable_from(&self, node: &Node) -> Option<String> {
        check::unreachable_from(self, node)
    }

    /// Whether the file names a zone. Without one, nodes are found by their addresses in the file
    /// alone.
    pub fn has_zone(&self) -> bool {
        self.zone != NO_ZONE
    }

    /// The only node, if it has all roles and all data. Such a topology declares a database without
    /// redundancy, as of `beam serve`.
    pub fn single_node(&self) -> Option<&Node> {
        let [node] = &self.nodes[..] else { return None };
        let has_all_roles = Role::ALL.into_iter().all(|role| node.has_role(role));
        (has_all_roles && Served::are_everything(node.serves.iter())).then_some(node)
    }

    /// The node with this name.
    pub fn node(&self, name: &Name) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == *name)
    }

    /// All nodes with this role.
    pub fn nodes_with(&self, role: Role) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.has_role(role))
    }

    /// The log nodes that may vote: those outside of read regions.
    pub fn voters(&self) -> impl Iterator<Item = &Node> {
        self.nodes_with(Role::Log).filter(|node| !self.read_regions.contains(&node.datacenter))
    }

    /// Whether the topology has a node of this name in a read region.
    pub fn is_in_read_region(&self, node: &Name) -> bool {
        self.node(node).is_some_and(|node| self.read_regions.contains(&node.datacenter))
    }

    /// Whether the topology has a spare of this name.
    pub fn is_spare(&self, node: &Name) -> bool {
        self.node(node).is_some_and(Node::is_spare)
    }

    /// How many of the log nodes of a datacenter are meant to be spares.
    pub fn log_spares_in(&self, datacenter: &Name) -> usize {
        self.nodes_in(datacenter).filter(|node| self.log_spares.contains(&node.name)).count()
    }

    /// How many replicas of each range a datacenter with views needs at least. Others stand in for
    /// the one of a read region.
    pub fn replicas_needed(&self, datacenter: &Name) -> usize {
        if self.read_regions.contains(datacenter) { 1 } else { 2 }
    }

    /// All nodes of a datacenter.
    pub fn nodes_in<'a>(&'a self, datacenter: &'a Name) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(move |node| node.datacenter == *datacenter)
    }

    /// The identity that the certificate of a node must have.
    pub fn identity(&self, node: &Node) -> Identity {
        Identity::node(
            self.cluster.clone(),
            node.datacenter.clone(),
            node.name.clone(),
            node.roles.clone(),
        )
    }

    /// The round trip between two datacenters, if configured.
    pub fn round_trip(&self, a: &Name, b: &Name) -> Option<Duration> {
        self.link(a, b).map(|link| link.round_trip)
    }

    /// The network between two datacenters, if configured.
    pub fn link(&self, a: &Name, b: &Name) -> Option<&Link> {
        self.links.iter().find(|link| {
            let (one, other) = &link.between;
            (one == a && other == b) || (one == b && other == a)
        })
    }

    /// Removes a datacenter with its nodes and its links.
    pub fn remove_datacenter(&mut self, name: &Name) {
        self.datacenters.retain(|other| other != name);
        self.witnesses.remove(name);
        self.read_regions.remove(name);
        for node in self.nodes.extract_if(.., |node| node.datacenter == *name) {
            self.log_spares.remove(&node.name);
        }
        self.links.retain(|link| link.between.0 != *name && link.between.1 != *name);
    }
}
