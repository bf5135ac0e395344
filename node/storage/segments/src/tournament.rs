//! A tree of losers, which finds the lowest head of several sorted inputs.
//!
//! Each inner node remembers the input that has lost there. When the winner gets its next head, it
//! plays only against the losers on its way to the root. Unlike that of a heap, this way does not
//! depend on the results, so the processor has no branch to guess.

use std::hint::select_unpredictable;

pub(crate) struct Tournament<K> {
    heads: Vec<K>,
    /// Node `n` has the children `2n` and `2n + 1`, and the inputs follow the inner nodes. Node 0
    /// is not used.
    losers: Vec<usize>,
    winner: usize,
}

impl<K: Ord + Copy> Tournament<K> {
    /// Returns a tournament of the heads, or none if there are no inputs.
    pub fn of(heads: Vec<K>) -> Option<Tournament<K>> {
        let mut losers = vec![0; heads.len()];
        let mut winners: Vec<usize> = losers.iter().copied().chain(0..heads.len()).collect();
        for node in (1..heads.len()).rev() {
            let (left, right) = (winners[2 * node], winners[2 * node + 1]);
            (winners[node], losers[node]) =
                if heads[right] < heads[left] { (right, left) } else { (left, right) };
        }
        Some(Tournament { winner: *winners.get(1)?, heads, losers })
    }

    /// The input with the lowest head, and that head.
    #[inline]
    pub fn winner(&self) -> (usize, K) {
        (self.winner, self.heads[self.winner])
    }

    /// Replaces the head of the winner.
    #[inline]
    pub fn advance(&mut self, head: K) {
        self.heads[self.winner] = head;
        let (mut node, mut winner) = ((self.heads.len() + self.winner) / 2, self.winner);
        while node > 0 {
            let rival = self.losers[node];
            let is_beaten = self.heads[rival] < self.heads[winner];
            self.losers[node] = select_unpredictable(is_beaten, winner, rival);
            winner = select_unpredictable(is_beaten, rival, winner);
            node /= 2;
        }
        self.winner = winner;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_inputs_is_merged_in_order() {
        for count in 1..20 {
            let mut inputs: Vec<_> =
                (0..count).map(|input| (input % 3..100).step_by(1 + input * 7 % 11)).collect();
            let mut expected: Vec<usize> = inputs.iter().cloned().flatten().collect();
            expected.sort_unstable();
            let mut head = |input: usize| inputs[input].next().unwrap_or(usize::MAX);
            let (mut tournament, mut merged) =
                (Tournament::of((0..count).map(&mut head).collect()).unwrap(), Vec::new());
            while let (input, lowest @ ..usize::MAX) = tournament.winner() {
                merged.push(lowest);
                tournament.advance(head(input));
            }
            assert_eq!(merged, expected, "{count} inputs");
        }
    }
}
