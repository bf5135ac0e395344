//! Answers that confirm this node as leader, although openraft has not counted them: the votes that
//! have elected it, and answers to heartbeats that arrived after openraft's timeout.

use crate::types::Vote;
use std::collections::BTreeMap;

/// The unused confirmations whose requests were sent after the last linearizable read began.
#[derive(Default)]
pub struct Confirmations {
    /// The vote that each voter has confirmed, by Raft id.
    pub votes: BTreeMap<u64, Vote>,
    /// The number of linearizable reads so far. The answer to a request from before a read proves
    /// nothing to that read.
    pub read_count: u64,
}

impl Confirmations {
    /// Records that a voter follows the leader of `vote`. `read_count` is the count at the time of
    /// the request, and the answer is ignored if a read has begun since.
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
