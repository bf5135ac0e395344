//! The replicas of each range in a datacenter.

use super::newest::Newest;
use beam_wire::message::view::{Served, ViewState, ViewStatusReply};
use beam_wire::space::overlay;
use beam_wire::topology::Topology;
use beam_wire::{Name, Range, Role, Space};
use std::collections::BTreeSet;

/// What a view reported. While the data is repartitioned, a node has two views, and one report for
/// each.
#[derive(Clone, Copy, Debug)]
pub struct ViewReport<'a> {
    /// The node of the view.
    pub node: &'a Name,
    /// The datacenter of the view.
    pub datacenter: &'a Name,
    /// The status of the view.
    pub status: &'a ViewStatusReply,
}

/// A view node of the topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedView {
    /// The name of the node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// The ranges that it should hold; none for a spare.
    pub serves: Vec<Served>,
}

/// The replicas of one range in one datacenter. A node is in the first of these sets that applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeReplicas {
    /// The space.
    pub space: Space,
    /// The range.
    pub range: Range,
    /// Nodes that serve it.
    pub serving: BTreeSet<Name>,
    /// Nodes that still answer for it, and are about to stop.
    pub draining: BTreeSet<Name>,
    /// Nodes that will serve it: they bootstrap, or are damaged and rebuild.
    pub bootstrapping: BTreeSet<Name>,
}

/// The view nodes of a topology.
pub fn planned(topology: &Topology) -> Vec<PlannedView> {
    let view = |n: &beam_wire::topology::Node| PlannedView {
        node: n.name.clone(),
        datacenter: n.datacenter.clone(),
        serves: n.serves.clone(),
    };
    topology.nodes_with(Role::View).map(view).collect()
}

/// Adds view nodes that DNS names and that do not respond, given as (node, datacenter). One that
/// the topology does not have is assumed to hold everything, the default of a topology.
pub fn with_unreachable<'a>(
    mut planned: Vec<PlannedView>,
    unreachable: impl IntoIterator<Item = (&'a Name, &'a Name)>,
) -> Vec<PlannedView> {
    for (node, datacenter) in unreachable {
        if planned.iter().all(|view| view.node != *node) {
            let serves = Space::ALL.map(|space| Served { space, range: Range::ALL }).to_vec();
            planned.push(PlannedView {
                node: node.clone(),
                datacenter: datacenter.clone(),
                serves,
            });
        }
    }
    planned
}

/// The datacenters that should serve everything: those with a planned or a responding view.
pub fn datacenters<'a>(
    planned: &'a [PlannedView],
    reports: &'a [ViewReport<'a>],
) -> BTreeSet<&'a Name> {
    planned
        .iter()
        .map(|view| &view.datacenter)
        .chain(reports.iter().map(|view| view.datacenter))
        .collect()
}

/// The replicas of every range in a datacenter, by space and range, without gaps between ranges. A
/// view that lags far behind counts as bootstrapping wherever another does not lag: api nodes query
/// the other.
pub fn replicas(reports: &[ViewReport<'_>], datacenter: &Name) -> Vec<RangeReplicas> {
    let newest = Newest::of(reports.iter().map(|view| view.status));
    let local: Vec<&ViewReport<'_>> =
        reports.iter().filter(|view| view.datacenter == datacenter).collect();
    let of_space = |space: Space| {
        let held = local.iter().flat_map(|view| {
            let ranges = view.status.serves.iter().filter(move |served| served.space == space);
            ranges.map(|served| {
                (served.range, (view.status.state, view.node, newest.lags_far(view.status)))
            })
        });
        let ranges = overlay(&held.collect::<Vec<_>>()).into_iter();
        ranges
            .map(move |(range, holders)| range_replicas(space, range, &effective_states(&holders)))
    };
    Space::ALL.into_iter().flat_map(of_space).collect()
}

/// The state that each holder of a range counts as, given (state, node, lags far behind).
fn effective_states<'a>(holders: &[(ViewState, &'a Name, bool)]) -> Vec<(ViewState, &'a Name)> {
    let one_is_current =
        holders.iter().any(|(state, _, lags)| *state == ViewState::Serving && !lags);
    let effective = |state, lags| match state {
        ViewState::Serving if lags && one_is_current => ViewState::Booting,
        state => state,
    };
    holders.iter().map(|(state, node, lags)| (effective(*state, *lags), *node)).collect()
}

fn range_replicas(space: Space, range: Range, holders: &[(ViewState, &Name)]) -> RangeReplicas {
    let of = |state: ViewState| {
        holders.iter().filter(move |(s, _)| *s == state).map(|(_, node)| (*node).clone())
    };
    let serving: BTreeSet<Name> = of(ViewState::Serving).collect();
    let draining: BTreeSet<Name> =
        of(ViewState::Draining).filter(|node| !serving.contains(node)).collect();
    let answers = |node: &Name| serving.contains(node) || draining.contains(node);
    let bootstrapping = of(ViewState::Booting)
        .chain(of(ViewState::Damaged))
        .filter(|node| !answers(node))
        .collect();
    RangeReplicas { space, range, serving, draining, bootstrapping }
}
