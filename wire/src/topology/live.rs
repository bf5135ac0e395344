//! The topology of a running process.

use super::Topology;
use crate::env::Watched;
use crate::message::config::UnappliedTopology;
use std::fmt;
use std::sync::Arc;

/// A topology that may be replaced while the process runs. Clones share it.
#[derive(Clone)]
pub struct LiveTopology {
    current: Arc<Watched<Arc<Topology>>>,
    unapplied: Arc<Watched<Option<UnappliedTopology>>>,
}

impl LiveTopology {
    /// Version 0 of a topology.
    pub fn new(topology: impl Into<Arc<Topology>>) -> LiveTopology {
        LiveTopology { current: Arc::new(Watched::new(topology.into())), unapplied: Arc::default() }
    }

    /// The topology as it is now.
    pub fn get(&self) -> Arc<Topology> {
        self.current.read(Arc::clone)
    }

    /// Replaces the topology. [`Topology::reload`] makes one that running nodes can follow.
    pub fn set(&self, topology: impl Into<Arc<Topology>>) {
        let topology = topology.into();
        self.current.update(|current| *current = topology);
    }

    pub(super) fn set_unapplied(&self, unapplied: Option<UnappliedTopology>) {
        self.unapplied.update(|current| *current = unapplied);
    }

    /// How often it was replaced.
    pub fn version(&self) -> u64 {
        self.current.version()
    }

    /// Waits until it was replaced since a version.
    pub async fn changed_since(&self, version: u64) {
        self.current.changed_since(version).await;
    }

    /// Why the file that this topology follows is not fully in effect.
    pub fn unapplied(&self) -> Option<UnappliedTopology> {
        self.unapplied.read(Option::clone)
    }
}

impl fmt::Debug for LiveTopology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}
