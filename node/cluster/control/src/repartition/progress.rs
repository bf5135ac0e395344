//! The next step towards a plan, and how far it is. Pure: reports in, a step out.

use super::plan::{Layout, WantedRanges, old_views};
use super::report::{NodeReport, missing_replicas, sorted};
use crate::coverage::Newest;
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{Complaint, Name, Range, Space};
use std::collections::BTreeSet;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepartitionStep {
    /// Order these nodes to hold these ranges.
    Hold(Vec<(Name, Vec<Served>)>),
    /// Wait.
    Wait,
    /// Order these nodes to drain and delete the view of these ranges.
    Drop(Vec<(Name, Vec<Served>)>),
    /// All nodes hold what they should.
    Done,
}

/// How far the change is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// New views that serve.
    pub serving: usize,
    /// New views in all.
    pub wanted: usize,
    /// Old views that are not deleted yet.
    pub old: usize,
    /// What the change waits for.
    pub waiting: Vec<Waiting>,
}

/// Something that the change waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// DNS does not name the node.
    NotInDns(Name),
    /// The node does not respond.
    Unreachable {
        /// The node.
        node: Name,
        /// Why its views are unknown.
        error: Complaint,
    },
    /// The node refused an order, and gets it again.
    OrderRefused {
        /// The node.
        node: Name,
        /// Why.
        error: String,
    },
    /// The node is ordered to hold its new ranges.
    Ordered(Name),
    /// The new view copies.
    Copying {
        /// The node of the new view.
        node: Name,
        /// Versions of facts and terms so far.
        records: u64,
    },
    /// The new view applies what it lacks.
    Lagging {
        /// The node of the new view.
        node: Name,
        /// Entries that it has yet to apply.
        entries: u64,
    },
    /// The new view drains, because its node stops.
    Stopping(Name),
    /// The old view drains.
    Draining(Name),
    /// The old view is still needed: without it, a range would have too few replicas.
    StillNeeded {
        /// The node of the old view.
        node: Name,
        /// The datacenter of the old view.
        datacenter: Name,
        /// The space.
        space: Space,
        /// The range.
        range: Range,
        /// How many other nodes serve it.
        others: usize,
    },
}

/// The next step, and how far the change is. First every new view must serve; only then old ones
/// go, one node of each datacenter at a time, and none whose range would have fewer replicas than
/// asked for.
pub fn next(
    layout: Layout,
    targets: &[WantedRanges],
    reports: &[NodeReport],
) -> (RepartitionStep, Progress) {
    let mut progress = Progress { wanted: targets.len(), ..Progress::default() };
    let newest = Newest::of(reports.iter().flat_map(NodeReport::statuses));
    let mut holds = Vec::new();
    for target in targets {
        let node = || target.node.clone();
        let Some(report) = reports.iter().find(|report| report.node == target.node) else {
            progress.waiting.push(Waiting::NotInDns(node()));
            continue;
        };
        let reply = match &report.views {
            Ok(reply) => reply,
            Err(error) => {
                progress.waiting.push(Waiting::Unreachable { node: node(), error: error.clone() });
                continue;
            }
        };
        let Some(view) =
            reply.instances.iter().find(|view| sorted(&view.status.serves) == target.serves)
        else {
            holds.push((node(), target.serves.clone()));
            progress.waiting.push(Waiting::Ordered(node()));
            continue;
        };
        let entries = newest.lag(&view.status);
        match (view.status.state, view.copied) {
            _ if report.counts(view) => progress.serving += 1,
            (ViewState::Booting, Some(records)) => {
                progress.waiting.push(Waiting::Copying { node: node(), records })
            }
            (ViewState::Draining, _) => progress.waiting.push(Waiting::Stopping(node())),
            _ => progress.waiting.push(Waiting::Lagging { node: node(), entries }),
        }
    }
    let old = old_views(targets, reports);
    progress.old = old.len();
    if !holds.is_empty() {
        return (RepartitionStep::Hold(holds), progress);
    }
    if progress.serving < targets.len() {
        return (RepartitionStep::Wait, progress);
    }
    let mut drops: Vec<(Name, Vec<Served>)> = Vec::new();
    let mut busy: BTreeSet<&Name> = BTreeSet::new();
    for (node, _, state) in &old {
        if *state == ViewState::Draining {
            progress.waiting.push(Waiting::Draining(node.node.clone()));
            busy.insert(&node.datacenter);
        }
    }
    for (node, serves, _) in &old {
        if !busy.insert(&node.datacenter) {
            continue;
        }
        let stays = |name: &Name, held: &[Served]| *name != node.node || sorted(held) != *serves;
        let missing = missing_replicas(reports, layout.replicas as usize, &stays);
        match missing.into_iter().find(|(datacenter, _)| *datacenter == node.datacenter) {
            Some((datacenter, range)) => {
                let (space, others, range) = (range.space, range.serving.len(), range.range);
                progress.waiting.push(Waiting::StillNeeded {
                    node: node.node.clone(),
                    datacenter,
                    space,
                    range,
                    others,
                });
            }
            None => drops.push((node.node.clone(), serves.clone())),
        }
    }
    match (old.is_empty(), drops.is_empty()) {
        (true, _) => (RepartitionStep::Done, progress),
        (false, true) => (RepartitionStep::Wait, progress),
        (false, false) => {
            progress.waiting.extend(drops.iter().map(|(node, _)| Waiting::Draining(node.clone())));
            (RepartitionStep::Drop(drops), progress)
        }
    }
}
