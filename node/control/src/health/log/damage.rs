//! What to do about a log node whose log is damaged.
//!
//! A restart cures no damage. And whoever joins the log copies it from the leader, so a damaged leader goes out of service when it
//! reaches the damaged entry.

use super::{Log, Standing, quotes_others};
use crate::health::finding::Remedy;
use beam_wire::Name;
use beam_wire::message::log::{DAMAGED_LOG, SCAN_FOUND_DAMAGE};

/// Whether a node says with this text that its own log is damaged.
pub(super) fn is_reported_in(text: &str) -> bool {
    text.starts_with(SCAN_FOUND_DAMAGE) || (text.contains(DAMAGED_LOG) && !quotes_others(text))
}

impl Log<'_> {
    pub(super) fn is_damaged(&self, node: &Name) -> bool {
        self.complaints(node).any(|text| is_reported_in(text))
    }

    /// Whether other nodes can join the log.
    pub(super) fn has_sound_leader(&self) -> bool {
        self.has_leader() && !self.has_damaged_leader()
    }

    fn has_damaged_leader(&self) -> bool {
        self.authority.and_then(|authority| authority.leader.as_ref()).is_some_and(|leader| self.is_damaged(leader))
    }

    /// None if the remedy of another finding comes first, because that may make a recovery needless.
    pub(super) fn remedy_for_damage(&self, node: &Name) -> Option<Remedy> {
        let others = || self.status.log.iter().map(|known| &known.node).filter(|other| *other != node);
        let votes = |other: &&Name| self.standing(other) == Standing::Voter && self.disk_fault(other).is_none();
        let source = others().filter(votes).find(|other| !self.is_damaged(other));
        if source.is_some() && others().filter(votes).count() >= self.quorum_size() {
            let new_leader = source.filter(|_| self.has_damaged_leader()).cloned();
            return Some(Remedy::RebuildDamagedLog { node: node.clone(), new_leader });
        }
        let may_vote_again = |other: &Name| match self.standing(other) {
            _ if self.is_damaged(other) => false,
            Standing::Silent => true,
            Standing::Voter => self.disk_fault(other).is_some(),
            Standing::LostDisk | Standing::Learner | Standing::Outsider | Standing::Superseded => {
                self.has_sound_leader()
            }
        };
        (!others().any(may_vote_again)).then(|| Remedy::RebuildAndRecoverLog(node.clone()))
    }
}
