//! The stage that validates a write with the shapes, or the data with the shapes that a write
//! brings.
//!
//! A write that conflicts with all others anyway, or that goes first, validates only what has
//! changed since its last attempt.

use super::planned::Draft;
use super::shapes::ShapesSnapshot;
use super::{PlannedWrite, Writes};
use crate::version::resolve::give_up_at;
use beam_engine::QueryError;
use beam_shacl::{Affected, Write};
use beam_wire::command::{AccessPath, Bulk};
use beam_wire::fact::GraphPattern;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, LogIndex, Name, Range, Version};
use futures::TryStreamExt;
use tokio::time::Instant;

/// What the validations of one plan remember.
pub(super) struct Validation {
    /// The user against whose quota of slots the validations count.
    tenant: Option<Name>,
    /// All changes of the write as it was planned, cached between attempts.
    changes: Option<Box<Write>>,
    /// The version and the shapes with which the write has last conformed.
    conformed: Option<ShapesSnapshot>,
    /// Lets the next validation add a read of everything to the read set, in exchange for checking
    /// only what has changed since the last one.
    pub reads_everything: bool,
}

impl Validation {
    pub fn new(tenant: Option<Name>) -> Validation {
        Validation { tenant, changes: None, conformed: None, reads_everything: false }
    }

    /// Returns all changes of a draft, from the cache or with its parts read back from the log.
    pub async fn changes(
        &mut self,
        writes: &Writes,
        draft: &Draft,
        deadline: Instant,
    ) -> Result<Box<Write>, CallError> {
        if let Some(changes) = self.changes.take() {
            return Ok(changes);
        }
        let reading = Box::pin(writes.changes_of(&draft.command, deadline));
        let timed_out = |_| {
            Err(CallError::later(
                Code::Deadline,
                500,
                "the parts were not read before the deadline",
            ))
        };
        writes.env.timeout_at(deadline, reading).await.unwrap_or_else(timed_out).map(Box::new)
    }

    /// Validates a draft, and returns the access paths on which the result depends.
    pub async fn run(
        &mut self,
        writes: &Writes,
        write: &PlannedWrite,
        draft: &Draft,
        changes: Box<Write>,
        known: &ShapesSnapshot,
        deadline: Instant,
    ) -> Result<Vec<u64>, CallError> {
        let at = draft.at;
        let deadline = give_up_at(writes.env.now(), deadline);
        // The expansion of a clear differs from one attempt to the next.
        let is_as_planned = draft.command.clears == write.clears;
        let changes = if is_as_planned { &*self.changes.insert(changes) } else { &changes };

        let _admitted = writes.versions.admit_for(at, self.tenant.as_ref(), deadline).await?;
        let after = match write.changes_shapes || changes.has_shape_facts() {
            true => writes.shapes_after(changes, at, deadline).await?,
            false => ShapesSnapshot { at, ..known.clone() },
        };
        // A client could name parts in which an earlier attempt has copied the shapes of that time,
        // and so bring back old shapes.
        if !write.changes_shapes && !after.has_facts_of(known) {
            return Err(QueryError::writes_shapes().into());
        }
        let shapes = after.shapes.clone()?;

        self.reads_everything |= !draft.command.clears.is_empty();
        let earlier = self.conformed.as_ref().filter(|earlier| {
            self.reads_everything && earlier.has_facts_of(&after) && !shapes.is_empty()
        });
        let affected = match earlier {
            Some(earlier) => writes.changes_between(earlier.at.index, at, deadline).await?,
            None if write.changes_shapes => Affected::All,
            None => changes.affected(),
        };
        let source = &writes.sources.at(at, deadline);
        let mut reads = changes
            .validate(&shapes, &affected, source, writes.limits(deadline), &writes.env)
            .await?;
        if earlier.is_some() {
            reads = vec![AccessPath::Everything.hash()];
        }
        self.reads_everything = reads == [AccessPath::Everything.hash()];
        self.conformed = Some(after);

        // No stored fact is left after a clear of all graphs, so none can change the result.
        if write.clears.contains(&GraphPattern::Any) || is_planted(Bug::ValidationReadsLost) {
            reads.clear();
        }
        Ok(reads)
    }
}

impl Writes {
    /// Collects a transaction's inserts and deletes, and reads its parts back from the log. An
    /// entry that is no valid part is skipped, because views will reject the transaction.
    async fn changes_of(&self, command: &Bulk, deadline: Instant) -> Result<Write, CallError> {
        let Bulk { transact, clears, parts } = command;
        let mut write = Write::clearing(clears, &self.limits(deadline));
        write.add(&transact.terms, &transact.term_ids(), &transact.deletes, &transact.inserts)?;
        for entries in parts {
            if let Some((part, ids)) = self.read_part(transact.epoch, entries).await? {
                write.add(&part.terms, &ids, &part.deletes, &part.inserts)?;
            }
        }
        Ok(write)
    }

    async fn changes_between(
        &self,
        after: LogIndex,
        at: Version,
        deadline: Instant,
    ) -> Result<Affected, CallError> {
        let sources = &self.sources;
        let span = Span { after, at, range: Range::ALL, graphs: GraphChoice::All, subjects: None };
        let mut pages = sources.fanout.difference(
            span,
            None,
            deadline.saturating_duration_since(self.env.now()),
        );
        let mut facts = Vec::new();
        while let Some(page) = pages.try_next().await? {
            facts.extend(page.iter().map(|change| change.fact));
            if facts.len() > sources.limits.facts_max {
                return Ok(Affected::All);
            }
        }
        Ok(Affected::By(facts))
    }
}
