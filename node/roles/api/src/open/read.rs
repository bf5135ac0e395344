//! Lets a query read an open transaction, and adds what it has read to the read set.
//!
//! A query holds no lock while its result is read, so a client may write as it goes through the
//! rows. A query reports its reads only at its end. If it has returned something and has not ended,
//! the transaction counts as having read all that the query may read.

use super::{InUse, Transactions, lock};
use crate::database::Database;
use crate::update::{Planner, refusal};
use beam_engine::{DraftInput, QueryError, Reads, Rights, Unwritten};
use beam_fanout::exposure::Origin;
use beam_wire::message::open::{Opened, not_open};
use beam_wire::{CallError, DatabaseName, Version};
use std::sync::Arc;

/// What the queries of a transaction have read.
#[derive(Default)]
pub(super) struct QueryReads {
    reads: Reads,
    /// The number of queries that have begun to return their results.
    begun: u64,
    ended: u64,
    /// Everything that the begun queries have the right to read.
    readable: Reads,
    /// A query has run after an update, and may have seen its changes.
    pub has_seen_updates: bool,
}

impl QueryReads {
    /// The read set; none if the client has seen nothing.
    pub fn reads(&self) -> Option<Reads> {
        let mut reads = self.reads.clone();
        if self.ended < self.begun {
            reads.merge(&self.readable);
        }
        (self.begun > 0).then_some(reads)
    }
}

/// A transaction, as one query sees it.
pub(crate) struct Reading<'a> {
    transaction: InUse<'a>,
    /// The version of the stored facts that the query reads.
    pub at: Version,
    /// The changes of the steps before the query.
    pub changes: Arc<Unwritten>,
    has_updates: bool,
}

impl Transactions {
    /// Waits for the earlier steps of a transaction, and returns what a query reads after them.
    pub(crate) async fn read(
        &self,
        opened: &Opened,
        database: &DatabaseName,
        origin: &Origin,
    ) -> Result<Reading<'_>, CallError> {
        let transaction = self.find(opened, database)?;
        let mut slot = transaction.progress.lock().await;
        let progress = slot.as_mut().ok_or_else(not_open)?;
        progress.check_is_in_memory()?;
        let at = transaction.version(progress, true, origin).await?;

        if progress.draft.unwritten().is_none() {
            let writer = progress.writer.as_ref().expect("a draft without steps is ready");
            let Planner { source, limits, _admitted } =
                transaction.planner(at, writer, origin).await?;
            // A clone does the work, so that the transaction outlives a query that fails or is
            // cancelled here.
            let preparing =
                progress.draft.clone().step(DraftInput::PrepareToRead, &source, limits, &self.env);
            progress.draft = preparing
                .await
                .map_err(|error| transaction.database.with_name(unreadable(error)))?;
        }
        let changes = progress.draft.unwritten().expect("the draft is ready");
        let has_updates = progress.has_updates;
        drop(slot);
        Ok(Reading { transaction, at, changes, has_updates })
    }
}

/// Replaces the engine's advice in a `TooLarge` error, which is meant for an update.
fn unreadable(error: QueryError) -> CallError {
    match error {
        QueryError::TooLarge { what, .. } => QueryError::TooLarge {
            what,
            advice: "the transaction is too large to be queried, but it can still commit",
        }
        .into(),
        error => refusal(error),
    }
}

impl Reading<'_> {
    pub fn database(&self) -> &Database {
        &self.transaction.database
    }

    /// Call this before the client gets any part of the result.
    pub fn begin(&self, rights: &Rights) {
        let mut query_reads = lock(&self.transaction.query_reads);
        query_reads.begun += 1;
        query_reads.readable.merge(&Reads::all_within(rights));
        query_reads.has_seen_updates |= self.has_updates;
    }

    /// Call this before the client learns that the result is complete.
    pub fn end(&self, reads: &Reads) {
        let mut query_reads = lock(&self.transaction.query_reads);
        query_reads.reads.merge(reads);
        query_reads.ended += 1;
    }
}
