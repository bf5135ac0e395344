//! What the state machine of the log keeps over a restart.

use crate::types::{Course, LogId, StoredMembership};

/// What the state machine keeps over a restart. It may lag behind the log; the missing entries are
/// then applied again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineState {
    /// The newest applied entry.
    pub applied: Option<LogId>,
    /// The newest entry that a committed truncation removes.
    pub truncated: Option<LogId>,
    /// The membership at `truncated` (or the first one), and all later ones, in order.
    pub memberships: Vec<StoredMembership>,
    /// The state that the log's own commands have produced.
    pub course: Course,
}

impl MachineState {
    /// The membership in force at an entry.
    pub fn membership_at(&self, at: Option<LogId>) -> StoredMembership {
        let index = |id: &Option<LogId>| id.as_ref().map(|id| id.index);
        let in_force = |m: &&StoredMembership| index(m.log_id()) <= index(&at);
        self.memberships.iter().rev().find(in_force).cloned().unwrap_or_default()
    }

    /// The state that a snapshot of an earlier entry would have. None if the membership at that
    /// entry is no longer kept.
    pub fn rewound(&self, to: LogId) -> Option<MachineState> {
        let is_known = self.memberships.first().is_none_or(|oldest| *oldest.log_id() <= Some(to));
        is_known.then(|| MachineState {
            applied: Some(to),
            truncated: Some(to),
            memberships: vec![self.membership_at(Some(to))],
            course: self.course.clone(),
        })
    }

    /// Whether this state is that of a snapshot. A truncation that is applied from the log removes
    /// only entries before itself.
    pub fn is_of_snapshot(&self) -> bool {
        self.truncated == self.applied
    }

    /// The newest membership.
    pub fn membership(&self) -> StoredMembership {
        self.memberships.last().cloned().unwrap_or_default()
    }
}
