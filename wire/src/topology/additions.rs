//! What `topology.toml` says beyond the fields of [`Topology`]. Programs may construct that type,
//! so it cannot get further fields.

use super::{Topology, TopologyError, read, read_file};
use crate::identity::Role;
use crate::ids::Name;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// The default of `[view] compare_every`. A comparison reads no facts, so it costs a view about as
/// much as a small query.
const COMPARE_EVERY: Duration = Duration::from_secs(600);

/// The further settings of a topology. All of them take effect while nodes run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Additions {
    /// The log nodes with `spare = true`. They join the log as learners.
    pub log_spares: BTreeSet<Name>,
    /// `[log] spare_after`: for how long a voter does not respond before a spare replaces it. The
    /// default is that of views.
    pub log_spare_after: Option<Duration>,
    /// `[log] clock_error`: how far the wall clock of a log node may be from the true time. Without
    /// it, local reads use no wall clocks.
    pub clock_error: Option<Duration>,
    /// `[view] compare_every`: the interval at which a view compares its checksums with those of
    /// its replicas.
    pub compare_every: Duration,
}

impl Default for Additions {
    fn default() -> Additions {
        Additions {
            log_spares: BTreeSet::new(),
            log_spare_after: None,
            clock_error: None,
            compare_every: COMPARE_EVERY,
        }
    }
}

impl Additions {
    /// Reads them from a `topology.toml`.
    ///
    /// # Errors
    /// As [`Topology::load`].
    pub fn load(path: &Path) -> Result<Additions, TopologyError> {
        Ok(read::parse(&read_file(path)?, &path.display().to_string())?.1)
    }

    /// How many of the log nodes of a datacenter are meant to be spares.
    pub fn log_spares_in(&self, topology: &Topology, datacenter: &Name) -> usize {
        topology.nodes_in(datacenter).filter(|node| self.log_spares.contains(&node.name)).count()
    }

    /// As [`Topology::warnings`], where a spare counts as no voter.
    pub fn warnings(&self, topology: &Topology) -> Vec<String> {
        let mut at_first = topology.clone();
        for spare in at_first.nodes.iter_mut().filter(|node| self.log_spares.contains(&node.name)) {
            spare.roles.retain(|role| *role != Role::Log);
        }
        at_first.nodes.retain(|node| !node.roles.is_empty());
        at_first.warnings()
    }
}
