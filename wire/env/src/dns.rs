//! The questions that a node asks of DNS, and their answers.

use futures::future::BoxFuture;
use std::net::IpAddr;
use std::time::Duration;

/// Resolves SRV records and host names.
pub trait Dns: Send + Sync {
    /// Resolves the SRV records of `name`, with the addresses of each target.
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>>;

    /// The answer that a configuration file has, to be used until DNS answers for the first time.
    /// By default none.
    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        let _ = name;
        None
    }

    /// Resolves the host name in the address of a node to at least one IP address. It is called for
    /// each new connection, and should not cache. By default it fails.
    fn host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<IpAddr>, HostError>> {
        let _ = name;
        Box::pin(std::future::ready(Err(HostError::Failed(
            "the resolver does not implement `Dns::host`".into(),
        ))))
    }
}

/// The answer to an SRV query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvAnswer {
    /// The targets. One without an address record has no addresses.
    pub targets: Vec<SrvTarget>,
    /// How long the answer may be cached.
    pub ttl: Duration,
}

/// An SRV record (RFC 2782) with resolved addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvTarget {
    /// Targets with a lower value are tried first.
    pub priority: u16,
    /// The share of requests among the targets of one priority.
    pub weight: u16,
    /// The UDP port.
    pub port: u16,
    /// The host name, without a trailing dot.
    pub target: String,
    /// The IP addresses of `target`.
    pub addresses: Vec<IpAddr>,
    /// A host name that takes the place of `addresses`, and is resolved for each connection.
    pub alias: Option<String>,
}

/// A DNS query failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DnsError {
    /// The name does not exist, or has no SRV records.
    #[error("no SRV record {0}")]
    NoSuchName(String),
    /// The DNS server did not answer, or returned an error.
    #[error("DNS query failed: {0}")]
    Failed(String),
}

/// A host name has not been resolved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HostError {
    /// The name does not exist, or has no address.
    #[error("host name not found")]
    NotFound,
    /// The DNS server did not answer, or returned an error.
    #[error("cannot resolve the host name: {0}")]
    Failed(String),
}
