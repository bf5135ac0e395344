//! The DNS records of a topology, by which nodes and clients discover the nodes.
//!
//! ```text
//! _beam-log._udp.va.beam.test.  SRV  0 10 7101 log-va.va.beam.test.
//! log-va.va.beam.test.          A    127.0.0.1
//! ```

use super::{Address, Topology};
use crate::identity::Role;
use crate::ids::Name;
use std::net::IpAddr;
use std::time::Duration;

/// The TTL of the records that Beam serves or prints: clients find a moved node within half a
/// minute, and DNS has little load.
pub const TTL: Duration = Duration::from_secs(30);

/// The weight of every node: all get an equal share of requests.
const WEIGHT: u16 = 10;

/// An SRV record (RFC 2782), for one role of one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvRecord {
    /// `_beam-<role>._udp.<dc>.<zone>`
    pub service: String,
    /// Targets with a lower priority value are tried first.
    pub priority: u16,
    /// The share of requests among the targets of one priority.
    pub weight: u16,
    /// The UDP port.
    pub port: u16,
    /// `<node>.<dc>.<zone>`
    pub target: String,
}

/// An A or AAAA record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressRecord {
    /// `<node>.<dc>.<zone>`
    pub host: String,
    /// The address.
    pub address: IpAddr,
}

impl Topology {
    /// An SRV record for each role of each node, in the order of the file.
    pub fn srv_records(&self) -> Vec<SrvRecord> {
        let of_node = |node: &super::Node| {
            let target = host_name(&node.name, &node.datacenter, &self.zone);
            let port = node.address.port();
            let service = |role: &Role| service_name(*role, &node.datacenter, &self.zone);
            let record = |service| SrvRecord {
                service,
                priority: 0,
                weight: WEIGHT,
                port,
                target: target.clone(),
            };
            node.roles.iter().map(service).map(record).collect::<Vec<_>>()
        };
        self.nodes.iter().flat_map(of_node).collect()
    }

    /// An address record for each node that has an IP address, in the order of the file.
    pub fn address_records(&self) -> Vec<AddressRecord> {
        let of_node = |node: &super::Node| {
            let Address::Ip(address) = node.address() else { return None };
            Some(AddressRecord {
                host: host_name(&node.name, &node.datacenter, &self.zone),
                address: address.ip(),
            })
        };
        self.nodes.iter().filter_map(of_node).collect()
    }
}

/// The name of the SRV records for one role in one datacenter.
pub fn service_name(role: Role, datacenter: &Name, zone: &str) -> String {
    format!("_beam-{role}._udp.{datacenter}.{zone}")
}

/// The host name of a node.
pub fn host_name(node: &Name, datacenter: &Name, zone: &str) -> String {
    format!("{node}.{datacenter}.{zone}")
}

/// Parses a host name into node and datacenter; none if it is not of this zone. Case and a trailing
/// dot are ignored.
pub fn node_of_host(host: &str, zone: &str) -> Option<(Name, Name)> {
    let (host, zone) =
        (host.trim_end_matches('.').to_ascii_lowercase(), zone.trim_end_matches('.'));
    let labels = host.strip_suffix(&zone.to_ascii_lowercase())?.strip_suffix('.')?;
    let (node, datacenter) = labels.split_once('.')?;
    Some((node.parse().ok()?, datacenter.parse().ok()?))
}
