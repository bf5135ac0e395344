//! Whether a transaction was committed: for a writer that lost the answer and is about to retry.
//!
//! Searches the log for entries with the transaction's id, from the index at which the id was created, and asks any view for their
//! verdicts. A retried id is usually a few seconds old, so few entries are read. An id as old as the verdict window costs reading that
//! whole window, so only a few calls search at once. Older ids are refused.

use crate::admit::Limit;
use crate::transact::{Transactions, still_known, verdict};
use beam_wire::command::{Command, Verdict};
use beam_wire::message::api::CommittedReply;
use beam_wire::message::log::Entry;
use beam_wire::{CallError, Code, LogIndex, TransactionId, Version};
use tokio::time::Instant;

/// Concurrent searches of the log. Each holds one frame of entries. After the loss of a leader all writers of a node may search at once.
/// Their ids are only seconds old, so a refused call soon succeeds when it retries.
const SEARCHES_MAX: usize = 16;

/// When a refused call may retry. Searching a few seconds of the log takes less.
const RETRY_AFTER_MS: u32 = 200;

pub(super) fn limit() -> Limit {
    Limit::new(SEARCHES_MAX, "calls already search the log for transactions on this node", RETRY_AFTER_MS)
}

impl Transactions {
    /// Where the transaction was committed, if it was, as of a version that includes everything acknowledged before this call.
    pub(super) async fn committed(&self, id: TransactionId, deadline: Instant) -> Result<CommittedReply, CallError> {
        let _searching = self.searches.enter()?;
        let at = self.versions.tail(deadline).await?;
        // The window bounds how far back the id may lie.
        let unknown =
            || CallError::later(Code::Unavailable, 500, "no view is connected yet that knows the transaction window");
        still_known(id, at.index, self.versions.window().ok_or_else(unknown)?)?;
        let reading = self.with_id(id, at);
        let timed_out = |_| Err(CallError::later(Code::Deadline, 500, "the log was not searched before the deadline"));
        let found = self.env.timeout_at(deadline, reading).await.unwrap_or_else(timed_out)?;
        let mut committed = None;
        for index in found {
            match verdict(&self.fanout, Version { index, ..at }, deadline).await? {
                Verdict::Committed => committed = Some(index),
                Verdict::Duplicate { of } => committed = Some(of),
                // An attempt of another epoch, with a conflict, or with an expired id: it changed nothing.
                Verdict::Rejected(_) | Verdict::Conflict { .. } | Verdict::Expired => {}
            }
        }
        Ok(CommittedReply { at, committed })
    }

    /// The entries that carry an id, up to a version.
    async fn with_id(&self, id: TransactionId, at: Version) -> Result<Vec<LogIndex>, CallError> {
        let mut found = Vec::new();
        if id.born >= at.index {
            return Ok(found);
        }
        let mut reader = self.log.read(Some(at.epoch), id.born.next(), true);
        while reader.position() <= at.index {
            let Some(frame) = reader.next().await.map_err(truncated)? else {
                let message = format!("a log node ended the stream before {at}, which is in the log");
                return Err(CallError::elsewhere(Code::Unavailable, message));
            };
            for (index, entry) in (frame.first.0..=at.index.0).map(LogIndex).zip(&frame.entries) {
                let Entry::Data { body, .. } = entry else { continue };
                let of = match Command::decode(body) {
                    Ok(Command::Transact(transact)) => Some(transact.id),
                    Ok(Command::Bulk(bulk)) => Some(bulk.transact.id),
                    _ => None,
                };
                if of == Some(id) {
                    found.push(index);
                }
            }
        }
        Ok(found)
    }
}

/// Truncated entries cannot be searched.
fn truncated(error: CallError) -> CallError {
    match error.code {
        Code::Discarded => {
            let message =
                format!("the log no longer holds the entries that say whether the transaction was committed: {error}");
            CallError::never(Code::OutcomeUnknown, message)
        }
        _ => error,
    }
}
