//! Ranges that fewer than two views of a datacenter serve.

use super::remedy::{Remedy, has_source, is_truncated, remedy, repartitioned, serve_all};
use super::replicas::{PlannedView, RangeReplicas, ViewReport, datacenters, replicas};
use beam_wire::message::view::ViewState;
use beam_wire::space::overlay;
use beam_wire::{LogIndex, Name, Range, Space};

/// A range with fewer than two replicas in a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The datacenter.
    pub datacenter: Name,
    /// The spaces that have this same gap.
    pub spaces: Vec<Space>,
    /// The range.
    pub range: Range,
    /// The only view that serves it; none if no view does.
    pub only: Option<Name>,
    /// The other datacenters that serve all of it: queries fall back to them.
    pub elsewhere: Vec<Name>,
    /// Some of its data is neither in the log any more nor on another view that responds.
    pub last_copy: bool,
    /// What restores the second replica.
    pub remedy: Remedy,
}

impl Gap {
    /// Whether no view of the datacenter serves it now.
    pub fn is_unavailable(&self) -> bool {
        self.only.is_none()
    }

    fn differs_only_in_space(&self, other: &Gap) -> bool {
        Gap { spaces: other.spaces.clone(), ..self.clone() } == *other
    }
}

/// All gaps, by datacenter. `log_first` is the first entry of the log: earlier data is only on
/// views.
pub fn gaps(
    planned: &[PlannedView],
    reports: &[ViewReport<'_>],
    log_first: Option<LogIndex>,
) -> Vec<Gap> {
    // A view that has nothing to bootstrap from will not serve, so it is no replica to wait for.
    let able: Vec<ViewReport<'_>> =
        reports.iter().filter(|view| !is_stuck(view, reports, log_first)).copied().collect();
    let everywhere: Vec<(&Name, Vec<RangeReplicas>)> = datacenters(planned, reports)
        .into_iter()
        .map(|datacenter| (datacenter, replicas(&able, datacenter)))
        .collect();
    let mut gaps: Vec<Gap> = Vec::new();
    for (datacenter, ranges) in &everywhere {
        let short = ranges.iter().filter(|range| range.serving.len() < 2);
        for range in short.flat_map(|range| as_planned(range, datacenter, planned, reports)) {
            let range = &range;
            let others = everywhere.iter().filter(|(other, _)| other != datacenter);
            let serves_all = |ranges: &[RangeReplicas]| {
                overlapping(ranges, range).all(|r| !r.serving.is_empty())
            };
            let elsewhere = others
                .filter(|(_, ranges)| serves_all(ranges))
                .map(|(name, _)| (*name).clone())
                .collect();
            let only = range.serving.first();
            let others_than = |one| reports.iter().filter(move |view| Some(view.node) != one);
            let gap = Gap {
                datacenter: (*datacenter).clone(),
                spaces: vec![range.space],
                range: range.range,
                only: only.cloned(),
                elsewhere,
                last_copy: log_first > Some(LogIndex(0))
                    && !serve_all(others_than(only), range.space, &range.range),
                remedy: remedy(planned, reports, log_first, datacenter, range),
            };
            match gaps.iter_mut().find(|known| known.differs_only_in_space(&gap)) {
                Some(known) => known.spaces.push(range.space),
                None => gaps.push(gap),
            }
        }
    }
    gaps
}

/// Splits a range as the views that should hold it and do not respond are partitioned. The views
/// that respond cannot show that: with none of them left, everything would be one range.
fn as_planned(
    range: &RangeReplicas,
    datacenter: &Name,
    planned: &[PlannedView],
    reports: &[ViewReport<'_>],
) -> Vec<RangeReplicas> {
    if repartitioned(planned, reports, datacenter).is_some() {
        return vec![range.clone()];
    }
    let is_silent = |view: &&PlannedView| reports.iter().all(|report| *report.node != view.node);
    let silent = planned.iter().filter(|view| view.datacenter == *datacenter).filter(is_silent);
    let served = silent.flat_map(|view| &view.serves).filter(|served| served.space == range.space);
    // Each range is its own holder, so that adjacent ones stay apart.
    let held: Vec<(Range, Range)> = served.map(|served| (served.range, served.range)).collect();
    let parts = overlay(&held).into_iter().filter_map(|(part, _)| part.intersect(&range.range));
    parts.map(|part| RangeReplicas { range: part, ..range.clone() }).collect()
}

/// Whether a view is empty or damaged, and can be rebuilt neither from the log, which was
/// truncated, nor from views that together hold all of its ranges.
fn is_stuck(
    view: &ViewReport<'_>,
    reports: &[ViewReport<'_>],
    log_first: Option<LogIndex>,
) -> bool {
    let has_nothing = match view.status.state {
        ViewState::Damaged => true,
        // A view that bootstraps from a replica has a checkpoint from the start.
        ViewState::Booting => view.status.applied.max(view.status.checkpoint) == LogIndex(0),
        ViewState::Serving | ViewState::Draining => false,
    };
    has_nothing
        && is_truncated(log_first)
        && !view.status.serves.iter().all(|served| has_source(reports, served))
}

fn overlapping<'a>(
    ranges: &'a [RangeReplicas],
    range: &'a RangeReplicas,
) -> impl Iterator<Item = &'a RangeReplicas> {
    ranges.iter().filter(|r| r.space == range.space && r.range.intersect(&range.range).is_some())
}
