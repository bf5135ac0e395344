//! Spare view nodes, and whether a datacenter needs one.

use beam_wire::message::view::Served;
use beam_wire::space::overlay;
use beam_wire::topology::Topology;
use beam_wire::{Name, Range};

/// A spare of the topology that responds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spare {
    /// The node of the spare.
    pub node: Name,
    /// The datacenter of the spare.
    pub datacenter: Name,
    /// What it has taken over; nothing while it is free.
    pub holds: Vec<Served>,
    /// The other nodes of its datacenter have too few replicas of that.
    pub is_needed: bool,
}

/// Whether some part of `ranges` has fewer `holders` than the topology plans for a datacenter, or
/// fewer than `least`. Each holder is given as its ranges.
pub fn lacks_replica(
    topology: &Topology,
    datacenter: &Name,
    ranges: &[Served],
    holders: &[&[Served]],
    least: usize,
) -> bool {
    #[derive(Clone, Copy, PartialEq)]
    enum Replica {
        Planned,
        Held,
    }
    let planned = topology
        .nodes_in(datacenter)
        .flat_map(|node| &node.serves)
        .map(|served| (served, Replica::Planned));
    let held = holders.iter().copied().flatten().map(|served| (served, Replica::Held));
    let all: Vec<(&Served, Replica)> = planned.chain(held).collect();
    ranges.iter().any(|wanted| {
        let of_space = all.iter().filter(|(served, _)| served.space == wanted.space).enumerate();
        let of_space: Vec<(Range, (usize, Replica))> = of_space
            .map(|(number, (served, replica))| (served.range, (number, *replica)))
            .collect();
        let mut parts = overlay(&of_space)
            .into_iter()
            .filter(|(part, _)| part.intersect(&wanted.range).is_some());
        parts.any(|(_, replicas)| {
            let count = |kind| replicas.iter().filter(|(_, replica)| *replica == kind).count();
            count(Replica::Held) < count(Replica::Planned).max(least)
        })
    })
}
