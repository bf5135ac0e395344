//! What to do about a log node whose log is damaged.
//!
//! A restart cures no damage. And a node that joins the log copies it from the leader, so it gets
//! no further than the damage of a leader.

use super::{Log, Standing};
use crate::health::finding::Remedy;
use beam_wire::{Complaint, Name, Problem};

/// Whether a node says with this complaint that its own log is damaged.
pub(super) fn is_reported_in(complaint: &Complaint) -> bool {
    matches!(complaint.problem, Some(Problem::DamagedLog | Problem::DamagedSegment))
}

impl Log<'_> {
    pub(super) fn is_damaged(&self, node: &Name) -> bool {
        self.complaints(node).any(is_reported_in)
    }

    /// Whether other nodes can join the log.
    pub(super) fn has_sound_leader(&self) -> bool {
        self.has_leader() && !self.has_damaged_leader()
    }

    fn has_damaged_leader(&self) -> bool {
        self.names().any(|node| self.is_leader(node) && self.is_damaged(node))
    }

    fn is_leader(&self, node: &Name) -> bool {
        self.authority.is_some_and(|authority| authority.leader.as_ref() == Some(node))
    }

    /// Returns the remedy for a node's damaged log, or none if the remedy of another finding comes
    /// first. Logs are rebuilt one at a time, and a recovery is the last resort.
    pub(super) fn remedy_for_damage(&self, node: &Name) -> Option<Remedy> {
        let mut damaged: Vec<&Name> = self.names().filter(|node| self.is_damaged(node)).collect();
        // Stopping a node that no longer votes costs nothing.
        damaged.sort_by_key(|node| self.votes(node));
        let has_source = self.names().any(|node| self.votes(node) && !self.is_damaged(node));
        if has_source && let Some(first) = damaged.iter().find(|node| self.has_quorum_without(node))
        {
            return (*first == node).then(|| Remedy::RebuildDamagedLog { node: node.clone() });
        }
        // The leader hands over to that source by itself, and then the others can join.
        if has_source && self.has_damaged_leader() && self.names().any(|node| self.could_join(node))
        {
            return None;
        }
        let is_last_resort = !self.names().any(|node| self.may_add_a_vote(node));
        is_last_resort.then(|| Remedy::RebuildAndRecoverLog(damaged.into_iter().cloned().collect()))
    }

    /// The remedy for a log without a quorum. A recovery cannot continue from a damaged log.
    pub(super) fn recovery(&self) -> Remedy {
        let mut damaged = self.names().filter(|node| self.is_damaged(node));
        damaged.find_map(|node| self.remedy_for_damage(node)).unwrap_or(Remedy::RecoverLog)
    }

    fn names(&self) -> impl Iterator<Item = &Name> {
        self.status.log.iter().map(|known| &known.node)
    }

    fn has_quorum_without(&self, node: &Name) -> bool {
        self.rule.is_some_and(|voters| voters.can_do_without(node).is_ok())
    }

    /// Whether a node that does not vote now may do so after the remedy of its own finding.
    fn may_add_a_vote(&self, node: &Name) -> bool {
        match self.standing(node) {
            _ if self.is_damaged(node) => false,
            // If no node knows the members, any may be a voter.
            Standing::Silent => self.is_listed_as_voter(node) || self.members().is_empty(),
            Standing::Voter => !self.votes(node),
            _ => self.has_sound_leader() && self.may_vote(node),
        }
    }

    /// Whether a node would become a voter by copying the log of a sound leader.
    fn could_join(&self, node: &Name) -> bool {
        self.may_vote(node)
            && !self.is_damaged(node)
            && !matches!(self.standing(node), Standing::Silent | Standing::Voter)
    }
}
