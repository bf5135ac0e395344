//! Discovery in a process that runs a whole cluster.

use beam_wire::env::{Dns, DnsError, HostError, SrvAnswer};
use beam_wire::topology::{LiveTopology, TopologyDns};
use futures::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;

/// Knows the nodes of the topology before any query is answered, so that no start depends on a time
/// limit of DNS.
///
/// The 18 nodes of `beam dev` begin with hundreds of queries, which share one resolver, and whose
/// server shares their threads. On a busy machine, a client's query can wait behind these for
/// longer than the client waits for discovery.
pub struct LocalDns {
    topology: TopologyDns,
    resolver: Arc<dyn Dns>,
}

impl LocalDns {
    /// Answers queries from the topology, too.
    pub fn without_server(topology: &LiveTopology) -> LocalDns {
        LocalDns::asking(topology, Arc::new(TopologyDns::following(topology.clone())))
    }

    /// Passes queries on to `resolver`.
    pub fn asking(topology: &LiveTopology, resolver: Arc<dyn Dns>) -> LocalDns {
        LocalDns { topology: TopologyDns::following(topology.clone()), resolver }
    }
}

impl Dns for LocalDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        self.resolver.srv(name)
    }

    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        self.topology.find(name)
    }

    fn host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<IpAddr>, HostError>> {
        self.resolver.host(name)
    }
}
