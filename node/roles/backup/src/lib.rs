//! Backups of a cluster: taken while it runs, extended later, verified, and restored.
//!
//! A [`continuous`] backup follows the log into a [`bucket`]. A [`directory`] backup is the older
//! form, which a command extends. A node can [`restore`] either. [`export`] writes one version as
//! an RDF file instead. None of them changes the data of the cluster.

pub mod bucket;
pub mod continuous;
pub mod directory;
pub mod export;
pub mod restore;

use beam_remote::log::RemoteLog;
use beam_wire::Name;
use std::time::Duration;

/// The cluster to back up, and the connections to it.
pub struct Source<V> {
    /// The cluster.
    pub cluster: Name,
    /// The name under which this client copies.
    pub me: Name,
    /// The log of the cluster.
    pub log: RemoteLog,
    /// The views of the cluster.
    pub views: V,
    /// How long log nodes and views may take to respond.
    pub idle: Duration,
}
