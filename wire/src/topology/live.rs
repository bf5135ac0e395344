//! The topology of a running process.

use super::Topology;
use crate::env::Watched;
use std::fmt;
use std::sync::Arc;

/// A topology that may be replaced while the process runs. Clones share it.
#[derive(Clone)]
pub struct LiveTopology(Arc<Watched<Arc<Topology>>>);

impl LiveTopology {
    /// Version 0 of a topology.
    pub fn new(topology: impl Into<Arc<Topology>>) -> LiveTopology {
        LiveTopology(Arc::new(Watched::new(topology.into())))
    }

    /// The topology as it is now.
    pub fn get(&self) -> Arc<Topology> {
        self.0.read(Arc::clone)
    }

    /// Replaces the topology. [`Topology::reload`] makes one that running nodes can follow.
    pub fn set(&self, topology: impl Into<Arc<Topology>>) {
        let topology = topology.into();
        self.0.update(|current| *current = topology);
    }

    /// How often it was replaced.
    pub fn version(&self) -> u64 {
        self.0.version()
    }

    /// Waits until it was replaced since a version.
    pub async fn changed_since(&self, version: u64) {
        self.0.changed_since(version).await;
    }
}

impl fmt::Debug for LiveTopology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}
