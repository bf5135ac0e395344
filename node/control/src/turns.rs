//! Whether the cluster can do without a node now. Pure: what the others say of themselves in, the
//! reason to wait out.
//!
//! A node waits only for what the topology can give. So the only replica of a partition, or one of
//! two voters, never waits.

use crate::coverage::text::list;
use crate::partitions::{covers, describe};
use beam_wire::Name;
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

/// The nodes that are ready and will not stop unasked, with the ranges of their views.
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

    /// Why the node must not stop yet, as a clause.
    pub fn obstacle(&self, own: &Node, topology: &Topology, staying: &Staying) -> Option<String> {
        let majority = self.voters.len() / 2 + 1;
        let others = self.voters.iter().filter(|voter| **voter != own.name);
        let (sound, unsound): (Vec<&Name>, Vec<&Name>) =
            others.partition(|voter| staying.contains_key(*voter));
        if self.voters.len() > majority && sound.len() < majority {
            return Some(format!(
                "the log would have no quorum until {} is ready",
                list(&unsound, "or")
            ));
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
        Topology::parse(include_str!("../../../topology.toml"), "topology.toml").unwrap()
    }

    #[test]
    fn a_voter_waits_for_a_majority_of_the_others() {
        let topology = example();
        let own = Node { name: name("a"), ..topology.nodes[0].clone() };
        let table = [
            ("a b c", "b c", None),
            ("a b c", "b learner", Some("c")),
            ("a b c d e", "b c d", None),
            ("a b c d e", "b c", Some("d or e")),
            ("a b c d", "b c", Some("d")),
            ("a b", "", None),
            ("", "", None),
        ];
        for (voters, staying, awaited) in table {
            let duties = Duties {
                voters: voters.split_whitespace().map(name).collect(),
                serves: Vec::new(),
            };
            let staying = staying.split_whitespace().map(|node| (name(node), Vec::new())).collect();
            let expected =
                awaited.map(|nodes| format!("the log would have no quorum until {nodes} is ready"));
            assert_eq!(duties.obstacle(&own, &topology, &staying), expected, "{voters}");
        }
    }

    #[test]
    fn a_view_waits_for_a_replica_that_is_as_near_as_the_topology_has_one() {
        let mut topology = example();
        let own = topology.node(&name("view-va-1a")).unwrap().clone();
        topology.nodes.push(Node { name: name("spare"), serves: Vec::new(), ..own.clone() });
        let duties = Duties { voters: BTreeSet::new(), serves: own.serves.clone() };
        let may_stop = |topology: &Topology, staying: &str, serves: &[Served]| {
            duties.obstacle(&own, topology, &[(name(staying), serves.to_vec())].into()).is_none()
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
