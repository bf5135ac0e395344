//! DNS for a cluster: the zone of its topology, as a file or from an embedded server.
//!
//! Nodes find one another with [`beam_wire::quic::Directory`], which queries any DNS server.
//! [`zone::text`] is the file for such a server; [`DnsServer`] serves the zone itself, in
//! `beam dev`, `beam demo` and tests.
//!
//! DNS has no health information: the records of a failed node stay.
//!
//! Missing: DNSSEC, zone transfers, updates by nodes themselves.

pub mod server;
pub mod zone;

pub use server::{DnsServer, DnsServerError};

/// The times in the SOA record: how often secondary servers ask for changes, ask again after a
/// failure, and when they give up; and how long "no such name" may be cached, which is short, so
/// that new nodes are found soon.
const SOA_SECONDS: [u32; 4] = [60, 30, 14 * 24 * 3600, 5];
