//! What restores the second replica of a range.

use super::replicas::{PlannedView, RangeReplicas, ViewReport};
use crate::partitions::{differ, partition_count, prevailing};
use beam_wire::message::view::{Served, ViewState};
use beam_wire::space::overlay;
use beam_wire::{LogIndex, Name, Partitioning, Range, Space};
use std::collections::BTreeSet;

/// What an operator does about a missing replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Nothing: these views bootstrap or rebuild, and will serve the range.
    Wait(Vec<Name>),
    /// Start these nodes: they do not respond, and hold the range or may hold it.
    Start(Vec<Name>),
    /// Run `beam views repartition` with this partitioning: the nodes that respond hold other
    /// ranges than they should.
    Repartition(Partitioning),
    /// Add a node like this one.
    Add(PlannedView),
    /// Restore a backup, or start a node whose disk still has the data: the log was truncated, and
    /// no view has it.
    Restore,
}

pub(super) fn remedy(
    planned: &[PlannedView],
    reports: &[ViewReport<'_>],
    log_first: Option<LogIndex>,
    datacenter: &Name,
    range: &RangeReplicas,
) -> Remedy {
    if range.serving.len() + range.bootstrapping.len() >= 2 {
        return Remedy::Wait(range.bootstrapping.iter().cloned().collect());
    }
    let is_unreachable =
        |view: &&PlannedView| !reports.iter().any(|report| *report.node == view.node);
    let overlaps = |served: &Served| {
        served.space == range.space && served.range.intersect(&range.range).is_some()
    };
    // If a repartitioning is not in the topology yet, the topology does not show what unreachable
    // nodes hold either.
    let repartitioned = repartitioned(planned, reports, datacenter);
    let may_hold = |view: &PlannedView| {
        view.serves.iter().any(|served| repartitioned.is_some() || overlaps(served))
    };
    let unreachable = |is_near: &dyn Fn(&PlannedView) -> bool| -> Vec<Name> {
        let views =
            planned.iter().filter(is_unreachable).filter(|view| is_near(view) && may_hold(view));
        views.map(|view| view.node.clone()).collect()
    };
    let unreachable_here = unreachable(&|view| view.datacenter == *datacenter);
    if !unreachable_here.is_empty() {
        return Remedy::Start(unreachable_here);
    }
    if is_truncated(log_first) && !serve_all(reports.iter(), range.space, &range.range) {
        // A new view would have no source. Unreachable nodes of other datacenters may have the data
        // on their disks.
        let unreachable = unreachable(&|_| true);
        return if unreachable.is_empty() { Remedy::Restore } else { Remedy::Start(unreachable) };
    }
    // A node that lost its disk after a repartitioning holds what its topology says, not what it
    // was assigned.
    let responding: BTreeSet<&Name> =
        reports.iter().filter(|r| r.datacenter == datacenter).map(|r| r.node).collect();
    if let Some(partitions) = repartitioned.filter(|_| responding.len() >= 2) {
        return Remedy::Repartition(partitions);
    }
    Remedy::Add(new_view(planned, reports, datacenter, range))
}

/// A node that would hold the range, partitioned like most views of the datacenter, or else of the
/// cluster.
fn new_view(
    planned: &[PlannedView],
    reports: &[ViewReport<'_>],
    datacenter: &Name,
    range: &RangeReplicas,
) -> PlannedView {
    let covers = |served: &&Served| {
        let is_whole = served.range.intersect(&range.range) == Some(range.range);
        served.space == range.space && is_whole && partition_count(&served.range).is_some()
    };
    let running = reports.iter().map(|view| (view.datacenter, &view.status.serves));
    let all = running.chain(planned.iter().map(|view| (&view.datacenter, &view.serves)));
    let candidates: Vec<(bool, Range)> = all
        .flat_map(|(dc, serves)| {
            serves.iter().filter(covers).map(move |served| (dc == datacenter, served.range))
        })
        .collect();
    let votes =
        |candidate: &(bool, Range)| candidates.iter().filter(|other| *other == candidate).count();
    let best =
        candidates.iter().max_by_key(|candidate| (candidate.0, votes(candidate), candidate.1));
    let new_range = best.map_or(Range::ALL, |candidate| candidate.1);
    // All spaces, unless the views of this datacenter hold different ones.
    let overlaps = |served: &Served| {
        served.space == range.space && served.range.intersect(&range.range).is_some()
    };
    let example = planned
        .iter()
        .find(|view| view.datacenter == *datacenter && view.serves.iter().any(overlaps));
    let spaces =
        example.map_or(Space::ALL.to_vec(), |view| view.serves.iter().map(|s| s.space).collect());
    let taken: BTreeSet<&str> = planned
        .iter()
        .map(|p| p.node.as_str())
        .chain(reports.iter().map(|r| r.node.as_str()))
        .collect();
    // A datacenter's name may be as long as a node's.
    let name = |n: u32| {
        Name::new(format!("view-{datacenter}-{n}")).or_else(|_| Name::new(format!("view-{n}")))
    };
    let mut free = (1..).filter_map(|n| name(n).ok()).filter(|name| !taken.contains(name.as_str()));
    let node = free.next().expect("there are more numbers than nodes");
    let ranges = added_partition_with(reports, datacenter, range).unwrap_or(vec![new_range]);
    let serves = spaces
        .iter()
        .flat_map(|space| ranges.iter().map(|range| Served { space: *space, range: *range }))
        .collect();
    PlannedView { node, datacenter: datacenter.clone(), serves }
}

/// The ranges of the partition that has a range, if the views of a datacenter have added
/// partitions.
fn added_partition_with(
    reports: &[ViewReport<'_>],
    datacenter: &Name,
    range: &RangeReplicas,
) -> Option<Vec<Range>> {
    let here = reports.iter().filter(|view| view.datacenter == datacenter);
    let partitioning = prevailing(here.map(|view| &view.status.serves[..]), |_| ())
        .filter(|found| found.added() > 0)?;
    let has_range = |own: &Range| own.intersect(&range.range) == Some(range.range);
    partitioning.ranges().into_iter().find(|ranges| ranges.iter().any(has_range))
}

/// The partitioning after a repartitioning that the topology does not show yet: that of most views
/// that differ from the topology. None if no view differs.
pub(super) fn repartitioned(
    planned: &[PlannedView],
    reports: &[ViewReport<'_>],
    datacenter: &Name,
) -> Option<Partitioning> {
    let differs = |view: &&ViewReport<'_>| {
        let in_topology = planned.iter().find(|planned| planned.node == *view.node);
        // A spare takes over the partitions that there are.
        in_topology.is_some_and(|planned| {
            !planned.serves.is_empty() && differ(&view.status.serves, &planned.serves)
        })
    };
    let here = reports
        .iter()
        .filter(|view| view.datacenter == datacenter && view.status.state != ViewState::Draining);
    prevailing(here.filter(differs).map(|view| &view.status.serves[..]), |_| ())
}

/// Whether the log no longer starts with its first entry: then no view can be rebuilt from the log
/// alone.
pub(super) fn is_truncated(log_first: Option<LogIndex>) -> bool {
    log_first > Some(LogIndex(1))
}

/// Whether the views that respond together hold all of what one view serves.
pub(super) fn has_source(reports: &[ViewReport<'_>], served: &Served) -> bool {
    serve_all(reports.iter(), served.space, &served.range)
}

/// Whether these views together answer for all of a range, in any datacenters and partitions.
pub(super) fn serve_all<'a>(
    views: impl Iterator<Item = &'a ViewReport<'a>>,
    space: Space,
    range: &Range,
) -> bool {
    let answering =
        views.filter(|view| view.status.state.answers()).flat_map(|view| &view.status.serves);
    let held: Vec<(Range, ())> =
        answering.filter(|s| s.space == space).map(|s| (s.range, ())).collect();
    let mut parts = overlay(&held).into_iter().filter(|(part, _)| part.intersect(range).is_some());
    parts.all(|(_, holders)| !holders.is_empty())
}
