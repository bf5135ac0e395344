//! Detects that another repartitioning with a different target is running. Pure: reports in, a
//! conflict out.
//!
//! The two would undo each other's work: one orders a node to hold what the other deletes. The
//! cluster has no lock against that. But a node numbers its views and never reuses a number. So a
//! view that appears or disappears without an order of this plan shows that another command is
//! running. The first command to notice stops.
//!
//! Not every such change is a conflict. A node that lost its disk starts with view 0 and the ranges
//! of its topology. One that restarts drains all its views first, and comes back with the same.
//! Another repartitioning into the same number of partitions may run beside this one, as long as it
//! does not delete what this plan wants.

use super::plan::{Layout, WantedRanges, partitions_of};
use super::report::{NodeReport, sorted};
use beam_wire::Name;
use beam_wire::message::view::{Instance, Served, ViewState};
use std::collections::BTreeMap;

/// What another repartitioning has ordered a node to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// To hold ranges of another layout.
    Holds {
        /// The node.
        node: Name,
        /// The ranges.
        serves: Vec<Served>,
    },
    /// To drop ranges that this plan wants there.
    Drops {
        /// The node.
        node: Name,
        /// The ranges.
        serves: Vec<Served>,
    },
}

/// Compares the views of each node with those that it reported before.
#[derive(Clone, Debug)]
pub(super) struct ConflictDetector {
    layout: Layout,
    nodes: BTreeMap<Name, LastHoldings>,
}

/// What a node held when it last responded.
#[derive(Clone, Debug, Default)]
struct LastHoldings {
    /// All of its views, by number.
    views: BTreeMap<u64, Vec<Served>>,
    /// The number of the view that the plan wants, since it was first seen without draining.
    wanted: Option<u64>,
    /// That view drained, and others did not.
    wanted_drains: bool,
}

impl ConflictDetector {
    /// Starts from the views that the plan was made from.
    pub(super) fn new(layout: Layout, targets: &[WantedRanges]) -> ConflictDetector {
        let known = |target: &WantedRanges| {
            (target.node.clone(), LastHoldings::default().updated(target, &target.views))
        };
        ConflictDetector { layout, nodes: targets.iter().map(known).collect() }
    }

    /// What another repartitioning has ordered since the last call, if anything.
    pub(super) fn check(
        &mut self,
        targets: &[WantedRanges],
        reports: &[NodeReport],
    ) -> Option<Conflict> {
        for target in targets {
            let views = reports
                .iter()
                .find(|report| report.node == target.node)
                .map(|report| &report.views);
            let (Some(Ok(reply)), Some(before)) = (views, self.nodes.get_mut(&target.node)) else {
                continue;
            };
            let now = before.updated(target, &reply.instances);
            if let Some(conflict) = before.conflict(&now, target, self.layout) {
                return Some(conflict);
            }
            *before = now;
        }
        None
    }
}

impl LastHoldings {
    /// What is known after a node has reported its views.
    fn updated(&self, target: &WantedRanges, reported: &[Instance]) -> LastHoldings {
        let views: BTreeMap<u64, Vec<Served>> =
            reported.iter().map(|view| (view.number, sorted(&view.status.serves))).collect();
        let drains = |view: &Instance| view.status.state == ViewState::Draining;
        let wanted = reported.iter().find(|view| sorted(&view.status.serves) == target.serves);
        let staying = wanted.filter(|view| !drains(view)).map(|view| view.number);
        let remembered = self.wanted.filter(|_| !self.was_wiped(&views));
        let wanted_drains = wanted.is_some_and(drains) && !reported.iter().all(drains);
        LastHoldings { wanted: staying.or(remembered), wanted_drains, views }
    }

    /// Whether a node has lost its disk since: only then does it reuse the number of a view.
    fn was_wiped(&self, now: &BTreeMap<u64, Vec<Served>>) -> bool {
        let highest = self.views.last_key_value().map(|(number, _)| *number);
        now.iter().any(|(number, serves)| {
            Some(*number) <= highest && self.views.get(number) != Some(serves)
        })
    }

    fn conflict(
        &self,
        now: &LastHoldings,
        target: &WantedRanges,
        layout: Layout,
    ) -> Option<Conflict> {
        let is_of_layout = |serves: &[Served]| partitions_of(serves, layout.partitions).is_some();
        let is_foreign = |number: &u64, serves: &Vec<Served>| {
            *number != 0 && self.views.get(number) != Some(serves) && !is_of_layout(serves)
        };
        if let Some((_, serves)) =
            now.views.iter().find(|(number, serves)| is_foreign(number, serves))
        {
            return Some(Conflict::Holds { node: target.node.clone(), serves: serves.clone() });
        }
        // A node that stops drains its views one after another, and may be seen in between. So this
        // counts only if it is seen twice in a row: a stopping node has drained all views by then,
        // or does not respond.
        let drains = self.wanted_drains && now.wanted_drains && self.wanted.is_some();
        // It was deleted between two checks, and this plan has created it again.
        let was_deleted =
            !self.was_wiped(&now.views) && self.wanted.is_some() && now.wanted > self.wanted;
        let conflict =
            || Conflict::Drops { node: target.node.clone(), serves: target.serves.clone() };
        (drains || was_deleted).then(conflict)
    }
}
