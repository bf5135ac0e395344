//! Which members of the log a quorum can count on.

use beam_wire::message::health::Pace;
use beam_wire::message::log::{Lag, LogInfoReply, LogStatusReply, Member};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Name, Problem};
use indicatif::HumanBytes;
use std::fmt;
use std::time::Duration;

/// The most that a member may lack and still count. A load has about a megabyte in flight around
/// the world, and a commit takes a fifth of a second there.
const LAG_MAX: Lag = Lag { bytes: 8 << 20, age: Duration::from_secs(2) };

/// Why a member does not count. Each is the rest of a sentence that begins with the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    /// The node does not respond.
    #[error("does not respond")]
    Silent,
    /// The node has another Raft id or epoch than the member, or less than it has promised.
    #[error("has lost its log")]
    LostLog,
    /// The disk of the node hangs, has failed, or has damage that keeps the log closed.
    #[error("is out of service")]
    OutOfService,
    /// The node stores no further entries of clients.
    #[error("has a full disk")]
    Full,
    /// The node has announced that it stops, or rebuilds its log.
    #[error("is about to leave")]
    Leaving,
    /// The node lacks more committed entries than are in flight.
    #[error("lacks {} of the last {} s", HumanBytes(.0.bytes), .0.age.as_secs())]
    Behind(Lag),
    /// The node has not acknowledged the newest entry.
    #[error("does not take new entries")]
    Stalled,
    /// The node has not been ready for long enough to let others stop in turn.
    #[error("is not ready")]
    Unsettled,
}

/// Whether a member counts now, or would as a voter. `member` is what the leader reports, and
/// `status` what the node itself does, if it responds.
///
/// # Errors
/// The first reason why it does not.
pub fn check_member(member: &Member, status: Option<&LogStatusReply>) -> Result<(), Shortfall> {
    check_for(Work::Writes, member, status)
}

/// What a voter is counted on for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Writes,
    /// Elections and reads, which need no room.
    Votes,
}

fn check_for(
    work: Work,
    member: &Member,
    status: Option<&LogStatusReply>,
) -> Result<(), Shortfall> {
    let status = status.ok_or(Shortfall::Silent)?;
    if status.info.raft_id != member.raft_id || status.has(&Problem::OlderDisk) {
        return Err(Shortfall::LostLog);
    }
    if status.has(&Problem::DamagedLog) || status.has(&Problem::FailingLogDisk) {
        return Err(Shortfall::OutOfService);
    }
    if status.full && work == Work::Writes {
        return Err(Shortfall::Full);
    }
    if status.has(&Problem::Leaving) {
        return Err(Shortfall::Leaving);
    }
    match member.lag {
        _ if is_planted(Bug::LaggingVoterCounts) => Ok(()),
        Some(lag) if lag.bytes > LAG_MAX.bytes || lag.age > LAG_MAX.age => {
            Err(Shortfall::Behind(lag))
        }
        _ => Ok(()),
    }
}

/// The voters of a log, with the fresh reports of the log nodes that respond.
#[derive(Clone, Copy, Debug)]
pub struct Voters<'a> {
    statuses: &'a [LogStatusReply],
    paces: &'a [(Name, Pace)],
    /// The leader, else the node that knows most. What others say of the members may be long out of
    /// date.
    authority: &'a LogStatusReply,
    work: Work,
}

impl<'a> Voters<'a> {
    /// `paces` are the members that have missed the goal of a survey. Returns none if no log node
    /// has responded.
    pub fn of(statuses: &'a [LogStatusReply], paces: &'a [(Name, Pace)]) -> Option<Voters<'a>> {
        let knowledge = |info: &LogInfoReply| (info.epoch, info.leads(), info.term, info.committed);
        let authority = statuses.iter().max_by_key(|status| knowledge(&status.info))?;
        Some(Voters { statuses, paces, authority, work: Work::Writes })
    }

    /// The voters as a stop in turn sees them. If full disks leave no majority, writes are refused
    /// anyway, and the remedy is a restart with larger disks. Full voters count then.
    pub(super) fn for_restart(self) -> Voters<'a> {
        let is_full = |voter: &Member| self.status(&voter.node).is_some_and(|status| status.full);
        let with_room = self.all().filter(|voter| !is_full(voter)).count();
        if with_room < self.quorum() { Voters { work: Work::Votes, ..self } } else { self }
    }

    /// The status of the leader, if it has responded.
    pub fn leader(&self) -> Option<&'a LogStatusReply> {
        self.authority.info.leads().then_some(self.authority)
    }

    /// All voters. While one is replaced, both of its Raft ids are among them.
    pub fn all(&self) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.authority.info.members.iter().filter(|member| member.voter)
    }

    /// The size of a majority.
    pub fn quorum(&self) -> usize {
        self.all().count() / 2 + 1
    }

    /// The status of a node, if it has responded.
    pub fn status(&self, node: &Name) -> Option<&'a LogStatusReply> {
        self.statuses.iter().find(|status| status.info.node == *node)
    }

    /// Whether a voter counts now.
    ///
    /// # Errors
    /// The first reason why it does not.
    pub fn check(&self, voter: &Member) -> Result<(), Shortfall> {
        let status = self.status(&voter.node);
        if is_planted(Bug::FullVoterCounts) && status.is_some_and(|status| status.full) {
            return Ok(());
        }
        let epoch = status.and_then(|status| status.info.epoch);
        if epoch.is_some() && epoch != self.authority.info.epoch {
            return Err(Shortfall::LostLog);
        }
        check_for(self.work, voter, status)?;

        let has_missed_goal = self.paces.iter().any(|(node, _)| *node == voter.node);
        if has_missed_goal && !is_planted(Bug::LaggingVoterCounts) {
            return Err(Shortfall::Stalled);
        }
        Ok(())
    }

    /// Whether a node is a voter that counts now.
    pub fn counts(&self, node: &Name) -> bool {
        self.all().any(|voter| voter.node == *node && self.check(voter).is_ok())
    }

    /// Whether the log keeps a working quorum without a node.
    ///
    /// # Errors
    /// The other voters that it would wait for.
    pub fn can_do_without(&self, node: &Name) -> Result<(), NoQuorum> {
        self.keep_quorum(node, |voter| self.check(voter))
    }

    /// As [`Voters::can_do_without`], with a stricter check of each voter.
    pub(super) fn keep_quorum(
        &self,
        without: &Name,
        check: impl Fn(&Member) -> Result<(), Shortfall>,
    ) -> Result<(), NoQuorum> {
        let mut counting = 0;
        let mut shortfalls = Vec::new();
        for voter in self.all().filter(|voter| voter.node != *without) {
            match check(voter) {
                Ok(()) => counting += 1,
                Err(shortfall) => shortfalls.push((voter.node.clone(), shortfall)),
            }
        }
        if counting >= self.quorum() { Ok(()) } else { Err(NoQuorum(shortfalls)) }
    }
}

/// Why the log needs a node: these other voters do not count, or there are too few.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoQuorum(pub Vec<(Name, Shortfall)>);

impl fmt::Display for NoQuorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the log would have no quorum: ")?;
        let reasons = self.0.iter().map(|(node, shortfall)| format!("{node} {shortfall}"));
        match Vec::from_iter(reasons).join(", and ") {
            reasons if reasons.is_empty() => f.write_str("it has too few other voters"),
            reasons => f.write_str(&reasons),
        }
    }
}
