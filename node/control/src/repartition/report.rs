//! What nodes with views report.

use crate::coverage::{RangeReplicas, ViewReport, replicas};
use beam_wire::message::view::{Served, ViewInstancesReply, ViewState, ViewStatusReply};
use beam_wire::{Name, Range, Space};
use std::collections::BTreeSet;

/// A node that holds views, and what it reported.
#[derive(Clone, Debug)]
pub struct NodeReport {
    /// The node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// Whether that is a read region, where one replica of each range is enough.
    pub is_in_read_region: bool,
    /// The views of the node, or why they are unknown.
    pub views: Result<ViewInstancesReply, String>,
}

impl NodeReport {
    /// Whether it is a spare that responds, and has not taken over.
    pub fn is_free_spare(&self) -> bool {
        self.views
            .as_ref()
            .is_ok_and(|reply| reply.instances.is_empty() && reply.topology.is_empty())
    }

    /// The status of each of its views; none if it does not respond.
    pub(super) fn statuses(&self) -> impl Iterator<Item = &ViewStatusReply> {
        self.views.iter().flat_map(|reply| &reply.instances).map(|view| &view.status)
    }

    pub(super) fn spaces(&self) -> Vec<Space> {
        let spaces = self.statuses().flat_map(|view| &view.serves).map(|served| served.space);
        spaces.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The ranges of its first space that it could copy from itself.
    pub(super) fn ranges(&self) -> Vec<Range> {
        let Some(first) = self.spaces().first().copied() else { return Vec::new() };
        let able = self.statuses().filter(|view| view.state != ViewState::Booting);
        able.flat_map(|view| &view.serves)
            .filter(|served| served.space == first)
            .map(|served| served.range)
            .collect()
    }
}

pub(super) fn sorted(serves: &[Served]) -> Vec<Served> {
    let mut serves = serves.to_vec();
    serves.sort_unstable();
    serves
}

/// The range with the fewest replicas in each datacenter, where these are fewer than `least`. Only
/// views that `counts` accepts are counted.
pub(super) fn missing_replicas(
    reports: &[NodeReport],
    least: usize,
    counts: &dyn Fn(&Name, &[Served]) -> bool,
) -> Vec<(Name, RangeReplicas)> {
    let views = reports.iter().flat_map(|node| {
        let view = |status| ViewReport { node: &node.node, datacenter: &node.datacenter, status };
        node.statuses().map(view)
    });
    let counted: Vec<ViewReport<'_>> =
        views.filter(|view| counts(view.node, &view.status.serves)).collect();
    let datacenters: BTreeSet<&Name> = reports.iter().map(|node| &node.datacenter).collect();
    let fewest = |datacenter: &Name| {
        let range =
            replicas(&counted, datacenter).into_iter().min_by_key(|range| range.serving.len())?;
        let is_read_region =
            reports.iter().any(|node| node.datacenter == *datacenter && node.is_in_read_region);
        let least = if is_read_region { least.min(1) } else { least };
        (range.serving.len() < least).then(|| (datacenter.clone(), range))
    };
    datacenters.into_iter().filter_map(fewest).collect()
}
