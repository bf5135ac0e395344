//! Whether an entry is *chosen*, which means that every later leader will have it, judged from what
//! the voters have flushed.
//!
//! A leader counts the voters that have flushed an entry, and then tells its followers. Followers
//! that hear from the voters themselves know it sooner: [`chosen`] counts the same facts.
//! docs/internals/log.md has the argument.

use super::messages::form;
use crate::types::{LogId, Vote};
use beam_wire::probe::{Bug, is_planted};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a log node has on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flushed {
    /// The vote under which the node has last written.
    #[serde(with = "form")]
    pub vote: Vote,
    /// The last entry that the node has flushed under `vote`.
    #[serde(with = "form")]
    pub last: Option<LogId>,
}

impl Flushed {
    /// The last flushed index, if the node follows the leader of `vote`, and that leader has itself
    /// proposed the entry. The node's log then equals the leader's up to that index. Entries of
    /// earlier leaders prove nothing, because a later leader may lack them.
    pub(super) fn of_leader(&self, vote: &Vote) -> Option<u64> {
        let last = self.last.filter(|last| last.committed_leader_id() == &vote.leader_id)?;
        (self.vote == *vote && vote.committed).then_some(last.index)
    }
}

/// The newest index that is chosen, judged by node `me`: a majority of the voters, and of each set
/// of voters while they change, has flushed it under the vote that `me` follows. `voters` are in
/// force from the entry `since` on, and at the last entry of `me`.
///
/// The leader must be among the nodes that have reported, because only a leader that reports makes
/// linearizable reads wait for entries that other nodes have acknowledged.
pub fn chosen(
    me: u64,
    flushed: &BTreeMap<u64, Flushed>,
    since: u64,
    voters: &[BTreeSet<u64>],
) -> Option<u64> {
    let own = flushed.get(&me)?;
    let held = |id: &u64| flushed.get(id).and_then(|flushed| flushed.of_leader(&own.vote));
    held(&own.vote.leader_id.node_id)?;
    let mut newest = held(&me)?;
    for set in voters {
        let mut indexes: Vec<Option<u64>> = set.iter().map(held).collect();
        indexes.sort_unstable_by(|a, b| b.cmp(a));
        let last_of_majority = if is_planted(Bug::AckBeforeQuorum) { 0 } else { set.len() / 2 };
        newest = newest.min((*indexes.get(last_of_majority)?)?);
    }
    // Entries before `since` had other voters, so this count says nothing about them.
    (newest >= since && !voters.is_empty()).then_some(newest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::vote::leader_id_adv::LeaderId;

    fn leader(term: u64, node_id: u64) -> LeaderId<u64, u64> {
        LeaderId { term, node_id }
    }

    /// Node 1 leads in term 2. `last` is the term of the last entry, and its index.
    fn flushed(vote: (u64, bool), last: (u64, u64)) -> Flushed {
        let vote = Vote { leader_id: leader(vote.0, 1), committed: vote.1 };
        Flushed { vote, last: Some(LogId::new(leader(last.0, 1), last.1)) }
    }

    fn judged(me: u64, others: &[(u64, Flushed)], since: u64, voters: &[&[u64]]) -> Option<u64> {
        let voters: Vec<BTreeSet<u64>> =
            voters.iter().map(|set| set.iter().copied().collect()).collect();
        chosen(me, &others.iter().copied().collect(), since, &voters)
    }

    #[test]
    fn a_majority_that_follows_one_leader_chooses() {
        let at = |index| flushed((2, true), (2, index));
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let table = [
            ("leader and follower", 2, vec![(1, at(9)), (2, at(7))], three, Some(7)),
            (
                "only what this node has flushed",
                2,
                vec![(1, at(9)), (2, at(5)), (3, at(9))],
                three,
                Some(5),
            ),
            ("its own flush alone", 2, vec![(2, at(7))], three, None),
            ("a leader that has not reported", 2, vec![(2, at(7)), (3, at(7))], three, None),
            (
                "an entry of an earlier leader",
                2,
                vec![(1, at(9)), (2, flushed((2, true), (1, 7)))],
                three,
                None,
            ),
            (
                "a vote that is not committed",
                2,
                vec![(1, at(9)), (2, flushed((2, false), (2, 7)))],
                three,
                None,
            ),
            ("another vote", 2, vec![(1, flushed((3, true), (3, 9))), (2, at(7))], three, None),
            ("a learner doesn't count", 4, vec![(1, at(9)), (4, at(7))], three, None),
            ("a learner learns", 4, vec![(1, at(9)), (2, at(8)), (4, at(7))], three, Some(7)),
            ("two of five", 2, vec![(1, at(9)), (2, at(7))], &[&[1, 2, 3, 4, 5]], None),
            (
                "both sets of voters",
                2,
                vec![(1, at(9)), (2, at(7)), (4, at(6))],
                &[&[1, 2, 3], &[1, 4, 5]],
                Some(6),
            ),
            ("one set of two", 2, vec![(1, at(9)), (2, at(7))], &[&[1, 2, 3], &[1, 4, 5]], None),
            ("no voters", 2, vec![(1, at(9)), (2, at(7))], &[], None),
        ];
        for (what, me, others, voters, expected) in table {
            assert_eq!(judged(me, &others, 3, voters), expected, "{what}");
        }
        assert_eq!(
            judged(2, &[(1, at(9)), (2, at(7))], 8, three),
            None,
            "before the voters were in force"
        );
    }
}
