//! Which voters are in force at an entry, also at the newest entries, which the state machine has
//! not applied yet. Counting a majority for such an entry needs its voters.

use crate::storage::machine_state::MachineState;
use crate::types::{Entry, Membership};
use openraft::EntryPayload;

/// The memberships of the entries that were appended since the log was opened.
#[derive(Debug)]
pub struct Memberships {
    /// The index from which on this list has seen every entry. The state machine knows the earlier
    /// memberships, once it has applied them.
    seen_from: u64,
    appended: Vec<(u64, Membership)>,
}

impl Memberships {
    /// An empty list, for a log whose next entry has the index `next`.
    pub fn new(next: u64) -> Self {
        Self { seen_from: next, appended: Vec::new() }
    }

    pub fn push(&mut self, entry: &Entry) {
        if let EntryPayload::Membership(membership) = &entry.payload {
            self.appended.push((entry.log_id.index, membership.clone()));
        }
    }

    /// Forgets the entries from an index on, which the log has removed.
    pub fn remove_from(&mut self, from: u64) {
        self.appended.retain(|(index, _)| *index < from);
        self.seen_from = self.seen_from.min(from);
    }

    /// Forgets all entries, which a snapshot has replaced. The next entry has the index `next`.
    pub fn skip_to(&mut self, next: u64) {
        *self = Self::new(next);
    }

    /// The membership in force at an entry of the log, and its own index. None as long as that is
    /// unknown.
    pub fn at<'a>(
        &'a self,
        index: u64,
        machine: &'a MachineState,
    ) -> Option<(u64, &'a Membership)> {
        if let Some((since, membership)) =
            self.appended.iter().rev().find(|(since, _)| *since <= index)
        {
            return Some((*since, membership));
        }
        let before = index.min(self.seen_from.checked_sub(1)?);
        machine.applied.filter(|applied| applied.index >= before)?;
        let since = |index: &u64| *index <= before;
        machine.memberships.iter().rev().find_map(|stored| {
            let index = stored.log_id().as_ref().map(|id| id.index).filter(since)?;
            Some((index, stored.membership()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LogId, LogNode, StoredMembership};
    use openraft::vote::leader_id_adv::LeaderId;
    use std::collections::{BTreeMap, BTreeSet};

    fn id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn of(voters: &[u64]) -> Membership {
        let nodes: BTreeMap<u64, LogNode> =
            voters.iter().map(|voter| (*voter, LogNode::default())).collect();
        Membership::new(vec![voters.iter().copied().collect::<BTreeSet<u64>>()], nodes).unwrap()
    }

    fn since(memberships: &Memberships, index: u64, machine: &MachineState) -> Option<u64> {
        memberships.at(index, machine).map(|(since, _)| since)
    }

    #[test]
    fn the_membership_at_an_entry_is_known_once_all_before_it_are() {
        let applied = |upto, since, voters| MachineState {
            applied: Some(id(upto)),
            memberships: vec![StoredMembership::new(Some(id(since)), of(voters))],
            ..MachineState::default()
        };
        let mut memberships = Memberships::new(10);
        assert_eq!(
            since(&memberships, 12, &applied(8, 0, &[1])),
            None,
            "entry 9 may be a membership"
        );
        assert_eq!(since(&memberships, 12, &applied(9, 0, &[1])), Some(0));
        memberships.push(&Entry { log_id: id(12), payload: EntryPayload::Membership(of(&[1, 2])) });
        let machine = applied(9, 5, &[1]);
        assert_eq!(
            (since(&memberships, 11, &machine), since(&memberships, 12, &machine)),
            (Some(5), Some(12))
        );
        memberships.remove_from(8);
        assert_eq!(since(&memberships, 12, &machine), Some(5), "what was removed is not in force");
        memberships.skip_to(101);
        assert_eq!(since(&memberships, 102, &machine), None, "a snapshot may bring other voters");
        assert_eq!(since(&memberships, 102, &applied(100, 60, &[1, 3])), Some(60));
    }
}
