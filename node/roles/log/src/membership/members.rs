//! Plans a change of the log's members, of its leader or of the drained datacenters, from data
//! alone. [`super::change`] collects the data, and acts.
//!
//! Every new set of voters is checked for two things: that a majority of it responds now (else
//! nothing could be written any more, and not even the change itself could be finished or undone),
//! and that a majority is left when any one datacenter is lost.

use super::plan::{
    Behind, ChangePlan, FatalDatacenter, Impossible, Note, Quorum, Refusal, Role, Wait, Warning,
};
use crate::types::{LogNode, LogTypes, Membership};
use beam_control::redundancy::Shortfall;
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{Change, Member, MemberName};
use beam_wire::probe::{Bug, is_planted};
use std::collections::{BTreeMap, BTreeSet};

pub type ChangeMembers = openraft::ChangeMembers<u64, LogNode>;
pub type Precondition = openraft::raft::Precondition<LogTypes>;

/// The state of a member, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The newest entry that the member is known to hold.
    pub matched: Option<u64>,
    /// Whether the member responds, under this Raft id.
    pub responds: bool,
    /// Why a quorum cannot count on the member, although it may respond.
    pub shortfall: Option<Shortfall>,
}

/// The node that a change adds or replaces, as it reports itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub raft_id: u64,
    /// The datacenter in the node's certificate.
    pub datacenter: Name,
    /// The epoch of the node's log; none when that log is empty.
    pub epoch: Option<Epoch>,
}

/// All that a plan is made from.
#[derive(Clone, Debug)]
pub struct PlanInput {
    pub epoch: Epoch,
    pub membership: Membership,
    /// The index of the entry that has set `membership`.
    pub at: u64,
    /// The newest entry of the leader's log.
    pub last: u64,
    /// The Raft id of the leader, which makes the plan.
    pub leader: u64,
    pub health: BTreeMap<u64, Health>,
    pub drained: BTreeSet<Name>,
    pub preferred: Option<Name>,
    /// The datacenters that lead only if no other can.
    pub witnesses: BTreeSet<Name>,
    /// The datacenters that get no vote.
    pub read_regions: BTreeSet<Name>,
    /// The node that is to be added or replaced, or why it does not respond.
    pub candidate: Option<Result<Candidate, Unanswered>>,
}

/// Why the leader knows nothing of the node that a change adds or replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// Neither DNS nor the leader's topology names the node.
    NoAddress,
    Failed(String),
}

/// The next step of a change. After each step, the leader plans again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipStep {
    /// Everything is as requested.
    Nothing,
    /// Wait for [`ChangePlan::waits`].
    Wait,
    /// Write this change of members.
    Members(ChangeMembers),
    /// Write that these datacenters are drained.
    Drain(BTreeSet<Name>),
    /// Transfer leadership.
    Transfer(u64),
}

/// A plan, and its first step, which applies only if nothing in the plan forbids it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub plan: ChangePlan,
    pub step: MembershipStep,
}

/// Plans a change, and chooses its next step.
pub fn decide(input: &PlanInput, change: &Change) -> Decision {
    let mut draft = Draft::new(input);
    let step = match change {
        Change::Add { node, datacenter } => draft.add(node, datacenter),
        Change::Promote { nodes } => draft.promote(nodes),
        Change::Remove { members } => draft.remove(members),
        Change::Replace { node } => draft.replace(node),
        Change::Lead { node } => draft.lead(node),
        Change::Drain { datacenter } => draft.drain(datacenter),
        Change::Return { datacenter } => draft.undrain(datacenter),
    };
    draft.decide(step)
}

/// How to finish a joint change of members whose leader was replaced halfway: forward if a majority
/// of the new voters responds, else back if a majority of the old ones does.
pub fn finish(input: &PlanInput) -> Option<(ChangeMembers, FormerVoters)> {
    let configs = input.membership.get_joint_config();
    let (Some(old), Some(new)) = (configs.first(), configs.last()) else { return None };
    if configs.len() < 2 {
        return None;
    }
    let has_quorum = |voters: &BTreeSet<u64>| input.responding(voters) >= quorum(voters).size();
    let (goal, former) = match (has_quorum(new), has_quorum(old)) {
        (true, _) if is_exchange(input, old, new) => (new, FormerVoters::Learn),
        (true, _) => (new, FormerVoters::Leave),
        (false, true) => (old, FormerVoters::Learn),
        (false, false) => return None,
    };
    Some((ChangeMembers::ReplaceAllVoters(goal.clone()), former))
}

/// Whether a change gives the vote of one node to another, as [`exchange`] does.
fn is_exchange(input: &PlanInput, old: &BTreeSet<u64>, new: &BTreeSet<u64>) -> bool {
    let changed = old.symmetric_difference(new).filter_map(|id| input.membership.get_node(id));
    old.len() == new.len()
        && matches!(Vec::from_iter(changed)[..], [one, other] if one.node != other.node)
}

/// The change that gives the vote of a dead voter to a learner, if that is safe now.
pub fn exchange(input: &PlanInput, dead: u64, spare: u64) -> Option<ChangeMembers> {
    let [voters] = &input.membership.get_joint_config()[..] else { return None };
    let LogNode { node, datacenter } = input.membership.get_node(&spare)?;
    // A learner with a second Raft id is replacing its own former one.
    let is_free = !voters.contains(&spare)
        && input.ids_of(node).len() == 1
        && !input.read_regions.contains(datacenter);
    let is_fit = input.counts(spare);
    let staying = BTreeSet::from_iter(voters.iter().copied().filter(|id| *id != dead));
    let has_majority =
        staying.len() < voters.len() && input.responding(&staying) >= quorum(voters).size();
    let steps = vec![
        ChangeMembers::AddVoterIds([spare].into()),
        ChangeMembers::RemoveVoters([dead].into()),
    ];
    (is_free && is_fit && has_majority).then_some(ChangeMembers::Batch(steps))
}

/// What happens to nodes that lose their vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormerVoters {
    Leave,
    Learn,
}

fn quorum(voters: &BTreeSet<u64>) -> Quorum {
    Quorum { voters: voters.len() }
}

impl PlanInput {
    fn health(&self, id: u64) -> Health {
        self.health.get(&id).copied().unwrap_or_default()
    }

    fn responds(&self, id: u64) -> bool {
        id == self.leader || self.health(id).responds
    }

    /// How many of the voters respond.
    fn responding(&self, voters: &BTreeSet<u64>) -> usize {
        voters.iter().filter(|id| self.responds(**id)).count()
    }

    /// Whether a quorum can count on a member now: it responds, holds entries, and has no
    /// shortfall.
    fn counts(&self, id: u64) -> bool {
        let Health { matched, shortfall, .. } = self.health(id);
        self.responds(id) && matched.is_some() && shortfall.is_none()
    }

    /// How many of the voters a quorum can count on.
    fn counting(&self, voters: &BTreeSet<u64>) -> usize {
        voters.iter().filter(|id| self.counts(**id)).count()
    }

    fn nodes(&self) -> BTreeMap<u64, LogNode> {
        self.membership.nodes().map(|(id, node)| (*id, node.clone())).collect()
    }

    /// The Raft ids of a node among the members.
    fn ids_of(&self, node: &Name) -> Vec<u64> {
        self.membership.nodes().filter(|(_, n)| n.node == *node).map(|(id, _)| *id).collect()
    }

    /// The voter that should lead next: one that has caught up, outside the drained datacenters, in
    /// the preferred one if possible, and in a witness only if there is no other.
    fn transfer_target(&self, voters: &BTreeSet<u64>, drained: &BTreeSet<Name>) -> Option<u64> {
        let datacenter_of = |id: &u64| self.membership.get_node(id).map(|n| &n.datacenter);
        let can_lead = |id: &u64| {
            *id != self.leader
                && self.counts(*id)
                && datacenter_of(id).is_some_and(|dc| !drained.contains(dc))
        };
        let matched = |id: &u64| self.health(*id).matched;
        let has_views = |id: &u64| datacenter_of(id).is_some_and(|dc| !self.witnesses.contains(dc));
        let rank = |id: &u64| {
            (has_views(id), datacenter_of(id) == self.preferred.as_ref(), matched(id), *id)
        };
        voters.iter().copied().filter(can_lead).max_by_key(rank)
    }
}

/// A plan that is being made.
struct Draft<'a> {
    input: &'a PlanInput,
    voters: BTreeSet<u64>,
    nodes: BTreeMap<u64, LogNode>,
    drained: BTreeSet<Name>,
    leader: Option<u64>,
    notes: Vec<Note>,
    warnings: Vec<Warning>,
    waits: Option<Wait>,
    refused: Option<Refusal>,
}

impl<'a> Draft<'a> {
    fn new(input: &'a PlanInput) -> Self {
        Self {
            voters: input.membership.get_joint_config().last().cloned().unwrap_or_default(),
            nodes: input.nodes(),
            drained: input.drained.clone(),
            leader: None,
            notes: Vec::new(),
            warnings: Vec::new(),
            waits: None,
            refused: None,
            input,
        }
    }

    fn add(&mut self, node: &Name, datacenter: &Name) -> Result<MembershipStep, Impossible> {
        let (node, datacenter) = (node.clone(), datacenter.clone());
        let Candidate { raft_id: new, datacenter: certified, .. } = self.candidate(&node)?.clone();
        if certified != datacenter {
            return Err(Impossible::OtherDatacenter { node, certified, requested: datacenter });
        }
        let ids = self.input.ids_of(&node);
        if ids.contains(&new) {
            self.notes.push(Note::MemberAlready { node, role: self.role(new), raft_id: new });
            return Ok(MembershipStep::Nothing);
        }
        if let Some(old) = ids.first() {
            return Err(Impossible::DiskLost { node, old: *old, new });
        }
        let member = LogNode { node: node.clone(), datacenter };
        self.nodes.insert(new, member.clone());
        self.notes.push(Note::JoinsAsLearner { node });
        Ok(MembershipStep::Members(ChangeMembers::AddNodes([(new, member)].into())))
    }

    fn promote(&mut self, nodes: &[Name]) -> Result<MembershipStep, Impossible> {
        let mut learners = BTreeSet::new();
        for node in nodes {
            let ids = self.input.ids_of(node);
            if ids.iter().any(|id| self.voters.contains(id)) {
                self.notes.push(Note::VoterAlready { node: node.clone() });
                continue;
            }
            match ids[..] {
                [] => return Err(Impossible::NotAMember { node: node.clone() }),
                [id] => learners.insert(id),
                _ => return Err(Impossible::SeveralRaftIds { node: node.clone() }),
            };
        }
        if learners.is_empty() {
            return Ok(MembershipStep::Nothing);
        }
        learners.iter().try_for_each(|id| self.may_vote(*id))?;
        self.voters.extend(&learners);
        self.check_majorities()?;
        if !self.have_caught_up(&learners) {
            return Ok(MembershipStep::Wait);
        }
        Ok(MembershipStep::Members(ChangeMembers::AddVoterIds(learners)))
    }

    fn remove(&mut self, members: &[MemberName]) -> Result<MembershipStep, Impossible> {
        let mut ids = BTreeSet::new();
        for MemberName { node, raft_id } in members {
            let mut of_node = self.input.ids_of(node);
            of_node.retain(|id| raft_id.is_none_or(|asked| asked == *id));
            if of_node.is_empty() {
                self.notes.push(Note::NotAMember { node: node.clone(), raft_id: *raft_id });
            }
            ids.extend(of_node);
        }
        if ids.is_empty() {
            return Ok(MembershipStep::Nothing);
        }
        let voters: BTreeSet<u64> = self.voters.intersection(&ids).copied().collect();
        self.voters.retain(|id| !ids.contains(id));
        self.nodes.retain(|id, _| !ids.contains(id));
        if self.voters.is_empty() {
            return Err(Impossible::LastVoter);
        }
        self.notes.push(Note::FilesStay);
        if voters.is_empty() {
            return Ok(MembershipStep::Members(ChangeMembers::RemoveNodes(ids)));
        }
        self.check_majorities()?;
        let of = quorum(&self.voters);
        let left = self.input.counting(&self.voters);
        if left < of.size() {
            self.refused.get_or_insert(Refusal::TooFewCount { left, of });
        }
        if ids.contains(&self.input.leader) {
            return Ok(self.transfer_first());
        }
        let learners: BTreeSet<u64> = ids.difference(&voters).copied().collect();
        let mut steps = vec![ChangeMembers::RemoveVoters(voters)];
        if !learners.is_empty() {
            steps.push(ChangeMembers::RemoveNodes(learners));
        }
        Ok(MembershipStep::Members(ChangeMembers::Batch(steps)))
    }

    fn replace(&mut self, node: &Name) -> Result<MembershipStep, Impossible> {
        let Candidate { raft_id: new, datacenter, .. } = self.candidate(node)?.clone();
        let node = node.clone();
        let ids = self.input.ids_of(&node);
        let old: BTreeSet<u64> = ids.iter().copied().filter(|id| *id != new).collect();
        if old.is_empty() {
            if ids.is_empty() {
                return Err(Impossible::NotAMember { node });
            }
            self.notes.push(Note::MemberAlready { node, role: self.role(new), raft_id: new });
            return Ok(MembershipStep::Nothing);
        }
        let old_voters: BTreeSet<u64> = self.voters.intersection(&old).copied().collect();
        let member = LogNode { node: node.clone(), datacenter };
        let learns_already = ids.contains(&new);
        self.nodes.retain(|id, _| !old.contains(id));
        self.nodes.insert(new, member.clone());
        let learns = ChangeMembers::AddNodes([(new, member)].into());
        if old_voters.is_empty() {
            let leave = ChangeMembers::RemoveNodes(old);
            return Ok(MembershipStep::Members(ChangeMembers::Batch(vec![learns, leave])));
        }
        self.may_vote(new)?;
        self.voters.retain(|id| !old.contains(id));
        self.voters.insert(new);
        self.check_majorities()?;
        self.notes.push(Note::Replaces { node, new, old: old.clone() });
        if !learns_already {
            return Ok(MembershipStep::Members(learns));
        }
        if !self.have_caught_up(&[new].into()) {
            return Ok(MembershipStep::Wait);
        }
        let old_learners: BTreeSet<u64> = old.difference(&old_voters).copied().collect();
        let mut steps =
            vec![ChangeMembers::AddVoterIds([new].into()), ChangeMembers::RemoveVoters(old_voters)];
        if !old_learners.is_empty() {
            steps.push(ChangeMembers::RemoveNodes(old_learners));
        }
        Ok(MembershipStep::Members(ChangeMembers::Batch(steps)))
    }

    fn lead(&mut self, node: &Name) -> Result<MembershipStep, Impossible> {
        let node = node.clone();
        let ids = self.input.ids_of(&node);
        let Some(id) = ids.iter().copied().find(|id| self.voters.contains(id)) else {
            return Err(match ids.is_empty() {
                true => Impossible::NotAMember { node },
                false => Impossible::Learner { node },
            });
        };
        self.leader = Some(id);
        let datacenter = self.nodes[&id].datacenter.clone();
        if self.drained.contains(&datacenter) {
            return Err(Impossible::Drained { datacenter });
        }
        if self.input.witnesses.contains(&datacenter) {
            return Err(Impossible::Witness { node, datacenter });
        }
        let preferred = self.input.preferred.as_ref();
        if let Some(preferred) =
            preferred.filter(|p| **p != datacenter && !self.drained.contains(*p))
        {
            self.warnings.push(Warning::PreferredElsewhere { preferred: preferred.clone() });
        }
        if id == self.input.leader {
            self.notes.push(Note::LeaderAlready { node });
            return Ok(MembershipStep::Nothing);
        }
        if !self.input.responds(id) {
            return Err(Impossible::Unreachable { node });
        }
        if !self.have_caught_up(&[id].into()) {
            return Ok(MembershipStep::Wait);
        }
        Ok(MembershipStep::Transfer(id))
    }

    fn drain(&mut self, datacenter: &Name) -> Result<MembershipStep, Impossible> {
        self.check_has_members(datacenter)?;
        let was_drained = !self.drained.insert(datacenter.clone());
        let drained = self.drained.clone();
        let is_drained =
            |id: &u64| self.nodes.get(id).is_some_and(|n| drained.contains(&n.datacenter));
        let rest: BTreeSet<u64> =
            self.voters.iter().copied().filter(|id| !is_drained(id)).collect();
        let leads_there = is_drained(&self.input.leader);
        let of = quorum(&self.voters);
        let left = self.input.counting(&rest);
        if was_drained {
            self.notes.push(Note::DrainedAlready { datacenter: datacenter.clone() });
        } else if left < of.size() {
            self.refused = Some(Refusal::NoQuorumWithout { drained: drained.clone(), left, of });
        } else if let Some(down) = rest.iter().find(|id| !self.input.responds(**id)) {
            self.refused =
                Some(Refusal::DownAlready { node: self.name(*down), drained: drained.clone() });
        }
        if let Some(spare) = left.checked_sub(of.size()) {
            self.notes.push(Note::SpareWhileDrained { drained: drained.clone(), spare });
        }
        self.notes.push(Note::DrainedNodesVote);
        if !was_drained {
            return Ok(MembershipStep::Drain(drained));
        }
        if !leads_there {
            return Ok(MembershipStep::Nothing);
        }
        match self.input.transfer_target(&rest, &drained) {
            Some(to) => Ok(MembershipStep::Transfer(to)),
            None => {
                self.waits = Some(Wait::NoTargetOutside { leader: self.name(self.input.leader) });
                Ok(MembershipStep::Wait)
            }
        }
    }

    fn undrain(&mut self, datacenter: &Name) -> Result<MembershipStep, Impossible> {
        if !self.drained.remove(datacenter) {
            self.check_has_members(datacenter)?;
            self.notes.push(Note::NotDrained { datacenter: datacenter.clone() });
            return Ok(MembershipStep::Nothing);
        }
        if self.input.preferred.as_ref() == Some(datacenter) {
            self.notes.push(Note::LeaderReturns { datacenter: datacenter.clone() });
        }
        Ok(MembershipStep::Drain(self.drained.clone()))
    }

    /// Returns the node that a change adds or replaces. Fails if the node did not respond, or has a
    /// log of another epoch.
    fn candidate(&self, node: &Name) -> Result<&'a Candidate, Impossible> {
        let unreachable =
            |why: &str| Impossible::CandidateUnreachable { node: node.clone(), why: why.into() };
        let candidate = match &self.input.candidate {
            Some(Ok(candidate)) => candidate,
            Some(Err(Unanswered::NoAddress)) => {
                return Err(Impossible::NoAddress { node: node.clone() });
            }
            Some(Err(Unanswered::Failed(why))) => return Err(unreachable(why)),
            None => return Err(unreachable("it was not asked")),
        };
        let ours = self.input.epoch;
        match candidate.epoch {
            Some(theirs) if theirs != ours => {
                Err(Impossible::OtherEpoch { node: node.clone(), theirs, ours })
            }
            _ => Ok(candidate),
        }
    }

    fn may_vote(&self, id: u64) -> Result<(), Impossible> {
        let LogNode { node, datacenter } = self.nodes[&id].clone();
        match self.input.read_regions.contains(&datacenter) {
            true => Err(Impossible::ReadRegion { node, datacenter }),
            false => Ok(()),
        }
    }

    /// Fails unless a majority of the new voters responds. Records a refusal if a further
    /// datacenter becomes a single point of failure, and adds the notes and warnings about the new
    /// quorum.
    fn check_majorities(&mut self) -> Result<(), Impossible> {
        let of = quorum(&self.voters);
        let responding = self.input.responding(&self.voters);
        if responding < of.size() {
            let down =
                self.voters.iter().filter(|id| !self.input.responds(**id)).map(|id| self.name(*id));
            return Err(Impossible::NoQuorum { of, responding, down: down.collect() });
        }
        let before = self.input.membership.get_joint_config().last().cloned().unwrap_or_default();
        let fatal_before = fatal_datacenters(&before, &self.input.nodes());
        let fatal = fatal_datacenters(&self.voters, &self.nodes);
        let is_new =
            |new: &FatalDatacenter| fatal_before.iter().all(|old| old.datacenter != new.datacenter);
        if fatal.iter().any(is_new) && !is_planted(Bug::StatusIgnoresVoters) {
            self.refused = Some(Refusal::Fatal(fatal));
        } else if !fatal.is_empty() {
            self.warnings.push(Warning::StillFatal(fatal));
        } else if responding == of.voters {
            self.notes.push(Note::AnyDatacenterMayFail);
        }
        self.notes.push(Note::Quorum(of));
        let voters = of.voters;
        if voters.is_multiple_of(2) {
            self.warnings.push(Warning::EvenVoters { voters });
        }
        if responding < voters {
            self.warnings.push(Warning::VotersDown { responding, voters });
        }
        Ok(())
    }

    /// Whether all members in `ids` may vote or lead now. If not, the plan waits for those that are
    /// behind, and records their progress.
    fn have_caught_up(&mut self, ids: &BTreeSet<u64>) -> bool {
        let behind = ids.iter().copied().filter(|id| !self.input.counts(*id)).map(|id| {
            let Health { matched, responds, shortfall } = self.input.health(id);
            let entries = responds.then(|| matched.map_or(0, |m| m + 1));
            Behind { node: self.name(id), entries, of: self.input.last + 1, shortfall }
        });
        let behind: Vec<Behind> = behind.collect();
        let caught_up = behind.is_empty();
        if !caught_up {
            self.waits = Some(Wait::CatchingUp(behind));
        }
        caught_up
    }

    /// Returns the step that transfers leadership, which must precede the removal of the leader.
    fn transfer_first(&mut self) -> MembershipStep {
        self.notes.push(Note::LeaderTransfersFirst { leader: self.name(self.input.leader) });
        let target = |drained| self.input.transfer_target(&self.voters, drained);
        match target(&self.drained).or(target(&BTreeSet::new())) {
            Some(to) => {
                self.leader = Some(to);
                MembershipStep::Transfer(to)
            }
            None => {
                self.waits = Some(Wait::NoTargetRemains);
                MembershipStep::Wait
            }
        }
    }

    fn check_has_members(&self, datacenter: &Name) -> Result<(), Impossible> {
        let all: BTreeSet<Name> = self.nodes.values().map(|n| n.datacenter.clone()).collect();
        match all.contains(datacenter) {
            true => Ok(()),
            false => Err(Impossible::NoLogNodeIn { datacenter: datacenter.clone(), others: all }),
        }
    }

    /// The name of a member, or its Raft id in hexadecimal if the member is unknown.
    fn name(&self, id: u64) -> Name {
        let node = self.nodes.get(&id).or(self.input.membership.get_node(&id));
        node.map_or_else(
            || Name::new(format!("{id:x}")).expect("hexadecimal digits are a name"),
            |n| n.node.clone(),
        )
    }

    fn role(&self, id: u64) -> Role {
        if self.voters.contains(&id) { Role::Voter } else { Role::Learner }
    }

    fn decide(mut self, step: Result<MembershipStep, Impossible>) -> Decision {
        let (mut step, impossible) = match step {
            Ok(step) => (step, None),
            Err(why) => (MembershipStep::Nothing, Some(why)),
        };
        // Drained datacenters and the leader may change while another change of members is under
        // way; members may not.
        if self.input.membership.get_joint_config().len() > 1
            && matches!(step, MembershipStep::Members(_))
        {
            self.waits = Some(Wait::EarlierChange);
            step = MembershipStep::Wait;
        }
        let voters_before: BTreeSet<u64> = self.input.membership.voter_ids().collect();
        let plan = ChangePlan {
            at: self.input.at,
            before: self.members(&self.input.nodes(), &voters_before),
            after: self.members(&self.nodes, &self.voters),
            drained: self.drained,
            leader: self.leader.and_then(|id| self.nodes.get(&id)).map(|n| n.node.clone()),
            nothing_to_do: step == MembershipStep::Nothing && impossible.is_none(),
            notes: self.notes,
            warnings: self.warnings,
            waits: self.waits,
            refused: self.refused,
            impossible,
        };
        Decision { plan, step }
    }

    fn members(&self, nodes: &BTreeMap<u64, LogNode>, voters: &BTreeSet<u64>) -> Vec<Member> {
        let member = |(id, node): (&u64, &LogNode)| Member {
            node: node.node.clone(),
            datacenter: node.datacenter.clone(),
            raft_id: *id,
            voter: voters.contains(id),
            matched: self.input.health(*id).matched.map(LogIndex),
            lag: None,
        };
        let mut members: Vec<Member> = nodes.iter().map(member).collect();
        members.sort_by(|a, b| {
            (&a.datacenter, &a.node, a.raft_id).cmp(&(&b.datacenter, &b.node, b.raft_id))
        });
        members
    }
}

/// The datacenters without which these voters have no majority.
fn fatal_datacenters(
    voters: &BTreeSet<u64>,
    nodes: &BTreeMap<u64, LogNode>,
) -> Vec<FatalDatacenter> {
    let mut voters_in: BTreeMap<Name, usize> = BTreeMap::new();
    for node in voters.iter().filter_map(|id| nodes.get(id)) {
        *voters_in.entry(node.datacenter.clone()).or_default() += 1;
    }
    let of = quorum(voters);
    let datacenters = voters_in.into_iter().map(|(datacenter, count)| FatalDatacenter {
        datacenter,
        left: voters.len() - count,
        of,
    });
    datacenters.filter(|datacenter| datacenter.left < of.size()).collect()
}
