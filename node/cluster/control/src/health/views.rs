//! Findings about views and their replicas, and the views that queries can count on.

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Remedy, Severity};
use crate::coverage::{self, Gap, Newest, PlannedView, RangeReplicas, Spare, ViewReport};
use crate::partitions::{differ, prevailing, topology_lines};
use crate::redundancy::view_counts;
use beam_wire::Partitioning;
use beam_wire::message::health::Pace;
use beam_wire::message::view::{Served, ViewProblem, ViewState, ViewStatusReply};
use beam_wire::topology::Node;
use beam_wire::{LogIndex, Name};

/// What is known of the views.
pub(super) struct Views<'a> {
    reports: Reports<'a>,
    pub responding: Vec<ViewReport<'a>>,
    /// The responding views whose data is of this log, and can be read.
    usable: Vec<ViewReport<'a>>,
    /// The views of the topology, and those that DNS names and that do not respond.
    planned: Vec<PlannedView>,
    /// By node, why a view applies no entries.
    problems: Vec<(&'a Name, ViewProblem)>,
    paces: &'a [(Name, Pace)],
    pub newest: Newest,
}

impl<'a> Views<'a> {
    pub fn of(reports: &Reports<'a>) -> Self {
        let Reports { status, checks, topology, .. } = *reports;
        let responding = status.views.iter().filter_map(|view| {
            let status = view.status.as_ref().ok()?;
            Some(ViewReport { node: &view.node, datacenter: &view.datacenter, status })
        });
        let responding: Vec<ViewReport<'a>> = responding.collect();
        let unreachable = status.views.iter().filter(|view| view.status.is_err());
        let unreachable = unreachable.map(|view| (&view.node, &view.datacenter));
        let planned = coverage::with_unreachable(coverage::planned(topology), unreachable);

        let paces: &[(Name, Pace)] = &checks.views;
        let reported = checks.problems.iter();
        let mut problems: Vec<_> =
            reported.map(|(node, problem)| (node, problem.clone())).collect();
        // The view may not have noticed this itself yet.
        for (node, _) in paces.iter().filter(|(_, pace)| *pace == Pace::Ahead) {
            if problems.iter().all(|(other, _)| *other != node) {
                problems
                    .push((node, ViewProblem::OtherLog { why: "it is ahead of the log".into() }));
            }
        }
        let keeps_data = |problem: &ViewProblem| {
            matches!(problem, ViewProblem::CannotApply { .. } | ViewProblem::DiskFull)
        };
        let is_usable = |view: &ViewReport<'a>| {
            problems.iter().all(|(node, problem)| *node != view.node || keeps_data(problem))
        };
        let usable: Vec<ViewReport<'a>> = responding.iter().copied().filter(is_usable).collect();
        let log_infos = status.log.iter().filter_map(|node| node.status.as_ref().ok());
        let newest = Newest::of(usable.iter().map(|view| view.status)).or_log(log_infos);
        Self { reports: *reports, responding, usable, planned, problems, paces, newest }
    }

    fn has_problem(&self, node: &Name) -> bool {
        self.problems.iter().any(|(other, _)| *other == node)
    }

    fn pace(&self, node: &Name) -> Option<Pace> {
        self.paces.iter().find(|(other, _)| other == node).map(|(_, pace)| *pace)
    }

    /// The entries that a view lacks, if it has not advanced while it was watched.
    fn stalled(&self, node: &Name) -> Option<u64> {
        self.paces.iter().find_map(|(other, pace)| match pace {
            Pace::Stalled { entries } if other == node => Some(*entries),
            _ => None,
        })
    }

    /// The datacenter and the ranges of each view, whether it works or not.
    pub fn planned(&self) -> Vec<(&Name, &[Served])> {
        let responding =
            self.responding.iter().map(|view| (view.datacenter, &view.status.serves[..]));
        self.planned
            .iter()
            .map(|view| (&view.datacenter, &view.serves[..]))
            .chain(responding)
            .collect()
    }

    /// The datacenter and the ranges of each view that serves and follows the log.
    pub fn sound(&self) -> Vec<(&Name, &[Served])> {
        self.counting().map(|view| (view.datacenter, &view.status.serves[..])).collect()
    }

    fn counting(&self) -> impl Iterator<Item = ViewReport<'a>> {
        self.usable.iter().copied().filter(|view| {
            view_counts(view.status, self.pace(view.node))
                && !self.newest.lags_far(view.status)
                && !self.has_problem(view.node)
        })
    }

    /// Whether every range is served somewhere, if only by views that lag.
    pub fn serve_everything(&self) -> bool {
        let serving = self.usable.iter().filter(|view| view.status.state == ViewState::Serving);
        Served::are_everything(serving.flat_map(|view| &view.status.serves))
    }

    pub fn replicas(&self) -> Vec<(Name, Vec<RangeReplicas>)> {
        let datacenters = coverage::datacenters(&self.planned, &self.responding);
        datacenters
            .into_iter()
            .map(|dc| (dc.clone(), coverage::replicas(&self.usable, dc)))
            .collect()
    }

    pub fn is_fully_replicated(&self) -> bool {
        let current = Vec::from_iter(self.counting());
        let datacenters = coverage::datacenters(&self.planned, &self.responding);
        let mut ranges =
            datacenters.into_iter().flat_map(|datacenter| coverage::replicas(&current, datacenter));
        ranges.all(|range| range.serving.len() >= 2)
    }

    /// `log_first` is the first entry of the log. The `undiscovered` nodes have a finding already.
    pub fn findings(&self, log_first: Option<LogIndex>, undiscovered: &[Name]) -> Vec<Finding> {
        let lagging: Vec<Finding> =
            self.usable.iter().filter_map(|view| self.lagging(view)).collect();
        let mut explained: Vec<&Name> =
            self.problems.iter().map(|(node, _)| *node).chain(undiscovered).collect();
        explained.extend(lagging.iter().filter_map(|finding| match &finding.remedy {
            Some(Remedy::CheckLogConnection(node)) => Some(node),
            _ => None,
        }));
        let mut gaps = coverage::gaps(&self.planned, &self.usable, log_first);
        gaps.retain(|gap| {
            usize::from(gap.only.is_some()) < self.reports.topology.replicas_needed(&gap.datacenter)
        });
        let gaps: Vec<Finding> =
            gaps.into_iter().map(|gap| self.missing_replica(gap, &explained)).collect();
        let in_topology = coverage::planned(self.reports.topology);
        let outdated =
            in_topology.iter().filter_map(|planned| self.outdated_topology(planned)).collect();
        [self.unreachable(), self.stopped(), lagging, self.ejected(), gaps, outdated].concat()
    }

    /// The spares that respond. A free one has no view to report, so only its load shows that.
    pub fn spares(&self) -> Vec<Spare> {
        let Reports { status, load, topology, .. } = self.reports;
        let responds = |node: &Name| {
            let has_failed =
                status.views.iter().any(|view| view.node == *node && view.status.is_err());
            let is_known =
                load.is_none_or(|(_, load)| load.views.iter().any(|view| view.node == *node));
            is_known && !has_failed && !self.has_problem(node)
        };
        let spare = |node: &Node| {
            let own = self.staying().filter(|view| *view.node == node.name);
            let holds: Vec<Served> = own.flat_map(|view| view.status.serves.clone()).collect();
            let others = self.staying().filter(|view| *view.datacenter == node.datacenter);
            let others: Vec<&[Served]> = others
                .filter(|view| !topology.is_spare(view.node))
                .map(|view| &view.status.serves[..])
                .collect();
            let least = topology.replicas_needed(&node.datacenter);
            let is_needed =
                coverage::lacks_replica(topology, &node.datacenter, &holds, &others, least);
            Spare { node: node.name.clone(), datacenter: node.datacenter.clone(), holds, is_needed }
        };
        topology
            .nodes
            .iter()
            .filter(|node| node.is_spare() && responds(&node.name))
            .map(spare)
            .collect()
    }

    fn unreachable(&self) -> Vec<Finding> {
        let findings =
            self.reports.status.views.iter().filter(|n| !self.has_problem(&n.node)).filter_map(
                |n| {
                    let (node, datacenter, error) =
                        (n.node.clone(), n.datacenter.clone(), n.status.as_ref().err()?.clone());
                    let remedy = Remedy::StartNodes(vec![node.clone()]);
                    Some(Finding::degraded(
                        Cause::ViewUnreachable { node, datacenter, error },
                        Some(remedy),
                    ))
                },
            );
        findings.collect()
    }

    /// One finding for all views with the same problem: a bad entry stops every replica.
    fn stopped(&self) -> Vec<Finding> {
        let mut groups: Vec<(&ViewProblem, Vec<Name>)> = Vec::new();
        for (node, problem) in &self.problems {
            match groups.iter_mut().find(|(known, _)| *known == problem) {
                Some((_, nodes)) if nodes.contains(node) => {}
                Some((_, nodes)) => nodes.push((*node).clone()),
                None => groups.push((problem, vec![(*node).clone()])),
            }
        }
        let severity =
            if self.serve_everything() { Severity::Degraded } else { Severity::Unavailable };
        let finding = |(problem, nodes): (&ViewProblem, Vec<Name>)| {
            let remedy = match problem {
                ViewProblem::CannotApply { index, .. } => {
                    Remedy::PassEntry { nodes: nodes.clone(), index: *index }
                }
                ViewProblem::DiskFull | ViewProblem::DiskFailed { .. } => {
                    Remedy::RepairDisks(nodes.clone())
                }
                ViewProblem::OtherLog { .. } => Remedy::RecoverLog,
                ViewProblem::Diverged { .. } => {
                    Remedy::Replicas(coverage::Remedy::Wait(nodes.clone()))
                }
            };
            Finding {
                severity,
                cause: Cause::ViewsStopped { nodes, problem: problem.clone() },
                remedy: Some(remedy),
            }
        };
        groups.into_iter().map(finding).collect()
    }

    fn lagging(&self, view: &ViewReport<'_>) -> Option<Finding> {
        let ViewStatusReply { state, applied, committed, .. } = view.status;
        if *state != ViewState::Serving || self.has_problem(view.node) {
            return None;
        }
        let (node, datacenter) = (view.node.clone(), view.datacenter.clone());
        let stalled = self.stalled(&node);
        let is_slow = matches!(self.pace(&node), Some(Pace::Slow { .. }));
        let advances = is_slow || matches!(self.pace(&node), Some(Pace::Behind { .. }));
        let is_receiving = committed > applied || advances;
        let remedy = match is_receiving && stalled.is_none() {
            true => Remedy::AwaitNode(node.clone()),
            false => Remedy::CheckLogConnection(node.clone()),
        };
        let cause = match is_slow || self.newest.lags_far(view.status) {
            true => Cause::ViewLagging {
                node,
                datacenter,
                entries: self.newest.lag(view.status),
                is_receiving,
            },
            false => Cause::ViewStalled { node, datacenter, entries: stalled? },
        };
        Some(Finding::degraded(cause, Some(remedy)))
    }

    /// Views that are ejected for no reason that another finding gives.
    fn ejected(&self) -> Vec<Finding> {
        let Some((by, load)) = self.reports.load else { return Vec::new() };
        let seems_well = |node: &&Name| {
            self.usable.iter().any(|view| view.node == *node) && !self.has_problem(node)
        };
        let finding = |node: &Name| {
            let cause = Cause::ViewEjected { node: node.clone(), by: by.clone() };
            Finding::degraded(cause, Some(Remedy::CheckLoad(node.clone())))
        };
        load.out.iter().filter(seems_well).map(finding).collect()
    }

    /// The remedy leaves out the `explained` nodes: it would not help to start them, to wait for
    /// them, or to add others.
    fn missing_replica(&self, gap: Gap, explained: &[&Name]) -> Finding {
        let overlaps = |served: &Served| {
            gap.spaces.contains(&served.space) && served.range.intersect(&gap.range).is_some()
        };
        let responding =
            self.responding.iter().map(|view| (view.node, view.datacenter, &view.status.serves));
        let mut all = responding
            .chain(self.planned.iter().map(|view| (&view.node, &view.datacenter, &view.serves)));
        let is_explained = all.any(|(node, datacenter, serves)| {
            explained.contains(&node)
                && *datacenter == gap.datacenter
                && serves.iter().any(overlaps)
        });
        let remedy = match &gap.remedy {
            coverage::Remedy::Start(nodes) => {
                let stopped: Vec<Name> =
                    nodes.iter().filter(|node| !explained.contains(node)).cloned().collect();
                (!stopped.is_empty()).then_some(coverage::Remedy::Start(stopped))
            }
            remedy => (!is_explained).then(|| remedy.clone()),
        };
        let fails = gap.is_unavailable() && gap.elsewhere.is_empty();
        let severity = if fails { Severity::Unavailable } else { Severity::Degraded };
        Finding {
            severity,
            cause: Cause::MissingReplica(gap),
            remedy: remedy.map(Remedy::Replicas),
        }
    }

    /// A node that a repartitioning has assigned other ranges than its topology says, or a spare
    /// that stands in for a replica.
    fn outdated_topology(&self, planned: &PlannedView) -> Option<Finding> {
        let node = planned.node.clone();
        let staying = self.staying().filter(|view| *view.node == node);
        let holds: Vec<Served> = staying.flat_map(|view| view.status.serves.clone()).collect();
        if holds.is_empty() || !differ(&holds, &planned.serves) {
            return None;
        }
        let is_spare = planned.serves.is_empty();
        if is_spare && self.spares().iter().all(|spare| spare.node != node || !spare.is_needed) {
            return None;
        }
        let remedy = match topology_lines(&holds) {
            Some(lines) if is_spare => Some(Remedy::UpdateTopology {
                node: node.clone(),
                lines: format!("spare = false\n{lines}"),
            }),
            Some(lines) => Some(Remedy::UpdateTopology { node: node.clone(), lines }),
            // It has old and new views: the command was interrupted, or has ended while this node
            // was down.
            None => self.prevailing_partitions(planned).map(Remedy::FinishRepartition),
        };
        Some(Finding::degraded(
            Cause::TopologyOutdated { node, holds, topology: planned.serves.clone() },
            remedy,
        ))
    }

    /// The partitioning that most views in the datacenter of this node have. In a tie, the one of
    /// its topology is the old one.
    fn prevailing_partitions(&self, planned: &PlannedView) -> Option<Partitioning> {
        let old = prevailing([&planned.serves[..]].into_iter(), |_| ());
        let here = self.staying().filter(|view| *view.datacenter == planned.datacenter);
        prevailing(here.map(|view| &view.status.serves[..]), |found| Some(found) != old)
    }

    /// The views that respond, and are not about to be deleted.
    fn staying(&self) -> impl Iterator<Item = &ViewReport<'a>> {
        self.responding.iter().filter(|view| view.status.state != ViewState::Draining)
    }
}
