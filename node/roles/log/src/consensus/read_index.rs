//! The newest entry that a linearizable read must include, judged from the voters' answers to a
//! request that was sent after the read began.
//!
//! The leader alone can't tell: it may have been replaced without knowing. [`read_index`] takes its
//! answer together with those of a majority which still follows it. The reader asks all of them at
//! once, so it waits for one round trip only. docs/internals/log.md has the argument.

use super::group::Group;
use super::leadership::Leadership;
use super::messages::form;
use super::quorum::is_majority;
use crate::storage::store::LogStore;
use crate::types::{LogId, Vote};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A log node's answer for a linearizable read: which leader it follows, and whether it leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The newest vote of the node. The node has voted for no later leader.
    #[serde(with = "form")]
    pub vote: Vote,
    /// The end of the node's log and its voters, if the node leads under `vote`.
    pub leads: Option<Leads>,
}

/// The part of a [`Position`] that only a leader reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leads {
    /// The last entry of the leader's log, which the leader has proposed itself. Other nodes may
    /// have acknowledged that entry before the leader knows that it is committed.
    #[serde(with = "form")]
    pub last: LogId,
    /// The voters. While they change, there are two sets.
    pub voters: Vec<BTreeSet<u64>>,
}

/// The index that a linearizable read must wait for. `positions` were taken after the read began.
/// None if no majority follows a leader that has answered.
pub fn read_index(positions: &BTreeMap<u64, Position>) -> Option<u64> {
    positions.values().find_map(|position| {
        let Leads { last, voters } = position.leads.as_ref()?;
        let follows = |id: &u64| {
            positions.get(id).is_some_and(|other| other.vote.leader_id == position.vote.leader_id)
        };
        is_majority(voters, follows).then_some(last.index)
    })
}

/// This node's answer for a linearizable read. Returns `None` before its first vote.
pub fn position(group: &Group, store: &LogStore, leadership: &Leadership) -> Option<Position> {
    let last = store.state().last;
    // Read the vote after the end of the log: if the vote is this node's own now, no other leader
    // had changed the log when its end was read.
    let vote = store.vote()?;
    // A restarted leader still has its vote, but may have lost entries that others have
    // acknowledged: only openraft knows that it no longer leads.
    let own = vote.committed && vote.leader_id.node_id == group.id();
    let leads = own && group.is_leader() && !leadership.has_stepped_down();
    let last = last.filter(|last| leads && last.leader_id == vote.leader_id);
    let leads = last.and_then(|last| {
        let voters = store.with_voters(last, |_, voters| Some(voters.to_vec()))?;
        Some(Leads { last, voters })
    });
    Some(Position { vote, leads })
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::vote::leader_id_adv::LeaderId;

    fn follows(term: u64) -> Position {
        Position {
            vote: Vote { leader_id: LeaderId { term, node_id: term }, committed: true },
            leads: None,
        }
    }

    fn leads(term: u64, last: u64, voters: &[&[u64]]) -> Position {
        let last = LogId::new(LeaderId { term, node_id: term }, last);
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        Position { leads: Some(Leads { last, voters }), ..follows(term) }
    }

    /// Node 1 leads in term 1, node 2 in term 2.
    #[test]
    fn a_majority_confirms_a_leader() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let table = [
            ("leader and follower", vec![(1, leads(1, 9, three)), (3, follows(1))], Some(9)),
            ("the leader alone", vec![(1, leads(1, 9, three))], None),
            ("followers without their leader", vec![(2, follows(1)), (3, follows(1))], None),
            (
                "a replaced leader",
                vec![(1, leads(1, 9, three)), (2, leads(2, 5, three)), (3, follows(2))],
                Some(5),
            ),
            (
                "a later vote of a minority",
                vec![(1, leads(1, 9, three)), (2, follows(2)), (3, follows(1))],
                Some(9),
            ),
            ("a learner", vec![(1, leads(1, 9, three)), (4, follows(1))], None),
            (
                "one of two sets",
                vec![(1, leads(1, 9, &[&[1, 2, 3], &[1, 4, 5]])), (2, follows(1))],
                None,
            ),
        ];
        for (what, positions, expected) in table {
            assert_eq!(read_index(&positions.into_iter().collect()), expected, "{what}");
        }
    }
}
