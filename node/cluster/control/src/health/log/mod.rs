//! Findings about the log, and the voters that a quorum can count on.
//!
//! What a log node says of its own membership may be long out of date. So each is judged by the
//! members that the leader knows: it is a voter only if the leader lists its Raft id, in its epoch.

mod damage;

use super::diagnose::Reports;
use super::finding::{Cause, Finding, Quorum, Remedy, Severity};
use crate::redundancy::{Shortfall, Voters};
use beam_wire::message::api::{ApiStatusReply, NodeStatus};
use beam_wire::message::config::ConfigReport;
use beam_wire::message::health::Pace;
use beam_wire::message::log::{LogInfoReply, LogStatusReply, Member};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::topology::Topology;
use beam_wire::{Complaint, LogIndex, Name, Problem};
use std::collections::BTreeSet;

/// What is known of the log nodes.
pub(super) struct Log<'a> {
    status: &'a ApiStatusReply,
    topology: &'a Topology,
    details: &'a [LogStatusReply],
    /// The voters by their details; none if no node has reported any.
    rule: Option<Voters<'a>>,
    paces: &'a [(Name, Pace)],
    /// The leader, else the node that knows most; none if no log node responds.
    authority: Option<&'a LogInfoReply>,
}

/// What a log node is to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The node does not respond.
    Silent,
    /// The node's log is of another epoch.
    Superseded,
    /// The node is listed as a voter, but its disk is empty, or an older copy.
    LostDisk,
    /// The node votes.
    Voter,
    /// The node receives entries, and does not vote.
    Learner,
    /// The node is not listed.
    Outsider,
}

/// What a log node is to the leader.
pub fn standing(reports: &Reports<'_>, node: &Name) -> Standing {
    Log::of(reports).standing(node)
}

/// Whether a log node is out of service because of its disk.
pub(super) fn is_disk_fault(complaint: &Complaint) -> bool {
    matches!(complaint.problem, Some(Problem::FailingLogDisk | Problem::DamagedLog))
}

/// Whether voters, each given as its datacenter, keep a majority without any one datacenter.
fn survive_any_loss(voters: &[&Name]) -> bool {
    voters
        .iter()
        .all(|lost| voters.iter().filter(|other| *other != lost).count() > voters.len() / 2)
}

impl<'a> Log<'a> {
    pub fn of(reports: &Reports<'a>) -> Self {
        let infos = reports.status.log.iter().filter_map(|node| node.status.as_ref().ok());
        Self {
            status: reports.status,
            topology: reports.topology,
            details: &reports.checks.log,
            rule: Voters::of(&reports.checks.log, &reports.checks.members),
            paces: &reports.checks.members,
            authority: infos
                .max_by_key(|info| (info.epoch, info.leads(), info.term, info.committed)),
        }
    }

    fn members(&self) -> &'a [Member] {
        self.authority.map_or(&[], |info| &info.members)
    }

    /// One for each node: while a voter is replaced, both of its Raft ids vote.
    fn voting(&self) -> Vec<&'a Member> {
        let mut voters: Vec<&Member> =
            self.members().iter().filter(|member| member.voter).collect();
        voters.sort_by(|a, b| a.node.cmp(&b.node));
        voters.dedup_by(|a, b| a.node == b.node);
        voters
    }

    fn is_listed_as_voter(&self, node: &Name) -> bool {
        self.members().iter().any(|member| member.voter && member.node == *node)
    }

    /// Whether a node is outside of the read regions.
    fn may_vote(&self, node: &Name) -> bool {
        let mut known = self.status.log.iter().filter(|known| known.node == *node);
        known.all(|known| !self.topology.read_regions.contains(&known.datacenter))
    }

    fn details(&self, node: &Name) -> Option<&'a LogStatusReply> {
        self.details.iter().find(|details| details.info.node == *node)
    }

    fn pace(&self, node: &Name) -> Option<Pace> {
        if is_planted(Bug::OlderDiskUnnoticed) {
            return None;
        }
        self.paces.iter().find(|(other, _)| other == node).map(|(_, pace)| *pace)
    }

    /// A node's warnings, and the reason for which it refuses calls.
    fn complaints(&self, node: &Name) -> impl Iterator<Item = &'a Complaint> {
        let warnings = self.details(node).into_iter().flat_map(|details| &details.warnings);
        let reported = self.status.log.iter().find(|known| known.node == *node);
        warnings.chain(reported.and_then(|known| known.status.as_ref().err()))
    }

    /// What a node says if its disk hangs or has failed, or if damage has taken it out of service.
    fn disk_fault(&self, node: &Name) -> Option<&'a Complaint> {
        self.complaints(node).find(|text| is_disk_fault(text))
    }

    fn remedy_for_disk_fault(&self, node: &Name) -> Option<Remedy> {
        if self.is_damaged(node) {
            self.remedy_for_damage(node)
        } else {
            Some(Remedy::RepairLogDisk(node.clone()))
        }
    }

    /// Api nodes name a leader only if a majority has confirmed it.
    fn has_leader(&self) -> bool {
        self.status
            .log
            .iter()
            .any(|node| node.status.as_ref().is_ok_and(|info| info.leader.is_some()))
    }

    fn standing(&self, node: &Name) -> Standing {
        let reported = self.status.log.iter().find(|known| known.node == *node);
        let Some(Ok(info)) = reported.map(|known| &known.status) else { return Standing::Silent };
        if info.epoch.is_some()
            && info.epoch != self.authority.and_then(|authority| authority.epoch)
        {
            return Standing::Superseded;
        }
        let has_older_disk =
            self.details(node).is_some_and(|details| details.has(&Problem::OlderDisk));
        // It may have restarted with an empty log between its two reports.
        let has_new_id =
            self.details(node).is_some_and(|details| details.info.raft_id != info.raft_id);
        // Or it has stopped between them. Only the second says whether it is in step, and whether
        // its disk is sound.
        let has_stopped = self.details(node).is_none();
        match self.members().iter().find(|member| member.raft_id == info.raft_id) {
            Some(member) if member.voter && has_stopped => Standing::Silent,
            Some(member) if member.voter && !has_older_disk && !has_new_id => Standing::Voter,
            _ if self.is_listed_as_voter(node) => Standing::LostDisk,
            Some(_) => Standing::Learner,
            None => Standing::Outsider,
        }
    }

    /// Counts the voters, and those that respond. Returns none if no log node responds, or the log
    /// is not initialised.
    fn quorum(&self) -> Option<Quorum> {
        let voters = self.voting();
        let responding =
            voters.iter().filter(|voter| self.standing(&voter.node) == Standing::Voter).count();
        (!voters.is_empty()).then_some(Quorum { voters: voters.len(), responding })
    }

    pub fn quorum_size(&self) -> usize {
        self.voting().len() / 2 + 1
    }

    pub fn voter_names(&self) -> Vec<Name> {
        self.voting().iter().map(|voter| voter.node.clone()).collect()
    }

    /// The datacenter of each voter.
    pub fn voters(&self) -> Vec<&'a Name> {
        self.voting().into_iter().map(|voter| &voter.datacenter).collect()
    }

    /// The datacenter of each voter that would acknowledge an entry now.
    pub fn sound_voters(&self, configs: &[ConfigReport]) -> Vec<&'a Name> {
        // If another voter has a wrong address for it, a voter counts only until their connection
        // ends.
        let of_voters =
            configs.iter().filter(|report| self.standing(&report.node) == Standing::Voter);
        let unanswered: Vec<&Name> =
            of_voters.flat_map(|report| &report.unanswered).map(|(node, _)| node).collect();
        let is_sound = |voter: &&Member| {
            self.has_leader() && self.votes(&voter.node) && !unanswered.contains(&&voter.node)
        };
        self.voting().into_iter().filter(is_sound).map(|voter| &voter.datacenter).collect()
    }

    /// Whether a node is a voter that is in step, and can store another entry.
    fn votes(&self, node: &Name) -> bool {
        let is_voter = self.standing(node) == Standing::Voter && self.disk_fault(node).is_none();
        if is_planted(Bug::OlderDiskUnnoticed) {
            return is_voter;
        }
        is_voter && self.rule.is_some_and(|voters| voters.counts(node))
    }

    pub fn findings(&self) -> Vec<Finding> {
        let mut findings: Vec<Finding> = self.no_leader().into_iter().collect();
        findings.extend(self.status.log.iter().flat_map(|node| self.of_node(node)));
        findings.extend(self.voters_without_address());
        findings.extend(self.voters_in_read_regions());
        findings.extend(self.full_disks());
        findings.extend(self.drained());
        findings
    }

    fn no_leader(&self) -> Option<Finding> {
        if self.has_leader() {
            return None;
        }
        if let Some((node, report)) = self.stalled_leader() {
            let cause = Cause::LeaderStalled { node, report };
            return Some(Finding { severity: Severity::Unavailable, cause, remedy: None });
        }
        let quorum = self.quorum();
        let is_silent = |node: &Name| self.standing(node) == Standing::Silent;
        let silent: Vec<Name> = self.voter_names().into_iter().filter(is_silent).collect();
        let to_start = match quorum {
            Some(_) => silent.clone(),
            None => {
                self.status.log.iter().map(|node| node.node.clone()).filter(is_silent).collect()
            }
        };
        let (faulty, to_start): (Vec<Name>, Vec<Name>) =
            to_start.into_iter().partition(|node| self.disk_fault(node).is_some());
        let mut views = self.status.views.iter().filter_map(|view| view.status.as_ref().ok());
        let had_log = quorum.is_some() || views.any(|view| view.applied > LogIndex(0));
        let remedy = match quorum.and_then(|quorum| quorum.spare()) {
            None if !to_start.is_empty() => {
                Some(Remedy::StartLogNodes { nodes: to_start, has_quorum: false })
            }
            None if !faulty.is_empty() => {
                faulty.iter().find_map(|node| self.remedy_for_disk_fault(node))
            }
            None if had_log => Some(self.recovery()),
            _ => Some(Remedy::AwaitElection),
        };
        Some(Finding {
            severity: Severity::Unavailable,
            cause: Cause::NoLeader { quorum, silent },
            remedy,
        })
    }

    /// A leader that reports a stall, with that report. Without a quorum, the missing voters are
    /// the better explanation.
    fn stalled_leader(&self) -> Option<(Name, String)> {
        self.quorum()?.spare()?;
        let report_of = |node: &Name| self.details(node)?.warning(&Problem::StalledLeader);
        self.status
            .log
            .iter()
            .find_map(|log| Some((log.node.clone(), report_of(&log.node)?.to_string())))
    }

    fn of_node(&self, reported: &NodeStatus<LogInfoReply>) -> Vec<Finding> {
        let node = reported.node.clone();
        if let Some(warning) = self.disk_fault(&node) {
            let remedy = self.remedy_for_disk_fault(&node);
            return vec![Finding::degraded(
                Cause::LogNodeWarning { node, warning: warning.to_string() },
                remedy,
            )];
        }
        if let Err(error) = &reported.status {
            return vec![self.unreachable(&node, &reported.datacenter, error)];
        }
        // Without a leader whose log can be copied, the finding about that says what to do first.
        let if_led = |remedy: Remedy| self.has_sound_leader().then_some(remedy);
        match self.standing(&node) {
            Standing::Superseded => {
                let remedy = if self.may_vote(&node) {
                    Remedy::RecoverLog
                } else {
                    Remedy::AwaitNode(node.clone())
                };
                vec![Finding::degraded(Cause::LogNodeSuperseded { node }, if_led(remedy))]
            }
            Standing::LostDisk => {
                let has_older_disk =
                    self.details(&node).is_some_and(|details| details.has(&Problem::OlderDisk));
                let remedy = if has_older_disk { Remedy::RebuildLog } else { Remedy::ReplaceVoter };
                let remedy = if_led(remedy(node.clone()));
                vec![Finding::degraded(Cause::VoterLostDisk { node, has_older_disk }, remedy)]
            }
            Standing::Voter => {
                self.lagging(&node).into_iter().chain(self.warnings(&node, None)).collect()
            }
            Standing::Outsider => {
                let add = Remedy::AddMembers { add: vec![node.clone()], promote: Vec::new() };
                self.warnings(&node, if_led(add))
            }
            Standing::Learner => {
                self.stalled_learner(&node).into_iter().chain(self.warnings(&node, None)).collect()
            }
            Standing::Silent => {
                vec![self.unreachable(
                    &node,
                    &reported.datacenter,
                    &Complaint::plain("it answered only one of two requests"),
                )]
            }
        }
    }

    fn unreachable(&self, node: &Name, datacenter: &Name, error: &Complaint) -> Finding {
        let quorum = self.quorum().filter(|_| self.is_listed_as_voter(node));
        // Without a majority, the finding about the leader says which nodes to start.
        let has_quorum = self.quorum().is_some_and(|quorum| quorum.spare().is_some());
        let remedy = has_quorum.then(|| match quorum {
            Some(_) => Remedy::StartLogNodes { nodes: vec![node.clone()], has_quorum },
            None => Remedy::StartNodes(vec![node.clone()]),
        });
        let (node, datacenter, error) = (node.clone(), datacenter.clone(), error.clone());
        Finding::degraded(Cause::LogNodeUnreachable { node, datacenter, error, quorum }, remedy)
    }

    fn voters_without_address(&self) -> Vec<Finding> {
        let is_unknown =
            |voter: &&Member| self.status.log.iter().all(|known| known.node != voter.node);
        let finding = |voter: &Member| Finding {
            remedy: match self.has_left(voter) && self.has_leader() {
                true => self.do_without_former_voters(),
                false => Some(Remedy::PublishNodes(vec![voter.node.clone()])),
            },
            ..self.unreachable(
                &voter.node,
                &voter.datacenter,
                &Complaint::plain("it is a voter, but its address is unknown"),
            )
        };
        self.voting().into_iter().filter(is_unknown).map(finding).collect()
    }

    /// Whether the datacenter of a member was removed from the topologies of both the caller and
    /// the api node.
    fn has_left(&self, member: &Member) -> bool {
        let is_discovered =
            self.status.log.iter().any(|known| known.datacenter == member.datacenter);
        !is_discovered && !self.topology.datacenters.contains(&member.datacenter)
    }

    /// The next step of replacing a datacenter: the old voters go once the others survive the loss
    /// of a datacenter.
    fn do_without_former_voters(&self) -> Option<Remedy> {
        let (former, staying): (Vec<_>, Vec<_>) =
            self.voting().into_iter().partition(|voter| self.has_left(voter));
        let staying: Vec<&Name> = staying.iter().map(|voter| &voter.datacenter).collect();
        match survive_any_loss(&staying) {
            true => {
                Some(Remedy::RemoveVoters(former.iter().map(|voter| voter.node.clone()).collect()))
            }
            false => self.more_voters_than(&staying),
        }
    }

    /// A datacenter was declared a read region while it had a voter.
    fn voters_in_read_regions(&self) -> Vec<Finding> {
        let finding = |Member { node, datacenter, .. }: &Member| {
            let warning = format!(
                "it votes, although `{datacenter}` is a read region: run beam log remove {node}, \
                 and then beam log add {node}"
            );
            Finding::degraded(Cause::LogNodeWarning { node: node.clone(), warning }, None)
        };
        self.voting().into_iter().filter(|voter| !self.may_vote(&voter.node)).map(finding).collect()
    }

    /// The learner of a read region is meant to stay one, so nobody waits for its promotion and
    /// notices that it is stuck.
    fn stalled_learner(&self, node: &Name) -> Option<Finding> {
        let is_stalled = matches!(self.pace(node)?, Pace::Stalled { .. }) && !self.may_vote(node);
        let warning = "it receives no entries, so the views of its read region read the log from \
                       afar"
            .to_owned();
        let cause = Cause::LogNodeWarning { node: node.clone(), warning };
        is_stalled.then(|| Finding::degraded(cause, Some(Remedy::CheckVoter(node.clone()))))
    }

    fn lagging(&self, node: &Name) -> Option<Finding> {
        let voters = self.rule?;
        let voter = voters.all().find(|voter| voter.node == *node)?;
        let (entries, is_advancing) = match (self.pace(node), voters.check(voter)) {
            (Some(Pace::Behind { entries } | Pace::Slow { entries }), _) => (entries, true),
            (Some(Pace::Stalled { entries }), _) => (entries, false),
            (None, Err(Shortfall::Behind(_))) => {
                (voters.leader()?.info.committed?.0.saturating_sub(voter.matched?.0), true)
            }
            _ => return None,
        };
        // The finding about its disk says why.
        if self.details(node).is_some_and(|details| details.full) {
            return None;
        }
        let remedy = if is_advancing {
            Remedy::AwaitNode(node.clone())
        } else {
            Remedy::CheckVoter(node.clone())
        };
        Some(Finding::degraded(
            Cause::VoterLagging { node: node.clone(), entries, lag: voter.lag, is_advancing },
            Some(remedy),
        ))
    }

    fn warnings(&self, node: &Name, remedy: Option<Remedy>) -> Vec<Finding> {
        let warnings = self.details(node).into_iter().flat_map(|details| &details.warnings);
        // Without a confirmed leader, the finding about that reports a stall.
        let warnings =
            warnings.filter(|warning| self.has_leader() || !warning.is(&Problem::StalledLeader));
        let finding = |warning: &Complaint| {
            let remedy = if damage::is_reported_in(warning) {
                self.remedy_for_damage(node)
            } else {
                remedy.clone()
            };
            Finding::degraded(
                Cause::LogNodeWarning { node: node.clone(), warning: warning.to_string() },
                remedy,
            )
        };
        warnings.map(finding).collect()
    }

    fn full_disks(&self) -> Vec<Finding> {
        let full = || self.details.iter().filter(|details| details.full);
        let full_voters =
            full().filter(|details| self.standing(&details.info.node) == Standing::Voter).count();
        let stops_writes = full_voters >= self.quorum_size();
        let severity = if stops_writes { Severity::Unavailable } else { Severity::Degraded };
        let finding = |details: &LogStatusReply| {
            let node = &details.info.node;
            let cause = Cause::LogDiskFull {
                node: node.clone(),
                free_bytes: details.free_bytes,
                stops_writes,
            };
            Finding { severity, cause, remedy: Some(Remedy::FreeDisk(node.clone())) }
        };
        full().map(finding).collect()
    }

    /// Only voters are asked: a node that receives no entries does not hear that a datacenter has
    /// returned.
    fn drained(&self) -> Vec<Finding> {
        let is_current = |details: &&LogStatusReply| {
            self.standing(&details.info.node) == Standing::Voter
                && self.pace(&details.info.node).is_none()
        };
        let drained: BTreeSet<&Name> =
            self.details.iter().filter(is_current).flat_map(|d| &d.drained).collect();
        let finding = |datacenter: &Name| {
            let cause = Cause::DatacenterDrained { datacenter: datacenter.clone() };
            Finding::degraded(cause, Some(Remedy::ReturnDatacenter(datacenter.clone())))
        };
        drained.into_iter().map(finding).collect()
    }

    /// How to get voters that survive the loss of any datacenter. None if the remedy of another
    /// finding comes first.
    pub fn more_voters(&self) -> Option<Remedy> {
        self.more_voters_than(&self.voters())
    }

    /// The same if only the voters in these datacenters count.
    fn more_voters_than(&self, voters: &[&'a Name]) -> Option<Remedy> {
        let is_candidate = |node: &Name| self.may_vote(node) && !self.is_listed_as_voter(node);
        let others: Vec<_> =
            self.status.log.iter().filter(|node| is_candidate(&node.node)).collect();
        let with = |standing: Standing| {
            others.iter().copied().filter(move |node| self.standing(&node.node) == standing)
        };
        let ready: Vec<_> = with(Standing::Learner).chain(with(Standing::Outsider)).collect();
        // The fewest that may do: one in each datacenter that has no voter.
        let mut covered: BTreeSet<&Name> = voters.iter().copied().collect();
        let fewest: Vec<_> =
            ready.iter().copied().filter(|node| covered.insert(&node.datacenter)).collect();
        let are_enough = |new: &Vec<&NodeStatus<LogInfoReply>>| {
            survive_any_loss(&Vec::from_iter(
                voters.iter().copied().chain(new.iter().map(|node| &node.datacenter)),
            ))
        };
        let is_complete = ready.len() == others.len();
        let Some(new) = [fewest, ready].into_iter().find(are_enough) else {
            return is_complete.then_some(Remedy::SpreadNodes);
        };
        let promote: Vec<Name> = new.iter().map(|node| node.node.clone()).collect();
        let add = promote
            .iter()
            .filter(|node| self.standing(node) == Standing::Outsider)
            .cloned()
            .collect();
        (self.has_sound_leader() && !promote.is_empty())
            .then_some(Remedy::AddMembers { add, promote })
    }
}
