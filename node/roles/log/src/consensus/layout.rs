//! What the topology says about the log now. It may change while the node runs.

use super::options::LogOptions;
use crate::types::LogNode;
use beam_wire::Role;
use beam_wire::ids::Name;
use beam_wire::topology::{Node, SPARE_AFTER};
use std::collections::BTreeSet;
use std::time::Duration;

/// The parts of the topology that concern the log, at one moment.
#[derive(Default)]
pub(crate) struct Layout {
    /// The log nodes, in the order of the topology file.
    pub log_nodes: Vec<LogNode>,
    /// The view nodes: no new log begins while one of them has data.
    pub views: Vec<Name>,
    /// The datacenter where the leader should be.
    pub preferred: Option<Name>,
    /// The datacenters whose voters transfer leadership away as soon as they are elected.
    pub witnesses: BTreeSet<Name>,
    /// The datacenters whose log nodes never vote.
    pub read_regions: BTreeSet<Name>,
    /// The log nodes that join as learners.
    pub spares: BTreeSet<Name>,
    /// How long a voter may be silent before a learner of its datacenter replaces it. With `None`,
    /// no voter is replaced.
    pub spare_after: Option<Duration>,
}

impl Layout {
    /// Whether a log node is among the voters of a new log.
    pub fn votes_at_first(&self, node: &LogNode) -> bool {
        !self.read_regions.contains(&node.datacenter) && !self.spares.contains(&node.node)
    }
}

impl LogOptions {
    pub(crate) fn layout(&self) -> Layout {
        let Some(topology) = self.topology.as_ref().map(|topology| topology.get()) else {
            return Layout {
                log_nodes: self.members.clone(),
                preferred: self.preferred.clone(),
                ..Layout::default()
            };
        };
        let log_node =
            |node: &Node| LogNode { node: node.name.clone(), datacenter: node.datacenter.clone() };
        Layout {
            log_nodes: topology.nodes_with(Role::Log).map(log_node).collect(),
            views: topology.nodes_with(Role::View).map(|view| view.name.clone()).collect(),
            preferred: topology.log.preferred.clone(),
            witnesses: topology.witnesses.clone(),
            read_regions: topology.read_regions.clone(),
            spares: topology.log_spares.clone(),
            spare_after: Some(
                topology.log.spare_after.or(topology.view.spare_after).unwrap_or(SPARE_AFTER),
            ),
        }
    }
}
