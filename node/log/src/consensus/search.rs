//! The last entry that the log of a voter shares with that of the leader it has elected.
//!
//! openraft finds that entry by bisection from index 0, a round trip per step: seconds for a long log on a
//! WAN, in which nothing is acknowledged. But the voter has reported where its log ends when it voted: the
//! vote was written after all its entries, and since then it accepts entries from that leader alone. If the
//! leader's log has that same last entry, both logs are equal up to there (Raft's log matching property). So
//! the transport answers the steps of the search itself, and the first message on the network is the one
//! with the entries that the voter lacks.
//!
//! openraft also takes an answer as proof that the member was alive when the request was made: leases and linearizable
//! reads depend on it. The answers made here must not count as such, since the voter was not asked. So there are only
//! two kinds, which openraft does not count: a match that confirms nothing beyond what precedes the request's entries,
//! and a conflict below that.

use crate::storage::store::LogStore;
use crate::types::{LogId, LogTypes};
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use std::io;

/// openraft bisects in multiples of this many entries.
const HALVING_UNIT: u64 = 8;

/// A search for the last entry that a voter's log shares with ours.
#[derive(Debug)]
pub struct Search {
    /// The voter holds what we hold below this index, and nothing else of ours.
    shared: u64,
    /// openraft knows of the shared entries below this index.
    known: u64,
}

/// What to do with a request of the search.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Answer that the voter has the entry before the request's entries.
    Matches,
    /// Answer that the logs differ from this index on.
    EndsBefore(u64),
    /// Only the voter can answer.
    Send,
}

impl Search {
    /// Begins a search for a voter whose log ended with `theirs` when it voted for this node. None if our log does
    /// not show how much of that it shares.
    pub async fn begin(store: &LogStore, theirs: Option<LogId>) -> io::Result<Option<Self>> {
        let shared = match theirs {
            None => Some(0),
            Some(theirs) => shared(store, theirs).await?,
        };
        Ok(shared.map(|shared| Self { shared, known: 0 }))
    }

    /// The answer to a request, if it need not be sent.
    pub async fn answer(
        &mut self,
        store: &LogStore,
        request: &AppendEntriesRequest<LogTypes>,
    ) -> io::Result<Option<StreamAppendResult<LogTypes>>> {
        let Some(before) = request.prev_log_id.filter(|_| !request.entries.is_empty()) else { return Ok(None) };
        let step = self.step(before.index);
        if let Step::EndsBefore(index) = step
            && let Some(end) = store.log_id(index).await?
        {
            return Ok(Some(Err(StreamAppendError::Conflict(end))));
        }
        // The voter must answer. This includes a search that would end at a truncated entry, whose id is no longer
        // known.
        if step == Step::Send || before.index >= self.shared {
            return Ok(None);
        }
        self.known = before.index + 1;
        Ok(Some(Ok(Some(before))))
    }

    /// The answer to a request whose entries follow the index `before`.
    fn step(&self, before: u64) -> Step {
        if before <= self.known {
            // openraft no longer bisects, or there is no lower index to end at.
            let is_new = before == self.known && before < self.shared;
            return if is_new { Step::Matches } else { Step::Send };
        }
        if before >= self.shared {
            return Step::EndsBefore(self.shared.min(before - 1));
        }
        // Further steps would go entry by entry. A conflict here makes openraft send all entries that follow instead,
        // and `trim` removes those that the voter has.
        if before - self.known < HALVING_UNIT { Step::EndsBefore(self.known) } else { Step::Matches }
    }

    /// Removes from a request the entries that the voter has.
    pub fn trim(&self, request: &mut AppendEntriesRequest<LogTypes>) {
        let next = request.prev_log_id.map_or(0, |id| id.index + 1);
        let held = usize::try_from(self.shared.saturating_sub(next)).unwrap_or(usize::MAX);
        if let Some(last) = request.entries.drain(..held.min(request.entries.len())).last() {
            request.prev_log_id = Some(last.log_id);
        }
    }
}

/// How much a log that ends with `theirs` shares with ours: everything below the returned index, and nothing
/// from there on. None if our log does not show it.
async fn shared(store: &LogStore, theirs: LogId) -> io::Result<Option<u64>> {
    let state = store.state();
    let holds = state.purged == Some(theirs) || store.log_id(theirs.index).await? == Some(theirs);
    if holds {
        return Ok(Some(theirs.index + 1));
    }
    // Their log ends with entries that we lack. A log that has an entry of some leader has all entries before it in
    // that leader's log. So both share everything up to our newest entry of the leader that wrote their last one.
    let Some(last) = state.last else { return Ok(None) };
    let (mut low, mut high) = (state.first, theirs.index.min(last.index) + 1);
    while low < high {
        let middle = low + (high - low) / 2;
        match store.log_id(middle).await? {
            None => return Ok(None),
            Some(id) if id.leader_id <= theirs.leader_id => low = middle + 1,
            Some(_) => high = middle,
        }
    }
    let Some(newest) = low.checked_sub(1) else { return Ok(None) };
    let ours = store.log_id(newest).await?;
    Ok(ours.filter(|id| id.leader_id == theirs.leader_id).map(|id| id.index + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// openraft's part: it knows that the last shared entry is in `matching..=end`, and asks for the middle. Returns the
    /// index from which it continues, and the number of steps.
    fn search(entries: u64, shared: u64, purged: u64) -> (u64, u32) {
        let (mut matching, mut end) = (0, entries);
        let mut search = Search { shared, known: 0 };
        for steps in 0.. {
            assert!(matching <= end && matching <= shared, "{entries} {shared} {purged}: {matching}..{end}");
            let start = (matching + (end - matching) / 16 * 8).max(purged);
            let Some(before) = start.checked_sub(1).filter(|_| matching < end) else { return (matching, steps) };
            let step = match search.step(before) {
                Step::EndsBefore(index) if index < purged => Step::Matches,
                step => step,
            };
            match step {
                Step::Matches if before < shared => {
                    assert!(before >= matching, "each answer must narrow the search, or it would not end");
                    search.known = start;
                    matching = start;
                }
                Step::EndsBefore(index) => {
                    assert!((matching..before).contains(&index), "{entries} {shared} {purged}: ends before {index}");
                    end = index;
                }
                Step::Matches | Step::Send => return (matching, steps),
            }
        }
        unreachable!()
    }

    #[test]
    fn a_search_ends_close_to_the_last_shared_entry_without_a_message() {
        for entries in [0, 1, 7, 8, 15, 16, 17, 31, 32, 33, 47, 48, 100, 1000, 1 << 20, u64::MAX >> 8] {
            for less in [0, 1, 2, 7, 8, 9, 15, 16, 40, 100, 999, 5000, u64::MAX] {
                let shared = entries.saturating_sub(less);
                let (matching, steps) = search(entries, shared, 0);
                assert!(shared - matching < 48, "{entries} entries, {shared} shared: continues from {matching}");
                assert!(steps <= 64, "{entries} entries, {shared} shared: {steps} steps");
            }
        }
    }

    #[test]
    fn a_search_never_ends_at_a_truncated_entry() {
        for purged in [1, 5, 8, 17, 500, 990, 1000] {
            for shared in [purged, purged + 1, purged + 7, 1000] {
                let (matching, _) = search(1000, shared.min(1000), purged);
                assert!(matching >= purged, "{purged} purged, {shared} shared: continues from {matching}");
            }
        }
    }
}
