//! The handshake: the first call on every connection.

use super::{Call, Kind, view::Served};
use crate::identity::Identity;
use crate::ids::{Epoch, Name};
use serde::{Deserialize, Serialize};

/// How a peer introduces itself: both sides send one, and check the other's against its
/// certificate. A connection is usable only after that, because QUIC reports a client as connected
/// before the server has verified the client's certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The cluster that the peer belongs to.
    pub cluster: Name,
    /// The epoch of the peer, if known.
    pub epoch: Option<Epoch>,
    /// The node's or client's name.
    pub name: Name,
    /// The datacenter; none for clients.
    pub datacenter: Option<Name>,
    /// The roles in its certificate.
    pub roles: Vec<String>,
    /// The software version, for operators.
    pub software: String,
    /// The newest command format that it can decode.
    pub format: u16,
    /// The ranges of a view; empty for others.
    pub serves: Vec<Served>,
    /// A random number that changes with each start of the process.
    pub boot: u64,
}

impl Hello {
    /// The handshake of a peer with this certificate, with no epoch and no ranges. `boot` must be
    /// random for each start of the process.
    pub fn of(identity: &Identity, boot: u64) -> Self {
        Self {
            cluster: identity.cluster().clone(),
            epoch: None,
            name: identity.name().clone(),
            datacenter: identity.datacenter().cloned(),
            roles: identity.role_names(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            format: crate::command::FORMAT,
            serves: Vec::new(),
            boot,
        }
    }
}

/// The purpose of a connection. Each side opens at most one connection per lane to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Lane {
    /// Interactive calls.
    Calls,
    /// Raft replication, which must not queue behind other traffic.
    Raft,
    /// Bootstraps of replicas and backups, which limit their own rate.
    Bulk,
}

/// The request of the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// The purpose of the connection.
    pub lane: Lane,
    /// The peer that opens the connection.
    pub hello: Hello,
}

impl Call for Greeting {
    const KIND: Kind = Kind::Hello;
    type Item = ();
    type Reply = Hello;
}
