//! The first request of a new leader to a voter that has elected it.
//!
//! openraft assumes at first that the voter has all of the leader's log. If it lacks the last entries, it refuses the request, and the
//! first commit takes a further round trip. But the voter has said where its log ends when it voted, so the request can begin there.

use crate::storage::store::LogStore;
use crate::types::{LogId, LogTypes};
use openraft::RaftLogReader;
use openraft::raft::AppendEntriesRequest;
use std::io;

/// Puts the entries that the voter lacks before those of the request. It changes nothing if the log of the voter ends with an entry that
/// ours lacks, or if the missing ones are too large for one request.
pub async fn begin_at(
    voter_last: LogId,
    request: &mut AppendEntriesRequest<LogTypes>,
    store: &LogStore,
) -> io::Result<()> {
    let Some(prev) = request.prev_log_id.filter(|prev| prev.index > voter_last.index) else { return Ok(()) };
    if store.log_id(voter_last.index).await? != Some(voter_last) {
        return Ok(());
    }

    let missing = store.clone().limited_get_log_entries(voter_last.index + 1, prev.index + 1).await?;
    let closes_gap = missing.first().is_some_and(|first| first.log_id.index == voter_last.index + 1)
        && missing.last().is_some_and(|last| last.log_id == prev);
    if closes_gap {
        request.entries.splice(..0, missing);
        request.prev_log_id = Some(voter_last);
    }
    Ok(())
}
