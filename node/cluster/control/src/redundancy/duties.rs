//! What a node that is told to stop must wait for.
//!
//! A node waits only for what the topology can give. So the only replica of a partition, or one of
//! two voters, never waits.

use super::{Shortfall, Voters};
use crate::partitions::{covers, describe};
use beam_wire::Name;
use beam_wire::message::log::Member;
use beam_wire::message::view::Served;
use beam_wire::topology::{Node, Topology};
use std::collections::{BTreeMap, BTreeSet};

/// What the cluster loses when a node stops.
#[derive(Clone, Debug, Default)]
pub struct Duties {
    /// All voters, if the node is one of them.
    pub voters: BTreeSet<Name>,
    /// The ranges of its views.
    pub serves: Vec<Served>,
}

/// The nodes that are ready and will not stop unasked, with the ranges of those of their views that
/// [count](super::view_counts).
pub type Staying = BTreeMap<Name, Vec<Served>>;

impl Duties {
    /// The other nodes that could do these duties.
    pub fn deputies(&self, own: &Node, topology: &Topology) -> BTreeSet<Name> {
        let voters = self.voters.iter().filter(|voter| **voter != own.name);
        voters
            .chain(self.replicas(own, topology).into_iter().map(|node| &node.name))
            .cloned()
            .collect()
    }

    /// Whether the other voters could be a majority.
    pub fn needs_quorum(&self) -> bool {
        self.voters.len() > 2
    }

    /// Why the node must not stop yet, as a clause. `voters` are none if no log node responds.
    pub fn obstacle(
        &self,
        own: &Node,
        topology: &Topology,
        voters: Option<Voters<'_>>,
        staying: &Staying,
    ) -> Option<String> {
        if self.needs_quorum() {
            let Some(voters) = voters.map(Voters::for_restart) else {
                return Some("no log node responds".into());
            };
            let check = |voter: &Member| {
                voters.check(voter)?;
                if staying.contains_key(&voter.node) { Ok(()) } else { Err(Shortfall::Unsettled) }
            };
            if let Err(no_quorum) = voters.keep_quorum(&own.name, check) {
                return Some(no_quorum.to_string());
            }
        }

        let replicas = self.replicas(own, topology);
        let held = replicas.iter().filter_map(|node| staying.get(&node.name)).flatten();
        if replicas.is_empty() || covers(held, &self.serves) {
            return None;
        }
        Some(format!("no other replica of partition {} is ready", describe(&self.serves)))
    }

    /// The view nodes that a stopping view relies on: those of its datacenter, or those of the
    /// cluster if its datacenter has no other replica. None if the cluster has no other either.
    /// Spares are among them, because they may have taken over.
    fn replicas<'t>(&self, own: &Node, topology: &'t Topology) -> Vec<&'t Node> {
        if self.serves.is_empty() {
            return Vec::new();
        }
        let others =
            topology.nodes_with(beam_wire::Role::View).filter(|node| node.name != own.name);
        let everywhere = Vec::from_iter(others);
        let near =
            everywhere.iter().copied().filter(|node| node.datacenter == own.datacenter).collect();

        let have_replica =
            |nodes: &Vec<&Node>| covers(nodes.iter().flat_map(|node| &node.serves), &self.serves);
        [near, everywhere].into_iter().find(have_replica).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::testing::name;

    fn example() -> Topology {
        Topology::parse(include_str!("../../../../../topology.toml"), "topology.toml").unwrap()
    }

    #[test]
    fn a_view_waits_for_a_replica_that_is_as_near_as_the_topology_has_one() {
        let mut topology = example();
        let own = topology.node(&name("view-va-1a")).unwrap().clone();
        topology.nodes.push(Node { name: name("spare"), serves: Vec::new(), ..own.clone() });
        let duties = Duties { voters: BTreeSet::new(), serves: own.serves.clone() };
        let may_stop = |topology: &Topology, staying: &str, serves: &[Served]| {
            let staying = [(name(staying), serves.to_vec())].into();
            duties.obstacle(&own, topology, None, &staying).is_none()
        };

        assert!(may_stop(&topology, "view-va-1b", &own.serves));
        assert!(may_stop(&topology, "spare", &own.serves), "the spare has taken over");
        assert!(!may_stop(&topology, "spare", &[]), "the spare is free");
        assert!(!may_stop(&topology, "view-va-1b", &own.serves[..1]), "a space is missing");
        assert!(!may_stop(&topology, "view-or-1a", &own.serves), "that is another datacenter");

        topology.nodes.retain(|node| node.name != name("view-va-1b"));
        assert!(
            may_stop(&topology, "view-or-1a", &own.serves),
            "its datacenter has no other replica"
        );
        assert!(!may_stop(&topology, "view-or-1a", &[]));
        topology.nodes.retain(|node| node.datacenter == own.datacenter);
        assert!(may_stop(&topology, "spare", &[]), "the cluster has no other replica");
    }
}
