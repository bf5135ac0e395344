//! The logs of the nodes that respond: which is the newest, and whether its voters still have a
//! majority.

use super::plan::NoRecovery;
use super::survey::{LogNodeState, Survey};
use crate::consensus::quorum::is_majority;
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{Lineage, LogInfoReply, shared_up_to};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A leader that was heard more recently than this may still lead where it can't be reached from
/// here. Elections take a second.
pub const LEADER_SILENT_MS: u64 = 10_000;

/// A log node that responds.
#[derive(Clone, Copy)]
pub(super) struct Responding<'a> {
    pub name: &'a Name,
    pub state: &'a LogNodeState,
}

impl<'a> Responding<'a> {
    pub fn info(&self) -> &'a LogInfoReply {
        &self.state.reply.status.info
    }

    /// Returns the epoch of the node's log, or none without a log.
    pub fn epoch(&self) -> Option<Epoch> {
        if self.info().last.is_some() { self.info().epoch } else { None }
    }

    pub fn lineage(&self) -> Option<Lineage> {
        self.state.proof.lineage
    }
}

/// The log nodes that respond.
pub(super) struct Logs<'a> {
    pub all: Vec<Responding<'a>>,
    /// The node with the newest log. As in a Raft election, it has every acknowledged entry that
    /// any of these nodes has.
    pub newest: Option<Responding<'a>>,
}

impl<'a> Logs<'a> {
    /// Fails if the logs have no common history.
    pub fn of(survey: &'a Survey) -> Result<Logs<'a>, NoRecovery> {
        let responding = |(name, state): &'a (Name, Result<_, _>)| {
            Some(Responding { name, state: state.as_ref().ok()? })
        };
        let all: Vec<Responding<'a>> = survey.nodes.iter().filter_map(responding).collect();
        let with_log = || all.iter().copied().filter(|node| node.epoch().is_some());
        // Rank the logs as openraft does. One term can have two leaders, of which the one with the
        // higher Raft id is the later.
        let rank = |node: &Responding<'a>| {
            let leader = node.state.proof.last_leader;
            let newness =
                (node.epoch(), node.state.reply.status.last_term, leader, node.info().last);
            (newness, Reverse(node.info().first), node.name)
        };
        let newest = with_log().max_by_key(rank);
        if let Some(newest) = newest {
            with_log().try_for_each(|other| check_related(newest, other))?;
        }
        Ok(Logs { all, newest })
    }

    /// The nodes with a log of the newest epoch.
    pub fn current(&self) -> impl Iterator<Item = Responding<'a>> {
        let epoch = self.newest.and_then(|newest| newest.epoch());
        self.all.iter().copied().filter(move |node| node.epoch().is_some() && node.epoch() == epoch)
    }

    /// The nodes of an earlier epoch. A node that has joined such an epoch, but has got no entry
    /// yet, refuses the newer epoch like the others.
    pub fn superseded(&self) -> impl Iterator<Item = Responding<'a>> {
        let epoch = self.newest.and_then(|newest| newest.epoch());
        self.all
            .iter()
            .copied()
            .filter(move |node| node.info().epoch.is_some() && node.info().epoch < epoch)
    }

    /// The last entry that a node of the newest epoch knows to be committed.
    pub fn committed(&self) -> LogIndex {
        self.current().filter_map(|node| node.info().committed).max().unwrap_or_default()
    }

    /// Why the log may still have its majority. None if the responding nodes can't form one, and
    /// none of them has recently heard a leader that does not respond here.
    pub fn majority(&self) -> Option<NoRecovery> {
        let newest = self.newest?;
        for node in self.current() {
            if let Some(ms_ago) =
                node.state.reply.majority_ms_ago.filter(|ms| *ms < LEADER_SILENT_MS)
            {
                return Some(NoRecovery::HasLeader { leader: node.name.clone(), ms_ago });
            }
        }
        let voting = self
            .current()
            .filter(|node| !node.state.reply.status.has(&beam_wire::Problem::OlderDisk));
        let ids: BTreeSet<u64> = voting.map(|node| node.info().raft_id).collect();
        let sets: Vec<BTreeSet<u64>> =
            newest.state.reply.voters.iter().map(|set| set.iter().copied().collect()).collect();
        if sets.is_empty() || is_majority(&sets, |id| ids.contains(id)) {
            let (responding, voters) =
                sets.first().map_or((0, 0), |set| (set.intersection(&ids).count(), set.len()));
            return Some(NoRecovery::HasMajority {
                responding,
                voters,
                leader: newest.info().leader.clone(),
            });
        }
        self.current().find_map(|node| {
            let leader = &node.info().leader;
            let responds = self.all.iter().any(|other| Some(other.name) == leader.as_ref());
            let ms_ago =
                node.state.reply.leader_ms_ago.filter(|ms| *ms < LEADER_SILENT_MS && !responds)?;
            Some(NoRecovery::LeaderElsewhere {
                node: node.name.clone(),
                leader: leader.clone(),
                ms_ago,
            })
        })
    }
}

fn check_related(newest: Responding<'_>, other: Responding<'_>) -> Result<(), NoRecovery> {
    let (a, b) = (newest.name.clone(), other.name.clone());
    let (Some(epoch_a), Some(epoch_b)) = (newest.epoch(), other.epoch()) else { return Ok(()) };
    // A recovery from views supersedes every log, whatever its history.
    if epoch_b < epoch_a
        && newest
            .lineage()
            .and_then(|lineage| lineage.base)
            .is_some_and(|base| base.epoch == epoch_a)
    {
        return Ok(());
    }
    if let Some((of_a, of_b)) =
        newest.lineage().zip(other.lineage()).filter(|(of_a, of_b)| of_a.log != of_b.log)
    {
        return Err(NoRecovery::TwoLogs { a, log_a: of_a.log, b, log_b: of_b.log });
    }
    match epoch_a == epoch_b || shared_up_to(&newest.state.reply.status.epochs, epoch_b).is_some() {
        true => Ok(()),
        false => Err(NoRecovery::Diverged { a, epoch_a, b, epoch_b }),
    }
}
