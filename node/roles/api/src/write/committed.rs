//! Whether a transaction was committed: for a writer that lost the answer and is about to retry.
//!
//! Searches the log for entries with the transaction's id, from the index at which the id was
//! created, and asks any view for their verdicts. A retried id is usually a few seconds old, so few
//! entries are read. An id as old as the verdict window costs reading that whole window, so only a
//! few calls search at once. Older ids are refused.

use super::Writes;
use super::abort::is_abort;
use super::verdict::{still_known, verdict};
use crate::admit::Limit;
use beam_wire::command::{Command, Verdict};
use beam_wire::database::{Catalog, Database, Envelope};
use beam_wire::message::api::CommittedReply;
use beam_wire::message::log::Entry;
use beam_wire::{CallError, Code, DatabaseName, LogIndex, TransactionId, Version};
use tokio::time::Instant;

/// Concurrent searches of the log. Each holds one frame of entries. After the loss of a leader all
/// writers of a node may search at once. Their ids are only seconds old, so a refused call soon
/// succeeds when it retries.
const SEARCHES_MAX: usize = 16;

/// When a refused call may retry. Searching a few seconds of the log takes less.
const RETRY_AFTER_MS: u32 = 200;

pub(super) fn limit() -> Limit {
    Limit::new(
        SEARCHES_MAX,
        "calls already search the log for transactions on this node",
        RETRY_AFTER_MS,
    )
}

impl Writes {
    /// Returns the index at which a transaction was committed, if it was, as of a version that
    /// includes everything acknowledged before this call. The search covers every database that has
    /// had this name, so a commit is also found after a drop.
    pub(crate) async fn committed(
        &self,
        id: TransactionId,
        name: &DatabaseName,
        deadline: Instant,
    ) -> Result<CommittedReply, CallError> {
        let _searching = self.shared.searches.enter()?;
        let at = self.versions.tail(deadline).await?;
        let catalog = match name.is_default() {
            true => Catalog::default(),
            false => self.sources.fanout.databases(at, Some(name.clone()), deadline).await?.catalog,
        };
        let named = Vec::from_iter(catalog.all().filter(|entry| entry.name == *name));
        if named.is_empty() {
            return Err(name.not_found());
        }

        let committed = self.search(id, &named, at, deadline).await?;
        if committed.is_none() && named.iter().all(|entry| entry.dropped.is_some()) {
            return Err(name.not_found());
        }
        Ok(CommittedReply { at, committed })
    }

    /// The index at which `id` was committed to one of `databases`, up to the version `at`.
    pub(super) async fn search(
        &self,
        id: TransactionId,
        databases: &[&Database],
        at: Version,
        deadline: Instant,
    ) -> Result<Option<LogIndex>, CallError> {
        // The window bounds how far back the id may lie.
        let unknown = || {
            CallError::later(
                Code::Unavailable,
                500,
                "no view is connected yet that knows the transaction window",
            )
        };
        still_known(id, at.index, self.versions.window().ok_or_else(unknown)?)?;
        let reading = self.first_commit(id, databases, at, deadline);
        let timed_out = |_| {
            Err(CallError::later(
                Code::Deadline,
                500,
                "the log was not searched before the deadline",
            ))
        };
        self.env.timeout_at(deadline, reading).await.unwrap_or_else(timed_out)
    }

    /// Searches the entries that carry an id, up to a version.
    async fn first_commit(
        &self,
        id: TransactionId,
        databases: &[&Database],
        at: Version,
        deadline: Instant,
    ) -> Result<Option<LogIndex>, CallError> {
        if id.born >= at.index {
            return Ok(None);
        }
        let mut reader = self.shared.log.read(Some(at.epoch), id.born.next(), true);
        while reader.position() <= at.index {
            let Some(frame) = reader.next().await.map_err(truncated)? else {
                let message =
                    format!("a log node ended the stream before {at}, which is in the log");
                return Err(CallError::elsewhere(Code::Unavailable, message));
            };
            for (index, entry) in (frame.first.0..=at.index.0).map(LogIndex).zip(&frame.entries) {
                let Entry::Data { body, .. } = entry else { continue };
                let database = Envelope::of(body).database();
                if databases.iter().all(|entry| entry.id != database) {
                    continue;
                }
                let (of, is_abort) = match Command::decode(body) {
                    Ok(Command::Transact(transact)) => (transact.id, is_abort(&transact)),
                    Ok(Command::Bulk(bulk)) => (bulk.transact.id, false),
                    _ => continue,
                };
                if of != id {
                    continue;
                }
                match verdict(&self.sources.fanout, Version { index, ..at }, deadline).await? {
                    Verdict::Committed => return Ok((!is_abort).then_some(index)),
                    Verdict::Duplicate { of } => return Ok(Some(of)),
                    // An attempt of another epoch, with a conflict, or with an expired id has
                    // changed nothing.
                    Verdict::Rejected(_) | Verdict::Conflict { .. } | Verdict::Expired => {}
                }
            }
        }
        Ok(None)
    }
}

/// Turns the error of a truncated log into `OutcomeUnknown`, since truncated entries cannot be
/// searched.
fn truncated(error: CallError) -> CallError {
    match error.code {
        Code::Discarded => {
            let message = format!(
                "the log no longer holds the entries that say whether the transaction was \
                 committed: {error}"
            );
            CallError::never(Code::OutcomeUnknown, message)
        }
        _ => error,
    }
}
