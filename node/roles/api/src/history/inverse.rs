//! The facts that undo a difference: all of its changes the other way round, without those that are
//! skipped or were undone already.
//!
//! Three steps work at the same time, with a short queue between them: views find the next changes,
//! views look up their terms, and this node builds parts.
//!
//! Inserted facts carry their terms, although views still have those. A view that was restored or
//! copied meanwhile may lack the terms of deleted facts, and so may one whose history passes them
//! before the commit.

use super::conflicts::{Conflicts, DifferenceCursor};
use super::undone::Undone;
use super::{IDLE_MAX, Past};
use crate::write::Parts;
use async_fn_stream::try_fn_stream;
use beam_engine::Change;
use beam_fanout::snapshot::Batch;
use beam_shacl::Write;
use beam_wire::command::{PartBuilder, READS_MAX};
use beam_wire::message::view::{Changed, Span};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Fact, LogIndex, TermId, TransactionId};
use futures::stream::{BoxStream, TryStreamExt};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// Batches with terms that wait to become parts: a few MB each.
const BATCHES_QUEUED: usize = 2;

/// The number of facts that a revert inserts, and of those that it deletes.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Counts {
    pub inserted: u64,
    pub deleted: u64,
    pub changes_shapes: bool,
    /// The predicates of those facts, until they are more than a read set has room for.
    pub predicates: BTreeSet<TermId>,
}

/// Streams the inverse of the undone changes, to count, validate or write it.
pub(super) struct Inverse<'a> {
    pub past: &'a Past,
    pub undone: &'a Undone,
    /// The span of the changes that came after the undone ones.
    pub later: Span,
    pub conflicts: &'a Conflicts,
    /// The number of facts that were found so far.
    pub progress: &'a AtomicU64,
}

/// Facts of the inverse, on their way to the step that builds parts.
enum InverseChanges {
    Delete(Vec<Fact>),
    Insert(Batch),
}

impl Inverse<'_> {
    pub async fn count(&self) -> Result<Counts, CallError> {
        self.find(None).await
    }

    /// Adds the facts to the parts of a transaction. If one step fails, the others are dropped, so
    /// no failure to send has to be handled.
    pub async fn write(&self, parts: &mut Parts<'_>) -> Result<Counts, CallError> {
        let (to_lookup, mut pages) = mpsc::channel::<Vec<Changed>>(1);
        let (to_parts, mut steps) = mpsc::channel(BATCHES_QUEUED);
        let finding = self.find(Some(to_lookup));
        let looking_up = async move {
            while let Some(page) = pages.recv().await {
                let facts = |inserted| {
                    page.iter().filter(|c| c.inserted == inserted).map(|c| c.fact).collect()
                };
                let _ = to_parts.send(InverseChanges::Delete(facts(true))).await;
                if is_planted(Bug::RevertOnlyDeletes) {
                    continue;
                }
                let mut batches = self.past.batches(self.undone.span.at, facts(false));
                while let Some(batch) = batches.try_next().await? {
                    let _ = to_parts.send(InverseChanges::Insert(batch)).await;
                }
            }
            Ok(())
        };
        let building = async {
            while let Some(step) = parts.meanwhile(steps.recv()).await? {
                match step {
                    InverseChanges::Delete(facts) => {
                        for fact in &facts {
                            parts.add(Change::Delete, fact, |_| None).await?;
                        }
                    }
                    InverseChanges::Insert(Batch { facts, terms }) => {
                        for fact in &facts {
                            parts.add(Change::Insert, fact, |id| terms.get(id)).await?;
                        }
                    }
                }
            }
            Ok(())
        };
        Ok(futures::try_join!(finding, looking_up, building)?.0)
    }

    /// Collects all facts in memory, so that they can be validated without being appended to the
    /// log.
    pub async fn as_write(&self) -> Result<Write, CallError> {
        let mut write = Write::clearing(&[], &self.past.sources.limits);
        let mut add = |builder: PartBuilder| {
            let part = builder.build(TransactionId::new(LogIndex(0), 0));
            let ids =
                Vec::from_iter(part.terms.iter().map(TermId::of).chain(part.known.iter().copied()));
            write.add(&part.terms, &ids, &part.deletes, &part.inserts)
        };

        let mut pages = self.remaining();
        while let Some(page) = pages.try_next().await? {
            let facts = |inserted| {
                Vec::from_iter(page.iter().filter(|c| c.inserted == inserted).map(|c| c.fact))
            };
            let mut deletes = PartBuilder::new();
            facts(true).iter().for_each(|fact| deletes.add(false, fact, |_| None));
            add(deletes)?;

            let mut batches = self.past.batches(self.undone.span.at, facts(false));
            while let Some(Batch { facts, terms }) = batches.try_next().await? {
                let mut inserts = PartBuilder::new();
                facts.iter().for_each(|fact| inserts.add(true, fact, |id| terms.get(id)));
                add(inserts)?;
            }
        }
        Ok(write)
    }

    /// Counts the changes to undo, and sends their pages to `to` if that is given.
    async fn find(&self, to: Option<mpsc::Sender<Vec<Changed>>>) -> Result<Counts, CallError> {
        let mut pages = self.remaining();
        let mut counts = Counts::default();
        while let Some(page) = pages.try_next().await? {
            let deleted = page.iter().filter(|change| change.inserted).count() as u64;
            counts.deleted += deleted;
            counts.inserted += page.len() as u64 - deleted;
            counts.changes_shapes |= page.iter().any(|change| change.fact.graph == RESERVED.shapes);
            if counts.predicates.len() <= READS_MAX {
                counts.predicates.extend(page.iter().map(|change| change.fact.predicate));
            }
            if let Some(to) = &to {
                let _ = to.send(page).await;
            }
            self.progress.store(counts.deleted + counts.inserted, Ordering::Relaxed);
        }
        Ok(counts)
    }

    /// Streams the changes that are still to be undone. A change is left out if it is skipped, or
    /// if a later change of the same fact has undone it already.
    fn remaining(&self) -> BoxStream<'_, Result<Vec<Changed>, CallError>> {
        let fanout = &self.past.sources.fanout;
        let mut pages = self.undone.changes_in(self.past, self.undone.span.clone());
        let mut later = DifferenceCursor::of(fanout.difference(self.later.clone(), None, IDLE_MAX));
        Box::pin(try_fn_stream(move |out| async move {
            while let Some(page) = pages.try_next().await? {
                let mut remaining = Vec::with_capacity(page.len());
                for change in page {
                    if !self.conflicts.skips(&change) && !later.has(&change.fact).await? {
                        remaining.push(change);
                    }
                }
                out.emit(remaining).await;
            }
            Ok(())
        }))
    }
}
