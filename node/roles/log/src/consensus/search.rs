//! Saves a new leader the search for the last entry that it shares with a voter that has elected
//! it.
//!
//! openraft probes for that entry, a round trip for each step, and sends no new entries meanwhile.
//! But the voter has reported where its log ends when it voted: the vote was written after all its
//! entries, and since then it accepts entries from that leader alone. If the leader's log has that
//! same entry, both logs are equal up to there. So the transport answers the probes itself, and the
//! first message on the network begins the stream of entries.
//!
//! openraft also takes such an answer as proof that the voter followed the leader at the time of
//! the probe. So no probe is answered locally once a linearizable read has begun: see
//! [`super::confirmations`].

use crate::storage::store::LogStore;
use crate::types::{LogId, LogTypes};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, ConflictHint};

/// The answer to a probe for a voter whose log ends with `voter_last`. It acknowledges none of the
/// probe's entries. None if only the voter can answer.
pub fn answer(
    voter_last: LogId,
    probe: &AppendEntriesRequest<LogTypes>,
    store: &LogStore,
) -> Option<AppendResult<LogTypes>> {
    if probe.entries.is_empty() {
        return None;
    }
    let prev = probe.prev_log_id?;
    if prev == voter_last {
        return Some(Ok(Some(prev)));
    }

    let is_behind =
        voter_last.index < prev.index && store.log_id(voter_last.index) == Some(voter_last);
    let hint = Some(ConflictHint::new(vec![voter_last]));
    is_behind.then_some(Err(AppendError::Conflict { log_id: prev, hint }))
}
