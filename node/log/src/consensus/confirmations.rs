//! What proves that this node leads although openraft has not counted it: the votes that have
//! elected it, and answers to heartbeats that came late.

use crate::types::Vote;
use std::collections::BTreeMap;

/// See the top of this file.
#[derive(Default)]
pub struct Confirmations {
    /// By Raft id, the leader that each voter follows.
    pub votes: BTreeMap<u64, Vote>,
    /// The number of linearizable reads. An answer that was asked for before the last of them
    /// proves nothing to it.
    pub read_count: u64,
}

impl Confirmations {
    /// A voter follows the leader of this vote. It was asked after so many `reads`.
    pub fn add(&mut self, voter: u64, vote: Vote, read_count: u64) {
        if self.read_count == read_count {
            self.votes.insert(voter, vote);
        }
    }

    pub fn require_new_answers(&mut self) {
        self.votes.clear();
        self.read_count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A late vote answers an earlier question: since then, another leader may have been elected.
    #[test]
    fn a_vote_confirms_no_later_read() {
        let mut confirmations = Confirmations::default();
        let asked = confirmations.read_count;
        confirmations.add(2, Vote::new_committed(3, 1), asked);
        assert_eq!(confirmations.votes.len(), 1);
        confirmations.require_new_answers();
        assert!(confirmations.votes.is_empty());
        confirmations.add(3, Vote::new_committed(3, 1), asked);
        assert!(confirmations.votes.is_empty());
    }
}
