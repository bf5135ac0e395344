//! Which node should hold which partitions. Pure: reports in, a plan out.
//!
//! A plan depends only on what the nodes report now: views of the new layout that an earlier
//! attempt has made stay where they are.

use super::report::{NodeReport, missing_replicas, sorted};
use beam_wire::message::view::{Instance, Served, ViewState};
use beam_wire::{Name, Partitioning, Range, Space};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// What is asked for.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The partitions.
    pub partitions: Partitioning,
    /// The number of nodes in each datacenter that hold each partition.
    pub replicas: u32,
}

/// Which node should hold what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// One for each node that responds, except for free spares, by datacenter and name.
    pub targets: Vec<WantedRanges>,
    /// All nodes hold what they should, and nothing else.
    pub nothing_to_do: bool,
    /// What the operator should know.
    pub warnings: Vec<Warning>,
    /// Why the plan is not carried out unless forced.
    pub refused: Option<Refused>,
    /// Why there is no such plan.
    pub impossible: Option<Impossible>,
}

/// What one node should hold in the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedRanges {
    /// The node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// The node's partitions of the new layout, from 0.
    pub partitions: BTreeSet<u32>,
    /// The same as ranges of each of its spaces.
    pub serves: Vec<Served>,
    /// One of its views holds exactly this already.
    pub is_held: bool,
    /// The node's views when this was planned. If others come or go later, another repartitioning
    /// is running.
    pub views: Vec<Instance>,
    /// An estimate of the disk space that the new view takes beside the old one; none if no view
    /// reports its size.
    pub needs_bytes: Option<u64>,
    /// Free space on its disk, if known.
    pub free_bytes: Option<u64>,
}

/// What the operator should know of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// A node does not respond. It is not part of the plan, and its replicas do not count.
    NodeExcluded {
        /// The node.
        node: Name,
        /// Why its views are unknown.
        error: String,
    },
}

/// Why a plan is unsafe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// A range lacks a replica because a node is down. The node may come back with it, and
    /// restoring the replica is more urgent than a new layout.
    MissingReplica {
        /// The datacenter.
        datacenter: Name,
        /// The space.
        space: Space,
        /// The range.
        range: Range,
        /// How many nodes serve it.
        serving: usize,
        /// The node that is down.
        down: Name,
    },
    /// A disk has too little room for both layouts.
    DiskSpace {
        /// The node.
        node: Name,
        /// An estimate of the space that the new view takes.
        needs_bytes: u64,
        /// Free space.
        free_bytes: u64,
    },
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impossible {
    /// There must be at least one replica.
    NoReplica,
    /// No node with views responds.
    NoNode,
    /// A datacenter has fewer nodes than replicas are asked for.
    TooFewNodes {
        /// The datacenter.
        datacenter: Name,
        /// The number of the datacenter's nodes that respond.
        nodes: usize,
        /// The replicas that are asked for.
        replicas: u32,
    },
}

/// A sixteen-thousandth of all points: partitions of nearly the same length count as equal.
const OVERLAP_UNIT: u128 = 1 << 50;

/// Plans a layout.
pub fn plan(layout: Layout, reports: &[NodeReport]) -> Plan {
    let mut plan = Plan::default();
    let replicas = layout.replicas;
    if replicas == 0 {
        return Plan { impossible: Some(Impossible::NoReplica), ..plan };
    }
    for node in reports {
        if let Err(error) = &node.views {
            plan.warnings
                .push(Warning::NodeExcluded { node: node.node.clone(), error: error.to_string() });
        }
    }
    // Nodes that hold different spaces are planned apart.
    let mut groups: BTreeMap<(&Name, Vec<Space>), Vec<&NodeReport>> = BTreeMap::new();
    for node in reports.iter().filter(|node| node.views.is_ok() && !node.is_free_spare()) {
        groups.entry((&node.datacenter, node.spaces())).or_default().push(node);
    }
    if groups.is_empty() {
        plan.impossible = Some(Impossible::NoNode);
        return plan;
    }
    for ((datacenter, spaces), nodes) in groups {
        let replicas =
            if nodes[0].is_in_read_region { replicas.min(nodes.len() as u32) } else { replicas };
        if nodes.len() < replicas as usize {
            let too_few = || Impossible::TooFewNodes {
                datacenter: datacenter.clone(),
                nodes: nodes.len(),
                replicas,
            };
            plan.impossible.get_or_insert_with(too_few);
            continue;
        }
        let density = density(&nodes);
        for (node, partitions) in nodes.iter().zip(assign(Layout { replicas, ..layout }, &nodes)) {
            let serves = ranges_of(&spaces, &partitions, layout.partitions);
            let reply = node.views.as_ref().expect("only nodes that respond are in groups");
            let is_held = node
                .statuses()
                .any(|view| view.state != ViewState::Draining && sorted(&view.serves) == serves);
            let needs_bytes =
                density.map(|per_point| (per_point * points_in(&serves) as f64) as u64);
            plan.targets.push(WantedRanges {
                node: node.node.clone(),
                datacenter: datacenter.clone(),
                partitions,
                serves,
                is_held,
                views: reply.instances.clone(),
                needs_bytes: if is_held { Some(0) } else { needs_bytes },
                free_bytes: reply.free_bytes,
            });
        }
    }
    plan.targets.sort_by(|a, b| (&a.datacenter, &a.node).cmp(&(&b.datacenter, &b.node)));
    plan.nothing_to_do = plan.targets.iter().all(|target| target.is_held)
        && old_views(&plan.targets, reports).is_empty();
    plan.refused = refusal(layout, &plan, reports);
    plan
}

/// Why the plan should not be carried out, though it can be.
fn refusal(layout: Layout, plan: &Plan, reports: &[NodeReport]) -> Option<Refused> {
    let least = layout.replicas.min(2) as usize;
    // If all nodes of a datacenter respond, the plan itself restores what a replaced or wiped node
    // lacks.
    let down = |datacenter: &Name| {
        reports.iter().find(|node| node.views.is_err() && node.datacenter == *datacenter)
    };
    let missing = missing_replicas(reports, least, &|_, _| true);
    let with_node_down =
        missing.into_iter().find_map(|missing| Some((down(&missing.0)?.node.clone(), missing)));
    if let Some((down, (datacenter, range))) = with_node_down {
        let (space, serving, range) = (range.space, range.serving.len(), range.range);
        return Some(Refused::MissingReplica { datacenter, space, range, serving, down });
    }
    // A quarter must stay free for compactions and new writes.
    plan.targets.iter().find_map(|target| {
        let (needs_bytes, free_bytes) = (target.needs_bytes?, target.free_bytes?);
        let refused = || Refused::DiskSpace { node: target.node.clone(), needs_bytes, free_bytes };
        (needs_bytes > free_bytes / 4 * 3).then(refused)
    })
}

/// Views that the targets do not include: node, ranges and state.
pub(super) fn old_views<'a>(
    targets: &[WantedRanges],
    reports: &'a [NodeReport],
) -> Vec<(&'a NodeReport, Vec<Served>, ViewState)> {
    let mut found = Vec::new();
    for node in reports {
        let Some(target) = targets.iter().find(|target| target.node == node.node) else { continue };
        let others = node.statuses().filter(|view| sorted(&view.serves) != target.serves);
        found.extend(others.map(|view| (node, sorted(&view.serves), view.state)));
    }
    found
}

/// The partitions of each node, in the order of the nodes: each partition has as many replicas as
/// asked for, and each node at least one partition. Existing views of the layout stay; other
/// partitions go to the node that has most of their data.
fn assign(layout: Layout, nodes: &[&NodeReport]) -> Vec<BTreeSet<u32>> {
    let (partitions, replicas) = (layout.partitions.count(), layout.replicas);
    let ranges = layout.partitions.ranges();
    let mut assigned: Vec<BTreeSet<u32>> =
        nodes.iter().map(|node| held_partitions(node, layout.partitions)).collect();
    let was_kept: Vec<bool> = assigned.iter().map(|assigned| !assigned.is_empty()).collect();
    let load_max = (partitions as usize * replicas as usize).div_ceil(nodes.len());
    let held: Vec<Vec<Range>> = nodes.iter().map(|node| node.ranges()).collect();
    let overlap = |node: usize, partition: u32| -> u128 {
        let common_with = |range: &Range| {
            held[node].iter().filter_map(|held| held.intersect(range)).map(points).sum::<u128>()
        };
        let common: u128 = ranges[partition as usize].iter().map(common_with).sum();
        // Equal partitions differ by a point or two.
        (common + OVERLAP_UNIT / 2) / OVERLAP_UNIT
    };
    for partition in 0..partitions {
        let holders = assigned.iter().filter(|assigned| assigned.contains(&partition)).count();
        for _ in holders..replicas as usize {
            let free = (0..nodes.len()).filter(|node| !assigned[*node].contains(&partition));
            let rank = |node: &usize| {
                let load = assigned[*node].len();
                (
                    load >= load_max,
                    was_kept[*node],
                    Reverse(overlap(*node, partition)),
                    load,
                    &nodes[*node].node,
                )
            };
            let best = free.min_by_key(rank).expect("there are at least as many nodes as replicas");
            assigned[best].insert(partition);
        }
    }
    for node in 0..nodes.len() {
        if assigned[node].is_empty() {
            let holders = |partition: &u32| {
                assigned.iter().filter(|assigned| assigned.contains(partition)).count()
            };
            let fewest = |partition: &u32| (holders(partition), Reverse(overlap(node, *partition)));
            let partition = (0..partitions).min_by_key(fewest).expect("there is a partition");
            assigned[node].insert(partition);
        }
    }
    assigned
}

/// The partitions that a node has already in a view of this layout.
fn held_partitions(node: &NodeReport, partitions: Partitioning) -> BTreeSet<u32> {
    let spaces = node.spaces();
    let of_layout = |serves: &[Served]| {
        let held = partitions_of(serves, partitions);
        held.filter(|held| ranges_of(&spaces, held, partitions) == sorted(serves))
    };
    let staying = node.statuses().filter(|view| view.state != ViewState::Draining);
    staying.filter_map(|view| of_layout(&view.serves)).max_by_key(BTreeSet::len).unwrap_or_default()
}

/// The partitions that have exactly the ranges of a view, in whichever spaces; none if there are no
/// such partitions.
pub(super) fn partitions_of(
    serves: &[Served],
    partitioning: Partitioning,
) -> Option<BTreeSet<u32>> {
    let ranges = BTreeSet::from_iter(serves.iter().map(|served| served.range));
    partitioning.partitions_with(&Vec::from_iter(ranges)).map(BTreeSet::from_iter)
}

/// Some partitions as ranges of each space.
pub(super) fn ranges_of(
    spaces: &[Space],
    partitions: &BTreeSet<u32>,
    partitioning: Partitioning,
) -> Vec<Served> {
    let all = partitioning.ranges();
    let ranges = partitions.iter().flat_map(|partition| &all[*partition as usize]);
    sorted(&Vec::from_iter(
        ranges.flat_map(|range| spaces.iter().map(|space| Served { space: *space, range: *range })),
    ))
}

fn points(range: Range) -> u128 {
    u128::from(range.last.0) - u128::from(range.first.0) + 1
}

fn points_in(serves: &[Served]) -> u128 {
    serves.iter().map(|served| points(served.range)).sum()
}

/// Bytes on disk per point of each space, in views that serve.
fn density(nodes: &[&NodeReport]) -> Option<f64> {
    let views = nodes.iter().flat_map(|node| node.views.iter()).flat_map(|reply| &reply.instances);
    let serving = views.filter(|view| view.status.state == ViewState::Serving);
    let sizes = serving
        .filter_map(|view| Some((view.disk_bytes? as f64, points_in(&view.status.serves) as f64)));
    let (bytes, points) = sizes.fold((0.0, 0.0), |sum, size| (sum.0 + size.0, sum.1 + size.1));
    (points > 0.0).then(|| bytes / points)
}
