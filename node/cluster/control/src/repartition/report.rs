//! What nodes with views report.

use crate::coverage::{RangeReplicas, ViewReport, replicas};
use crate::redundancy::{view_counts, view_pace};
use beam_wire::message::health::Pace;
use beam_wire::message::view::{Instance, Served, ViewInstancesReply, ViewState, ViewStatusReply};
use beam_wire::{Complaint, Name, Range, Space, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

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
    pub views: Result<ViewInstancesReply, Complaint>,
    /// The views that were watched and have missed the goal, by their numbers.
    pub paces: BTreeMap<u64, Pace>,
}

impl NodeReport {
    /// Whether it is a spare that responds, and has not taken over.
    pub fn is_free_spare(&self) -> bool {
        self.views
            .as_ref()
            .is_ok_and(|reply| reply.instances.is_empty() && reply.topology.is_empty())
    }

    /// Whether one of its views counts as a replica now.
    pub(super) fn counts(&self, view: &Instance) -> bool {
        view_counts(&view.status, self.paces.get(&view.number).copied())
    }

    /// The ranges of each of its views that counts as a replica now.
    pub fn counting(&self) -> impl Iterator<Item = &[Served]> {
        self.instances().filter(|view| self.counts(view)).map(|view| &view.status.serves[..])
    }

    /// The paces of its serving views, which were watched since the report `first`.
    pub(super) fn paces_since(
        &self,
        first: &NodeReport,
        goal: Version,
        watched: Duration,
    ) -> BTreeMap<u64, Pace> {
        let pace = |view: &Instance| {
            let before = first.instances().find(|before| before.number == view.number);
            let pace = view_pace(goal, &before.unwrap_or(view).status, &view.status, watched)?;
            Some((view.number, pace))
        };
        let serving = self.instances().filter(|view| view.status.state == ViewState::Serving);
        serving.filter_map(pace).collect()
    }

    fn instances(&self) -> impl Iterator<Item = &Instance> {
        self.views.iter().flat_map(|reply| &reply.instances)
    }

    /// The status of each of its views; none if it does not respond.
    pub(super) fn statuses(&self) -> impl Iterator<Item = &ViewStatusReply> {
        self.instances().map(|view| &view.status)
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
