//! What nodes know of their topology file and of certificates. A mistake in these shows only at the
//! next restart, connection or renewal.

use crate::ids::Name;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::Duration;

/// Asks nodes to check their configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeConfig {
    /// The receiver is an api node. It asks all nodes, and returns the reports of those that
    /// answer.
    All,
    /// The receiver returns its own report.
    Own {
        /// Where the caller reaches each node. If the receiver has another address for a node, it
        /// tries its own.
        reached: Vec<(Name, SocketAddr)>,
    },
}

/// The results of the checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeConfigReply {
    /// One report for each node, ordered by name.
    pub reports: Vec<ConfigReport>,
}

/// What one node has found. All times are Unix times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigReport {
    /// The node.
    pub node: Name,
    /// The time of its clock.
    pub time: Duration,
    /// Why its topology file is not fully in effect.
    pub unapplied: Option<UnappliedTopology>,
    /// The nodes that do not answer at the addresses that this node has for them, each with the
    /// error.
    pub unanswered: Vec<(Name, String)>,
    /// When the last certificate authority in its `ca.pem` expires. For an authority other than
    /// Beam's own, it is [`Duration::MAX`] until the renewal of that authority is overdue.
    pub authority_expiry: Duration,
    /// The certificates of the clients that are connected to it.
    pub clients: Vec<ClientCertificate>,
}

/// Why a process does not run as its topology file says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UnappliedTopology {
    /// The process has taken over nothing of the file, for this reason.
    Refused(String),
    /// These settings take effect when the process restarts.
    Deferred(Vec<String>),
}

/// The certificate with which a client has opened a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCertificate {
    /// The name in the certificate.
    pub client: Name,
    /// The number in the client's hello, which distinguishes the processes that share a name.
    pub boot: u64,
    /// Whether the certificate has the role admin, as that of a backup's writer has.
    pub is_admin: bool,
    /// The Unix time from which its lifetime counts: see `beam_certs::Validity`.
    pub not_before: Duration,
    /// When it expires, in Unix time.
    pub not_after: Duration,
}

call!(NodeConfig -> NodeConfigReply);
