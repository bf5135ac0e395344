//! A plan for a change of the log's members, of its leader or of the drained datacenters, as data.
//! [`super::members`] makes it, [`super::text`] turns it into sentences.

use beam_control::redundancy::Shortfall;
use beam_wire::ids::{Epoch, Name};
use beam_wire::message::log::Member;
use std::collections::BTreeSet;

/// What a change would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangePlan {
    /// The index of the newest change of members.
    pub at: u64,
    /// The members now.
    pub before: Vec<Member>,
    /// The members afterwards.
    pub after: Vec<Member>,
    /// The drained datacenters afterwards.
    pub drained: BTreeSet<Name>,
    /// The leader afterwards, if the change determines it.
    pub leader: Option<Name>,
    /// Whether everything is as requested already.
    pub nothing_to_do: bool,
    pub notes: Vec<Note>,
    /// Consequences of the change that are allowed, but unwise.
    pub warnings: Vec<Warning>,
    /// What the next step waits for.
    pub waits: Option<Wait>,
    /// Why the change needs `--force`.
    pub refused: Option<Refusal>,
    /// Why the change cannot be made at all.
    pub impossible: Option<Impossible>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Voter,
    Learner,
}

/// Information for the operator: what the change does, and which failures the log survives
/// afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    MemberAlready {
        node: Name,
        role: Role,
        raft_id: u64,
    },
    NotAMember {
        node: Name,
        raft_id: Option<u64>,
    },
    /// A new member learns, and votes once it is promoted.
    JoinsAsLearner {
        node: Name,
    },
    /// A node learns under its new Raft id, and votes in place of the old ones once it has caught
    /// up.
    Replaces {
        node: Name,
        new: u64,
        old: BTreeSet<u64>,
    },
    VoterAlready {
        node: Name,
    },
    LeaderAlready {
        node: Name,
    },
    /// The leader is removed, and transfers leadership first.
    LeaderTransfersFirst {
        leader: Name,
    },
    /// Removed nodes keep their files.
    FilesStay,
    DrainedAlready {
        datacenter: Name,
    },
    NotDrained {
        datacenter: Name,
    },
    /// How many more log nodes may fail while these datacenters are off.
    SpareWhileDrained {
        drained: BTreeSet<Name>,
        spare: usize,
    },
    /// The log nodes of a drained datacenter stay voters.
    DrainedNodesVote,
    /// The leader returns to its preferred datacenter.
    LeaderReturns {
        datacenter: Name,
    },
    /// Writes survive the loss of any one datacenter.
    AnyDatacenterMayFail,
    Quorum(Quorum),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// These datacenters were single points of failure before, and stay so.
    StillFatal(Vec<FatalDatacenter>),
    EvenVoters {
        voters: usize,
    },
    /// Not all of the new voters respond.
    VotersDown {
        responding: usize,
        voters: usize,
    },
    /// The leader will return to the preferred datacenter.
    PreferredElsewhere {
        preferred: Name,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    CatchingUp(Vec<Behind>),
    /// No voter outside the drained datacenters has caught up, so that `leader` still leads.
    NoTargetOutside {
        leader: Name,
    },
    /// The leader is removed, and no remaining voter has caught up.
    NoTargetRemains,
    /// An earlier change of members is being finished.
    EarlierChange,
}

/// A member that must catch up first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behind {
    pub node: Name,
    /// The number of entries that the member has; none if it does not respond.
    pub entries: Option<u64>,
    /// The number of entries in the leader's log.
    pub of: u64,
    pub shortfall: Option<Shortfall>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// These datacenters would become single points of failure.
    Fatal(Vec<FatalDatacenter>),
    /// Without these datacenters there is no quorum.
    NoQuorumWithout { drained: BTreeSet<Name>, left: usize, of: Quorum },
    /// Too few of the remaining voters take new entries.
    TooFewCount { left: usize, of: Quorum },
    /// A log node outside these datacenters is down already.
    DownAlready { node: Name, drained: BTreeSet<Name> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impossible {
    Unreachable {
        node: Name,
    },
    /// The node to be added or replaced does not respond.
    CandidateUnreachable {
        node: Name,
        why: String,
    },
    /// The leader has no address of the node.
    NoAddress {
        node: Name,
    },
    /// The node's log belongs to another epoch.
    OtherEpoch {
        node: Name,
        theirs: Epoch,
        ours: Epoch,
    },
    /// The node's certificate names another datacenter.
    OtherDatacenter {
        node: Name,
        certified: Name,
        requested: Name,
    },
    /// The node is a member under the Raft id of a disk that it has lost.
    DiskLost {
        node: Name,
        old: u64,
        new: u64,
    },
    NotAMember {
        node: Name,
    },
    SeveralRaftIds {
        node: Name,
    },
    /// The node would get a vote in a read region.
    ReadRegion {
        node: Name,
        datacenter: Name,
    },
    /// The node would lead in a witness.
    Witness {
        node: Name,
        datacenter: Name,
    },
    /// Only voters can lead.
    Learner {
        node: Name,
    },
    Drained {
        datacenter: Name,
    },
    NoLogNodeIn {
        datacenter: Name,
        others: BTreeSet<Name>,
    },
    LastVoter,
    /// Too few of the new voters respond.
    NoQuorum {
        of: Quorum,
        responding: usize,
        down: Vec<Name>,
    },
}

/// A number of voters, and how many must agree to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    pub voters: usize,
}

impl Quorum {
    /// The number of voters that must agree: more than half.
    pub fn size(self) -> usize {
        self.voters / 2 + 1
    }
}

/// A datacenter whose loss would stop all writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FatalDatacenter {
    pub datacenter: Name,
    /// The voters that would be left.
    pub left: usize,
    pub of: Quorum,
}
