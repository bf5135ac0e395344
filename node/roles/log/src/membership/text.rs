//! The sentences of a [`ChangePlan`], as its callers get them.

use super::plan::{
    Behind, ChangePlan, FatalDatacenter, Impossible, Note, Quorum, Refusal, Role, Wait, Warning,
};
use beam_control::redundancy::Shortfall;
use beam_wire::ids::LogIndex;
use beam_wire::message::log::Plan;
use beam_wire::previous_release::NO_ADDRESS;
use beam_wire::{Complaint, Problem};
use std::fmt::{self, Display};

impl From<ChangePlan> for Plan {
    fn from(plan: ChangePlan) -> Self {
        Plan {
            at: LogIndex(plan.at),
            before: plan.before,
            after: plan.after,
            drained: plan.drained.into_iter().collect(),
            leader: plan.leader,
            nothing_to_do: plan.nothing_to_do,
            notes: plan.notes.iter().map(Note::to_string).collect(),
            warnings: plan.warnings.iter().map(Warning::to_string).collect(),
            waits: plan.waits.map(|waits| waits.to_string()),
            refused: plan.refused.map(|refused| refused.to_string()),
            impossible: plan.impossible.map(|impossible| Complaint {
                message: impossible.to_string(),
                problem: matches!(impossible, Impossible::NoAddress { .. })
                    .then_some(Problem::NoAddress),
            }),
        }
    }
}

impl Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
        })
    }
}

impl Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MemberAlready { node, role, raft_id } => {
                write!(f, "{node} is already a {role}, under its Raft id {raft_id:x}")
            }
            Self::NotAMember { node, raft_id: None } => write!(f, "{node} is not a member"),
            Self::NotAMember { node, raft_id: Some(id) } => {
                write!(f, "{node} is not a member under the Raft id {id:x}")
            }
            Self::JoinsAsLearner { node } => {
                write!(f, "{node} joins as a learner; to make it a voter: beam log promote {node}")
            }
            Self::Replaces { node, new, old } => write!(
                f,
                "{node} learns under the Raft id {new:x}, which replaces {} once it has caught up",
                list(old.iter().map(|id| format!("{id:x}")))
            ),
            Self::VoterAlready { node } => write!(f, "{node} is already a voter"),
            Self::LeaderAlready { node } => write!(f, "{node} is already the leader"),
            Self::LeaderTransfersFirst { leader } => {
                write!(f, "{leader} is the leader, and transfers leadership first")
            }
            Self::FilesStay => {
                f.write_str("a removed node keeps its files, and can be added again")
            }
            Self::DrainedAlready { datacenter } => write!(f, "{datacenter} is already drained"),
            Self::NotDrained { datacenter } => write!(f, "{datacenter} is not drained"),
            Self::SpareWhileDrained { drained, spare } => {
                let nodes = if *spare == 1 { "node" } else { "nodes" };
                write!(
                    f,
                    "while {} is off, writes survive the loss of {spare} more log {nodes}",
                    list(drained)
                )
            }
            Self::DrainedNodesVote => {
                f.write_str("its log nodes stay voters: they replicate and vote while they run")
            }
            Self::LeaderReturns { datacenter } => {
                write!(
                    f,
                    "the leader returns to {datacenter} once that has been healthy for a while"
                )
            }
            Self::AnyDatacenterMayFail => {
                f.write_str("writes survive the loss of any one datacenter")
            }
            Self::Quorum(quorum) => {
                write!(f, "{quorum}: {} may fail", quorum.voters - quorum.size())
            }
        }
    }
}

impl Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StillFatal(datacenters) => write!(f, "as before, {}", Fatal(datacenters)),
            Self::EvenVoters { voters } => {
                write!(
                    f,
                    "even number of voters: {voters} survive no more failures than {}",
                    voters - 1
                )
            }
            Self::VotersDown { responding, voters } => {
                write!(f, "only {responding} of {voters} voters respond")
            }
            Self::PreferredElsewhere { preferred } => write!(
                f,
                "the topology prefers {preferred}: the leader returns there once it has been \
                 healthy for a while; to keep the leader out of {preferred}, drain it"
            ),
        }
    }
}

impl Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CatchingUp(behind) => {
                f.write_str(&behind.iter().map(Behind::to_string).collect::<Vec<_>>().join("; "))
            }
            Self::NoTargetOutside { leader } => {
                write!(
                    f,
                    "{leader} is still the leader: no voter outside the drained datacenters has \
                     caught up"
                )
            }
            Self::NoTargetRemains => {
                f.write_str("no remaining voter has caught up to take over leadership")
            }
            Self::EarlierChange => f.write_str("an earlier change of members is being finished"),
        }
    }
}

impl Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, entries, of, shortfall } = self;
        match (entries, shortfall) {
            (None, _) => write!(f, "{node} is not responding"),
            (Some(entries), None | Some(Shortfall::Behind(_))) => {
                write!(f, "{node} is catching up: {entries} of {of} entries")
            }
            (Some(_), Some(shortfall)) => write!(f, "{node} {shortfall}"),
        }
    }
}

impl Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fatal(datacenters) => Fatal(datacenters).fmt(f),
            Self::TooFewCount { left, of } => write!(
                f,
                "{left} of the {} remaining voters take new entries, {} needed: see beam status",
                of.voters,
                of.size()
            ),
            Self::NoQuorumWithout { drained, left, of } => {
                write!(
                    f,
                    "no quorum without {}: {left} of {} voters left, {} needed",
                    list(drained),
                    of.voters,
                    of.size()
                )
            }
            Self::DownAlready { node, drained } => {
                write!(
                    f,
                    "{node}, outside {}, is already down: restart or replace it first",
                    list(drained)
                )
            }
        }
    }
}

impl Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable { node } => write!(f, "{node} is not responding"),
            Self::CandidateUnreachable { node, why } => {
                write!(f, "{node} is not responding: start it, with an empty disk ({why})")
            }
            Self::NoAddress { node } => write!(
                f,
                "{NO_ADDRESS} of {node}: add the node to topology.toml on the \
                 leader's machine, and to DNS if the cluster uses it"
            ),
            Self::ReadRegion { node, datacenter } => write!(
                f,
                "{node} is in the read region `{datacenter}`, which has no vote: to give it one, \
                 first remove `read_region` from topology.toml on all machines"
            ),
            Self::Witness { node, datacenter } => {
                write!(
                    f,
                    "{node} is in the witness `{datacenter}`, which hands leadership on: choose a \
                     voter of another datacenter"
                )
            }
            Self::OtherEpoch { node, theirs, ours } => write!(
                f,
                "{node} has a log of epoch {theirs}, but this log is in epoch {ours}: to archive \
                 it, run beam log recover"
            ),
            Self::OtherDatacenter { node, certified, requested } => {
                write!(
                    f,
                    "{node} is in {certified} according to its certificate, not in {requested}"
                )
            }
            Self::DiskLost { node, old, new } => write!(
                f,
                "{node} is a member under the Raft id {old:x}, but has lost its disk and has the \
                 Raft id {new:x} now: beam log replace {node}"
            ),
            Self::NotAMember { node } => write!(f, "{node} is not a member: beam log add {node}"),
            Self::SeveralRaftIds { node } => {
                write!(f, "{node} is a member under several Raft ids: remove all but one")
            }
            Self::Learner { node } => {
                write!(f, "{node} is a learner, and only voters can lead: beam log promote {node}")
            }
            Self::Drained { datacenter } => {
                write!(
                    f,
                    "{datacenter} is drained; to let the leader return: beam log return \
                     {datacenter}"
                )
            }
            Self::NoLogNodeIn { datacenter, others } => {
                write!(f, "no log node in {datacenter}; there are some in {}", list(others))
            }
            Self::LastVoter => {
                f.write_str("the last voter cannot be removed: all writes would stop")
            }
            Self::NoQuorum { of, responding, down } => {
                write!(
                    f,
                    "all writes would stop: {of}, available: {responding} (not responding: {})",
                    list(down)
                )
            }
        }
    }
}

impl Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters = if self.voters == 1 { "voter" } else { "voters" };
        write!(f, "{} of {} {voters} must agree", self.size(), self.voters)
    }
}

struct Fatal<'a>(&'a [FatalDatacenter]);

impl Display for Fatal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sentence = |FatalDatacenter { datacenter, left, of }: &FatalDatacenter| {
            let (voters, needed) = (of.voters, of.size());
            format!(
                "the loss of {datacenter} would stop all writes: {left} of {voters} voters left, \
                 {needed} needed"
            )
        };
        f.write_str(&self.0.iter().map(sentence).collect::<Vec<_>>().join("; "))
    }
}

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
