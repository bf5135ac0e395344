//! Discovery without a DNS server: a topology has all records of its zone.

use super::{Address, LiveTopology, Node, Topology, host_name};
use crate::env::dns::Resolver;
use crate::env::{Dns, DnsError, HostError, SrvAnswer, SrvTarget};
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// A directory that follows the topology does not wait for this to expire.
const TTL: Duration = Duration::from_secs(300);

/// A resolver that answers from a topology, with the records that `beam topology zone` prints: for
/// programs that have the file, and ask a DNS server only for the host names in it.
/// [`Resolver::with_topology`] asks one for SRV records as well.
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
        let host =
            |node: &Node| (host_name(&node.name, &node.datacenter, &topology.zone), node.address());
        let addresses: BTreeMap<String, Address> = topology.nodes.iter().map(host).collect();
        let records = topology
            .srv_records()
            .into_iter()
            .filter(|record| record.service == name.trim_end_matches('.'));
        let targets = records.filter_map(|record| {
            let address = addresses.get(&record.target)?;
            Some(SrvTarget {
                priority: record.priority,
                weight: record.weight,
                port: record.port,
                addresses: Vec::from_iter(address.socket().map(|socket| socket.ip())),
                alias: address.host_name().map(str::to_owned),
                target: record.target,
            })
        });
        let targets: Vec<SrvTarget> = targets.collect();
        (!targets.is_empty()).then_some(SrvAnswer { targets, ttl: TTL })
    }
}

impl Dns for TopologyDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        Box::pin(std::future::ready(
            self.find(name).ok_or_else(|| DnsError::NoSuchName(name.to_owned())),
        ))
    }

    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        self.find(name)
    }

    fn host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<IpAddr>, HostError>> {
        Box::pin(async move {
            let servers = self.topology.get().dns.servers.clone();
            let resolver =
                if servers.is_empty() { Resolver::system() } else { Resolver::new(&servers) };
            resolver.map_err(|error| HostError::Failed(error.to_string()))?.host(name).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_nodes_of_the_topology_are_found() {
        let topology =
            Topology::parse(include_str!("../../../topology.toml"), "topology.toml").unwrap();
        let dns = TopologyDns::new(&topology);
        let answer = dns.srv(&format!("_beam-api._udp.va.{}.", topology.zone)).await.unwrap();
        let node = topology.nodes.iter().find(|node| node.name.as_str() == "api-va").unwrap();
        let found: Vec<_> = answer.targets.iter().map(|t| (t.addresses.clone(), t.port)).collect();
        assert_eq!(found, [(vec![node.bind().ip()], node.address.port())]);
        assert!(dns.srv("_beam-api._udp.nowhere.beam.test").await.is_err());
    }
}
