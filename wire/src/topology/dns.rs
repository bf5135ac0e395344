//! Discovery without a DNS server: a topology has all records of its zone.

use super::{LiveTopology, Topology};
use crate::env::{Dns, DnsError, SrvAnswer, SrvTarget};
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::time::Duration;

/// A directory that follows the topology does not wait for this to expire.
const TTL: Duration = Duration::from_secs(300);

/// A resolver that answers from a topology, with the records that `beam topology zone` prints: for programs that have the file,
/// and never ask a DNS server. [`crate::env::dns::Resolver::with_topology`] asks one as well.
///
/// ```
/// use beam_wire::env::{Dns, Env};
/// use beam_wire::topology::{Topology, TopologyDns};
/// use std::sync::Arc;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../topology.toml");
/// let topology = Topology::load(file.as_ref())?;
/// let dns = Arc::new(TopologyDns::new(&topology));
/// let env = Env::real(dns.clone());
///
/// let service = format!("_beam-api._udp.va.{}.", topology.zone);
/// let answer = dns.srv(&service).await?;
/// assert_eq!(answer.targets.len(), 1, "one api node in this datacenter");
/// # drop(env);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct TopologyDns {
    topology: LiveTopology,
}

impl TopologyDns {
    /// A resolver for the nodes of this topology.
    pub fn new(topology: &Topology) -> TopologyDns {
        TopologyDns::following(LiveTopology::new(topology.clone()))
    }

    /// A resolver for the nodes that this topology has at the time of each query.
    pub fn following(topology: LiveTopology) -> TopologyDns {
        TopologyDns { topology }
    }

    /// The SRV records of `name`, if the topology has any.
    pub fn find(&self, name: &str) -> Option<SrvAnswer> {
        let topology = self.topology.get();
        let addresses: BTreeMap<String, _> =
            topology.address_records().into_iter().map(|record| (record.host, record.address)).collect();
        let records = topology.srv_records().into_iter().filter(|record| record.service == name.trim_end_matches('.'));
        let targets = records.map(|record| SrvTarget {
            priority: record.priority,
            weight: record.weight,
            port: record.port,
            addresses: addresses.get(&record.target).copied().into_iter().collect(),
            target: record.target,
        });
        let targets: Vec<SrvTarget> = targets.collect();
        (!targets.is_empty()).then_some(SrvAnswer { targets, ttl: TTL })
    }
}

impl Dns for TopologyDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        Box::pin(std::future::ready(self.find(name).ok_or_else(|| DnsError::NoSuchName(name.to_owned()))))
    }

    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        self.find(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_nodes_of_the_topology_are_found() {
        let topology = Topology::parse(include_str!("../../../topology.toml"), "topology.toml").unwrap();
        let dns = TopologyDns::new(&topology);
        let answer = dns.srv(&format!("_beam-api._udp.va.{}.", topology.zone)).await.unwrap();
        let node = topology.nodes.iter().find(|node| node.name.as_str() == "api-va").unwrap();
        let found: Vec<_> = answer.targets.iter().map(|t| (t.addresses.clone(), t.port)).collect();
        assert_eq!(found, [(vec![node.address.ip()], node.address.port())]);
        assert!(dns.srv("_beam-api._udp.nowhere.beam.test").await.is_err());
    }
}
